package silver_test

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat/logpos"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/cdctest"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/admin"
)

// Fields of Connect schemas.
const (
	mailField  = `{"field":"mail","type":"string","optional":true}`
	emailField = `{"field":"email","type":"string","optional":true}`
	aliasField = `{"field":"email","type":"string","optional":true,"sluice.aliases":["mail"]}`
	planField  = `{"field":"plan","type":"string","default":"free"}`
	countField = `{"field":"n","type":"int32","optional":true}`
)

// pgEvent is an event of PostgreSQL with a schema. Its position and time follow from lsn. An id below 0 is a row without a key.
type pgEvent struct {
	op      string
	lsn, id int
	values  string // members beside id
	fields  []string
}

func pg(op string, lsn, id int, values string, fields ...string) pgEvent {
	return pgEvent{op, lsn, id, values, fields}
}

func (x *watched) decode(events ...pgEvent) (out []connectors.Change) {
	for _, e := range events {
		fields := strings.Join(append([]string{`{"field":"id","type":"int32"}`}, e.fields...), ",")
		before, after := "null", strings.TrimSuffix(fmt.Sprintf(`{"id":%d,%s`, e.id, e.values), ",")+"}"
		if e.op == "d" {
			before, after = after, before
		}

		key := ""
		if e.id >= 0 {
			key = fmt.Sprintf(`{"id":%d}`, e.id)
		}

		change := cdctest.Event{
			Op:     e.op,
			Before: before,
			After:  after,
			Fields: fields,
			LSN:    1000 + e.lsn*8,
			Commit: 1000 + e.lsn*8,
			TsMs:   1766300000000 + int64(e.lsn)*1000,
			Table:  x.w.table,
		}
		out = append(out, x.w.record(key, change.String())...)
	}

	return out
}

// play merges each event by itself, with a new Merger for each.
func (x *watched) play(events ...pgEvent) {
	x.t.Helper()
	for _, e := range events {
		x.merge(x.decode(e)...)
		x.open("silver/t")
	}
}

// notice returns the only notice, which must have the kind.
func (x *watched) notice(kind string) notice.Notice {
	x.t.Helper()
	x.rest()
	all := x.reporter.All()
	if len(all) != 1 || all[0].Kind != kind {
		x.t.Fatalf("notices %+v, want one of the kind %s", all, kind)
	}
	return all[0]
}

// settingsIn returns the settings in a repair.
func settingsIn(repair string) (out []string) {
	for word := range strings.FieldsSeq(repair) {
		word = strings.Trim(word, "'")
		if strings.Contains(word, "=") {
			out = append(out, strings.Replace(word, admin.OtherTypes, "", 1))
		}
	}
	return out
}

// schemaHistory returns what the commits say about columns, oldest first.
func (x *watched) schemaHistory() (out []string) {
	t, err := delta.Open(context.Background(), x.b, "silver/t")
	x.must(err)
	list, err := t.History(context.Background(), 0)
	x.must(err)
	for _, h := range slices.Backward(list) {
		if s := h.Line().Parameters[admin.ParamSchemaChanges]; s != "" {
			out = append(out, s)
		}
	}

	return out
}

