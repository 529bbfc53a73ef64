package erase

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/silver/lifecycle"
)

// wantWaiting waits until an erasure is not finished, and checks its receipt and its notice.
func (w *world) wantWaiting(id, problem, fix string) *Receipt {
	w.t.Helper()
	r := w.await(id, Waiting)
	if !strings.Contains(r.Problem, problem) {
		w.t.Errorf("the problem is %q, want %q", r.Problem, problem)
	}

	w.eventually("there is a notice", func() bool { return len(w.notices.All()) > 0 })
	n := w.notices.All()[0]
	if n.Key != (notice.Key{Kind: "erasure-waits", Table: r.Table, Subject: id}) || n.Repair != fix || !n.Standing ||
		!strings.Contains(n.Text, id) {
		w.t.Errorf("the notice is %+v, want the fix %q", n, fix)
	}
	return r
}

// wantDoneSoon checks that an erasure ends within some seconds, and takes its notice along.
func (w *world) wantDoneSoon(id string) *Receipt {
	w.t.Helper()
	began := time.Now()
	r := w.await(id, Done)
	if took := time.Since(began); took > 15*time.Second || len(w.notices.All()) > 0 || r.Problem != "" {
		w.t.Errorf("after %s the receipt is %+v, and the notices are %+v", took, r, w.notices.All())
	}
	return r
}

func TestErasureWaitsForAPausedGoldConnector(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ids := w.smallLake()
		w.setTarget("a", cluster.TargetPaused)
		w.setTarget("names", cluster.TargetPaused)
		id := w.request("silver/db", "id=7")
		r := w.wantWaiting(id, "gold/names must be updated too, but its connector is not running", "sluice connector resume names")
		w.wantCleaned(r, "bronze bronze/db 2", "silver silver/db 1", "dead-letters bronze/_dead_letters 1")
		wantSet(w, "the restarted tasks", w.restarted())
		if text := w.notices.All()[0].Text; !strings.Contains(text, "gold/names must be updated too") {
			t.Errorf("the notice does not give the reason: %s", text)
		}

		wantUnchanged := w.freeze("bronze/", "silver/")
		time.Sleep(10 * time.Second)
		if n := strings.Count(w.logs.String(), "an erasure is not finished"); n != 1 {
			t.Errorf("the log reports the same problem %d times", n)
		}

		w.setTarget("names", cluster.TargetRunning)
		r = w.wantDoneSoon(id)
		wantUnchanged()
		w.wantSmallLakeErased(ids)
		w.wantCleaned(r, "bronze bronze/db 2", "silver silver/db 1", "dead-letters bronze/_dead_letters 1", "gold gold/names 0")
		w.wantNotReached(r)
	})
}

func TestNoticeEndsWithAnErasureThatAnotherNodeFinishes(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.smallLake()
		w.setTarget("names", cluster.TargetPaused)
		id := w.request("silver/db", "id=7")
		w.wantWaiting(id, "its connector is not running", "sluice connector resume names")
		w.must(w.lake.Delete(t.Context(), orderFolder+id+".json"))
		w.eventually("the notice is gone", func() bool { return len(w.notices.All()) == 0 })
	})
}

func TestErasureWaitsForAFailedGoldTask(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ids := w.smallLake()
		w.withTask("names/t/gold/names", func(task *task) { task.idle = true })
		id := w.request("silver/db", "id=7")
		w.await(id, Running)
		time.Sleep(20 * time.Second)
		if r := w.receipt(id); r.State != Running || r.Step != "waiting for gold/names" || time.Since(r.Updated) > 2*time.Second {
			t.Errorf("while gold is behind, the receipt is %+v", r)
		}

		w.withTask("names/t/gold/names", func(task *task) { task.State = cluster.Failed })
		w.wantWaiting(id, "its task is not running", "sluice connector status names")

		w.withTask("names/t/gold/names", func(task *task) {
			task.State = cluster.Running
			task.idle = false
		})
		w.wantDoneSoon(id)
		w.wantSmallLakeErased(ids)
	})
}

func TestErasureReportsAStalledGoldTask(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ids := w.smallLake()
		w.withTask("names/t/gold/names", func(task *task) {
			task.Trace = cluster.TraceStalled + "gold.query can't be computed"
			task.idle = true
		})
		id := w.request("silver/db", "id=7")
		w.wantWaiting(id, "its task is stalled", "sluice connector status names")

		w.withTask("names/t/gold/names", func(task *task) {
			task.Trace = ""
			task.idle = false
		})
		w.wantDoneSoon(id)
		w.wantSmallLakeErased(ids)
	})
}

