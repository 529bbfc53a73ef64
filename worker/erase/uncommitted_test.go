package erase

import (
	"fmt"
	"testing"
	"testing/synctest"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/worker/silver/evolve"
)

// A direct source that is killed after an upload sends the records again, and they get other offsets than they have in that file.
func TestFailedAppendIsDeletedWhateverItsOffsets(t *testing.T) {
	var atOffset0, atOffset2 []byte
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, mem.New("earlier"))
		w.sink("a")
		w.send(w.insert(7, secret))
		w.send(w.insert(1, "Ann"))
		w.send(w.insert(3, "Bob"))
		atOffset0 = w.read(w.filesWith("bronze/db/bronze-", secret)[0])
		atOffset2 = w.read(w.filesWith("bronze/db/bronze-", "Bob")[0])
	})

	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a")
		w.send(w.insert(1, "Ann"))
		w.send(w.insert(7, secret))
		w.write("bronze/db/bronze-failed.parquet", atOffset0)
		w.write("bronze/db/bronze-pending.parquet", atOffset2)
		w.write("bronze/db/part-compacted.parquet", w.read(w.filesWith("bronze/db/bronze-0", "Ann")[0]))
		defer w.freeze("bronze/db/bronze-pending", "bronze/db/part-compacted")()
		w.erase("silver/db", "id=7")
		w.wantNoSecret()
	})
}

// The copies of a running widening are deleted, also one that is finished after the erasure has listed the table. The widening then ends.
func TestErasureDuringWidening(t *testing.T) {
	for _, late := range []bool{false, true} {
		t.Run(fmt.Sprint("late ", late), func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				widens := func() bool {
					table, err := delta.Open(t.Context(), w.lake, "silver/db")
					w.must(err)
					s, err := table.Snapshot(t.Context())
					w.must(err)
					return evolve.HasDeferred(s.Schema())
				}

				w.maintenance.RewriteBytes = 1
				w.sink("a")
				w.send(edited(w.insert(7, secret), `"name"`, `"n":1,"name"`), edited(w.insert(1, "Ann"), `"name"`, `"n":2,"name"`))
				w.send(edited(w.insert(3, "Bob"), `"name"`, `"n":1.5,"name"`))
				copies := w.filesWith("silver/db/wide-", secret)
				if len(copies) != 1 || !widens() {
					t.Fatalf("the copies are %v, and the widening runs: %t", copies, widens())
				}

				if late {
					data := w.read(copies[0])
					w.must(w.lake.Delete(t.Context(), copies[0]))
					w.at("erase-fenced", func() { w.write(copies[0], data) })
				}

				w.erase("silver/db", "id=7")
				w.wantNoSecret()
				w.eventually("the widening ends", func() bool {
					w.send(w.update(1, "Ann", "Ann"))
					return !widens()
				})
				w.wantRows("silver/db", "id,name", "1,Ann", "3,Bob")
				w.wantNoSecret()
			})
		})
	}
}