func TestSchemaChangesAreNoticesAndHistory(t *testing.T) {
	t.Parallel()
	x := newWatched(t, "schema.evolution.type=ignore")
	x.play(pg("c", 1, 1, `"n":1`, countField), pg("c", 2, 2, `"n":2`, countField))
	x.expect("no change", 2)
	const long, str = `{"field":"n","type":"int64","optional":true}`, `{"field":"n","type":"string","optional":true}`
	x.play(pg("c", 4, 3, `"n":3,"mail":"a"`, countField, mailField))
	x.expect("added", 3, "mail was added")
	x.play(pg("c", 3, 9, `"n":3`, countField)) // late
	x.play(pg("c", 5, 4, `"n":4,"mail":"a"`, long, mailField))
	x.expect("widened", 5, "n changed from integer to long")
	x.play(pg("c", 6, 5, `"n":5`, long))
	x.expect("dropped", 6, "mail is missing")
	x.play(pg("c", 7, 6, `"n":"six"`, str), pg("c", 8, 7, `"n":"seven"`, str))
	x.expect("rescued", 8, "The column n has the type long", "value-rescued", "silver.columns.types=...,n:string")

	want := []string{"column mail was added", "column n changed from integer to long", "column mail is missing in newer events",
		"column n changed from long to string in the source, but stays long in the table; column n has its first value in _rescued_data"}
	if got := x.schemaHistory(); !slices.Equal(got, want) {
		t.Errorf("history %q", got)
	}

	for _, k := range x.reporter.Keys("schema-changed") {
		if k.Subject != "n" { // nothing about that column may outlast its rebuild
			x.reporter.Clear(k)
		}
	}

	x.set(settingsIn(x.notice("value-rescued").Repair)...)
	x.open("silver/t")
	x.expect("before the rebuild", 8, "type-not-applied")
	x.rebuild(x.decode(pg("c", 1, 1, `"n":1`, countField), pg("c", 7, 6, `"n":"six"`, str)))
	x.expect("rebuilt", 2)
	x.want(`{"id":1,"n":"1"}`, `{"id":6,"n":"six"}`)
}

// inAnyOrder checks the rows that events give in each rotation and its reverse, one by one and in one merge.
func inAnyOrder(t *testing.T, settings []string, events []pgEvent, check func(x *watched)) {
	t.Helper()
	for n := range 2 * len(events) {
		order := slices.Concat(events[n/2:], events[:n/2])
		if n%2 == 1 {
			slices.Reverse(order)
		}

		for _, single := range []bool{true, false} {
			t.Run(fmt.Sprint(settings, n, single), func(t *testing.T) {
				x := newWatched(t, settings...)
				if single {
					x.play(order...)
				} else {
					x.merge(x.decode(order...)...)
				}
				check(x)
			})
		}
	}
}

var tableKinds = [][]string{nil, {"silver.compatibility=full"}, {"silver.scd.type=2"}, {"silver.merge.mode=copy-on-write"}}

func TestAnAliasIsTheSameColumn(t *testing.T) {
	t.Parallel()
	for _, settings := range tableKinds {
		inAnyOrder(t, settings, []pgEvent{pg("c", 1, 1, `"mail":"a"`, mailField), pg("c", 2, 2, `"mail":"b"`, mailField),
			pg("c", 3, 3, `"email":"c"`, aliasField)}, func(x *watched) {
			x.want(`{"email":"a","id":1}`, `{"email":"b","id":2}`, `{"email":"c","id":3}`)
		})
	}

	x := newWatched(t, "silver.keys=mail")
	x.play(pg("c", 1, 1, `"mail":"a"`, mailField), pg("u", 2, 2, `"email":"a"`, aliasField), pg("u", 3, 3, `"email":"a"`, aliasField))
	x.want(`{"email":"a","id":3}`)
	x.expect("a key", 1, "mail was renamed to email")

	for _, hide := range []string{"silver.columns.mask=mail", "silver.columns.exclude=mail"} {
		x = newWatched(t, hide, "silver.columns.mask.salt=s")
		x.play(pg("c", 1, 1, `"mail":"secret"`, mailField), pg("c", 2, 2, `"email":"secret"`, aliasField))
		if x.has("secret") {
			t.Errorf("%s: %s", hide, x.rows())
		}
	}
}

func TestAnotherCaseIsTheSameColumn(t *testing.T) {
	t.Parallel()
	x := newWatched(t)
	x.play(pg("c", 1, 1, `"mail":"a"`, mailField), pg("c", 2, 2, `"MAIL":"b"`, strings.Replace(mailField, "mail", "MAIL", 1)))
	x.want(`{"id":1,"mail":"a"}`, `{"id":2,"mail":"b"}`)
	x.expect("renamed", 2, "mail was renamed to MAIL")
}

