package bans

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/privacy/scrub"
	"sluice.io/sluice/worker/tableio"
)

// partition passes the records of the topic t through a Guard, as bronze does.
type partition struct {
	t       *testing.T
	lake    *storetest.Bucket
	notices notice.List
	guard   *Guard
}

func newPartition(t *testing.T) *partition {
	return &partition{t: t, lake: storetest.Wrap(mem.New("lake"))}
}

// start begins a run of the sink c. Its settings have the form name=value, and are separated by spaces.
func (p *partition) start(settings string, changes ...func(*Options)) *partition {
	props := map[string]string{"name": "c", "connector.class": config.LakehouseClass, "topics": "t"}
	for setting := range strings.FieldsSeq(settings) {
		name, value, _ := strings.Cut(setting, "=")
		props[name] = value
	}

	cfg := expect.Must(config.Parse(props, config.Defaults{LakeURL: "mem://lake"}))
	o := Options{
		Connector:   "c",
		Topic:       "t",
		Bucket:      p.lake,
		Excluded:    scrub.Column{Names: hiding.NeverStored(cfg), Separator: hiding.Separator(cfg)},
		Decisions:   cfg.Decisions,
		Sink:        cfg,
		Notices:     &p.notices,
		NewScrubber: func() (*scrub.Scrubber, error) { return scrub.New(formats.Default(), cfg) },
		Emptied:     func(context.Context, Lifted) error { return nil },
		Now:         time.Now,
	}

	for _, change := range changes {
		change(&o)
	}

	decoder := expect.Must(formats.Default().New(cfg.Format, cdc.OptionsOf(cfg)))
	decode := func(r *connectors.Record) ([]connectors.Change, error) { return decoder.Decode(nil, r) }
	p.guard = expect.Must(NewTopic(o).NewGuard(p.t.Context(), decode))
	return p
}

// erase stores a ban for each of some columns of the table users(id, mail, ssn, pin) in a topic, as of the time 100.
func (p *partition) erase(topic string, columns ...string) *partition {
	for _, column := range columns {
		expect.NoError(p.t, banInUsers(column).Save(p.t.Context(), p.lake, topic, "e-"+column))
	}
	return p
}

const users = "shop/public/users"

func banInUsers(column string) *ColumnBan {
	return &ColumnBan{
		Names:     []string{column},
		Tables:    []string{users},
		Table:     "silver/users",
		Layouts:   map[string][]string{users: {"id", "mail", "ssn", "pin"}},
		LayoutsMs: map[string]int64{users: 100},
		Source:    "pg",
		Finished:  true,
	}
}

// admit returns a record as it is stored, or the error at which the partition stops. Dead letters have both.
func (p *partition) admit(rec *connectors.Record) (*connectors.Record, error) {
	for range 5 {
		stored, changes, err := p.guard.Admit(rec)
		for _, change := range changes {
			expect.Equal(p.t, change.Record, stored, "the changes must be those of the stored record")
		}

		if err == nil {
			return stored, nil
		}
		if _, isPoison := connectors.IsPoison(err); isPoison {
			return stored, err
		}
		if err := p.guard.Resolve(p.t.Context(), err); err != nil {
			return nil, err
		}
	}

	return nil, errors.New("the guard never reaches a result")
}

var markedValue = regexp.MustCompile(`<\w+>`)

// want checks what becomes of a record: the values in angle brackets that are stored, "erased", or "waits for" and some columns.
func (p *partition) want(rec *connectors.Record, want string) {
	p.t.Helper()

	stored, err := p.admit(rec)
	undecided, waits := errors.AsType[*Undecided](err)
	got := "erased"
	switch {
	case waits:
		got = "waits for"
		for _, n := range undecided.Notices {
			got += " " + n.Subject
			p.notices.Raise(n)
		}
	case stored != nil:
		got = strings.Join(markedValue.FindAllString(string(stored.Key)+string(stored.Value), -1), "")
	case err != nil:
		got = err.Error()
	}

	expect.Equal(p.t, got, want, string(rec.Value))
}