func TestGoldConnectorWithoutTasksIsAwaited(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.smallLake()
		w.remove("names")
		w.locked(func() {
			w.connectors = append(w.connectors, cluster.Connector{Name: "names", Target: cluster.TargetRunning})
		})
		w.wantWaiting(w.request("silver/db", "id=7"), "its task is not running", "sluice connector status names")
	})
}

func TestGoldTableWithoutWriterIsNamed(t *testing.T) {
	for _, how := range []string{"deleted", "moved"} {
		t.Run(how, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.smallLake()
				w.gold("ids", "SELECT id, name FROM silver.db")
				w.settle()

				if how == "deleted" {
					w.remove("ids")
				} else {
					w.withTask("ids/t/gold/ids", func(task *task) {
						task.ID.Table = "gold/elsewhere"
						task.idle = true
					})
				}
				defer w.freeze("gold/ids/")()

				r := w.erase("silver/db", "id=7")
				w.wantNotReached(r, "gold/ids, which no connector writes any more")
				w.wantCleaned(r, "bronze bronze/db 2", "silver silver/db 1", "dead-letters bronze/_dead_letters 1", "gold gold/names 0")
			})
		})
	}
}

func TestGoldTableThatOnceReadTheRowLosesItsHistory(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a", "topics=db,orders")
		w.gold("names", namesQuery)
		w.send(w.insert(7, secret), ofTable(w.insert(1, "Order"), "orders", "orders"))
		w.remove("names")
		w.gold("names", "SELECT name, count(*) AS n FROM silver.orders GROUP BY name")
		w.settle()
		w.erase("silver/db", "id=7")
		w.wantNoSecret()
		w.wantRows("gold/names", "name", "Order")
	})
}

// A large gold table only marks the rows that leave it.
func TestDeletedRowsOfGoldAreRemovedFromItsFiles(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a")
		w.gold("rows", "SELECT id, name FROM silver.db")
		w.send(append(w.crowd(), w.insert(7, secret))...)
		others := w.othersIn("gold/rows")
		w.erase("silver/db", "id=7")
		w.wantNoSecret()
		wantSet(w, "the other rows", w.othersIn("gold/rows"), others...)
	})
}

func TestErasureWaitsForATaskThatDoesNotRestart(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a")
		w.send(w.insert(7, secret))
		w.withTask("a/p/db/0", func(task *task) { task.stuck = true })
		w.withTask("a/t/silver/db", func(task *task) { task.idle = true })
		wantUnchanged := w.freeze("bronze/", "silver/")
		id := w.request("silver/db", "id=7")
		w.wantWaiting(id, "task a/p/db/0 has not restarted", "sluice connector status a")
		wantUnchanged()
		w.withTask("a/p/db/0", func(task *task) { task.stuck = false })
		w.wantDoneSoon(id)
		w.wantNoSecret()
	})
}

func TestErasureWaitsWhileTheClusterRefusesRestarts(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ids := w.smallLake()
		w.at("erase-bronze", func() { w.locked(func() { w.restartErr = errors.New("no leader") }) })
		id := w.request("silver/db", "id=7")
		w.wantWaiting(id, "no leader", "sluice table erasures "+id)
		w.at("erase-fenced", func() {
			time.Sleep(2 * time.Second)
			if r := w.receipt(id); r.State != Running || r.Problem != "" {
				t.Errorf("an erasure that has got further still waits: %+v", r)
			}
		})

		w.locked(func() { w.restartErr = nil })
		w.wantDoneSoon(id)
		w.wantSmallLakeErased(ids)
	})
}

func TestTasksThatDoNotRunAreNotRestarted(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a")
		w.send(w.insert(7, secret))
		w.withTask("a/p/db/0", func(task *task) { task.State = cluster.Failed })
		w.withTask("a/t/silver/db", func(task *task) {
			task.Node = ""
			task.stuck = true
		})

		w.erase("silver/db", "id=7")
		w.wantNoSecret()
		wantSet(w, "the restarted tasks", w.restarted())
	})
}