func TestOneCommandJoinsARenamedColumn(t *testing.T) {
	t.Parallel()
	const before, after = `{"field":"status","type":"string","default":"new"}`, `{"field":"state","type":"string","default":"new"}`
	events := []pgEvent{pg("c", 1, 1, `"status":"paid"`, before), pg("c", 2, 2, `"state":"sent"`, after)}
	inAnyOrder(t, nil, events, func(x *watched) {
		x.want(`{"id":1,"state":null,"status":"paid"}`, `{"id":2,"state":"sent","status":null}`) // not the default
		repair := expect.WithoutAdvice(x.notice("column-renamed").Repair)
		if strings.Contains(repair, "\n") || !strings.HasSuffix(repair, "silver.columns.renames=status:state") {
			x.t.Fatal(repair)
		}
		x.set(settingsIn(repair)...)
		x.rebuild(x.decode(events...))
		x.want(`{"id":1,"state":"paid"}`, `{"id":2,"state":"sent"}`)
		x.expect("joined", 2)
	})

	x := newWatched(t)
	x.play(pg("c", 1, 1, `"n":1`, countField), pg("c", 2, 2, `"email":"a"`, emailField))
	x.rest()
	if x.reporter.Keys("column-renamed") != nil {
		t.Errorf("columns of different types: %v", x.reporter.All())
	}
}

func TestFieldsOfDocumentsComeAndGo(t *testing.T) {
	t.Parallel()
	x := newWatched(t)
	doc := func(id int, members string) []connectors.Change {
		return x.w.event("other", "c", `"snapshot":"false"`, fmt.Sprintf(`{"id":%d}`, id), "", fmt.Sprintf(`{"id":%d,%s}`, id, members))
	}
	x.merge(all(doc(1, `"a":"x","b":"x"`), doc(2, `"a":"x","c":"x"`))...)
	x.merge(doc(3, `"a":"x","b":"x"`)...)
	x.expect("optional fields", 3)
	x.merge(doc(4, `"z":"x"`)...)
	x.expect("perhaps renamed", 4, "renames=a:z")
	x.merge(doc(5, `"a":"x"`)...)
	x.expect("it is back", 5)
}

func TestOldRowsGetAConstantDefault(t *testing.T) {
	t.Parallel()
	for _, settings := range append(tableKinds, []string{"silver.partition.by=n", "silver.change.data.feed=true"}) {
		inAnyOrder(t, settings, []pgEvent{pg("c", 1, 1, `"n":1`, countField), pg("c", 2, 2, `"n":2`, countField),
			pg("c", 3, 3, `"n":3,"plan":"pro"`, countField, planField), pg("c", 4, 4, `"n":4`, countField)}, func(x *watched) {
			x.want(`{"id":1,"n":1,"plan":"free"}`, `{"id":2,"n":2,"plan":"free"}`, `{"id":3,"n":3,"plan":"pro"}`, `{"id":4,"n":4,"plan":null}`)
		})
	}

	x := newWatched(t) // without a key, the default is a part of what identifies a row
	x.play(pg("c", 1, -1, ""), pg("c", 2, -2, ""))
	x.merge(x.decode(pg("c", 3, -3, `"plan":"pro"`, planField))...)
	gone := x.decode(pg("d", 4, -1, `"plan":"free"`, planField))
	gone[0].BeforeQuality = connectors.BeforeFull
	x.merge(gone...)
	x.want(`{"id":-2,"plan":"free"}`, `{"id":-3,"plan":"pro"}`)
	x.expect("without a key", 2, "Older rows have its default")
}

func TestTheDefaultOfAMaskedColumnIsNeverReadable(t *testing.T) {
	t.Parallel()
	for name, mask := range map[string][]string{
		"hash": {"silver.columns.mask=plan", "silver.columns.mask.salt=pepper"},
		"MaskField": {"transforms=m", "transforms.m.type=org.apache.kafka.connect.transforms.MaskField$Value", "transforms.m.fields=plan",
			"transforms.m.replacement=hidden"},
	} {
		old, added := pg("c", 1, 1, ""), pg("c", 3, 3, `"plan":"pro"`, planField)
		late := pg("c", 2, 2, "")
		wantReadable := func(x *watched, when string, want int) {
			t.Helper()
			rows := fmt.Sprint(canonicalRows(t, x.b, "silver/t"))
			if strings.Count(rows, `"free"`) != want {
				t.Errorf("%s, %s: want the default in %d rows, got %s", name, when, want, rows)
			}
		}

		x := newWatched(t, mask...)
		x.play(old, added, late)
		wantReadable(x, "set before the column was added", 0)

		x = newWatched(t)
		x.play(old, added)
		x.set(mask...)
		x.open("silver/t")
		x.play(late)
		wantReadable(x, "set afterwards", 1) // the row that was merged before
		x.rebuild(x.decode(old, added, late))
		wantReadable(x, "after a rebuild", 0)
	}
}

