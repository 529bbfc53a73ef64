package erase

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/deadletter"
)

// sourceTime returns a record with another time in its source metadata.
func sourceTime(r connectors.Record, ms int64) connectors.Record {
	return edited(r, fmt.Sprintf(`"ts_ms":%d,"file"`, r.TimestampMs), fmt.Sprintf(`"ts_ms":%d,"file"`, ms))
}

func TestErasedRowDoesNotReturn(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a")
		first, broken := w.insert(7, secret), w.broken(7, secret)
		ids := w.send(first, broken, w.insert(1, "Ann"))[:2]
		late := slices.Concat([]connectors.Record{w.update(7, secret, secret+"-late")}, w.delete(7, secret+"-late"))
		lateOther := w.update(1, "Ann", "Anna")
		w.erase("silver/db", "id=7")

		ids = append(ids, w.send(resent(first), resent(broken), resent(late[0]), late[1], late[2], lateOther)[:5]...)
		w.history()
		w.addMergers(w.configure("rebuilt", "silver.path=rebuilt/${topic}"))
		w.settle()

		w.wantNoSecret()
		w.wantErased("bronze/db", ids...)
		w.wantErased("raw/db", ids...)
		w.wantErased(deadletter.Path, ids[1])
		w.wantRows("silver/db", "id,name", "1,Anna")
		w.wantRows("rebuilt/db", "id,name", "1,Anna")
		w.wantRows("history/db", "id,name", "1,Ann", "1,Anna")
	})
}

func TestChangesAreBannedUpToTheTimeOfTheRequest(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a")
		ids := w.send(w.insert(7, secret))
		requested := w.erase("silver/db", "id=7").Requested.UnixMilli()
		ids = append(ids, w.send(sourceTime(w.insert(7, secret), requested), sourceTime(w.insert(7, "New"), requested+1))[0])
		w.wantErased("bronze/db", ids...)
		w.wantRows("silver/db", "id,name", "7,New")
	})
}

func TestSourceWhoseClockIsAhead(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a")
		ahead := time.Now().Add(time.Hour).UnixMilli()
		late := sourceTime(w.insert(7, secret+"-late"), ahead-1)
		ids := w.send(sourceTime(w.update(7, secret+"-late", secret), ahead), sourceTime(w.update(7, secret, secret), ahead-2))
		w.erase("silver/db", "id=7")
		ids = append(ids, w.send(late, sourceTime(w.insert(7, "New"), ahead+1))[0])
		w.wantNoSecret()
		w.wantErased("bronze/db", ids...)
		w.wantRows("silver/db", "id,name", "7,New")
	})
}

func TestRepeatOfAnEventWithoutSourceTimeIsBanned(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a")
		first := sourceTime(w.insert(7, secret), 0)
		w.send(first)
		w.erase("silver/db", "id=7")
		w.send(resent(first), sourceTime(w.insert(7, "New"), 0))
		w.wantNoSecret()
		w.wantRows("silver/db", "id,name", "7,New")
	})
}

// If the record key is not the table's key, other rows may share it.
func TestRecordKeyOfSeveralRowsIsNotBanned(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a", "silver.keys=id")
		first := w.change("c", `{"tenant":1}`, "null", `{"tenant":1,"id":7,"name":"`+secret+`"}`)
		lateOther := w.change("c", `{"tenant":1}`, "null", `{"tenant":1,"id":8,"name":"Ann"}`)
		w.send(first)
		w.erase("silver/db", "id=7")
		w.send(resent(first), lateOther)
		w.wantNoSecret()
		w.wantRows("silver/db", "id,name", "8,Ann")
	})
}

func TestBansOfAllErasuresApply(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a")
		first, second := w.insert(7, secret), w.insert(8, secret)
		w.send(first, second)
		w.erase("silver/db", "id=7")
		w.erase("silver/db", "id=8")
		between := w.insert(7, secret+"-2")
		w.send(w.update(7, secret+"-2", secret+"-3"))
		w.wantRows("silver/db", "id", "7")
		w.erase("silver/db", "id=7")
		w.send(first, second, between)
		w.wantNoSecret()
		w.wantRows("silver/db", "id")
	})
}

func TestTombstoneIsBannedOnlyWithItsDelete(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a")
		first := w.insert(7, secret)
		ids := w.send(first, w.insert(1, "Ann"))[:1]
		gone := w.delete(7, secret)
		w.erase("silver/db", "id=7")
		other := w.delete(1, "Ann")[1]
		again := w.send(first, other, gone[0], gone[1], other)
		w.wantErased("bronze/db", ids[0], again[0], again[2], again[3])
	})
}
