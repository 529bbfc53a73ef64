package mysql

import (
	"slices"

	"sluice.io/sluice/connectors/capture"
)

func inventory(f *fixture) {
	f.exec("CREATE TABLE a (id int)", "CREATE TABLE b (id int)", "CREATE VIEW v AS SELECT 1")
	f.o.Tables = only(f.schema + ".a")
	f.equal(len(must(f.db.Tables(f.ctx))(f)), 1)

	found := f.db.(capture.InventoryLister).Inventory()
	f.equal(slices.SortedFunc(slices.Values(found.Tables), capture.TableID.Compare), []capture.TableID{f.id("a"), f.id("b")})
	f.equal(slices.Contains(found.Schemas, f.schema) && slices.Contains(found.Schemas, "sys"), true)
}
