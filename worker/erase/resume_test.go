package erase

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/faultstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
)

// operations numbers the operations on a store in a way that is the same in every run of an erasure.
type operations struct {
	mu     sync.Mutex
	counts map[string]int
	names  []string
}

// variable matches the parts of a key that differ between runs.
var variable = regexp.MustCompile(`[^/]*\.(parquet|bin)$|\d{8}-\d{6}-\w{6}`)

// name returns the name of the next operation.
func (o *operations) name(op, key string) string {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.counts == nil {
		o.counts = map[string]int{}
	}
	kind := op + " " + variable.ReplaceAllString(key, "*")
	o.counts[kind]++
	o.names = append(o.names, fmt.Sprint(kind, " ", o.counts[kind]))
	return o.names[len(o.names)-1]
}

func TestErasureResumesAfterAFailureOfAnyOperation(t *testing.T) {
	t.Parallel()
	var all operations
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, mem.New("lake"))
		w.smallLake()
		id := w.request("silver/db", "id=7")
		w.watched.watch(func(op, key string) error {
			all.name(op, key)
			return nil
		})
		w.await(id, Done)
	})

	for _, failing := range all.names {
		t.Run(failing, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				ids := w.smallLake()
				id := w.request("silver/db", "id=7")
				var seen operations
				w.watched.watch(func(op, key string) error {
					if seen.name(op, key) == failing {
						return fmt.Errorf("%w: %w", faultstore.ErrUnavailable, objstore.ErrPermission) // which no layer below retries
					}
					return nil
				})

				r := w.await(id, Done)
				w.wantSmallLakeErased(ids)
				w.wantResumed(r)
				wantSet(w, "the bans", w.list("_sluice/erased/"), "_sluice/erased/db/"+id+".json")
			})
		})
	}
}

// wantResumed checks the receipt of an erasure in smallLake that was interrupted.
func (w *world) wantResumed(r *Receipt) {
	w.t.Helper()
	w.wantCleaned(r, "bronze bronze/db 2", "silver silver/db 1", "dead-letters bronze/_dead_letters 1", "gold gold/names 0")
	if r.Records != 2 || r.NotFound != 0 {
		w.t.Errorf("the receipt is %+v", r)
	}
	w.wantNotReached(r)
}

func TestErasureOnAnUnreliableStore(t *testing.T) {
	for seed := range uint64(6) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				ids := w.smallLake()
				id := w.request("silver/db", "id=7")
				faulty := faultstore.Wrap(w.lake, faultstore.Options{
					Seed:        seed,
					Unavailable: 0.005,
					Truncated:   0.005,
					LostAnswer:  0.1,
					LostWrite:   0.1,
				})

				w.lakes = []objstore.Bucket{faulty}
				r := w.await(id, Done)
				w.wantSmallLakeErased(ids)
				w.wantResumed(r)
			})
		})
	}
}

var phases = []string{"erase-found", "erase-rewritten", "erase-bronze", "erase-fenced", "erase-silver", "erase-dead-letters", "erase-gold"}

func TestAnotherNodeTakesOverFromOneThatHasStopped(t *testing.T) {
	for _, phase := range phases {
		t.Run(phase, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				ids := w.smallLake()
				id := w.request("silver/db", "id=7")
				stopped := make(chan struct{})
				w.at(phase, func() {
					w.watched.watch(func(string, string) error { return objstore.ErrPermission })
					close(stopped)
				})

				stop := w.start(w.eraser)
				<-stopped
				stop()
				time.Sleep(5 * time.Second)
				w.watched.watch(nil)

				before := w.receipt(id)
				w.eraser = w.newEraser("n2")
				w.await(id, Running)
				time.Sleep(20 * time.Second)
				if r := w.receipt(id); r.Node != "n1" {
					t.Errorf("the other node has not waited for the first one: %+v", r)
				}

				r := w.wantDoneSoon(id)
				w.wantSmallLakeErased(ids)
				w.wantResumed(r)
				if r.Node != "n2" || !slices.Equal(r.Tables[:len(before.Tables)], before.Tables) {
					t.Errorf("the receipt is %+v, and was %+v", r, before)
				}
			})
		})
	}
}

func TestErasureSurvivesAPanicInEachPhase(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ids := w.smallLake()
		before := w.snapshot("bronze/db").Version
		for _, phase := range phases {
			w.at(phase, func() { panic(phase) })
		}

		w.wantResumed(w.erase("silver/db", "id=7"))
		w.wantSmallLakeErased(ids)
		if n := w.snapshot("bronze/db").Version - before; n != 1 {
			t.Errorf("the file of bronze was rewritten %d times", n)
		}
		if n := strings.Count(w.logs.String(), "defect=true"); n != len(phases) {
			t.Errorf("the log reports %d defects, want %d:\n%s", n, len(phases), w.logs.String())
		}
	})
}

