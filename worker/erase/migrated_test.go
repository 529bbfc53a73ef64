package erase

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/privacy/renames"
)

// migrateKey sends the rows 1 and 7 with the key id, and then a snapshot of them with the key uid, which silver has alone.
// extra, with the id as its argument, is the format of one more column.
func (w *world) migrateKey(uids map[int]int, extra string) {
	names := map[int]string{1: "Ann", 7: secret}
	snapshot := func() {
		for id, name := range names {
			w.produce(w.change("r", fmt.Sprintf(`{"uid":%d}`, uids[id]), "null", fmt.Sprintf(`{"uid":%d,"name":%q,`+extra+`}`, uids[id], name, id)))
		}
		w.settle()
	}

	w.sink("a", "errors.tolerance=all")
	snapshot() // the first events decide the key of a table that does not follow migrations
	w.send(w.insert(1, "Ann"), w.insert(7, secret+"-old"), w.update(7, secret+"-old", secret))
	time.Sleep(time.Second)
	snapshot()
}

func TestErasureFollowsEarlierKeyColumns(t *testing.T) {
	for name, c := range map[string]struct {
		uids  map[int]int
		extra string
	}{
		"renamed":  {map[int]int{1: 1, 7: 7}, `"n":%d`},
		"replaced": {map[int]int{1: 7, 7: 1}, `"id":%d`},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.migrateKey(c.uids, c.extra)
				r := w.erase("silver/db", fmt.Sprint("uid=", c.uids[7]))
				w.wantNoSecret()
				if r.Records != 4 {
					t.Errorf("%d records were erased, want 4", r.Records)
				}
			})
		})
	}
}

func TestErasureIsIncompleteIfNothingLinksTheKeys(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.migrateKey(map[int]int{1: 7, 7: 1}, `"n":%d`)
		r := w.await(w.request("silver/db", "uid=1"), Incomplete)
		w.wantNotReached(r, "the events in bronze/db from when the key was (id)")
		if r.Records != 2 {
			t.Errorf("%d records were erased, want only the 2 with the present key", r.Records)
		}
		if keys := w.notices.Keys(kindIncomplete); len(keys) != 1 || keys[0].Subject != r.ID {
			t.Errorf("the notices are %v, want one about %s", keys, r.ID)
		}
	})
}

// copyUnderNewName fills the tables old and new with the same rows.
func (w *world) copyUnderNewName() {
	w.sink("a", "topics=old,new")
	for _, name := range []string{"old", "new"} {
		w.send(ofTable(w.insert(1, "Ann"), name, name), ofTable(w.insert(7, secret), name, name))
	}
}

func TestErasureFollowsARecordedRename(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.copyUnderNewName()
		w.must(w.lake.Put(t.Context(), "_sluice/renames/new.json", []byte(`{"version":1,"former":[{"topic":"old","certain":true}]}`)))
		w.wantNotReached(w.erase("silver/new", "id=7"))
		w.wantNoSecret()
		w.wantRows("silver/old", "id", "1")
	})
}

func TestErasureNamesATableThatMayBeTheSame(t *testing.T) {
	for first, second := range map[string]string{"silver/new": "silver/old", "silver/old": "silver/new"} {
		t.Run(first, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.copyUnderNewName()
				w.must(renames.Save(t.Context(), w.lake, "new", []renames.Former{{Topic: "old"}}))
				w.wantNotReached(w.await(w.request(first, "id=7"), Incomplete), "erase the rows from "+second)
				w.wantRows(second, "id", "1", "7")
				w.erase(second, "id=7")
				w.wantNoSecret()
			})
		})
	}
}

func TestErasureOfAColumnNamesFormerPartitions(t *testing.T) {
	for first, second := range map[string]string{"new": "old", "old": "new"} {
		t.Run(first, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.sink("a", "topics=old,new")
				for _, name := range []string{"old", "new"} {
					w.send(ofTable(w.row("c", 1, "", user("Ann")), name, name))
				}

				w.must(w.lake.Put(t.Context(), "_sluice/renames/new.json", []byte(`{"version":1,"former":[{"topic":"old","parent":true}]}`)))
				r := w.await(w.requestColumn("silver/"+first, "pin"), Incomplete)
				text := strings.Join(r.NotReached, "\n")
				for _, want := range []string{"bronze/" + second, "a partition was attached or detached", "silver/" + second + " --column pin"} {
					if !strings.Contains(text, want) {
						t.Errorf("the receipt lacks %q:\n%s", want, text)
					}
				}

				w.eraseColumn("silver/"+second, "pin")
				w.wantNoSecret()
			})
		})
	}
}

