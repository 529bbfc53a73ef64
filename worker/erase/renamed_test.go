package erase

import (
	"fmt"
	"testing"
)

// renamedTable fills the table items, renames it to products in the source, and joins both as the notice table-renamed advises. The row
// with key 7 changes again afterwards, and the one with key 9 does not.
func (w *world) renamedTable() {
	const topics, renames = "topics=s.d.items,s.d.products", "silver.table.renames=s.d.items:s.d.products"
	w.sink("a", "topics=s.d.items")
	w.gold("names", `SELECT name, count(*) AS n FROM silver."s.d.items" GROUP BY name`)
	for id, name := range map[int]string{1: "Ann", 7: secret, 9: secret} {
		w.produce(ofTable(w.insert(id, name), "s.d.items", "items"))
	}

	w.settle()
	w.remove("a")
	w.sink("a", topics, "topic.override.s.d.items."+renames, "topic.override.s.d.products."+renames)
	w.send(ofTable(w.update(7, secret, secret+"-2"), "s.d.products", "products"))
	w.wantRows("silver/s.d.products", "id", "1", "7", "9")
}

func TestTableFromBeforeARenameIsCleaned(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.renamedTable()
		r := w.erase("silver/s.d.products", "id=7", "id=9")
		w.wantNoSecret()
		w.wantRows("silver/s.d.items", "id,name", "1,Ann")
		w.wantCleaned(r, "bronze bronze/s.d.items 2", "bronze bronze/s.d.products 1", "silver silver/s.d.items 2",
			"silver silver/s.d.products 2", "gold gold/names 0")
		w.wantNotReached(r)
	})
}

func TestErasureFromTheOldTableNamesTheNewOne(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.renamedTable()
		r := w.erase("silver/s.d.items", "id=7", "id=9")
		w.wantNotReached(r, "the later events of these rows in silver/s.d.products")
		w.erase("silver/s.d.products", "id=7", "id=9")
		w.wantNoSecret()
	})
}

// The new name is only in the configuration, which is gone with the connector.
func TestReceiptNamesATableThatMayBeFromBeforeARename(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.renamedTable()
		w.remove("a")
		w.configure("a")
		w.wantNotReached(w.erase("silver/s.d.products", "id=7", "id=9"), "silver/s.d.items, which shares a topic")
		w.erase("silver/s.d.items", "id=7", "id=9")
		w.wantNoSecret()
	})
}

func TestRenameWithinATopicOfSeveralTables(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a", "silver.path=silver/${table}")
		w.send(w.insert(7, secret), ofTable(w.insert(7, "Order"), "db", "orders"))
		w.remove("a")
		w.sink("a", "silver.path=silver/${table}", "silver.table.renames=s.d.t:s.d.users, s.d.users:s.d.people,s.d.orders:s.d.purchases")
		w.settle()
		r := w.erase("silver/people", "id=7")
		w.wantNoSecret()
		w.wantCleaned(r, "bronze bronze/db 1", "silver silver/people 1", "silver silver/t 1")
		w.wantNotReached(r)
	})
}

func TestPresentNames(t *testing.T) {
	const postgres, mysql = "s\x00d\x00public\x00t", "s\x00d\x00\x00t"
	for _, c := range []struct{ table, setting, want string }{
		{mysql, "s.d.t:s.d.u", "[s.d.u]"},
		{mysql, "s.d.old:s.d.t", "[s.d.t]"},
		{mysql, "s.d.x:s.d.y", "[]"},
		{postgres, "s.public.t:s.public.u", "[s.public.u]"},
		{postgres, "s.d.t:s.d.u", "[s.d.u]"},
		{postgres, "s.d.public.t : s.d.public.u", "[s.d.public.u]"},
		{postgres, "s.other.t:s.other.u", "[]"},
	} {
		if got := fmt.Sprint(presentNames([]string{c.table}, c.setting)); got != c.want {
			t.Errorf("%q with %s: got %s, want %s", c.table, c.setting, got, c.want)
		}
	}
}
