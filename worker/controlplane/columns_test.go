package controlplane_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/controlplane/controlplanetest"
	"sluice.io/sluice/worker/privacy/bans"
	"sluice.io/sluice/worker/source"
)

// wantColumns checks the list of a connector's columns. Each line has a sink, topic and name, the two fates, and the deciding property.
func (l *lakehouse) wantColumns(connector string, want ...string) {
	l.t.Helper()

	var got []string
	for _, c := range expect.Must(l.Answers.Columns(l.t.Context(), formats.Default(), expect.Must(l.Connector(connector)))) {
		words := append([]string{c.Sink, c.Topic, c.Name, c.Bronze, c.Silver, c.DecidedBy}, c.Members...)
		got = append(got, strings.Join(strings.Fields(strings.Join(words, " ")), " "))
	}
	expect.Equal(l.t, strings.Join(got, "\n"), strings.Join(want, "\n"))
}

func TestTheColumnsOfASinkComeFromEveryStage(t *testing.T) {
	t.Parallel()

	l := newLakehouse(t)
	cfg := l.sink("s", "silver.columns.exclude=note,pin,home.zip bronze.columns.exclude=ssn", "t", "empty")
	l.append(cfg, "t", slices.Concat([]string{`{"too_old":1}`, `{"note":1}`}, slices.Repeat([]string{`{"ssn":1,"pin":2}`}, 99))...)
	l.merge(cfg, "t", `{"note":1,"home":{"city":2}}`)
	expect.NoError(t, (&bans.ColumnBan{Names: []string{"pin"}}).Save(t.Context(), l.lake, "t", "e"))
	l.Reporters["s"].Raise(notice.Notice{Key: notice.Key{Kind: "column-held", Table: "t", Subject: "code"}})

	l.wantColumns("s",
		"s t note stored excluded silver.columns.exclude",
		"s t ssn excluded excluded bronze.columns.exclude",
		"s t pin erased erased",
		"s t home stored shown home.zip",
		"s t code held held columns.new")
}

func TestAColumnThatATransformRemovesIsListedIfBronzeHasIt(t *testing.T) {
	t.Parallel()

	const origin = `"source":{"connector":"postgresql","lsn":1,"ts_ms":1}`
	l := newLakehouse(t)
	cfg := l.sink("s", "cdc.format=debezium transforms=r transforms.r.type=ReplaceField$Value transforms.r.exclude=fax,absent", "t")
	l.append(cfg, "t", `{"op":"d","before":{"id":1},`+origin+"}", `{"op":"c","after":{"id":1,"fax":2},`+origin+"}")
	l.wantColumns("s", "s t id stored shown", "s t fax stored excluded transforms.r")
}

func TestARenamedColumnIsReviewedUnderTheNameThatItsTableHas(t *testing.T) {
	t.Parallel()

	const review = "columns.new=review columns.approved=t.id,t.mail,t.fax "
	l := newLakehouse(t)
	l.merge(l.sink("s", review, "t"), "t", `{"id":1,"mail":2}`)
	l.append(l.sink("s", review+"silver.columns.renames=mail:email,fax:phone", "t"), "t", `{"id":1,"email":2,"phone":3}`)
	l.wantColumns("s", "s t id stored shown columns.approved", "s t email stored shown columns.approved",
		"s t phone stored held columns.new", "s t mail stored shown columns.approved")
}

func TestTheColumnsOfASourceAreThoseOfItsTopicsInAllSinks(t *testing.T) {
	t.Parallel()

	l := newLakehouse(t)
	b, topic := l.startBroker(), source.ProgressTopic("db")
	b.Topic(topic, 1)
	b.Put(broker.Rec(topic, 0, `table ["public","t"]`, `{"topic":"db.t","columns":[{"name":"a","omitted":true},{"name":"b","guessed":true}]}`))

	l.Add(controlplanetest.Configured("invalid", "LakehouseSink"))
	l.Read["invalid"] = []cluster.Topic{{Name: "db.t"}}
	l.AddSource("db")
	l.sink("first", "", "db.t")
	direct := l.sink("second", byKind+"bronze.enabled=false", "other", "db.u")
	l.merge(direct, "other", `{"kind":"one"}`)
	l.merge(direct, "db.u", `{"kind":"one"}`, `{"kind":"two","n":1}`)

	l.wantColumns("db", "first db.t a excluded excluded column.include.list", "first db.t b held held columns.new",
		"second db.u kind disabled shown", "second db.u n disabled shown")
}

func TestASampleShowsTheTableOfTheNewestEvent(t *testing.T) {
	t.Parallel()

	l := newLakehouse(t)
	b := l.startBroker()
	b.Topic("t", 1)
	b.Put(broker.Rec("t", 0, "", `{"kind":"one","first":1}`), broker.Rec("t", 0, "", `{"kind":"two","n":1}`))

	s := expect.Must(l.Answers.Sample(t.Context(), formats.Default(), l.sink("s", byKind, "t"), "t"))
	expect.Prints(t, []string{s.Table, s.Columns[0].Name, s.Columns[1].Name}, "[silver/t.two kind n]")
}

func TestAColumnThatSilverHoldsIsListedWithItsReason(t *testing.T) {
	t.Parallel()

	const insert = `{"op":"c","after":{"id":1,%q:"a"},"source":{"connector":"postgresql","db":"d","table":"t","lsn":%d,"ts_ms":%[2]d}}`
	l := newLakehouse(t)
	cfg := l.sink("s", "cdc.format=debezium silver.keys=id silver.columns.mask=email silver.columns.mask.salt=s", "t")
	l.merge(cfg, "t", fmt.Sprintf(insert, "email", 1), fmt.Sprintf(insert, "mail", 2))
	l.sink("other", "silver.path=other/${topic}", "u")
	l.Reporters["other"].Raise(notice.Notice{Key: notice.Key{Kind: "column-held", Table: "u", Subject: "code"}})

	columns := expect.Must(l.Answers.Columns(t.Context(), formats.Default(), l.All[0]))
	fates := map[string]string{}
	for _, c := range columns {
		fates[c.Name] = c.Silver
		expect.Equal(t, strings.Contains(c.Reason, "email"), c.Name == "mail", c)
	}
	expect.Prints(t, fates, "map[email:masked id:shown mail:held]")
}
