package controlplane_test

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/privacy/bans"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/privacy/scrub"
)

const masksEmail = "cdc.format=debezium silver.keys=id silver.columns.mask=email silver.columns.mask.salt=s"

func insertOf(id int, members string) string {
	const event = `{"op":"c","after":{"id":%d,%s},"source":{"connector":"postgresql","db":"d","table":"t","lsn":%[1]d,"ts_ms":%[1]d}}`
	return fmt.Sprintf(event, id, members)
}

func (l *lakehouse) objects() (all []string) {
	for info, err := range l.lake.List(l.t.Context(), "", "") {
		expect.NoError(l.t, err)
		all = append(all, fmt.Sprint(info))
	}
	return all
}

// wantSample checks that the sample of a topic contains some texts, shows no value with the word "secret", and writes nothing.
func (l *lakehouse) wantSample(cfg *config.Sink, topic string, want ...string) {
	l.t.Helper()

	before := l.objects()
	s := expect.Must(l.Answers.Sample(l.t.Context(), formats.Default(), cfg, topic))
	expect.Equal(l.t, l.objects(), before)

	text := string(expect.Must(json.Marshal(s)))
	if s.Record != nil {
		text += string(s.Record.Value)
	}

	for _, part := range want {
		expect.Contains(l.t, text, part)
	}
	expect.Equal(l.t, strings.Contains(text, "secret"), false, text)
}

func (l *lakehouse) forecast(cfg *config.Sink) string {
	f := expect.Must(l.Answers.Forecast(l.t.Context(), formats.Default(), cfg))
	return strings.Join(append(f.Warnings(), f.Lines()...), "\n")
}

func TestAForecastExplainsEachRecordWithoutItsValues(t *testing.T) {
	t.Parallel()

	l := newLakehouse(t)
	b := l.startBroker()
	b.Topic("a", 3)
	b.Topic("b", 1)
	b.Put(broker.Rec("a", 0, `{"id":1}`, insertOf(1, `"n":1`)), broker.Rec("a", 0, `{"id":1}`, ""),
		broker.Rec("a", 2, `{"id":2}`, insertOf(2, `"n":-1`)), broker.Rec("a", 2, "", "secret"),
		broker.Rec("b", 0, "", `{"page":"secret","at":"2001-01-01T00:00:00Z"}`))

	for settings, wants := range map[string][]string{
		"cdc.format=auto silver.filter=after.n>0": {
			"5 records: 1 new row, 1 delete, 1 left out, 2 dead letters",
			"1 of the records in a would delete the row of an earlier record",
			"1 of the records in a would be left out, because silver.filter",
			"1 of the records in a would be dead letters, because they are malformed",
			"1 of the records in b would be dead letters, because they are not change events",
		},
		"cdc.format=auto silver.keys=absent":                     {"no sampled record would become a row: ", "key"},
		"cdc.format=auto columns.new=review":                     {"no sampled record", "3 of the records in a would wait for an operator"},
		"cdc.format=auto errors.tolerance=none topics.exclude=a": {"stop their task", "1 record: 1 dead letter"},
		"bronze.enabled=false":                                   {"5 records: 3 new rows", "they have no value"},
		"topics.exclude=a silver.columns.types=at:timestamp silver.retention.column=at silver.retention.ms=86400000": {"older than"},
	} {
		got := l.forecast(l.sink("s", settings, "a", "b"))
		for _, want := range wants {
			expect.Contains(t, got, want, settings)
		}
		expect.Equal(t, strings.Contains(got, "secret"), false, got)
	}

	expect.Equal(t, len(l.objects()), 0)
}

func TestAForecastTrustsANameThatTheSinkHasFound(t *testing.T) {
	t.Parallel()

	l := newLakehouse(t)
	b := l.startBroker()
	b.Topic("a", 2)
	b.Topic("b", 1)
	b.Put(broker.Rec("a", 1, `{"id":1}`, insertOf(1, `"n":1`)))

	cfg := l.sink("s", "cdc.format=auto silver.columns.exclude=pin,typo", "a", "b")
	expect.NoError(t, l.lake.Put(t.Context(), hiding.FoundPrefix(cfg, config.ExcludeKey, "pin")+"b", nil))

	got := l.forecast(cfg)
	expect.Contains(t, got, `lists "typo", but no sampled record has that column`)
	expect.Equal(t, strings.Contains(got, `"pin"`), false, got)
}

