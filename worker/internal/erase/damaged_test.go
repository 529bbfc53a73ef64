package erase

import (
	"encoding/json"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/testkit/expect"
)

func damagedRecord(key, value string) connectors.Record {
	r := plain(value)
	r.Key = []byte(key)
	return r
}

func TestDamagedRecordsAreListedAndErasedOnlyByTheirIDs(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.sink("a", "cdc.format=generic", appendsEvents)
		w.send(plain(click(1, 7)), plain(click(2, 8)),
			damagedRecord("7", `{"page":"`+secret+`","user":{"i`),
			damagedRecord("", `{"page":"`+secret+`","user":{"id":"7`),
			damagedRecord(`{"order":7}`, `{"page":"of somebody else`),
			damagedRecord("77", `{"n":7,"user":{"i`))

		const listed = "silver/db --where _event_id=db-0-2 --where _event_id=db-0-3 --where _event_id=db-0-4 --yes"
		w.wantProblem(w.requestWhere("silver/db", "user.id", "7"), Incomplete, listed)
		w.wantProblem(w.requestWhere("silver/db", "user.id", "77"), Refused, "silver/db --where _event_id=db-0-5 --yes")
		w.wantProblem(w.requestWhere("silver/db", "_event_id", "db-0-1"), Refused, "only records that cannot be decoded")
		w.wantErased("bronze/db", "db-0-0")

		w.await(w.requestWhere("silver/db", "_event_id", "db-0-1", "db-0-2", "db-0-3"), Done)
		w.wantErased("bronze/db", "db-0-0", "db-0-2", "db-0-3")
		w.wantRows("silver/db", "n", "2")
		w.wantNoSecret()
	})
}

// These bytes are in lakes, so they must stay readable.
func TestStoredBanOfADamagedRecord(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.write("_sluice/erased/db/x.json",
			[]byte(`{"version":2,"selection":{"names":["_event_id"],"until_ms":{"d900ab03cb28e33635fce070f2a5294e":946684800000}}}`))
		w.sink("a", "cdc.format=generic", appendsEvents)
		w.send(plain(`{"page":"other`), plain(`{"page":"`+secret), plain(`{"n":1,"_event_id":"db-0-1"}`), plain(`{"_event_id":"db-0-1",`))
		w.wantErased("bronze/db", "db-0-1")
		w.wantNoSecret()
	})
}

// These bytes are in lakes, so they must stay readable.
func TestStoredTalliesOfAnOrder(t *testing.T) {
	var o order
	expect.NoError(t, json.Unmarshal([]byte(`{"tallies":{"silver/t":{"rows":3,"uncounted":8}}}`), &o))
	expect.Equal(t, o.Tallies, map[string]tally{"silver/t": {Rows: 3, Uncounted: 8}})
}
