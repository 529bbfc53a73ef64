package simulation

import (
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/capture"
)

// The steps in this file change the database.

func (w *world) addColumn(k kind) {
	filled := w.rand.IntN(2) == 0
	w.db.migrate(k, func(t *table) {
		number := w.db.next()
		name := fmt.Sprint("x", number)
		t.columns = append(t.columns, column{name: name, number: number})
		if filled {
			t.rewrite(name, 7)
		}
	})
}

// migrateSpare changes a column that no check or query names, if the table still has one.
func (w *world) migrateSpare(k kind, f func(t *table, i int)) {
	w.db.migrate(k, func(t *table) {
		if i := slices.IndexFunc(t.columns, func(c column) bool { return strings.HasPrefix(c.name, "x") }); i >= 0 {
			f(t, i)
		}
	})
}

func (w *world) dropColumn(k kind) {
	w.migrateSpare(k, func(t *table, i int) { t.columns = slices.Delete(t.columns, i, i+1) })
}

func (w *world) retypeColumn(k kind) {
	w.migrateSpare(k, func(t *table, i int) {
		t.columns[i].text = !t.columns[i].text
		t.rewrite(stem(t.columns[i].name), w.db.next())
	})
}

// renameColumn returns the step that renames a column.
func renameColumn(name string) func(*world, kind) {
	return func(w *world, k kind) {
		if k == masked && w.db.table(k).name != string(k) { // its former name's settings can make it wait, and no state has a stale table
			w.releaseGold()
		}
		w.db.migrate(k, func(t *table) {
			t.column(name).name = fmt.Sprint(name, "_", w.db.next())
			t.rekeyed = t.rekeyed || slices.Contains(t.key, name)
		})
	}
}

func (w *world) changeKey(k kind) {
	w.db.migrate(k, func(t *table) {
		t.rekeyed = true
		if len(t.key) == 1 {
			t.key = []string{"shard", "id"}
		} else {
			t.key = []string{"id"}
		}
	})
}

func (w *world) renameTable(k kind) {
	w.releaseGold()
	w.db.migrate(k, func(t *table) { t.name = fmt.Sprint(k, "_", w.db.next()) })
	w.defineGold()
}

// swapTable replaces a table with another one of its name, as a job does that reloads it.
func (w *world) swapTable(k kind) {
	w.releaseGold()
	w.db.migrate(k, func(t *table) {
		t.identity = w.db.next()
		t.published = false
		t.rekeyed = true
		t.rows = slices.DeleteFunc(t.rows, func(r row) bool { return !r.lasting() })
		t.rewrite("n", w.db.next())
	})
}

// truncate empties a table, and inserts its lasting rows again.
func (w *world) truncate(k kind) {
	w.db.commit(func(x *transaction) {
		t := x.edit(k)
		old := t.rows
		t.rows = nil
		x.log(change{kind: capture.Truncate, table: t})
		for _, r := range old {
			if r.lasting() {
				x.insert(t, r.with("n", w.db.next()))
			}
		}
	})
}

// dropPartition deletes some rows with a statement, of which the log says only that it has changed the table.
func (w *world) dropPartition(k kind) {
	w.db.commit(func(x *transaction) {
		t := x.edit(k)
		t.rows = slices.DeleteFunc(t.rows, func(r row) bool { return !r.lasting() && !r.erasable() })
		x.log(change{kind: capture.Altered, table: t})
	})
}

func (w *world) loseSlot(kind) {
	w.db.locked(func() {
		w.db.slot = 0
		w.db.reader = nil
	})
}
