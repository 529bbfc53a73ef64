package gather

import (
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestKeysAndTheirHintsAreSpelledLikeTheConfiguredKey(t *testing.T) {
	t.Parallel()

	m := mergesWith("silver.keys=id")
	m.next(insert("id=1", "ID=1"))
	expect.Prints(t, m.keyed(new(tombstoneOf("ID=1"))).Key.Shape.Names, "[id]")

	moved := insert("id=2", "", func(c *connectors.Change) { c.SetKeyHints(rowOf("ID=1"), rowOf("ID=3")) })
	got := m.keyed(&moved)
	expect.Equal(t, []int64{got.OldKey().Get("id").Int, got.NewKey().Get("id").Int}, []int64{1, 3})
}

func TestATombstoneRecordHasAShardOnlyIfItsTopicHasOneSourceTable(t *testing.T) {
	t.Parallel()

	m, first, tombstone := mergesWith(""), insert("id=1", ""), tombstoneOf("id=1")
	m.next(first)
	expect.Contains(t, m.shardOf(&tombstone), "db.t")

	other := insert("id=1", "", func(c *connectors.Change) { c.Source.Table = "db.u" })
	m.next(other)
	expect.Contains(t, m.shardOf(&first), "db.t")
	expect.Contains(t, m.shardOf(&other), "db.u")
	expect.Equal(t, m.shardOf(&tombstone), "")

	m.store(t, columnOf(lakeformat.ColSource, schema.String))
	m.next()
	expect.Equal(t, m.shardOf(&tombstone), "")
	expect.Equal(t, m.SeveralSources(), true)
}