func TestStoppedNodeLeavesTheErasureRunning(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.smallLake()
		w.withTask("names/t/gold/names", func(task *task) { task.idle = true })
		id := w.request("silver/db", "id=7")
		stop := w.start(w.eraser)
		time.Sleep(10 * time.Second)
		stop()
		time.Sleep(10 * time.Second)
		if r := w.receipt(id); r.State != Running || len(w.list(orderFolder)) != 1 || len(w.notices.All()) > 0 {
			t.Errorf("the receipt is %+v, and the notices are %+v", r, w.notices.All())
		}
	})
}

func TestNodeLeavesTheLakeAloneWhileAnotherOneWorks(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.smallLake()
		id := w.request("silver/db", "id=7")
		w.at("erase-found", func() {
			stop := w.start(w.newEraser("n2"))
			defer stop()
			defer w.freeze("bronze/")()
			time.Sleep(45 * time.Second)
		})

		if r := w.await(id, Done); r.Node != "n1" {
			t.Errorf("%+v", r)
		}
	})
}

func TestOrderWithoutReceiptIsCarriedOut(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ids := w.smallLake()
		w.stopEraser = w.start(w.newEraser("n2"))
		id := w.request("silver/db", "id=7")
		w.deleteObjects(receiptFolder)
		w.eventually("another node has found the order", func() bool { return len(w.list(receiptFolder)) > 0 })
		if r := w.await(id, Done); r.By != "ann" || r.Keys != 1 {
			t.Errorf("%+v", r)
		}
		w.wantSmallLakeErased(ids)
	})
}

func TestFirstReceiptDoesNotReplaceALaterOne(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.smallLake()
		var written atomic.Bool
		w.watched.watch(func(op, key string) error {
			if op == "write" && strings.HasPrefix(key, receiptFolder) && !written.Swap(true) {
				w.start(w.newEraser("n2"))
				time.Sleep(10 * time.Second)
			}
			return nil
		})

		r, err := w.eraser.Request(t.Context(), w.snapshotIn(w.watched, "silver/db"), keys("id=7"), "")
		w.must(err)
		if stored := w.receipt(r.ID); stored.State != Done {
			t.Errorf("%+v", stored)
		}
	})
}

func TestRequestFailsIfItCannotBeStored(t *testing.T) {
	for _, folder := range []string{orderFolder, receiptFolder} {
		t.Run(folder, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.sink("a")
				w.send(w.insert(7, secret))
				w.watched.watch(func(_, key string) error {
					if strings.HasPrefix(key, folder) {
						return faultstore.ErrUnavailable
					}
					return nil
				})

				if _, err := w.eraser.Request(t.Context(), w.snapshotIn(w.watched, "silver/db"), keys("id=7"), ""); err == nil {
					t.Error("the request was accepted")
				}
				wantSet(w, "the receipts", w.list(receiptFolder))
			})
		})
	}
}

func TestEndedErasureIsNotRepeatedWhileItsOrderRemains(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a")
		w.send(w.canal(`{"id":"1","name":"Ann"},{"id":"2","name":"Bob"}`), w.canal(`{"id":"7","name":"`+secret+`"}`))
		refused, done := w.request("silver/db", "id=1"), w.request("silver/db", "id=7")
		w.watched.watch(func(op, key string) error {
			if op == "delete" && strings.HasPrefix(key, orderFolder) {
				return faultstore.ErrUnavailable
			}
			return nil
		})

		w.stopEraser = w.start(w.eraser)
		w.eventually("the erasure is done", func() bool { return w.receipt(done).State == Done })
		defer w.freeze("bronze/", "silver/", receiptFolder)()

		w.watched.watch(nil)
		w.await(refused, Refused)
		w.wantDoneSoon(done)
	})
}

func TestErasureGoesOnAfterItsTableWasDeleted(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a")
		w.history()
		w.send(w.insert(7, secret), w.insert(1, "Ann"))
		w.at("erase-found", func() {
			w.remove("a")
			w.deleteObjects("silver/db/")
			panic("killed")
		})

		w.wantCleaned(w.erase("silver/db", "id=7"), "bronze bronze/db 1", "bronze raw/db 1", "silver history/db 1")
		w.wantNoSecret()
	})
}

func TestDamagedOrderIsReportedAndOtherLakesGoOn(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ids := w.smallLake()
		damaged := mem.New("damaged")
		w.must(damaged.Put(t.Context(), orderFolder+"1.json", []byte("{")))
		w.lakes = []objstore.Bucket{damaged, w.watched}
		w.erase("silver/db", "id=7")
		w.wantSmallLakeErased(ids)
		if log := w.logs.String(); !strings.Contains(log, "1.json is damaged") {
			t.Errorf("the log:\n%s", log)
		}
	})
}