func TestWhichDefaultsAreConstant(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ field, value, want string }{
		{`"type":"int32","default":0`, `5`, `0`},
		{`"type":"boolean","default":false`, `true`, `false`},
		{`"type":"bytes","name":"org.apache.kafka.connect.data.Decimal","parameters":{"scale":"2"},"default":"AfQ="`, `"AA=="`, `"5.00"`},
		{`"type":"int32","name":"io.debezium.time.Date","default":20000`, `1`, `"2024-10-04"`},
		{`"type":"int64","name":"io.debezium.time.MicroTimestamp","default":0`, `1766300000000000`, `null`},
		{`"type":"string","name":"io.debezium.time.ZonedTimestamp","default":"1970-01-01T00:00:00Z"`, `"2025-01-01T00:00:00Z"`, `null`},
		{`"type":"string","name":"io.debezium.data.Uuid","default":"00000000-0000-0000-0000-000000000000"`, `"a"`, `null`},
		{`"type":"string","optional":true,"default":"x"`, `"a"`, `null`},
		{`"type":"string"`, `"a"`, `null`},
	} {
		x := newWatched(t)
		x.play(pg("c", 1, 1, ""), pg("c", 2, 2, `"v":`+c.value, `{"field":"v",`+c.field+`}`))
		if want := `{"id":1,"v":` + c.want + `}`; !strings.HasPrefix(x.rows(), want) {
			t.Errorf("%s: %s, want %s", c.field, x.rows(), want)
		}
	}
}

func TestOneCommandJoinsARenamedTable(t *testing.T) {
	t.Parallel()
	for _, first := range []pgEvent{pg("u", 10, 1, `"mail":"a2"`, mailField), pg("c", 10, 3, `"mail":"a2"`, mailField)} {
		settings := []string{"topics=s.p.old,s.p.other,s.p.t", "silver.path=silver/${table}", "topic.override.s.p.old.silver.keys=id"}
		x := newWatched(t, settings...)
		from := func(table string, events ...pgEvent) []connectors.Change {
			x.w.table = table
			x.w.topic = "s.p." + table
			x.w.ts = time.Now().Add(time.Hour).UnixMilli()
			return x.decode(events...)
		}

		past := []pgEvent{pg("c", 1, 1, `"mail":"a"`, mailField), pg("c", 2, 2, `"mail":"b"`, mailField)}
		x.open("silver/old")
		x.merge(from("old", past...)...)
		x.open("silver/other") // it has the same columns and keys, and is still in use
		x.merge(from("other", append(past, pg("u", 11, 2, `"mail":"c"`, mailField))...)...)
		x.open("silver/t")
		x.merge(from("t", first)...)
		n := x.notice("table-renamed")
		want := []string{"topic.override.s.p.old.silver.table.renames=s.p.old:s.p.t", "topic.override.s.p.t.silver.keys=id",
			"topic.override.s.p.t.silver.table.renames=s.p.old:s.p.t"}
		if got := settingsIn(n.Repair); n.Table != "silver/t" || !slices.Equal(got, want) {
			t.Fatalf("%+v", n)
		}

		x.open("silver/old") // it was no rename
		x.merge(from("old", pg("u", 12, 2, `"mail":"d"`, mailField))...)
		x.open("silver/t")
		x.expect("the old table goes on", 1)

		x.set(append(settings, "silver.table.renames=s.p.old:s.p.t")...)
		truncate := x.w.event("postgresql", "t", `"snapshot":"false","sequence":"[\"5000\",\"5000\"]","lsn":5000`, "", "", "")
		x.rebuild(all(from("old", past...), from("t", pg("u", 10, 1, `"mail":"a2"`, mailField))))
		x.want(`{"id":1,"mail":"a2"}`, `{"id":2,"mail":"b"}`)
		x.expect("joined", 2)
		x.merge(truncate...)
		x.want()
	}
}