// event returns Debezium's record of an operation at a time. The key is id, and each other column has its name in angle brackets.
func event(op, table string, ms int64, columns string) *connectors.Record {
	row := `{"id":1`
	for column := range strings.FieldsSeq(columns) {
		row += fmt.Sprintf(`,%q:"<%[1]s>"`, column)
	}

	images := `"before":null,"after":` + row + "}"
	if op == "d" {
		images = `"before":` + row + `},"after":null`
	}

	const source = `{"version":"3","connector":"postgresql","name":"pg","db":"shop","schema":"public","table":%q,"lsn":%d,"ts_ms":%[2]d}`
	return recordAt(9000, `{"id":1}`, fmt.Sprintf(`{"op":%q,%s,"source":%s}`, op, images, fmt.Sprintf(source, table, ms)))
}

func recordAt(ms int64, key, value string) *connectors.Record {
	return &connectors.Record{Topic: "t", Offset: 7, TimestampMs: ms, Key: []byte(key), Value: []byte(value)}
}

func replaced(rec *connectors.Record, old, with string) *connectors.Record {
	return recordAt(rec.TimestampMs, string(rec.Key), strings.Replace(string(rec.Value), old, with, 1))
}

func fromOwnSource(rec *connectors.Record) *connectors.Record {
	return replaced(rec, `"3"`, `"sluice"`)
}

func TestAKeyIsBannedByTheTimeInTheSourceAndTakesOneTombstoneAlong(t *testing.T) {
	t.Parallel()

	p, b := newPartition(t), New()
	tombstone := &connectors.Record{Key: []byte(`{"id":1}`)}
	b.BanKey(tombstone.Key, "", time.UnixMilli(50))
	b.BanKey(tombstone.Key, "", time.UnixMilli(100))
	expect.NoError(t, b.Save(t.Context(), p.lake, "t", "e"))

	p.start("")
	for _, c := range []struct {
		record              *connectors.Record
		want, wantTombstone string
	}{
		{event("c", "users", 100, "mail"), "erased", ""},
		{event("d", "users", 100, "mail"), "erased", "erased"},
		{event("d", "users", 101, "mail"), "<mail>", ""},
		{recordAt(100, `{"id":1}`, "<malformed>"), "erased", ""},
		{recordAt(101, `{"id":1}`, "<malformed>"), "<malformed>", ""},
	} {
		p.want(c.record, c.want)
		p.want(tombstone, c.wantTombstone)
		p.want(tombstone, "")
	}

	// The change of a dead letter counts only if a transform has refused it.
	late, changes := event("c", "users", 100, ""), []connectors.Change{{SourceTsNs: 100e6}}
	expect.Equal(t, p.guard.banned(late, changes, &connectors.DecodeError{Stage: connectors.StageTransform}), true)
	expect.Equal(t, p.guard.banned(late, changes, &connectors.DecodeError{}), false)
	expect.Equal(t, p.guard.banned(late, nil, nil), false)
}

func TestTheRepeatOfAnErasedEventIsRecognizedAfterAColumnWasErasedToo(t *testing.T) {
	t.Parallel()

	p, b := newPartition(t).start(""), New()
	erased := []*connectors.Record{event("c", "users", 5, "mail ssn"), event("d", "users", 6, "mail ssn")}
	for _, rec := range erased {
		b.BanEvent(Fingerprint(rec, &expect.Must(p.guard.decode(rec))[0]))
	}
	b.BanEvent(Fingerprint(recordAt(1, "", "ssn is <a>"), &connectors.Change{}))
	expect.NoError(t, b.Save(t.Context(), p.lake, "t", "e"))

	p.erase("t", "ssn").start("")
	for _, rec := range erased {
		p.want(replaced(rec, `{"op"`, `{"ts_ms":8000,"op"`), "erased")
		p.want(replaced(rec, "<mail>", "<other>"), "<other>")
	}
	p.want(event("c", "users", 7, "mail ssn"), "<mail>")
	p.want(recordAt(2, "", "ssn is <a>"), "erased")
}

