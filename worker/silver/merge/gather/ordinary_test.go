package gather

import (
	"strings"
	"testing"
	"time"
	"unicode"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/table/record"
)

// fastPathCheckOf returns the FastPathCheck of a table with the columns n and s and some others, whose rows expire after a second.
func fastPathCheckOf(t *testing.T, settings string, others ...schema.Field) *FastPathCheck {
	m := mergesWith("cdc.format=append " + settings)
	m.store(t, append(others, columnOf("n", schema.Long), columnOf("s", schema.String))...)
	m.next(insert("", "n=1 s=a"))
	m.next()
	m.Table.Config.SilverRetention = time.Second
	return NewFastPathCheck(m.Table, 2000)
}

func TestUnusualEventsNeedAMergeHoweverManyOrdinaryOnesPrecedeThem(t *testing.T) {
	t.Parallel()

	for name, change := range map[string]option{
		"a signal":         asKind(connectors.Control),
		"a position":       atSecond(1),
		"an update":        func(c *connectors.Change) { c.Op = connectors.Update },
		"a snapshot row":   func(c *connectors.Change) { c.Snapshot = connectors.SnapshotTrue },
		"a key":            func(c *connectors.Change) { c.Key = rowOf("n=1") },
		"no row":           func(c *connectors.Change) { c.After = connectors.Row{} },
		"a rescued value":  func(c *connectors.Change) { c.After.Rescue(connectors.Rescued{Text: "1e999"}) },
		"a wider type":     func(c *connectors.Change) { c.After.Values[0] = connectors.Float(1.5) },
		"a misfit":         func(c *connectors.Change) { c.After.Values[0] = connectors.Text("x") },
		"a new column":     func(c *connectors.Change) { c.After = rowOf("n=1 new=1") },
		"another spelling": func(c *connectors.Change) { c.After = rowOf("N=1") },
		"a document": func(c *connectors.Change) {
			c.After.Shape = &connectors.Shape{Names: []string{"n", "s"}, Forms: []string{"", ""}}
		},
		"an expired row": func(c *connectors.Change) { c.Record.TimestampMs-- },
		"another table":  func(c *connectors.Change) { c.Source = &connectors.Source{Table: "other"} },
	} {
		for _, earlier := range []int{0, 3} {
			s, c, r := fastPathCheckOf(t, ""), insert("", "n=1 s=a"), record.Row{Image: &fold.Image{}}
			for i := range earlier {
				isOrdinary, isNovel := s.Row(&c, &r)
				expect.Equal(t, []bool{isOrdinary, isNovel}, []bool{true, i == 0}, name)
				expect.Equal(t, r, record.Row{Change: &c, Op: 'c', TsUs: 1e6}, name)
			}

			change(&c)
			isOrdinary, _ := s.Row(&c, &r)
			expect.Equal(t, isOrdinary, false, name, earlier)
		}
	}
}

func TestSomeValuesOfTheRightKindNeedAMerge(t *testing.T) {
	t.Parallel()

	list := evolve.Fix(schema.Schema{Fields: []schema.Field{{Name: "l", Type: schema.ArrayOf(schema.Of(schema.Long))}}}, nil).Fields[0]
	for usual, s := range map[string]*FastPathCheck{
		"s=a n=1":       fastPathCheckOf(t, "silver.partition.by=s"),
		"l=[1] s=a n=1": fastPathCheckOf(t, "", list),
	} {
		c := insert("", usual)
		for _, want := range []bool{true, true, true, false} {
			if !want {
				c.After.Values[0] = connectors.Text("")
			}
			isOrdinary, _ := s.Row(&c, &record.Row{})
			expect.Equal(t, isOrdinary, want, usual)
		}
	}
}

func TestOnlyAMergeFillsInADefault(t *testing.T) {
	t.Parallel()

	s := fastPathCheckOf(t, "")
	s.gatherer.Table.Columns.Source[0].Backfill = &evolve.Backfill{}
	for row, want := range map[string]bool{"n=1": true, "s=a": false} {
		isOrdinary, _ := s.Row(new(insert("", row)), &record.Row{})
		expect.Equal(t, isOrdinary, want, row)
	}
}

func TestTheMergeSeesEachNewShapeAndEachChangeOfTheSourceTable(t *testing.T) {
	t.Parallel()

	s := fastPathCheckOf(t, "", columnOf(lakeformat.ColSource, schema.String))
	events := map[rune]*connectors.Change{'a': new(insert("", "n=1 s=a")), 'b': new(insert("", "s=a n=1")), 'o': new(insert("", "n=1 s=a"))}
	events['o'].Source.Table = "other"

	for i, letter := range "AaaBaOooAa" { // The capitals are novel.
		var r record.Row
		c := events[unicode.ToLower(letter)]
		isOrdinary, isNovel := s.Row(c, &r)
		expect.Equal(t, []bool{isOrdinary, isNovel}, []bool{true, unicode.IsUpper(letter)}, i)
		expect.Equal(t, strings.Contains(r.Source, "other"), c == events['o'], i)
	}
}

func TestAFastPathCheckServesOnlyTheColumnsWithWhichItBegan(t *testing.T) {
	t.Parallel()

	s, c := fastPathCheckOf(t, ""), insert("", "n=1 s=a")
	isOrdinary := func() bool {
		is, _ := s.Row(&c, &record.Row{})
		return is
	}
	for range 3 {
		expect.Equal(t, isOrdinary(), true)
	}

	table := s.gatherer.Table
	table.Columns.Observe(rowOf("new=1"), false)
	expect.Equal(t, isOrdinary(), false)
	s = NewFastPathCheck(table, 2000)
	expect.Equal(t, isOrdinary(), true)
}
