package takeover

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/iceberg/foreign"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/lakeformat"
)

func TestSettingsThatFitTheOldTable(t *testing.T) {
	f := newFixture(t, false)
	byDay := withSpec(`{"source-id":2,"transform":"day"},{"source-id":6,"transform":"identity"}`)
	renamed := func(name string) []string { return []string{`"name":"note"`, `"name":"` + name + `"`} }

	for _, c := range []struct {
		past                         []string
		settings, inherited, refusal string
	}{
		{byDay, "", "day(at),region", ""},
		{byDay, "silver.partition.by=days(at),REGION", "", ""},
		{byDay, "silver.partition.by=region,day(at)", "", "silver.partition.by=day(at),region"},
		{byDay, "silver.partition.by=day(at)", "", "differ"},
		{byDay, "silver.partition.by=at_day,region", "", "differ"},
		{withSpec(`{"source-id":1,"transform":"identity"},{"source-id":2,"transform":"day"}`), "silver.partition.by=id,at_day", "", "differ"},
		{byDay, "silver.columns.include=id,at,note,buyer", "day(at),region", ""},
		{withSpec(""), "silver.partition.by=region", "", "differ"},
		{withSpec(`{"source-id":5,"transform":"identity"}`), "", "buyer.age", "silver.compatibility=full"},
		{withSpec(`{"source-id":5,"transform":"identity"}`), "silver.compatibility=full", "buyer.age", ""},
		{[]string{"file://" + f.dir + `/old"`, `mem://lake/silver"`}, "", "region", "share a directory"},
		{nil, "silver.columns.include=id,at", "region", "values of note, buyer would"},
		{nil, "silver.columns.exclude=buyer.age", "region", "values of buyer would"},
		{renamed("a b"), "", "region", "silver.compatibility=full"},
		{renamed("a b"), "silver.compatibility=full", "region", ""},
		{renamed("ID"), "", "region", "cannot tell apart"},
		{renamed("_event_id"), "", "region", "whose name Sluice needs"},
	} {
		t.Run(c.settings, func(t *testing.T) {
			h, old := f.handover(strings.Fields(c.settings)...), f.asIceberg(c.past...)
			problems := old.inherit(h.cfg)
			wantRefusal(t, errors.Join(append(problems, h.checkSettings(old)...)...), c.refusal)
			if got := strings.Join(old.origin.Inherited.Partitions, ","); got != c.inherited {
				t.Errorf("the table inherits %q, want %q", got, c.inherited)
			}
		})
	}
}

// transformed returns the value of a column after a configuration has transformed an event. In UTC, its times are on the 1st of March.
func transformed(t *testing.T, cfg *config.Sink, name string) string {
	at := connectors.Text("2026-02-28T23:30:00-05:00")
	change := connectors.Change{Kind: connectors.RowChange, Op: connectors.Insert, Record: &connectors.Record{Topic: "t"}}
	change.After = connectors.Row{Shape: &connectors.Shape{Names: []string{"at", "wall clock"}}, Values: []connectors.Value{at, at}}

	chain, err := cfg.Chain()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := chain.Apply(&change); err != nil {
		t.Fatal(err)
	}
	return string(columnar.AppendJSON(nil, change.After.Get(name)))
}

func TestGeneratedColumns(t *testing.T) {
	const refused = ""
	f := newFixture(t, false)
	for _, c := range []struct {
		expression string
		kind       schema.Kind
		want       string
	}{
		{"CAST(at AS DATE)", schema.Date, `"2026-03-01"`},
		{" to_date( AT ) ", schema.Date, `"2026-03-01"`},
		{"cast(`wall clock` as date)", schema.Date, `"2026-02-28"`},
		{`"at"::DATE`, schema.Date, `"2026-03-01"`},
		{"to_date(at)", schema.String, `"2026-03-01"`},
		{"YEAR(at)", schema.Integer, "2026"},
		{"month(at)", schema.Integer, "3"},
		{"EXTRACT(DAY FROM at)", schema.Integer, "1"},
		{"CAST(date_part('hour', at) AS BIGINT)", schema.Long, "4"},
		{"DATE_FORMAT(at, 'yyyy-MM-dd-HH')", schema.String, `"2026-03-01-04"`},
		{"CAST(date_format(at, 'yyyyMMdd') AS INT)", schema.Integer, "20260301"},
		{"date_trunc('HOUR', at)", schema.Timestamp, `"2026-03-01T04:00:00`},
		{"trunc(at, 'year')", schema.Date, `"2026-01-01"`},
		{"date_format(at, 'yyyy')", schema.Date, refused},
		{"id % 4", schema.Long, refused},
		{"CAST(id AS DATE)", schema.Date, refused},
		{"YEAR(at) + 1", schema.Integer, refused},
		{"weekofyear(at)", schema.Integer, refused},
		{"date_trunc('week', at)", schema.Timestamp, refused},
		{"date_format(at, 'MMM')", schema.String, refused},
		{"CAST(from_utc_timestamp(at, 'CET') AS DATE)", schema.Date, refused},
	} {
		t.Run(c.expression, func(t *testing.T) {
			g := column("g", c.kind)
			g.Metadata = map[string]json.RawMessage{generationKey: []byte(strconv.Quote(c.expression))}
			columns := schema.Schema{Fields: []schema.Field{
				column("id", schema.Long), column("at", schema.Timestamp), column("wall clock", schema.TimestampNTZ), g,
			}}
			if all, problems := generatedColumns(columns, f.handover("silver.columns.computed={'g': 1}").cfg); len(all)+len(problems) > 0 {
				t.Errorf("a computed column results in %v and %v", all, problems)
			}

			cfg := f.handover("topic.override.t.commit.interval.ms=500").cfg
			all, problems := generatedColumns(columns, cfg)
			if c.want == refused {
				wantRefusal(t, errors.Join(problems...), "generated as "+c.expression)
				return
			}

			cfg = cfg.Inheriting("silver/t", lakeformat.Inherited{Generated: all}).For("t")
			if got := transformed(t, cfg, "g"); got != c.want && (c.kind != schema.Timestamp || !strings.HasPrefix(got, c.want)) {
				t.Errorf("the value is %s, want %s (%v)", got, c.want, problems)
			}
		})
	}
}

