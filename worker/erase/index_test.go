package erase

import (
	"bytes"
	"encoding/binary"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/silver/merge/fold"
)

// indexHas reports whether an object of the key index of a table has the hash of a key.
func (w *world) indexHas(table string, key int64) bool {
	value := connectors.Int(schema.Long, key)
	hash := binary.BigEndian.AppendUint64(nil, fold.Sum(fold.AppendCanonical(nil, &value)).Lo)
	for info, err := range w.lake.List(w.t.Context(), table+"/"+lakeformat.Index, "") {
		w.must(err)
		data, err := w.lake.Get(w.t.Context(), info.Key)
		w.must(err)
		if bytes.Contains(data, hash) {
			return true
		}
	}

	return false
}

func TestErasureReachesTheKeyIndex(t *testing.T) {
	for _, settings := range []string{"silver.scd.type=1", "silver.scd.type=2"} {
		t.Run(settings, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.manyRuns = true
				w.sink("a", settings)
				w.send(w.insert(7, secret), w.insert(1, "Ann"))
				for key := 10; key < 15; key++ { // Their runs are joined with the first.
					w.send(w.insert(key, "Bob"))
				}
				if !w.indexHas("silver/db", 7) {
					t.Fatal("the key is in no run")
				}

				w.erase("silver/db", "id=7")
				if w.indexHas("silver/db", 7) || !w.indexHas("silver/db", 10) {
					t.Error("the erased key is still in a run, or the others are not")
				}

				w.send(w.update(1, "Ann", "Anna"), w.update(10, "Bob", "Ben"))
				w.send(w.insert(2, "Cy"))
				if w.indexHas("silver/db", 7) {
					t.Error("the owner has written the erased key again")
				}
				w.wantNoSecret()
			})
		})
	}
}

func (w *world) indexMemory() int64 {
	if w.manyRuns {
		return 0
	}
	return 1 << 30
}