func TestTheNumbersOfAForecastAddUp(t *testing.T) {
	t.Parallel()

	l := newLakehouse(t)
	b := l.startBroker()
	b.Topic("a", 2)
	b.Topic("canal", 2)

	put := func(op string, id, lsn, n int) {
		const event = `{"op":%q,%q:{"id":%d,"n":%d},"source":{"connector":"postgresql","db":"d","table":"t","lsn":%d,"ts_ms":%[5]d}}`
		image := "after"
		if op == "d" {
			image = "before"
		}
		b.Put(broker.Rec("a", int32(id%2), fmt.Sprintf(`{"id":%d}`, id), fmt.Sprintf(event, op, image, id, n, lsn)))
	}

	put("c", 1, 10, 1)
	put("c", 2, 20, 1)
	put("c", 3, 30, 1)
	put("u", 1, 40, 2)
	put("u", 1, 35, 3) // It is superseded.
	put("c", 4, 50, 0) // The filter drops it.
	put("d", 6, 60, 1) // Its row is older than the sample.
	put("d", 2, 70, 1)
	b.Put(broker.Rec("a", 0, `{"id":2}`, ""), broker.Rec("a", 1, "", "{"))

	cfg := l.sink("s", "cdc.format=auto silver.filter=after.n>0", "a")
	f := expect.Must(l.Answers.Forecast(t.Context(), formats.Default(), cfg))
	expect.Equal(t, f.Tally, "10 records: 3 new rows, 1 update, 3 deletes, 2 left out, 1 dead letter")

	for _, want := range []string{
		"1 of the records in a would delete the row of an earlier record",
		"2 of the records in a would be treated as deletes, but remove no row",
		"10 records would leave 2 rows (3 added, 1 removed)",
	} {
		expect.Contains(t, strings.Join(f.Lines(), "\n"), want)
	}

	soft := l.forecast(l.sink("s", "cdc.format=auto silver.delete.mode=soft", "a"))
	for _, want := range []string{"4 new rows", "1 of the records in a would add a row that is marked as deleted", "leave 5 rows\n"} {
		expect.Contains(t, soft+"\n", want)
	}

	b.Put(broker.Rec("canal", 1, "",
		`{"type":"INSERT","database":"d","table":"t","pkNames":["id"],"isDdl":false,"es":1,"ts":1,"id":1,"data":[{"id":"1"},{"id":"2"}]}`))
	expect.Contains(t, l.forecast(l.sink("s", "cdc.format=canal", "canal")), "2 rows (2 added by 1 record, 0 removed)")
}

func TestAForecastIsLimitedAndPrefersTopicsWithRecords(t *testing.T) {
	t.Parallel()

	l := newLakehouse(t)
	b := l.startBroker()
	for i := range 30 {
		b.Topic(fmt.Sprint("t", i), 2)
	}
	for range 25 {
		b.Put(broker.Rec("t9", 1, "", "{"))
	}
	b.Put(broker.Rec("t9", 0, "", `{"n":1}`))

	got := l.forecast(l.sink("s", "", "t.*"))
	expect.Contains(t, got, "20 records: 1 new row, 19 dead letters")
	expect.Contains(t, got, "1 of 30 topics were sampled")
}

func TestASampleLacksWhatWasErased(t *testing.T) {
	t.Parallel()

	l := newLakehouse(t)
	b := l.startBroker()
	b.Topic("t", 1)
	b.Put(broker.Rec("t", 0, `{"id":1}`, insertOf(1, `"name":"ana","pin":"secret"`)),
		broker.Rec("t", 0, `{"id":2}`, insertOf(2, `"name":"secret","pin":"secret"`)))

	rows := bans.New()
	rows.BanKey([]byte(`{"id":2}`), "", time.Now())
	expect.NoError(t, rows.Save(t.Context(), l.lake, "t", "row"))

	layouts := map[string][]string{scrub.TableName(&connectors.Source{DB: "d", Table: "t"}): {"id", "name", "pin"}}
	column := &bans.ColumnBan{Names: []string{"pin"}, Layouts: layouts}
	expect.NoError(t, column.Save(t.Context(), l.lake, "t", "column"))

	cfg := l.sink("s", "cdc.format=debezium", "t")
	l.wantSample(cfg, "t", `[["1","\"ana\""`, "their rows were erased")

	// A partition task would store the layout with the added column, and wait at the renamed one.
	b.Put(broker.Rec("t", 0, `{"id":3}`, insertOf(3, `"name":"bo","pin":"secret","age":1`)),
		broker.Rec("t", 0, `{"id":4}`, insertOf(4, `"name":"cy","code":"secret","age":1`)))
	l.wantSample(cfg, "t", "the column code of t may have erased values")
}

