package erase

import (
	"testing"
	"testing/synctest"

	"sluice.io/sluice/connectors/store/mem"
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
