package erase

import (
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore/faultstore"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
)

// wantRefusedAsUnknown checks that an erasure of some keys is refused, and changes no table.
func (w *world) wantRefusedAsUnknown(table string, keyTexts ...string) {
	w.t.Helper()
	defer w.freeze("bronze/", "silver/", "gold/", "history/", "_sluice/erased/")()
	r := w.await(w.request(table, keyTexts...), Refused)
	if !strings.Contains(r.Problem, "nothing was erased") || !strings.Contains(r.Problem, table) || r.NotFound != len(keyTexts) ||
		len(r.NotFoundAt) != len(keyTexts) || len(r.Tables) > 0 {
		w.t.Errorf("the receipt is %+v", r)
	}
}

func TestUnknownKeysAreRefused(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.smallLake()
		queued := w.request("silver/db", "id=77")
		w.wantRefusedAsUnknown("silver/db", "id=77", "id=78")
		w.await(queued, Refused)
		wantSet(w, "the restarted tasks", w.restarted())

		w.erase("silver/db", "id=7", "id=77")
		w.wantRefusedAsUnknown("silver/db", "id=77")
	})
}

func TestKeyErasedFromAnotherTableIsUnknown(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a", "topics=db,orders")
		w.send(w.insert(7, secret), ofTable(w.insert(1, "Order"), "orders", "orders"))
		w.erase("silver/db", "id=7")
		w.wantRefusedAsUnknown("silver/orders", "id=7")
	})
}

func TestRepeatedErasureSucceedsAndKeepsTheHistory(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.history()
		w.smallLake()
		w.erase("silver/db", "id=7", "id=77")
		w.gold("later", namesQuery)
		w.send(w.update(1, "Ann", "Anna"))
		defer w.freeze("bronze/", "silver/", "gold/", "history/")()

		for _, table := range []string{"silver/db", "silver/db", "history/db"} {
			r := w.erase(table, "id=77", "id=7")
			w.wantCleaned(r)
			if r.NotFound != 2 {
				t.Errorf("the receipt is %+v", r)
			}
		}
	})
}

func TestRepeatedErasureCleansWhatTheFirstOneHasLeft(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ids := w.smallLake()
		w.remove("names")
		w.wantNotReached(w.erase("silver/db", "id=7"), "gold/names")
		w.wantNotReached(w.erase("silver/db", "id=7"), "gold/names")
		w.gold("names", namesQuery)
		w.wantNotReached(w.erase("silver/db", "id=7"))
		w.wantSmallLakeErased(ids)
	})
}

func TestRepeatedErasureIsNotDoneBeforeTheFirstOne(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ids := w.smallLake()
		w.setTarget("names", cluster.TargetPaused)
		w.await(w.request("silver/db", "id=7"), Waiting)
		again := w.request("silver/db", "id=7")
		w.await(again, Waiting)
		w.setTarget("names", cluster.TargetRunning)
		w.await(again, Done)
		w.wantSmallLakeErased(ids)
	})
}

// Earlier releases do not record which keys they have erased.
func TestErasureOfAnEarlierReleaseCanBeRepeated(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.smallLake()
		w.erase("silver/db", "id=7")
		w.deleteObjects("_sluice/erasures/keys/")
		defer w.freeze("bronze/", "silver/", "gold/")()
		w.wantCleaned(w.erase("silver/db", "id=7"))
	})
}

func TestUnreadableRecordOfErasedKeysIsNoRefusal(t *testing.T) {
	for _, prefix := range []string{"_sluice/erasures/keys/", receiptFolder} {
		t.Run(prefix, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.smallLake()
				first := w.erase("silver/db", "id=7")
				w.watched.watch(func(_, key string) error {
					if key == prefix+first.ID+".json" {
						return faultstore.ErrUnavailable
					}
					return nil
				})

				id := w.request("silver/db", "id=7")
				w.await(id, Waiting)
				w.watched.watch(nil)
				w.await(id, Done)
			})
		})
	}
}

// If bronze no longer has all events, old versions of silver may contain a row that the search cannot find.
func TestKeyIsNotUnknownIfBronzeWasReplaced(t *testing.T) {
	for _, state := range []string{"deleted", "recreated", "recreated and merged"} {
		t.Run(state, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.sink("a", "silver.merge.mode=copy-on-write")
				w.addMergers(w.configure("b", "silver.path=other/${topic}", "silver.merge.mode=copy-on-write"))
				follow := func() {
					m, err := silver.Open(t.Context(), silver.Options{Bucket: w.lake, Path: "silver/db", Connector: "a", Config: w.sinks["a"]})
					w.must(err)
					s := w.snapshot("bronze/db")
					w.must(m.Follow(t.Context(), "bronze/db", s.Metadata.ID, nil, s.Version))
					_, err = m.Merge(t.Context(), []silver.Batch{{ProgressKey: "bronze/db", Version: s.Version}})
					w.must(err)
					w.must(m.Close(t.Context()))
				}

				w.send(w.insert(7, secret), w.insert(1, "Ann"))
				w.send(w.delete(7, secret)...)
				w.remove("a")
				w.remove("b")
				follow()
				w.wantRefusedAsUnknown("silver/db", "id=77")
				w.deleteObjects("bronze/")
				w.locked(func() { clear(w.topics) })
				if state != "deleted" {
					w.addAppenders(w.sinks["a"], "")
					w.send(w.insert(3, "Bob"))
				}

				if state == "recreated and merged" {
					follow()
				}

				w.erase("silver/db", "id=7")
				w.wantNoSecret()
			})
		})
	}
}