func TestASampleLacksWhatIsMaskedOrHeld(t *testing.T) {
	t.Parallel()

	old, renamed := insertOf(1, `"name":"ana","email":"secret"`), insertOf(2, `"name":"ana","mail":"secret"`)
	for name, c := range map[string]struct{ merged, inKafka []string }{
		"the sample has the rename":          {nil, []string{old, "a damaged secret", renamed}},
		"the table has yet to see it":        {[]string{old}, []string{renamed}},
		"the table holds the column already": {[]string{old, renamed}, []string{renamed}},
	} {
		t.Run(name, func(t *testing.T) {
			l := newLakehouse(t)
			b := l.startBroker()
			b.Topic("t", 1)
			for _, event := range c.inKafka {
				b.Put(broker.Rec("t", 0, "", event))
			}

			cfg := l.sink("s", masksEmail, "t")
			l.merge(cfg, "t", c.merged...)
			l.wantSample(cfg, "t", `"held":["mail"]`, "ana")
		})
	}
}

func TestASampleHoldsWhatAnotherTableMasks(t *testing.T) {
	t.Parallel()

	const members = `"name":"ana","city":"Oslo","email":"secret"`
	l := newLakehouse(t)
	cfg := l.sink("s", "cdc.format=debezium silver.keys=id topic.override.t.silver.columns.mask=email silver.columns.mask.salt=s", "t", "u")
	l.merge(cfg, "t", insertOf(1, members))

	b := l.startBroker()
	b.Topic("u", 1)
	update := strings.NewReplacer(`"table":"t"`, `"table":"u"`, `"op":"c"`, `"op":"u"`).Replace(insertOf(2, members))
	b.Put(broker.Rec("u", 0, `{"id":2}`, update))
	l.wantSample(cfg, "u", `"held":["email"]`, "Oslo")
}

func TestAForecastWarnsOfMistakenSettings(t *testing.T) {
	t.Parallel()

	l := newLakehouse(t)
	b := l.startBroker()
	values := map[string]string{"a": `{"n":1,"tz":"x","pin":2,"home":{"zip":3}}`, "b": `{"n":1}`, "c": "\x00\x00\x00\x00\x01T"}
	for topic, value := range values {
		b.Topic(topic, 1)
		b.Put(broker.Rec(topic, 0, "", value))
	}

	const mask = "silver.columns.mask.salt=s silver.columns.mask="
	for settings, want := range map[string]string{
		mask + "tzz":                     `silver.columns.mask lists "tzz"`,
		"silver.columns.exclude=pim":     `silver.columns.exclude lists "pim"`,
		"silver.columns.types=tz:long":   "some values in a do not fit",
		"silver.partition.by=day(stamp)": `silver.partition.by lists "stamp"`,
		"silver.sort.by=m":               `silver.sort.by lists "m"`,
		"cdc.format=auto silver.keys=n silver.partition.by=day(stamp)": `silver.partition.by lists "stamp"`,
		"cdc.format=append": "set value.converter to AvroConverter",
		"cdc.format=auto":   "set value.converter to AvroConverter",
	} {
		expect.Contains(t, l.forecast(l.sink("s", settings, "a", "b", "c")), want, settings)
	}

	for _, settings := range []string{mask + "TZ,home.zip", "silver.columns.exclude=pin", "bronze.columns.exclude=pin", "silver.sort.by=n"} {
		first, _, _ := strings.Cut(l.forecast(l.sink("s", settings, "a", "b")), "\n")
		expect.Equal(t, first, "2 records: 2 new rows", settings)
	}
}

