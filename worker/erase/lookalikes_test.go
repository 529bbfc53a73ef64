package erase

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
)

// sendSnapshot sends a snapshot whose rows have the ids first, first+2 and so on, which are all in one partition.
func (w *world) sendSnapshot(first int, names ...string) {
	time.Sleep(time.Second)
	for i, name := range names {
		mark := "true"
		if i == len(names)-1 {
			mark = "last"
		}
		w.produce(edited(w.person("r", first+2*i, "", name), `"row":0`, `"row":0,"snapshot":"`+mark+`"`))
	}
	w.settle()
}

func TestErasureNamesTheEventsOfARenumberedKey(t *testing.T) {
	for name, fill := range map[string]func(*world){
		"copied":   func(w *world) { w.sendSnapshot(1, "Ann", secret) },
		"inserted": func(w *world) { w.send(w.insert(1, "Ann"), w.insert(3, secret)) },
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(_ *testing.T, w *world) {
				w.sink("a")
				fill(w)
				w.sendSnapshot(101, "Ann", secret)
				w.wantNotReached(w.await(w.request("silver/db", "id=103"), Incomplete), "1 in all; see event_id db-1-1)")
				w.erase("silver/db", "id=3")
				w.wantNoSecret()
			})
		})
	}
}

func TestErasureNoticesKeysThatWereExchanged(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.sink("a")
		w.sendSnapshot(1, "Ann", secret)
		w.sendSnapshot(1, secret, "Ann")
		w.wantNotReached(w.await(w.request("silver/db", "id=1"), Incomplete), "event_id db-1-1)")
	})
}

// Only the usual spelling of source.snapshot lets the search leave out the rows of a snapshot.
func TestLeavingOutCopiedRowsChangesNoReceipt(t *testing.T) {
	t.Parallel()
	play := func(w *world, seed uint64, copied string) []string {
		random, names := rand.New(rand.NewPCG(seed, 0)), []string{"Ann", "Bob", secret}
		w.sink("a")

		inSnapshot := func(id int, name, mark string) {
			w.produce(edited(w.person("r", id, "", name), `"row":0`, `"row":0,"snapshot":"`+mark+`"`))
		}

		for snapshots := 1 + random.IntN(2); snapshots > 0; snapshots-- {
			for range random.IntN(6) {
				time.Sleep(time.Second)
				id, name := 1+2*random.IntN(4), names[random.IntN(3)]
				switch random.IntN(5) {
				case 0:
					w.produce(w.insert(id, name))
				case 1:
					w.produce(w.update(id, "Ann", name))
				default:
					inSnapshot(id, name, copied)
				}
			}

			time.Sleep(time.Second)
			if snapshots == 1 {
				inSnapshot(101, secret, copied)
			}
			inSnapshot(99, "Zoe", "last")
		}

		w.settle()
		id := w.request("silver/db", "id=101")
		w.stopEraser = w.start(w.eraser)
		w.eventually("the erasure has ended", func() bool { return len(w.list(orderFolder+id)) == 0 })
		return w.receipt(id).NotReached
	}

	incomplete := 0
	for seed := range uint64(24) {
		var reports [2][]string
		for i, copied := range []string{"true", "TRUE"} {
			synctest.Test(t, func(t *testing.T) { reports[i] = play(newWorld(t, mem.New("lake")), seed, copied) })
		}

		expect.Equal(t, reports[0], reports[1], "seed", seed)
		if strings.Contains(fmt.Sprint(reports[1]), "renumbered") {
			incomplete++
		}
	}

	expect.Equal(t, incomplete > 3 && incomplete < 21, true, "both outcomes occur", incomplete)
}

func TestNamesakesAreNoRenumbering(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.sink("a")
		w.sendSnapshot(1, "Ann", "Ann", "Ann")
		w.send(w.delete(1, "Ann")...)
		w.sendSnapshot(3, "Ann", "Ann", "Ann")
		w.wantNotReached(w.erase("silver/db", "id=7"))
		w.wantNotReached(w.erase("silver/db", "id=5"))
	})
}

func TestErasureNamesATableFromBeforeAnUntrackedRename(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.sink("b", "topics=other")
		w.send(ofTable(w.insert(7, "Bob"), "other", "other"))
		w.copyUnderNewName()
		w.wantNotReached(w.await(w.request("silver/new", "id=7"), Incomplete), "erase the rows from silver/old")
		w.erase("silver/old", "id=7")
		w.wantNoSecret()
	})
}

func TestATableThatIsStillWrittenIsNoFormerName(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.copyUnderNewName()
		time.Sleep(5 * time.Minute)
		w.send(ofTable(w.insert(2, "Bob"), "old", "old"), ofTable(w.insert(3, "Eve"), "new", "new"))
		w.wantNotReached(w.erase("silver/new", "id=7"))
	})
}

func TestAFormerNameIsFoundAlthoughItsFilesAreNew(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		late := ofTable(w.insert(2, "Bob"), "old", "old")
		w.copyUnderNewName()
		time.Sleep(handoverSlack + time.Minute)
		w.send(late)
		w.wantNotReached(w.await(w.request("silver/new", "id=7"), Incomplete), "erase the rows from silver/old")
	})
}

func TestWhenAnOlderTableCountsAsAFormerName(t *testing.T) {
	t.Parallel()

	// In the newer table, the name of the row changes from Ann to Eve.
	for name, c := range map[string]struct {
		oldRow    string
		isExpired bool
		state     string
	}{
		"it has the first values":             {`"name":"Ann","city":"Rome","a":1,"b":2`, false, Incomplete},
		"it has the last values":              {`"name":"Eve","city":"Rome","a":1,"b":2`, false, Incomplete},
		"a text is NULL":                      {`"name":"Ann","city":null,"a":1,"b":2`, false, Incomplete},
		"a text differs":                      {`"name":"Bob","city":"Rome","a":1,"b":2`, false, Done},
		"half of the values differ":           {`"name":"Ann","city":"Rome","a":8,"b":9`, false, Incomplete},
		"most values differ":                  {`"name":"Ann","city":null,"a":8,"b":9`, false, Done},
		"it has no texts, but equal numbers":  {`"name":null,"city":null,"a":1,"b":2`, false, Incomplete},
		"it has no events, and equal columns": {`"name":"Bob","city":"Oslo","a":8,"b":9`, true, Incomplete},
		"it has no events, and more columns":  {`"name":"Bob","city":"Oslo","a":8,"b":9,"c":0`, true, Done},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(_ *testing.T, w *world) {
				w.sink("a", "topics=old,db")
				w.send(ofTable(w.change("c", `{"id":7}`, "null", `{"id":7,"name":"Kim","city":"Bern","a":0,"b":0}`), "old", "old"))
				w.send(ofTable(w.change("u", `{"id":7}`, "null", `{"id":7,`+c.oldRow+"}"), "old", "old"))
				w.sendKeyed(`c "id":7 "name":"Ann","city":"Rome","a":1,"b":2`, `u "id":7 "name":"Eve","city":"Rome","a":1,"b":2`)
				if c.isExpired {
					w.expire("bronze/old", "old")
				}

				w.await(w.request("silver/db", "id=7"), c.state)
			})
		})
	}
}

func TestALaterChangeOfAnExchangedKeyDoesNotHideItsFormerRow(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.sink("a")
		w.sendSnapshot(1, "Ann", secret)
		w.sendSnapshot(3, "Bob")
		w.send(w.update(3, "Bob", "Rob"))
		w.sendSnapshot(5, secret)
		w.wantNotReached(w.await(w.request("silver/db", "id=5"), Incomplete), "event_id db-1-1)")
	})
}