// tableWith returns a table that is partitioned by at_day.
func (f *fixture) tableWith(properties map[string]string, txns ...delta.Txn) *delta.Snapshot {
	table, err := delta.Create(f.Context(), mem.New("other"), "t", delta.CreateOptions{
		Schema:           schema.Schema{Fields: []schema.Field{column("at", schema.Timestamp), column("at_day", schema.Date)}},
		PartitionColumns: []string{"at_day"},
		Configuration:    properties,
		Progress:         txns,
	})
	f.must(err)
	return table.Cached()
}

func TestInheritedPartitionsApplyUnlessOthersAreConfigured(t *testing.T) {
	f := newFixture(t, false)
	for _, c := range []struct{ inherited, settings, want string }{
		{"day(at)", "", "[at_day] "},
		{"day(at)", "silver.retention.ms=86400000", "[at_day] at"},
		{"day(at)", "silver.partition.by=id", "[id] "},
		{"day(at)", "topic.override.t.silver.partition.by=id", "[id] "},
		{"region", "silver.retention.ms=86400000", "[region] "},
	} {
		origin := lakeformat.Takeover{Inherited: lakeformat.Inherited{Partitions: []string{c.inherited}}}
		table := f.tableWith(map[string]string{lakeformat.PropContinued: origin.Encode()})
		cfg := Inherit(f.handover(strings.Fields(c.settings)...).cfg, "silver/t", table)
		if got := fmt.Sprint(cfg.SilverPartitionBy, " ", cfg.SilverRetentionColumn); got != c.want {
			t.Errorf("%+v: the partitions and the column of retention are %q", c, got)
		}
	}
}

func TestOffsetsInADeltaTable(t *testing.T) {
	f := newFixture(t, false)
	one := []kafka.Topic{{Name: "t", Partitions: 3}}
	for _, c := range []struct {
		txns          string // Their versions are 10, 20 and so on.
		topics        []kafka.Topic
		files         int
		want, refusal string
	}{
		{"my-app-0 my-app-2", one, 1, "map[t:map[0:11 2:21]]", ""},
		{"a-1", one, 0, "map[t:map[1:11]]", ""},
		{"0a1b2c3d-0000-4000-8000-000000000002 0a1b2c3d-0000-4000-8000-000000000001", one, 1, "map[]", "offsets/20 of"},
		{"", one, 0, "map[]", ""},
		{"", one, 1, "map[]", "offsets of one writer"},
		{"a-0 b-1", one, 1, "map[]", "offsets of one writer"},
		{"a-0 a-3", one, 1, "map[]", "offsets of one writer"},
		{"a-0", append(one, kafka.Topic{Name: "u"}), 1, "map[]", "offsets of one writer"},
		{"a-0 flink", one, 1, "map[]", "cannot read"},
		{"0a1b2c3d-0000-4000-8000-000000000001 0a1b2c3d-0000-4000-8000-000000000002", one, 1, "map[]", "offsets/20 of"},
	} {
		var txns []delta.Txn
		for i, app := range strings.Fields(c.txns) {
			txns = append(txns, delta.Txn{AppID: app, Version: int64(10 * (i + 1)), LastUpdated: int64(i + 1)})
		}

		got, err := f.handover().tableOffsets(&oldTable{delta: f.tableWith(nil, txns...), files: make([]foreign.File, c.files)}, c.topics)
		wantRefusal(t, err, c.refusal)
		if fmt.Sprint(got) != c.want {
			t.Errorf("%s: the offsets are %v, want %s", c.txns, got, c.want)
		}
	}
}