func TestRequestWakesTheEraser(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.smallLake()
		w.stopEraser = w.start(w.eraser)
		w.wantDoneSoon(w.request("silver/db", "id=7"))
	})
}

// requestTidy stores an order to tidy a table of the connector a, and returns the id of the newest erasure.
func (w *world) requestTidy(table string) string {
	w.t.Helper()
	time.Sleep(time.Second)
	w.must(RequestTidy(w.t.Context(), w.lake, "a", table))
	w.eraser.Wake()
	all, err := Receipts(w.t.Context(), w.lake)
	w.must(err)
	return all[len(all)-1].ID
}

func TestTidyingRemovesDeletedRowsFromSilverAndGold(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a")
		w.history()
		w.gold("names", namesQuery)
		w.send(append(w.crowd(), w.insert(7, secret), w.insert(1, secret), w.broken(1, "Ann"))...)
		w.send(append(w.delete(7, secret), w.update(1, secret, "Ann"))...)
		others := w.scan(w.snapshot("silver/db"))
		defer w.freeze("bronze/", "raw/", "history/")()

		r := w.await(w.requestTidy("silver/db"), Done)
		wantSet(w, "the files with the secret", append(w.filesWith("silver/", secret), w.filesWith("gold/", secret)...))
		w.wantCleaned(r, "silver silver/db 0", "gold gold/names 0")
		if now := w.scan(w.snapshot("silver/db")); len(now) != len(others) {
			t.Errorf("the table has %d rows, and had %d", len(now), len(others))
		}
	})
}

func TestTidyingsAreCombinedAndSpacedOut(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a", "topics=db,orders")
		w.send(w.insert(7, secret), ofTable(w.insert(1, "Order"), "orders", "orders"))
		erasure := w.request("silver/db", "id=7")
		first := w.requestTidy("silver/db")
		if again := w.requestTidy("silver/db"); first == erasure || again != first {
			t.Errorf("the ids are %s, %s and %s, want only the last two equal", erasure, first, again)
		}

		other := w.requestTidy("silver/orders")
		if other == first {
			t.Error("the order for another table was dropped")
		}

		var second string
		w.at("erase-silver", func() { // that of the erasure; the next one is that of the first tidying
			w.at("erase-silver", func() { second = w.requestTidy("silver/db") })
		})
		ended := w.await(first, Done).Updated
		if second == other {
			t.Fatal("a tidying that has begun has served for a later request")
		}
		if gap := w.await(other, Done).Updated.Sub(ended); gap > 10*time.Second {
			t.Errorf("another table was tidied only after %s", gap)
		}
		if gap := w.await(second, Done).Updated.Sub(ended); gap < 30*time.Second || gap > 45*time.Second {
			t.Errorf("the table was tidied again after %s", gap)
		}
	})
}

func TestTidyingWaitsForARebuild(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a")
		w.send(w.insert(1, "Ann"))
		w.must(lifecycle.Submit(t.Context(), w.lake, "silver/db", lifecycle.Rebuild))
		wantUnchanged := w.freeze("silver/")
		id := w.requestTidy("silver/db")
		w.await(id, Running)
		time.Sleep(10 * time.Second)
		wantUnchanged()
		w.must(lifecycle.Submit(t.Context(), w.lake, "silver/db", lifecycle.None))
		w.wantCleaned(w.wantDoneSoon(id), "silver silver/db 0")
	})
}

func TestTidyingOfAMissingTableEnds(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) { w.wantCleaned(w.await(w.requestTidy("silver/none"), Done)) })
}

// An erasure in bronze is a single commit that changes no data, and gold must follow it nevertheless.
func TestGoldOverBronzeIsComputedAgain(t *testing.T) {
	for _, behind := range []bool{false, true} {
		t.Run(fmt.Sprint("behind=", behind), func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.sink("a")
				w.gold("raw", "SELECT event_id, after FROM bronze.db")
				w.send(w.insert(7, secret), w.insert(1, "Ann"))
				w.withTask("raw/t/gold/raw", func(task *task) { task.idle = behind })
				w.at("erase-rewritten", w.settle) // gold sees the commit while the old file still exists
				id := w.request("silver/db", "id=7")
				w.await(id, Running)
				time.Sleep(5 * time.Second)
				w.withTask("raw/t/gold/raw", func(task *task) { task.idle = false })
				w.await(id, Done)
				w.wantNoSecret()
			})
		})
	}
}
