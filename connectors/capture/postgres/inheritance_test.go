package postgres

import (
	"maps"
	"slices"

	"sluice.io/sluice/connectors/capture"
)

func testInheritance(f *fixture) {
	f.start(`CREATE SCHEMA other; CREATE TABLE other.top (id int PRIMARY KEY); CREATE TABLE side (v int PRIMARY KEY);
		CREATE TABLE child (PRIMARY KEY (id)) INHERITS (other.top); CREATE TABLE grandchild (PRIMARY KEY (id)) INHERITS (child, side);
		CREATE TABLE t (id int PRIMARY KEY) PARTITION BY LIST (id); CREATE TABLE t1 PARTITION OF t DEFAULT`)
	f.equal(f.entries()["grandchild"].InheritsFrom, "[other.top public.child public.side]")

	f.sql("INSERT INTO child VALUES (1); INSERT INTO side VALUES (1); INSERT INTO t VALUES (1)")
	inherits := map[string]bool{}
	f.readTo(f.end(), func(e *capture.Event) {
		if e.Kind == capture.Insert {
			inherits[e.Table.ID.Name] = e.Table.Inherits
		}
	})
	f.equal(inherits, "map[child:true side:false t:false]")

	selected := func() []string { return slices.Sorted(maps.Keys(f.entries())) }
	f.options.Schemas.Exclude = patterns("other")
	f.equal(selected(), "[child grandchild side t]") // as in Debezium

	f.options.IsCaptured = func(table capture.TableID, _ string) bool { return table == id("child") }
	f.equal(selected(), "[child side t]")
	excludedAs := map[string]string{}
	for _, x := range f.db.(capture.ExclusionLister).Excluded() {
		excludedAs[x.ID.Name] = x.As.Name
	}
	f.equal(excludedAs, "map[grandchild:top top:top]")
	f.equal(f.db.(capture.InventoryLister).Inventory().Children,
		"map[other.top:[public.child public.grandchild] public.child:[public.grandchild] public.side:[public.grandchild]]")

	f.options.Tables.Include = patterns(`public\.g.*`)
	f.equal(selected(), "[]")
	f.options.Tables.Include = patterns(`public\.grandchild`)
	f.equal(selected(), "[grandchild]")
}

func testInventory(f *fixture) {
	f.options.Tables.Exclude = patterns("public.t")
	f.sql(`CREATE SCHEMA other; CREATE TABLE t (id int PRIMARY KEY) PARTITION BY LIST (id); CREATE TABLE t1 PARTITION OF t DEFAULT;
		CREATE MATERIALIZED VIEW m AS SELECT 1; CREATE TABLE member (id int); ALTER EXTENSION plpgsql ADD TABLE member`)
	defer f.sql("ALTER EXTENSION plpgsql DROP TABLE member")

	f.connect()
	f.equal(len(f.entries()), 0)
	inventory := f.db.(capture.InventoryLister).Inventory()
	f.equal(slices.SortedFunc(slices.Values(inventory.Tables), capture.TableID.Compare), "[public.member public.t]")
	f.equal(slices.Contains(inventory.Schemas, "other"), true)
}
