package erase

import (
	"fmt"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/silver/admin"
)

// showing returns a change of the record key id, whose row has the value shown in that column.
func (w *world) showing(op string, id, shown int, name string) connectors.Record {
	r := w.change(op, fmt.Sprintf(`{"id":%d}`, id), "null", fmt.Sprintf(`{"id":%d,"name":%q}`, shown, name))
	r.Partition = w.insert(id, name).Partition
	return r
}

func TestErasureByTheShownKey(t *testing.T) {
	t.Parallel()
	for name, prepare := range map[string]func(*world){
		"a live row":     func(*world) {},
		"expired events": func(w *world) { w.expire("bronze/db", "db") },
		"a row that only bronze has": func(w *world) {
			w.send(w.delete(1, secret)[1])
			w.check(admin.PurgeDeleted(w.t.Context(), w.snapshot("silver/db").Table(), func(_, _ int64) {}))
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(_ *testing.T, w *world) {
				w.sink("a")
				w.sink("history", "silver.scd.type=2", "bronze.path=bronze/history", "silver.path=silver/history")
				inserted := w.showing("c", 1, 7, secret)
				w.send(inserted, w.showing("u", 1, 2, secret), w.showing("c", 2, 3, "ann"))
				prepare(w)

				for range 2 { // The key is also that of Ann's records.
					w.erase("silver/db", "id=2")
					w.send(resent(inserted))
					w.wantNoSecret()
					w.wantRows("silver/db", "id,name", "3,ann")
					w.wantRows("silver/history", "id,name", "3,ann")
				}

				w.send(w.showing("u", 2, 3, "anna"))
				w.wantRows("silver/db", "id,name", "3,anna")
			})
		})
	}
}

func TestMaskedRowIsErasedByItsRecordKey(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.sink("a", "transforms=m", "transforms.m.type=MaskField$Value", "transforms.m.fields=id")
		w.send(w.insert(1, secret), w.insert(2, "ann"), w.insert(0, "bob")) // All rows show 0, which is also the key of one.
		w.erase("silver/db", "id=1")
		w.wantNoSecret()
		w.wantRows("silver/db", "id,name", "0,ann", "0,bob")
	})
}

func TestRowThatShowsAnotherKeyNowIsReported(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.sink("a")
		w.send(w.showing("c", 1, 7, "ann"), w.showing("u", 1, 8, "ann"), w.showing("c", 2, 7, secret))
		w.await(w.request("silver/db", "id=7"), Incomplete)
		w.wantNoSecret()
		w.wantRows("silver/db", "id,name", "8,ann")
	})
}

func TestARepeatedErasureSparesAnotherRowWithTheSameRecordKey(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.sink("a")
		w.send(w.showing("c", 7, 7, secret), w.showing("c", 8, 7, secret))
		w.erase("silver/db", "id=7")

		time.Sleep(time.Minute)
		w.send(w.showing("c", 7, 9, "bob"))
		w.await(w.request("silver/db", "id=7"), Incomplete)
		w.wantNoSecret()
		w.wantRows("silver/db", "id,name", "9,bob")
	})
}

// With silver.keys, rows are stored as release 0.10 has stored them without it.
func TestShownKeyIsErasedFromRowsWithoutHashes(t *testing.T) {
	t.Parallel()
	for _, key := range []string{"id=8", "id=1"} {
		t.Run(key, func(t *testing.T) {
			inWorld(t, func(_ *testing.T, w *world) {
				w.sink("a", "silver.keys=id")
				for range 4 * layoutSamples { // The sample of the search has only rows that show their keys.
					w.send(w.insert(9, "ann"))
				}

				w.send(w.showing("c", 1, 7, secret), w.showing("u", 1, 8, secret))
				w.remove("a")
				w.sink("a")

				w.erase("silver/db", key)
				w.wantNoSecret()
				w.wantRows("silver/db", "id,name", "9,ann")
			})
		})
	}
}

func TestRowWithoutItsKeyIsErasedByItsRecordKey(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		removesKey := []string{"transforms=r", "transforms.r.type=ReplaceField$Value", "transforms.r.exclude=id"}
		w.sink("a", removesKey...)
		w.sink("history", append(removesKey, "silver.scd.type=2", "bronze.path=bronze/history", "silver.path=silver/history")...)
		inserted := w.insert(1, secret)
		w.send(inserted, w.insert(2, "ann"))

		w.erase("silver/db", "id=1")
		w.send(resent(inserted))
		w.wantNoSecret()
		w.wantRows("silver/db", "id,name", ",ann")
		w.wantRows("silver/history", "id,name", ",ann")
	})
}
