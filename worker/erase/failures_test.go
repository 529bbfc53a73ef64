package erase

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/faultstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
)

// failEachSilverOperation runs an order once for each of its operations on silver/db, and makes that operation fail. prepare fills the
// lake and returns the id of the order. However it has failed, an order that is done must have left no secret.
func failEachSilverOperation(t *testing.T, prepare func(*world) string, check func(*world)) {
	t.Parallel()
	run := func(w *world, seen *operations, failing string) {
		id := prepare(w)
		w.watched.watch(func(op, key string) error {
			if strings.HasPrefix(key, "silver/db/") && seen.name(op, key) == failing {
				return fmt.Errorf("%w: %w", faultstore.ErrUnavailable, objstore.ErrPermission) // which no layer below retries
			}
			return nil
		})
		w.await(id, Done)
		check(w)
	}

	var all operations
	synctest.Test(t, func(t *testing.T) { run(newWorld(t, mem.New("lake")), &all, "") })
	if len(all.names) == 0 {
		t.Fatal("the order has not touched silver/db")
	}

	for _, failing := range all.names {
		t.Run(failing, func(t *testing.T) {
			inWorld(t, func(_ *testing.T, w *world) { run(w, &operations{}, failing) })
		})
	}
}

// One key has a row, and the other only a delete that waits in the state for its row.
func TestPendingEventsAreErasedWhicheverOperationFails(t *testing.T) {
	const states = "silver/db/_sluice/state/"
	failEachSilverOperation(t, func(w *world) string {
		w.sink("a", "silver.scd.type=2")
		w.send(w.insert(1, "Ann"), w.insert(5, secret), w.person("d", 7, secret, ""), w.person("d", 9, "Unmatched", ""))
		w.wantSecretIn(states)
		return w.request("silver/db", "id=5", "id=7")
	}, func(w *world) {
		w.wantNoSecret()
		w.wantRows("silver/db", "id,name", "1,Ann")
		if len(w.filesWith(states, "Unmatched")) == 0 {
			w.t.Error("the pending event of another row is gone")
		}
	})
}

// No event shows any more that the row had the key 5, under which it is still in a file as a deleted row.
func TestRowUnderAnExpiredFormerKeyIsErasedWhicheverOperationFails(t *testing.T) {
	failEachSilverOperation(t, func(w *world) string {
		w.sink("a")
		w.send(w.insert(5, secret), w.insert(1, "Ann"), w.insert(3, "Bob"))
		w.send(w.move(5, 7, secret)...)
		w.expire("bronze/db", "db")
		return w.request("silver/db", "id=7")
	}, func(w *world) {
		w.wantNoSecret()
		w.wantRows("silver/db", "id,name", "1,Ann", "3,Bob")
	})
}

func TestDeletedRowsAreTidiedWhicheverOperationFails(t *testing.T) {
	failEachSilverOperation(t, func(w *world) string {
		w.sink("a")
		w.send(w.insert(7, secret), w.insert(1, "Ann"), w.insert(3, "Bob"))
		w.send(w.delete(7, secret)...)
		w.wantSecretIn("silver/db/")
		w.must(RequestTidy(w.t.Context(), w.lake, "a", "silver/db"))
		due, err := ids(w.t.Context(), w.lake, orderFolder)
		w.must(err)
		return due[0]
	}, func(w *world) {
		wantSet(w, "the files of silver that contain the secret", w.filesWith("silver/db/", secret))
		w.wantRows("silver/db", "id,name", "1,Ann", "3,Bob")
	})
}