// controlEvent returns an event of Iceberg's sink that lists a file for a table in the namespace db.
func controlEvent(group, table string, records int) []byte {
	const avro = `{"type":"record","name":"E","fields":[{"name":"group_id","type":"string"},{"name":"payload","type":{"type":"record",
		"name":"P","fields":[{"name":"table_reference","type":{"type":"record","name":"T","fields":[{"name":"namespace","type":{"type":"array",
		"items":"string"}},{"name":"name","type":"string"}]}},{"name":"data_files","type":{"type":"array","items":{"type":"record","name":"F",
		"fields":[{"name":"record_count","type":"long"}]}}}]}}]}`
	number := func(n int) string { return string(binary.AppendVarint(nil, int64(n))) }
	text := func(s string) string { return number(len(s)) + s }
	listOf := func(item string) string { return number(1) + item + number(0) }

	header := binary.BigEndian.AppendUint16([]byte{0xc2, 1}, uint16(len(avro)))
	return append(header, avro+text(group)+listOf(text("db"))+text(table)+listOf(number(records))...)
}

func TestEventsThatShowAGroupAheadOfItsTables(t *testing.T) {
	for name, c := range map[string]struct {
		offset  int64
		event   []byte
		refusal string
	}{
		"committed":                     {4, controlEvent("g", "a", 1), ""},
		"the first after a commit":      {5, controlEvent("g", "a", 1), "ahead of db.a"},
		"committed to the second table": {8, controlEvent("g", "B", 1), ""},
		"a name in another case":        {9, controlEvent("g", "B", 1), "ahead of db.B"},
		"another group":                 {9, controlEvent("other", "a", 1), ""},
		"another table":                 {9, controlEvent("g", "c", 1), ""},
		"no rows":                       {9, controlEvent("g", "a", 0), ""},
		"no event":                      {9, []byte("{}"), "check iceberg.control.topic"},
	} {
		t.Run(name, func(t *testing.T) {
			events := []connectors.Record{{Value: controlEvent("g", "a", 1)}, {Offset: c.offset, Value: c.event}}
			wantRefusal(t, oldSink{group: "g"}.checkEvents(events, map[string]int64{"db.a": 5, "db.b": 9}), c.refusal)
		})
	}
}

func TestProgressOfASwitchWithSeveralTables(t *testing.T) {
	cfg, err := config.Parse(map[string]string{
		"name":                 "c",
		"connector.class":      "org.apache.iceberg.connect.IcebergSinkConnector",
		"topics":               "t",
		"iceberg.catalog.type": "rest",
		"iceberg.catalog.uri":  "http://catalog.invalid",
		"iceberg.tables":       "db.a,db.b,db.new",
	}, config.Defaults{LakeURL: "file:///lake"})
	if err != nil {
		t.Fatal(err)
	}

	paths := cfg.IcebergTables()
	origin := lakeformat.Takeover{Tables: paths[:2]}.Encode()
	for tables, want := range map[string]string{ // A table is continued, missing, or Sluice's own.
		"mmm": "3 0 false",
		"cmm": "1 0 false",
		"mcm": "1 0 false",
		"ccm": "0 0 true",
		"cco": "0 1 true",
		"ooo": "0 3 false",
	} {
		f, lake := &fixture{T: t}, mem.New("lake")
		for i, state := range tables {
			options := delta.CreateOptions{Schema: schema.Schema{Fields: []schema.Field{column("id", schema.Long)}}}
			if state == 'c' {
				options.Configuration = map[string]string{lakeformat.PropContinued: origin}
			}
			if state != 'm' {
				_, err := delta.Create(t.Context(), lake, paths[i], options)
				f.must(err)
			}
		}

		p, err := readProgress(t.Context(), lake, cfg, "t")
		f.must(err)
		if got := fmt.Sprint(len(p.pending), len(p.taken), p.isComplete()); got != want {
			t.Errorf("%s: pending, taken and complete are %s, want %s", tables, got, want)
		}
	}
}

func TestCheckReportsAnEarlierCopy(t *testing.T) {
	f := newFixture(t, false)
	origin := lakeformat.Takeover{
		Tables: []string{"silver/t"},
		Topics: map[string]lakeformat.TakeoverTopic{"t": {Offsets: map[int32]int64{0: 40, 1: 7}}},
	}

	_, err := delta.Create(t.Context(), f.lake, "silver/t", delta.CreateOptions{
		Schema:        f.asDelta().columns,
		Configuration: map[string]string{lakeformat.PropContinued: origin.Encode()},
	})
	f.must(err)

	const want = "already been copied to silver/t, at the offsets t:0=40, t:1=7"
	got := Sink{Config: f.handover().cfg}.Check(t.Context(), f.lake, nil, []string{"t"})
	if len(got) != 1 || !got[0].Note || !strings.Contains(got[0].Reason, want) {
		t.Errorf("the check reports %+v, want a note with %q", got, want)
	}

	closed := storetest.Wrap(f.lake).Fail(storetest.Any, "silver/", context.DeadlineExceeded)
	got = Sink{Config: f.handover().cfg}.Check(t.Context(), closed, nil, []string{"t"})
	if len(got) != 1 || !got[0].Note || !strings.Contains(got[0].Reason, "could not be read") {
		t.Errorf("the check reports %+v, want a note about the unread table", got)
	}
}
