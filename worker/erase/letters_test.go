package erase

import (
	"fmt"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/tableio"
)

// keepLetters stores records as dead letters, as a task does that fails before it appends them to bronze.
func (w *world) keepLetters(records ...connectors.Record) (ids []string) {
	var letters []connectors.DeadLetter
	for i, r := range records {
		r.Offset = int64(100 + i)
		ids = append(ids, r.EventID())
		letters = append(letters, connectors.DeadLetter{
			Record:    &r,
			Connector: "strict",
			Stage:     connectors.StageTransform,
			Class:     "bad",
			Reason:    "cannot use " + string(r.Value),
		})
	}

	tables := tableio.NewTables(nil)
	defer tables.Wait()
	w.must(deadletter.New(deadletter.Options{Connector: "strict", Bucket: w.lake, Tables: tables}).Write(w.t.Context(), letters, nil))
	return ids
}

func TestDeadLettersThatBronzeLacksAreErased(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a")
		ids := w.send(w.insert(1, "Ann"), w.insert(9, secret), unkeyed(w.broken(1, "Nobody")))
		broken := w.broken(7, secret)
		letters := w.keepLetters(broken, unkeyed(w.insert(8, secret)), w.broken(1, "Ann"), unkeyed(w.insert(1, "Ann")),
			ofTable(unkeyed(w.broken(7, "Order")), "orders", "orders"))
		r := w.erase("silver/db", "id=7", "id=8", "id=9")
		w.wantErased(deadletter.Path, letters[:2]...)
		w.wantNotReached(r, "1 dead letters of these topics whose key cannot be read")
		if r.Records != 3 || r.NotFound != 0 {
			t.Errorf("want 3 records, and all keys found: %+v", r)
		}

		w.wantErased("bronze/db", ids[1], w.send(resent(broken))[0])
		w.wantNoSecret()

		// Erased letters have no key either, but they are not unknown. The one that is mentions this key in a header.
		r = w.await(w.request("silver/db", "id=1"), Incomplete)
		w.wantNotReached(r, "_event_id="+ids[2], "1 dead letters of these topics whose key cannot be read")
	})
}

func TestDeadLettersOfTransformsAndOfSilverAreErased(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a", "silver.columns.computed={'half': 100 / after.n}")
		row := func(id, n int, name string) string { return fmt.Sprintf(`{"id":%d,"n":%d,"name":%q}`, id, n, name) }
		w.send(w.change("c", `{"id":1}`, "null", row(1, 1, "Ann")))
		ids := w.send(w.change("c", `{"id":7}`, "null", row(7, 0, secret)), w.change("c", `{"id":7,"n":1}`, "null", row(7, 1, secret)))
		w.wantRows(deadletter.Path, "offset", "1", "2")
		w.erase("silver/db", "id=7")
		w.wantNoSecret()
		w.wantErased("bronze/db", ids...)
		w.wantErased(deadletter.Path, ids...)
	})
}

func TestKeyThatOnlyADeadLetterHasIsErased(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a")
		w.send(w.insert(1, "Ann"))
		ids := w.keepLetters(w.broken(7, secret))
		w.erase("silver/db", "id=7")
		w.wantNoSecret()
		w.wantErased(deadletter.Path, ids...)
	})
}

func TestDeadLetterOfAnotherTableWithTheSameKeyStays(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a", "silver.path=silver/${table}", "silver.columns.computed={'half': 100 / after.n}")
		ids := w.send(w.change("c", `{"id":7}`, "null", `{"id":7,"n":1,"name":"`+secret+`"}`),
			ofTable(w.change("c", `{"id":7}`, "null", `{"id":7,"n":0}`), "db", "orders"))
		w.erase("silver/t", "id=7")
		w.wantErased("bronze/db", ids[0])
		w.wantErased(deadletter.Path)
	})
}