func TestTableWhoseFirstInsertsArriveLateIsNotRenamed(t *testing.T) {
	t.Parallel()

	for name, c := range map[string]struct {
		first     []pgEvent
		next      pgEvent
		isRenamed bool
	}{
		"of an updated row":        {[]pgEvent{pg("c", 5, 50, ""), pg("u", 10, 1, "")}, pg("c", 7, 1, ""), false},
		"of a lower number":        {[]pgEvent{pg("c", 10, 3, "")}, pg("c", 7, 2, ""), false},
		"of the first free number": {[]pgEvent{pg("c", 10, 4, "")}, pg("c", 7, 3, ""), true},
		"after a delete":           {[]pgEvent{pg("u", 10, 1, ""), pg("d", 11, 1, "")}, pg("c", 12, 1, ""), true},
	} {
		x := newWatched(t, "topics=s.p.idle,s.p.t", "silver.path=silver/${table}")
		x.w.ts = time.Now().Add(time.Hour).UnixMilli()
		x.w.table, x.w.topic = "idle", "s.p.idle"
		x.open("silver/idle")
		x.merge(x.decode(pg("c", 1, 1, ""), pg("c", 2, 2, ""))...)

		x.w.table, x.w.topic = "t", "s.p.t"
		x.open("silver/t")
		x.merge(x.decode(c.first...)...)
		x.notice("table-renamed")

		x.merge(at(x.decode(c.next)[0], 1))
		if c.isRenamed {
			x.notice("table-renamed")
		} else {
			x.expect(name, 2)
		}
	}
}

// A table that begins with changes lacks no rows once a snapshot follows, wherever in a merge that is.
func TestTableWithALaterSnapshotIsNotRenamed(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name  string
		first int // the number of events that are merged before the others
	}{{"one merge", 0}, {"a merge before it", 1}, {"a merge that begins with it", 2}} {
		x := newWatched(t, "topics=s.p.idle,s.p.t", "silver.path=silver/${table}")
		x.w.table, x.w.topic = "idle", "s.p.idle"
		x.open("silver/idle")
		x.merge(x.snapshot("postgresql", true, 10, 3)...)
		x.w.table, x.w.topic = "t", "s.p.t"
		x.open("silver/t")
		events := all(x.w.pg("u", 20, 20, 1, `{"id":1,"n":1}`), x.w.pg("u", 30, 30, 2, `{"id":2,"n":2}`),
			x.snapshot("postgresql", true, 40, 3), x.w.pg("u", 50, 50, 3, `{"id":3,"n":3}`))
		if c.first > 0 {
			x.merge(events[:c.first]...)
			x.notice("table-renamed")
		}

		x.merge(events[c.first:]...)
		x.expect(c.name, 3)
	}
}

// A source with schema.follow copies each table that it finds, so a table that begins with a change lacks no rows.
func TestTableOfAFollowingSourceIsNotRenamed(t *testing.T) {
	t.Parallel()
	x := newWatched(t, "topics=s.p.idle,s.p.t", "silver.path=silver/${table}")
	x.w.table, x.w.topic = "idle", "s.p.idle"
	x.open("silver/idle")
	x.merge(x.snapshot("postgresql", true, 10, 3)...)

	x.w.table, x.w.topic = "t", "s.p.t"
	x.open("silver/t")
	update := x.w.pg("u", 20, 20, 1, `{"id":1,"n":1}`)
	generation := logpos.Place{Log: 7, Commit: 20}.String()
	update[0].Record.Headers = []connectors.Header{{Key: logpos.HeaderGeneration, Value: []byte(generation)}}
	x.merge(update...)
	x.expect("a change before the copy", 1)
}

