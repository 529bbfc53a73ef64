package gather

import (
	"log/slog"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/table/known"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

func TestTombstoneIsNotTakenForAnEventWithoutAPosition(t *testing.T) {
	t.Parallel()
	for _, c := range []connectors.Change{{Kind: connectors.RowChange}, {Kind: connectors.Tombstone}} {
		var log strings.Builder
		table := &known.Table{}
		table.Config = &config.Sink{}
		table.State = mergestate.New()
		table.Log = slog.New(slog.NewTextHandler(&log, nil))

		c.Record = &connectors.Record{Topic: "a"}
		g := New(table, time.Time{})
		g.warnUnordered(&c, fold.Stamp{Part: 2 << fold.PartitionBits})
		if warns := strings.Contains(log.String(), "neither a source log position"); warns != (c.Kind == connectors.RowChange) {
			t.Errorf("a change of the kind %v logs %q", c.Kind, &log)
		}
	}
}

func TestAnImageSurvivesTheState(t *testing.T) {
	t.Parallel()

	m := mergesWith("")
	m.next(insert("id=1", "text=a n=2"))
	img := &fold.Image{
		Vals:       rowOf("id=1 text=a n=null").Values,
		Rescue:     map[int]string{2: `"x"`},
		Surplus:    map[string]string{evolve.EscapeName("a b"): "1", "c": "2"},
		From:       map[int]fold.Stamp{1: {Epoch: 1, Off: 4}},
		Meta:       fold.Meta{Op: 'u', TsUs: 6, EventID: "t-0-5"},
		Stamp:      fold.Stamp{Epoch: 1, Off: 5},
		Origin:     "origin",
		Table:      "other",
		Deleted:    true,
		Unresolved: true,
	}

	expect.Equal(t, m.FromRow(m.ToRow(img, false)), img)
	large := m.ToRow(img, true)
	expect.Equal(t, large.Names, []string{"text", "a b", "c"}, "only large values may be omitted")
	expect.Equal(t, []int{len(large.Values), len(large.Rescue), len(large.From)}, []int{3, 3, 3})

	m.next(insert("id=2", "", func(c *connectors.Change) { c.Omitted = connectors.OmittedUnchanged }), insert("id=3", ""))
	expect.Equal(t, m.FromRow(m.ToRow(img, true)), img, "any value may be omitted")
}

func TestARescuedObjectInTheStateFillsAColumnThatHasGrown(t *testing.T) {
	t.Parallel()

	m, first := mergesWith(""), rowOf("v")
	first.Values[0] = connectors.JSON(`{"a":0.5}`)
	m.Table.Columns = evolve.New(schema.Schema{}, evolve.Policy{InfersStructs: true})
	m.Table.Columns.Observe(first, false)

	for raw, rescued := range map[string]int{`{"a":1.5}`: 0, `{"a":1.5,"b":1}`: 1} {
		img := m.FromRow(&mergestate.Row{Names: []string{"v", "gone"}, Values: rowOf("v=null gone=1").Values, Rescue: []string{raw, ""}})
		expect.Equal(t, img.Vals[0].Kids(), []connectors.Value{connectors.Float(1.5)}, raw)
		expect.Equal(t, len(img.Rescue)+len(img.Surplus), rescued, raw)
	}
}

func TestAFoldedEventKeepsItsPlaceWithinItsPosition(t *testing.T) {
	t.Parallel()

	m := mergesWith("")
	m.next(insert("id=1", "", atSecond(1), func(c *connectors.Change) { c.Sub = 2 }))
	expect.Equal(t, m.FoldEvent(&m.Events[0]).Sub, 2)
}

func TestNullUpdatesAreIgnoredOnlyInATableWithAKey(t *testing.T) {
	t.Parallel()

	for key, want := range map[string]connectors.Value{"id=1": connectors.UnavailableValue(), "": connectors.NullValue()} {
		m := mergesWith("silver.ignore.null.updates=true")
		m.next(insert(key, "n=1"))
		c := insert(key, "n=null")
		c.Op = connectors.Update
		expect.Equal(t, m.Image(&c, c.After, c.Key).Vals[m.Table.Columns.BySource("n")], want, key)
	}
}

func TestATextColumnTakesARescuedNumberUnlessThatWouldChangeTheKey(t *testing.T) {
	t.Parallel()

	m := mergesWith("")
	m.next(insert("id=a", "number=a none=a text=a"))
	c := insert("id=null", "number=1 none=null text=b")
	for i := range c.After.Values {
		c.After.Rescue(connectors.Rescued{Column: i, Text: "sent"})
	}
	expect.Equal(t, m.Image(&c, c.After, c.Key).Vals, rowOf("id=null number=sent none=sent text=b").Values)
}
