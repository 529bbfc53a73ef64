package gather

import (
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/evolve"
)

func TestASightingHasTheOldestAndTheNewestRunOfItsShape(t *testing.T) {
	t.Parallel()

	shared := rowOf("id=1 a=1")
	same := func(second int64) connectors.Change {
		return insert("id=1", "", atSecond(second), func(c *connectors.Change) { c.After = shared })
	}
	m := mergesWith("")
	m.next(insert("id=1", "b=1", atSecond(3)), same(5), same(6), insert("id=1", "c=1", atSecond(4)), same(2))

	var got [][3]int64
	for _, s := range m.Sightings() {
		got = append(got, [3]int64{s.Change.Record.Offset, s.FirstUs, s.LastUs})
	}
	expect.Equal(t, got, [][3]int64{{5, 2e6, 5e6}, {1, 3e6, 3e6}, {4, 4e6, 4e6}})
}

func TestWhichRecordsOfAnApplicationGetADefault(t *testing.T) {
	t.Parallel()

	for name, c := range map[string]struct {
		settings, record, declaredBy string
		omitted                      connectors.Omitted
		want                         int64
	}{
		"the same type":      {"", "Placed", "Placed", connectors.OmittedGone, 7},
		"another type":       {"", "Paid", "Placed", connectors.OmittedGone, 0},
		"a nameless record":  {"", "", "Placed", connectors.OmittedGone, 7},
		"a nameless default": {"", "Paid", "", connectors.OmittedGone, 7},
		"a partial update":   {"", "", "", connectors.OmittedUnchanged, 0},
		"values are kept":    {"schema.evolution.drop=ignore", "", "", connectors.OmittedGone, 0},
	} {
		lacking := insert("id=2", "")
		lacking.After = withSchema(lacking.After)
		lacking.After.Shape.Record, lacking.Omitted = c.record, c.omitted

		m := mergesWith(c.settings)
		m.next(insert("id=1", "tier=2"), lacking)
		m.Table.Columns.Source[1].Backfill = &evolve.Backfill{Kind: schema.Long, Int: 7, Record: c.declaredBy}
		m.Backfill()
		expect.Equal(t, m.Events[1].Change.After.Get("tier").Int, c.want, name)
	}
}

func TestRowsWhoseShapesWereNotNotedGetTheDefaultToo(t *testing.T) {
	t.Parallel()

	whole := func(c *connectors.Change) { c.BeforeQuality = connectors.BeforeFull }
	var inserts, deletes changes
	for range maxSightings {
		inserts = append(inserts, insert("id=1", "tier=2"))
		deletes = append(deletes, deletion("id=1", whole, func(c *connectors.Change) { c.After = rowOf("id=1 tier=2") }))
	}

	m := mergesWith("")
	completed := func() *connectors.Change {
		m.Table.Columns.Source[1].Backfill = &evolve.Backfill{Kind: schema.Long, Int: 7, Always: true}
		m.Backfill()
		return m.Events[len(m.Events)-1].Change
	}

	m.next(append(inserts, insert("id=2", ""))...)
	expect.Equal(t, completed().After.Get("tier").Int, 7)
	m.next(append(deletes, deletion("id=2", whole))...)
	expect.Equal(t, completed().Before.Get("tier").Int, 7)
	m.again(insert("id=2", ""))
	expect.Equal(t, completed().After.Get("tier").Int, 7)
}

func TestADocumentIsKnownByItsSourceOrItsShape(t *testing.T) {
	t.Parallel()

	expect.Equal(t, cdc.FromMongoDB(new(insert("id=1", ""))), false)
	expect.Equal(t, cdc.FromMongoDB(new(deletion("id=1", func(c *connectors.Change) { c.Source.Connector = "mongodb" }))), true)
	expect.Equal(t, cdc.FromMongoDB(new(insert("id=1", "", func(c *connectors.Change) { c.After.Shape.Forms = []string{""} }))), true)
}