func TestDeclaredTypesAndPeriods(t *testing.T) {
	t.Parallel()
	x := newWatched(t, "silver.columns.types=price:decimal(10,2),born:date,ts:timestamp", "silver.partition.by=day(ts)")
	x.merge(x.w.pg("c", 1, 1, 1, `{"id":1,"price":"BNI=","born":null,"ts":1766300000000000}`)...)
	x.open("silver/t")
	x.merge(x.w.pg("c", 2, 2, 2, `{"id":2,"price":"7.5","born":20000,"ts":"2025-01-01 01:00:00+02"}`)...)
	var got []string
	for _, f := range x.m.Columns.Schema.Fields[:5] {
		got = append(got, f.Name+" "+f.Type.String())
	}

	if want := "id long, price decimal(10,2), born date, ts timestamp, ts_day date"; strings.Join(got, ", ") != want {
		t.Errorf("columns %s", got)
	}
	if !x.has(`"price":"12.34"`, `"ts_day":"2025-12-21"`) || !x.has(`"price":"7.50"`, `"born":"2024-10-04"`, `"ts_day":"2024-12-31"`) ||
		!slices.Equal(x.m.Snap.Metadata.PartitionColumns, []string{"ts_day"}) {
		t.Errorf("%s by %v", x.rows(), x.m.Snap.Metadata.PartitionColumns)
	}

	x.expect("typed", 2)
	x.merge(x.w.pg("c", 3, 3, 3, `{"id":3,"price":"1.234","born":null,"ts":null}`)...)
	x.expect("too many digits", 3, "=...,price:decimal(38,20)")
	if !x.has(`"price":null`, `1.234`) {
		t.Error(x.rows())
	}
}

// Versions are the same however the events are split into merges, and whichever of them are sent again.
func TestHistoryColumns(t *testing.T) {
	t.Parallel()
	var events []pgEvent
	for i, s := range []string{"c a", "u a", "u b", "u b", "u b", "u a", "d a", "c a", "u a"} {
		events = append(events, pg(s[:1], i+1, 1, fmt.Sprintf(`"mail":%q,"n":%d`, s[2:], i+1), mailField, countField))
	}

	want := []string{"a 2 21 23", "a 6 26 27", "a 9 28 ", "b 5 23 26"} // with the seconds at which they start and end
	for size := 1; size <= len(events); size++ {
		x := newWatched(t, "silver.scd.type=2", "silver.history.columns=MAIL")
		changes := x.decode(events...)
		check := func(what string) {
			t.Helper()
			var got []string
			for _, line := range canonicalRows(t, x.b, "silver/t") {
				var r struct {
					Mail  string
					N     int
					Start string `json:"__START_AT"`
					End   string `json:"__END_AT"`
				}
				x.must(json.Unmarshal([]byte(line), &r))
				got = append(got, fmt.Sprintf("%s %d %s %s", r.Mail, r.N, r.Start[17:19], r.End[min(17, len(r.End)):min(19, len(r.End))]))
			}

			slices.Sort(got)
			if !slices.Equal(got, want) {
				t.Fatalf("merges of %d, %s: %q", size, what, got)
			}
		}

		for part := range slices.Chunk(changes, size) {
			x.merge(part...)
		}
		check("once")
		x.open("silver/t")
		for part := range slices.Chunk(x.decode(events[size-1:]...), 2) {
			x.merge(part...)
			check("again")
		}
	}
}

// mortal is the lake of an owner that is killed after some commits.
type mortal struct {
	objstore.Bucket
	commits int
	kill    func()
}

func (m *mortal) PutIfAbsent(ctx context.Context, key string, data []byte) error {
	if strings.Contains(key, "/_delta_log/") {
		m.commits--
		if m.commits < 0 {
			m.kill()
			return context.Canceled
		}
	}
	return m.Bucket.PutIfAbsent(ctx, key, data)
}

// A rename and a default take several commits. Whichever is an owner's last, the next owner completes them.
func TestTheNextOwnerCompletesAChange(t *testing.T) {
	t.Parallel()
	for commits := range 4 {
		x := newWatched(t)
		x.play(pg("c", 1, 1, `"mail":"a"`, mailField))
		changes := x.decode(pg("c", 2, 2, `"email":"b","plan":"pro"`, aliasField, planField))
		ctx, kill := context.WithCancel(context.Background())
		m, err := silver.Open(ctx, silver.Options{Bucket: &mortal{x.b, commits, kill}, Path: "silver/t", Connector: "c", Config: x.conf})
		x.must(err)
		if _, err := m.Merge(ctx, []silver.Batch{{ProgressKey: "bronze/t", Version: x.version, Changes: changes}}); commits < 3 && err == nil {
			t.Fatalf("done with %d commits", commits)
		}

		kill()
		x.open("silver/t")
		x.merge(changes...)
		x.want(`{"email":"a","id":1,"plan":"free"}`, `{"email":"b","id":2,"plan":"pro"}`)
	}
}