// The first erasure could not reach a table. Afterwards, no event shows that the row in that table is the erased one.
func TestRepeatedErasureNamesATableThatStillHasTheKey(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a")
		w.addMergers(w.configure("b", "silver.path=other/${topic}"))
		w.send(w.insert(7, secret), w.insert(1, "Ann"))
		w.remove("b")
		const first = "other/db/_delta_log/00000000000000000000.json"
		intact := w.read(first)
		w.write(first, []byte("no JSON"))
		w.wantNotReached(w.erase("silver/db", "id=7"), "other/db, whose log cannot be read")
		w.write(first, intact)
		w.wantNotReached(w.erase("silver/db", "id=7"), "the rows with these keys in other/db")
		w.erase("other/db", "id=7")
		w.wantNoSecret()
	})
}

func TestMistypedKeyIsRefusedAlthoughBronzeHasExpired(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a", "silver.filter=after.id != 7")
		w.send(w.insert(7, secret), w.insert(1, "Ann"))
		w.expire("bronze/db", "db")
		w.wantRefusedAsUnknown("silver/db", "id=77")
		w.erase("silver/db", "id=7") // only an expired file of bronze has it
		w.wantNoSecret()
	})
}

func TestMistypedKeyIsRefusedAlthoughBronzeWasDeleted(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a", "silver.merge.mode=copy-on-write")
		w.send(w.insert(7, secret), w.insert(1, "Ann"))
		w.send(w.delete(7, secret)...)
		w.remove("a")
		w.deleteObjects("bronze/")
		w.wantRefusedAsUnknown("silver/db", "id=77")
		w.erase("silver/db", "id=7")
		w.wantNoSecret()
		w.erase("silver/db", "id=7")
	})
}

// The node reads the events of a table whose connector is gone with a configuration that does not split the topic.
func TestSharedTopicOfADeletedConnector(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a", "silver.path=silver/${table}")
		ids := w.send(w.insert(7, secret), ofTable(w.insert(7, "Order"), "db", "orders"))
		w.remove("a")
		s := w.snapshot("bronze/db")
		c := s.Table().NewCommit(s)
		c.Progress("sluice/a/silver/silver/${table}#table/silver/t", -1, 0) // as the task of such a path does
		w.must(c.Do(t.Context()).Err)
		w.configure("a")
		w.erase("silver/t", "id=7")
		w.wantNoSecret()
		w.wantErased("bronze/db", ids[0])
		w.wantRows("silver/orders", "id,name", "7,Order")
	})
}

func TestAKeyThatOldFilesMayHaveIsNotRefused(t *testing.T) {
	t.Parallel()

	for name, prepare := range map[string]func(*world){
		"another table has another key": func(w *world) { w.addMergers(w.configure("b", "silver.path=two/db", "silver.keys=name")) },
		"only an old image has it": func(w *world) {
			w.produce(unkeyed(w.change("u", "", `{"id":7,"name":"Bob"}`, `{"id":2,"name":"Bob"}`)))
		},
		"the table was rebuilt": func(w *world) {
			s := w.snapshot("silver/db")
			c := s.Table().NewCommit(s)
			c.Progress(rebuildlog.ReplacedApp+"dir", -1, 1)
			w.must(c.Do(w.t.Context()).Err)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(_ *testing.T, w *world) {
				w.sink("a", "silver.keys=id")
				w.send(w.insert(1, "Ann"))
				prepare(w)
				w.settle()
				w.expire("bronze/db", "db")
				w.erase("silver/db", "id=7")
			})
		})
	}
}

func TestAnErasureRecordsAllItsKeysAndWhenTheRowsLeftTheirFormerOnes(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a")
		w.send(w.insert(1, secret), w.insert(2, secret))
		movedUs := time.Now().UnixMicro()
		w.send(append(w.move(1, 7, secret), w.move(2, 8, secret)...)...)

		r := w.erase("silver/db", "id=7", "id=8", "id=9")
		stored := expect.Must(get[erasedKeys](t.Context(), w.lake, keysFolder, r.ID))
		expect.Equal(t, []int{len(stored.Keys), len(stored.Former)}, []int{2, 2})
		for _, former := range stored.Former {
			expect.Equal(t, former.UntilUs, movedUs)
		}
	})
}
