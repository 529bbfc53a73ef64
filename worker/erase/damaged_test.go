package erase

import (
	"encoding/json"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/privacy/scrub"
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

func TestAReceiptNamesEachSuspectOnceWithinALimit(t *testing.T) {
	t.Parallel()

	ws := searchByMail(t, "")
	ws.selection.UntilMs = map[string]int64{scrub.Hash("7"): 0}

	for n := 1; n <= maxSuspects+1; n++ {
		r := &connectors.Record{Topic: "db", Offset: int64(n), Key: []byte("7")}
		ws.noteSuspect(r)
		ws.noteSuspect(r) // The dead letters have it too.

		text := ws.describeSuspects()
		expect.Equal(t, strings.Count(text, "--where"), min(n, maxSuspects))
		expect.Equal(t, strings.Contains(text, "There may be more"), n >= maxSuspects, n)
	}
}

func TestAnErasureByIDBansItsRecordsAndCountsTheUnknownIDs(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a", "cdc.format=generic", appendsEvents)
		ahead := plain(`{"page":"` + secret)
		ahead.TimestampMs += time.Hour.Milliseconds()
		w.send(ahead, plain(`{"page":"`+secret), plain(click(1, 8)))

		r := w.await(w.requestWhere("silver/db", "_event_id", "db-0-0", "db-1-9", "db-0-1"), Done)
		expect.Prints(t, []any{r.Records, r.NotFound, r.NotFoundAt}, "[2 1 [2]]")
		expect.Contains(t, strings.Join(w.restarted(), " "), "a/p/db/0")
		w.wantErased(deadletter.Path, "db-0-0", "db-0-1")

		// Another sink reads the records from Kafka again.
		w.addAppenders(w.configure("b", "cdc.format=generic", appendsEvents, "bronze.path=again/${topic}"), "")
		w.settle()
		w.wantErased("again/db", "db-0-0", "db-0-1")
		w.wantNoSecret()
	})
}

func TestAnErasureByKeyListsTheDamagedRecordsThatMentionIt(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		const cut = `{"after":{"name":"` + secret + `",`
		w.sink("a")
		w.send(w.insert(7, secret), w.insert(1, "Ann"),
			damagedRecord("", cut+`"id":7},"sour`),
			damagedRecord(`{"id":7`, cut),
			damagedRecord("", `{"after":{"n":7,"id":77},"sour`),
			damagedRecord(`{"id":1}`, `{"after":{"boss":{"id":7},`))
		w.keepLetters(damagedRecord("", cut+`"id":7,`)) // Bronze lacks this one.

		const listed = "silver/db --where _event_id=db-0-0 --where _event_id=db-0-1 --where _event_id=db-0-100 --yes"
		w.wantProblem(w.request("silver/db", "id=7"), Incomplete, listed)
		w.wantProblem(w.request("silver/db", "id=77"), Refused, "silver/db --where _event_id=db-0-2 --yes")

		w.await(w.requestWhere("silver/db", "_event_id", "db-0-100"), Done)
		w.await(w.requestWhere("silver/db", "_event_id", "db-0-0", "db-0-1"), Done)
		w.wantErased("bronze/db", "db-0-0", "db-0-1", "db-1-0")
		w.wantRows("silver/db", "id", "1")
		w.wantNoSecret()
		w.erase("silver/db", "id=7")
	})
}

func TestADamagedRecordMustMentionEachColumnOfAKey(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.sink("a", "silver.keys=id,name")
		w.send(w.insert(7, "Ann"), damagedRecord("", `{"after":{"id":7,"name":"Bob`), damagedRecord("", `{"after":{"id":7,"name":"Ann`))
		w.wantProblem(w.request("silver/db", "id=7,name=Ann"), Incomplete, "silver/db --where _event_id=db-0-1 --yes")
	})
}