// A table of an earlier release has no record of its source's columns.
func TestChangesOfATableWithoutARecord(t *testing.T) {
	t.Parallel()
	x := newWatched(t)
	x.play(pg("c", 1, 1, `"mail":"a","n":null`, mailField, countField))
	if !x.m.State.Findings.Remove("source-columns", "") {
		t.Fatal(x.m.State.Findings)
	}
	x.merge(x.decode(pg("c", 2, 2, `"email":"b","n":1`, emailField, countField))...)
	x.notice("column-renamed")
}

func TestASnapshotFillsNewColumns(t *testing.T) {
	t.Parallel()
	for _, updated := range []bool{false, true} {
		x := newWatched(t)
		x.play(pg("c", 1, 1, `"mail":"a"`, mailField), pg("c", 2, 2, `"mail":"b"`, mailField))
		if updated {
			x.play(pg("u", 3, 2, `"email":"b","n":2`, emailField, countField))
			x.expect("before the snapshot", 2, "column-renamed", "n was added")
		}

		rows := x.decode(pg("r", 4, 1, `"email":"a","n":1`, emailField, countField), pg("r", 4, 2, `"email":"b","n":2`, emailField, countField))
		rows[0].Snapshot, rows[1].Snapshot = connectors.SnapshotTrue, connectors.SnapshotLast
		var open []string
		x.merge(rows[0])
		if !updated { // nobody has been told that the old column is empty
			open = []string{"mail went away when email appeared"}
			x.expect("during the snapshot", 2, open...)
		}

		x.merge(rows[1])
		x.expect("after it", 2, open...)
		if x.reporter.Keys("column-renamed") != nil || len(x.schemaHistory()) != 1 {
			t.Errorf("history %q", x.schemaHistory())
		}
	}
}

func TestPeriodsAreNotColumnsOfTheSource(t *testing.T) {
	t.Parallel()
	x := newWatched(t, "silver.partition.by=day(mail)")
	x.play(pg("c", 1, 1, `"mail":"2025-01-01"`, mailField), pg("c", 2, 2, `"email":"2025-01-01"`, emailField))
	x.notice("column-renamed")
}

func TestTimesNear1970NeedTheirUnit(t *testing.T) {
	t.Parallel()
	x := newWatched(t, "silver.columns.types=born:timestamp_ntz")
	events := func() []connectors.Change { return x.w.pg("c", 1, 1, 1, `{"id":1,"born":-61862400000000}`) }
	x.merge(events()...)
	x.set(settingsIn(x.notice("value-rescued").Repair)...)
	x.rebuild(events())
	x.expect("with the unit", 1)
	if !x.has(`"born":"1968-01-16T`) {
		t.Error(x.rows())
	}
}

func TestRenameOfAColumnThatSettingsName(t *testing.T) {
	t.Parallel()
	for setting, want := range map[string]string{
		"silver.columns.include=mail":    `{"email":"1","id":1} {"email":"2","id":2}`,
		"silver.columns.types=mail:long": `{"email":1,"id":1} {"email":2,"id":2}`,
	} {
		x := newWatched(t, setting)
		events := []pgEvent{pg("c", 1, 1, `"mail":"1"`, mailField), pg("c", 2, 2, `"email":"2"`, emailField)}
		x.play(events...)
		x.set(append(settingsIn(x.notice("column-renamed").Repair), setting)...)
		x.rebuild(x.decode(events...))
		x.want(strings.Fields(want)...)
		x.expect(setting, 2)
	}
}

func TestAColumnIsAddedAgain(t *testing.T) {
	t.Parallel()
	x := newWatched(t)
	x.play(pg("c", 1, 1, `"plan":"a"`, planField), pg("c", 2, 2, ""), pg("c", 3, 3, `"plan":"b"`, planField))
	x.expect("again", 3, "Older rows still have the values")
}