func TestFormerNamesThatAreOnlyInBronzeAreNamedIfTheyHaveTheValues(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a")
		w.addAppenders(w.configure("b", "topics=first,second"), "")
		w.send(w.insert(7, secret), w.insert(2, "Bob"), ofTable(w.insert(1, "Ann"), "first", "f"))
		w.send(ofTable(w.insert(1, "Ann"), "second", "s"), ofTable(w.insert(7, "Eve"), "second", "s"))
		w.must(renames.Save(t.Context(), w.lake, "db", []renames.Former{{Topic: "first"}, {Topic: "second"}}))

		r := w.await(w.request("silver/db", "id=7"), Incomplete)
		w.wantNotReached(r, "bronze/second")
		n := w.notices.All()[0]
		expect.Equal(t, n.Repair, "sluice table erasures "+r.ID)
		expect.Contains(t, n.Text, "delete it with `sluice table drop`")

		id := w.requestColumn("silver/db", "name")
		w.wantProblem(id, Incomplete, "bronze/first")
		w.wantProblem(id, Incomplete, "bronze/second")
	})
}

func TestARowThatHadTheEarlierKeyBeforeKeepsItsEvents(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.sink("a", "errors.tolerance=all")
		ids := w.send(w.change("r", `{"uid":7}`, "null", `{"uid":7,"id":1,"name":"SECRET"}`))
		w.send(w.change("c", `{"id":1}`, "null", `{"uid":8,"id":1,"name":"Ann"}`))

		w.erase("silver/db", "uid=7")
		w.wantErased("bronze/db", ids...)
	})
}

func TestEachRowIsFollowedThroughSeveralKeyMigrations(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		// The key was no, then id, and is now uid. Each row has only the key before its own.
		row := func(key, former string, n int, name string) connectors.Record {
			return w.change("r", fmt.Sprintf(`{%q:"%[1]s%d"}`, key, n), "null",
				fmt.Sprintf(`{%q:"%[1]s%[3]d",%[2]q:"%[2]s%[3]d","name":%q}`, key, former, n, name))
		}

		w.sink("a", "errors.tolerance=all")
		w.send(row("uid", "id", 1, "Ann")) // the first event decides the key
		oldest := row("no", "n", 7, secret)
		w.send(oldest, row("no", "n", 8, secret), row("no", "n", 1, "Ann"))
		w.send(row("id", "no", 7, secret), row("id", "no", 8, secret))
		w.send(row("uid", "id", 7, secret), row("uid", "id", 8, secret))

		w.erase("silver/db", "uid=uid7", "uid=uid8")
		w.send(resent(oldest))
		w.wantNoSecret()
	})
}

func TestAFormerNameIsNamedIfOnlyItsRowsStillShowTheKey(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.copyUnderNewName()
		w.must(renames.Save(t.Context(), w.lake, "new", []renames.Former{{Topic: "old"}}))
		w.expire("bronze/old", "old")
		w.wantProblem(w.request("silver/new", "id=7"), Incomplete, "erase the rows from silver/old")
	})
}

func TestAFormerNameWithAnotherKeyMayHaveAnyRow(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a", "topics=db,merged")
		w.addAppenders(w.configure("b", "topics=raw"), "")
		other := w.change("c", `{"no":1}`, "null", `{"no":1}`)
		w.send(w.insert(7, secret), ofTable(other, "merged", "m"), ofTable(other, "raw", "r"))
		w.expire("bronze/merged", "merged")
		w.must(renames.Save(t.Context(), w.lake, "db", []renames.Former{{Topic: "merged"}, {Topic: "raw"}}))

		w.wantNotReached(w.await(w.request("silver/db", "id=7"), Incomplete), "silver/merged", "bronze/raw")
	})
}