func TestAForecastWarnsOnlyOfTopicsThatMayLoseRecords(t *testing.T) {
	t.Parallel()

	l := newLakehouse(t)
	b := l.startBroker()
	expect.NoError(t, b.CreateTopic("compacted", 2, map[string]string{"cleanup.policy": "compact"}))
	for _, topic := range []string{"changes", "chosen", "clicks", "deleted", "heartbeats", "ids", "plain"} {
		b.Topic(topic, 2)
	}

	for i := range 5 {
		user := int32(i % 2)
		key, row := fmt.Sprintf(`{"user":%d}`, user), fmt.Sprintf(`{"user":%d,"page":"/%d","email":"e"}`, user, i)
		for _, topic := range []string{"chosen", "clicks", "compacted", "deleted"} {
			b.Put(broker.Rec(topic, user, key, row))
		}
		b.Put(broker.Rec("changes", user, key, insertOf(i+1, fmt.Sprint(`"user":`, user))), broker.Rec("ids", 0, `{"id":1}`, row),
			broker.Rec("plain", user, "", row), broker.Rec("heartbeats", 0, `{"serverName":"d"}`, `{"ts_ms":1}`))
	}

	b.Put(broker.Rec("deleted", 0, `{"user":0}`, ""))

	cfg := l.sink("s", "cdc.format=auto topic.override.chosen.silver.keys=user silver.columns.mask=email silver.columns.mask.salt=s", ".*")
	f := expect.Must(l.Answers.Forecast(t.Context(), formats.Default(), cfg))
	warnings := f.Warnings()
	expect.Equal(t, len(warnings), 2, warnings)
	expect.Contains(t, warnings[0], "no sampled record of plain would become a row")
	expect.Contains(t, warnings[0], "set topic.override.plain.cdc.format=append")
	expect.Contains(t, warnings[1], "`sluice table rebuild silver/clicks --connector s --yes topic.override.clicks.cdc.format=append`")

	lines := strings.Join(f.Lines(), "\n")
	expect.Contains(t, lines, "changes (format: debezium; key: user): 5 records would leave 2 rows\n")
	expect.Contains(t, lines, "clicks (format: plain rows; key: user): 5 records would leave 2 rows\n")
	expect.Contains(t, lines, "deleted (format: plain rows; key: user): 6 records would leave 1 row (2 added, 1 removed)\n")
	expect.Prints(t, f.ByTopic[2].Approvals, "[clicks.page clicks.user]")
}

func TestAForecastRecognizesChangeEventsWithoutASource(t *testing.T) {
	t.Parallel()

	l := newLakehouse(t)
	b := l.startBroker()
	for topic, value := range map[string]string{
		"events":  `{"op":"u","after":{"user":1,"page":"/"},"ts_ms":5}`,
		"wrapped": `{"schema":null,"payload":{"op":"c","before":null,"after":{"user":1},"source":{"table":"t"}}}`,
		"feed":    `{"after":{"user":1},"updated":"1700000000000000000.0000000000"}`,
		"edits":   `{"op":"u","after":{"page":"/"},"user":1}`,
		"renames": `{"op":"rename","after":{"page":"/"}}`,
		"delays":  `{"op":"u","after":5}`,
	} {
		b.Topic(topic, 1)
		b.Put(broker.Rec(topic, 0, `{"user":1}`, value), broker.Rec(topic, 0, `{"user":1}`, value))
	}

	f := expect.Must(l.Answers.Forecast(t.Context(), formats.Default(), l.sink("s", "cdc.format=auto", ".*")))
	lines, warnings := strings.Join(f.Lines(), "\n")+"\n", strings.Join(f.Warnings(), "\n")
	for topic, format := range map[string]string{
		"events":  "debezium",
		"wrapped": "debezium",
		"feed":    "debezium",
		"edits":   "plain rows",
		"renames": "plain rows",
		"delays":  "plain rows",
	} {
		expect.Contains(t, lines, topic+" (format: "+format+"; key: user): 2 records would leave 1 row\n")
		expect.Equal(t, strings.Contains(warnings, topic+".cdc.format=append"), format == "plain rows", topic)
	}
}