func TestSelectedEventsStayOutAfterTheirColumnWasErased(t *testing.T) {
	t.Parallel()

	p := newPartition(t)
	selection := &scrub.Selection{Column: banOf("ssn").Column, UntilMs: map[string]int64{scrub.Hash("<ssn>"): 50}, BySourceTime: true}
	expect.NoError(t, BanSelection(t.Context(), p.lake, "t", "e", selection))

	for _, later := range []string{"<mail><ssn>", "<mail>"} {
		p.start("")
		p.want(event("c", "users", 50, "mail ssn"), "erased")
		p.want(event("c", "users", 51, "mail ssn"), later)
		p.erase("t", "ssn")
	}
}

func TestOnlyExcludedColumnsThatHadValuesCountAsEmptied(t *testing.T) {
	t.Parallel()

	p := newPartition(t).start("bronze.columns.exclude=absent,ssn,pin,home_zip " +
		"transforms=f transforms.f.type=Flatten$Value transforms.f.delimiter=_")
	p.want(replaced(event("c", "users", 1, "mail ssn pin"), `"<pin>"`, "null"), "<mail>")
	expect.Prints(t, p.guard.Excluded(), "[ssn]")

	p.want(replaced(event("c", "users", 2, "ssn pin home"), `"<home>"`, `{"zip":"<zip>","city":"<city>"}`), "<city>")
	expect.Prints(t, p.guard.Excluded()[:3], "[ssn pin home_zip]")
}

func TestADeadLetterThatMayConcealHiddenValuesKeepsOnlyItsReason(t *testing.T) {
	t.Parallel()

	p, csv := newPartition(t), recordAt(1, `{"ssn":"<ssn>","k":"<k>"}`, "1,<value>")
	_, err := p.start("").admit(csv)
	original, _ := connectors.IsPoison(err)
	p.erase("t", "pin").start("").want(csv, "<ssn><k>")

	p.start("bronze.columns.exclude=ssn").want(csv, "<k>")
	_, err = p.admit(csv)
	reason := "the value is not a JSON object: [hidden]" + onlyCopy
	expect.Equal[error](t, err, &connectors.DecodeError{Stage: original.Stage, Class: original.Class, Reason: reason})
	p.want(recordAt(1, "", `{"ssn":"<ssn>","mail":"<mail>"}`), "<mail>")
}

func TestAPartitionStopsBeforeARowWouldLoseItsKey(t *testing.T) {
	t.Parallel()

	rec := event("c", "users", 1, "mail ssn pin")
	rec.Key = []byte(`{"ssn":"<key>"}`)
	for settings, stops := range map[string]bool{
		"":                  true,
		"cdc.format=append": false,
		"silver.keys=id":    false,
		"silver.keys=id silver.columns.computed={'one':1}": true,
	} {
		p := newPartition(t).start("bronze.columns.exclude=absent,ssn,pin " + settings)
		if !stops {
			expect.Equal(t, string(expect.Must(p.admit(rec)).Key), `{"ssn":null}`, settings)
			continue
		}

		_, err := p.admit(rec)
		expect.Error(t, err, "the key of t-0-7 contains a column of bronze.columns.exclude (absent, ssn, pin)", settings)
		expect.Equal(t, tableio.Transient(err), false, settings)

		for entry, isFound := range map[string]bool{"absent": false, "ssn": true, "pin": true} {
			for _, property := range []string{"bronze.columns.exclude", "topic.override.t.bronze.columns.exclude"} {
				_, err := p.lake.Get(t.Context(), hiding.FoundPrefix(p.guard.topic.opts.Sink, property, entry)+"t")
				expect.Equal(t, err == nil, isFound, settings, property, entry)
			}
		}
	}

	_, err := newPartition(t).start("bronze.columns.exclude=ssn").admit(&connectors.Record{Key: rec.Key})
	expect.Error(t, err, "contains a column of bronze.columns.exclude", "a tombstone")

	_, err = newPartition(t).erase("t", "ssn").start("").admit(rec)
	expect.Error(t, err, "the key of t-0-7 contains the column ssn, which was erased")
}

