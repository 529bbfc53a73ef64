package gather

import (
	"reflect"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/table/known"
	"sluice.io/sluice/worker/silver/table/memo"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// The states of tables store these findings, so every later release must read them.
func TestGoldenOriginFindings(t *testing.T) {
	cfg, err := config.Parse(map[string]string{
		"name":                              "c",
		"topics":                            "shop",
		"connector.class":                   "org.apache.iceberg.connect.IcebergSinkConnector",
		"iceberg.catalog.type":              "glue",
		"iceberg.tables":                    "db.t",
		"iceberg.tables.default-id-columns": "id",
		"iceberg.tables.route-field":        "to",
		"iceberg.table.db.t.route-regex":    "t",
	}, config.Defaults{LakeURL: "file:///lake"})
	if err != nil {
		t.Fatal(err)
	}

	g := &Gatherer{Table: new(known.Table), State: mergestate.New()}
	g.Table.Config = cfg
	g.State.Topics = []mergestate.Topic{{Name: "shop"}}
	changeOf := func(table string) *connectors.Change {
		origin := &connectors.Source{Name: "n", DB: "d", Schema: "s", Table: table}
		return &connectors.Change{Source: &connectors.Source{Table: "db.t", Origin: origin}, Record: &connectors.Record{Topic: "shop"}}
	}

	g.noteTable(changeOf("a"))
	g.noteSkipped(changeOf("b"))
	g.noteSkipped(changeOf("c"))

	golden := mergestate.Findings{
		{Kind: "origin", Subject: "shop", Text: "n\x00d\x00s\x00a"},
		{Kind: "counted-origins", Subject: "shop"},
		{Kind: "skipped-origin", Subject: "shop", Text: "several"},
	}
	if !reflect.DeepEqual(g.State.Findings, golden) {
		t.Errorf("the findings are %q", g.State.Findings)
	}
}

func TestTruncatesAndSnapshotsApplyOnlyToATopicWithOneOrigin(t *testing.T) {
	t.Parallel()

	own, other := insert("id=1", "", fromOrigin("a"), atSecond(1)), insert("id=2", "", fromOrigin("b"), atSecond(2))
	for name, c := range map[string]struct {
		rows              changes
		truncates, sweeps int
		refusal           string
	}{
		"no rows":                    {nil, 1, 1, ""},
		"its own rows":               {changes{own}, 1, 1, ""},
		"rows of another origin":     {changes{other}, 0, 0, ""},
		"rows of both":               {changes{own, other}, 0, 0, "truncate of d.a: topic t also has rows of other source tables"},
		"rows without an origin":     {changes{insert("id=1", "")}, 0, 0, "whose source table is unknown"},
		"such rows in another topic": {changes{insert("id=1", "", inPartition("u", 0))}, 1, 0, ""},
	} {
		m := mergesWith(upserts + opens)
		m.next(c.rows...)
		m.next(truncation(fromOrigin("a"), atSecond(3)), insert("id=1", "", fromOrigin("a"), atSecond(4), endsSnapshot))
		expect.Equal(t, []int{len(m.Truncates), len(m.Ends)}, []int{c.truncates, c.sweeps}, name)
		expect.Contains(t, m.refusals(), c.refusal, name)
	}
}

func TestATruncateOrASnapshotSparesLateChangesOfOtherOrigins(t *testing.T) {
	t.Parallel()

	m := mergesWith(upserts + opens)
	m.next(truncation(fromOrigin("a"), atSecond(3)), insert("id=1", "", fromOrigin("a"), atSecond(4), endsSnapshot))
	truncate, end := m.StateTruncate(&m.Truncates[0]), m.StateTruncate(&m.Ends[0])
	expect.Equal(t, *truncate, mergestate.Truncate{Topic: "t", Table: "n\x00d\x00.a\x00", Stamp: m.Truncates[0].Stamp, AtMs: 5000, Us: 3e6})

	for _, s := range []*mergestate.Truncate{truncate, end} {
		expect.Equal(t, m.OfChange(s, new(insert("id=1", "", fromOrigin("a")))), true)
		expect.Equal(t, m.OfChange(s, new(insert("id=1", "", fromOrigin("b")))), false)
		expect.Equal(t, m.OfChange(s, new(insert("id=1", "", fromOrigin("a"), inPartition("u", 0)))), false)
		expect.Equal(t, m.OfRows(s, "t", ""), true)
	}

	m.next(insert("id=2", "", fromOrigin("b"), atSecond(5)))
	expect.Equal(t, m.OfRows(truncate, "t", ""), true)
	expect.Equal(t, m.OfRows(end, "t", ""), false, "a second origin ends a waiting sweep")
}

func TestAChangeWithAnOriginIsComparableWithRowsOfRelease06(t *testing.T) {
	t.Parallel()

	m := mergesWith(upserts + opens)
	m.next(insert("id=1", ""))
	m.State.Lineages.Sources[""].Cur = 3

	m.next(insert("id=1", "", fromOrigin("a"), atSecond(9)))
	got := m.FoldEvent(&m.Events[0])
	expect.Equal(t, got.Stamp.Epoch, 3)
	expect.Equal(t, got.Stamp.Ts, 1e6, "the time of the record")
	expect.Equal(t, got.Image.Meta, fold.Meta{Op: 'c', TsUs: 9e6, EventID: "t-0-2"})
}

func TestCountedOriginsPassToAnotherState(t *testing.T) {
	t.Parallel()

	m, other := mergesWith(routes), mergestate.New()
	m.next(insert("id=1", ""), insert("id=2", "", inPartition("u", 0)))
	m.KeepFirstRows(other)
	expect.Prints(t, memo.Subjects(other.Findings, memo.CountedOrigins), "[t u]")
}