func TestATransformMustNotMakeAnExcludedColumnTheKey(t *testing.T) {
	t.Parallel()

	for key, want := range map[string]string{"ssn": "contains a column of bronze.columns.exclude", "mail": ""} {
		p := newPartition(t).start("bronze.columns.exclude=ssn")
		p.guard.decode = func(r *connectors.Record) ([]connectors.Change, error) {
			return []connectors.Change{{Record: r}, {Record: r, Key: connectors.Row{Shape: &connectors.Shape{Names: []string{"id", key}}}}}, nil
		}

		_, err := p.admit(event("c", "users", 1, "mail ssn"))
		expect.Error(t, err, want, key)
	}
}

func TestAValueThatCannotDoWithoutAHiddenColumnIsRemoved(t *testing.T) {
	t.Parallel()

	const tableByPin = `cdc.format=generic format.generic.mapping={"op":{"default":"insert"},"table":{"path":"pin"},"after":""}`
	p, rec := newPartition(t), recordAt(1, "", `{"mail":"<mail>","pin":"<pin>"}`)
	p.start(tableByPin+" bronze.columns.exclude=pin").want(rec, "")

	expect.NoError(t, banOf("pin").Save(t.Context(), p.lake, "t", "e"))
	p.start(tableByPin).want(rec, "")
}

func TestAWriterThatCannotApplyTheBansDoesNotStart(t *testing.T) {
	t.Parallel()

	p := newPartition(t).erase("t", "ssn")
	topic := NewTopic(Options{Topic: "t", Bucket: p.lake})
	_, err := topic.NewGuard(t.Context(), nil)
	expect.Error(t, err, "this writer cannot keep them out")

	for _, damaged := range []string{`{"version":1,"keys":1}`, `{"version":2,"column":{"names":1}}`, `{"version":2}`} {
		expect.NoError(t, p.lake.Put(t.Context(), bansFolder("t")+"1.json", []byte(damaged)))
		_, err = topic.NewGuard(t.Context(), nil)
		expect.Error(t, err, "is damaged", damaged)
	}

	p.lake.Fail(storetest.List, "", objstore.ErrPermission)
	_, err = topic.NewGuard(t.Context(), nil)
	expect.Error(t, err, "allow this node to list and read")
}

func TestALaterErasureByValueOutlastsTheEarlierOnes(t *testing.T) {
	t.Parallel()

	p := newPartition(t)
	for i, column := range []string{"a", "b", "b"} {
		selection := &scrub.Selection{Column: banOf(column).Column, UntilMs: map[string]int64{scrub.Hash(fmt.Sprint(i)): int64(i)}}
		expect.NoError(t, BanSelection(t.Context(), p.lake, "t", fmt.Sprint(i), selection))
	}

	p.start("cdc.format=append").want(recordAt(2, "", `{"b":2}`), "erased")
	expect.Equal(t, expect.Must(Load(t.Context(), p.lake, "other")).HasValue(scrub.Hash("2")), false)
}

func TestPartitionsWriteNothingAndShareTheBansWhileNothingChanges(t *testing.T) {
	t.Parallel()

	p := newPartition(t).erase("t", "ssn").start("")
	p.lake.TakeRequests()
	p.guard = expect.Must(p.guard.topic.NewGuard(t.Context(), p.guard.decode))
	p.want(fromOwnSource(event("c", "users", 200, "mail ssn pin")), "<mail><pin>")
	p.want(&connectors.Record{Key: []byte(`{"id":1}`)}, "")
	expect.Equal(t, p.lake.Count(storetest.Get|storetest.Write), 0)
}
