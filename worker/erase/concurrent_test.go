package erase

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
)

// A change stays only if it is newer than both the search and the request.
func TestRowWrittenDuringTheErasure(t *testing.T) {
	for _, c := range []struct {
		name string
		// after is the time from the request to the change, in milliseconds.
		after int64
		want  []string
	}{
		{"after the request", 1, []string{"1,Ann", "7,New"}},
		{"at the time of the request", 0, []string{"1,Ann"}},
	} {
		t.Run(c.name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.sink("a", "silver.keys=id")
				w.addMergers(w.configure("h", "silver.keys=id", "silver.path=history/${topic}", "silver.scd.type=2"))
				w.send(w.insert(1, "Ann"), unkeyed(w.insert(7, secret))) // without a record key, no ban keeps the next change out
				id := w.request("silver/db", "id=7")
				changed := w.receipt(id).Requested.UnixMilli() + c.after
				w.at("erase-found", func() { w.send(unkeyed(sourceTime(w.insert(7, "New"), changed))) })
				w.await(id, Done)
				w.wantNoSecret()
				w.wantRows("silver/db", "id,name", c.want...)
				w.wantRows("history/db", "id,name", c.want...)
			})
		})
	}
}

func TestRecordInFlightDuringTheSearchIsErased(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a")
		ids := w.send(w.insert(7, secret), w.insert(8, secret), w.insert(1, "Ann"))[:2]
		w.withTask("a/p/db/0", func(task *task) {
			task.idle = true
			task.ending = func(r run) { w.check(r.step(t.Context())) }
		})

		ids = append(ids, w.produce(w.update(7, secret, secret+"-2"), w.insert(9, secret))...)
		late := w.update(9, secret, secret+"-late")
		w.erase("silver/db", "id=7", "id=8", "id=9")
		w.withTask("a/p/db/0", func(task *task) { task.idle = false })
		ids = append(ids, w.send(late)...)
		w.wantNoSecret()
		w.wantErased("bronze/db", ids...)
	})
}

func TestErasureEndsAlthoughTheSourceKeepsChangingTheRow(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a", "silver.keys=id")
		w.send(unkeyed(w.insert(7, secret)))
		w.withTask("a/p/db/0", func(task *task) {
			task.ending = func(r run) {
				w.produce(unkeyed(w.insert(7, "New")))
				w.check(r.step(t.Context()))
			}
		})

		w.erase("silver/db", "id=7")
		w.wantNoSecret()
		w.wantRows("silver/db", "id,name", "7,New")
	})
}

func TestChangesThatSilverHoldsInMemoryAreErased(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a")
		w.send(w.insert(1, "Ann"))
		var merging *mergeRun
		w.withTask("a/t/silver/db", func(task *task) {
			task.idle = true
			task.ending = func(r run) { w.check(r.(*mergeRun).mergeHeld(t.Context())) }
			merging = task.run.(*mergeRun)
		})

		w.send(w.insert(7, secret), w.insert(3, "Bob"), w.change("c", `{"id":7,"x":1}`, "null", `{"id":7,"x":1,"name":"`+secret+`"}`),
			w.broken(1, "Ann"))
		w.must(merging.readAhead(t.Context()))
		w.erase("silver/db", "id=7")
		w.wantNoSecret()
		w.wantRows("silver/db", "id,name", "1,Ann", "3,Bob")
	})
}

// Each run of the owner compacts the files that the table had when it started, and uploads the result just before it ends.
func TestFileOfACompactionInProgressIsDeleted(t *testing.T) {
	for _, tidies := range []bool{false, true} {
		t.Run(fmt.Sprint("tidies=", tidies), func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.sink("a")
				w.send(append(w.crowd(), w.insert(7, secret))...)
				liveFiles := func() (all [][]byte) {
					for f := range w.snapshot("silver/db").Files() {
						all = append(all, w.read("silver/db/"+f.Path))
					}
					return all
				}

				input, outputs := liveFiles(), 0
				w.withTask("a/t/silver/db", func(task *task) {
					task.ending = func(run) {
						for _, data := range input {
							outputs++
							w.write(fmt.Sprintf("silver/db/compacted-%d.parquet", outputs), data)
						}
						input = nil
						if !tidies {
							input = liveFiles()
						}
					}
				})

				if tidies {
					w.send(w.delete(7, secret)...)
					w.await(w.requestTidy("silver/db"), Done)
				} else {
					w.erase("silver/db", "id=7")
				}

				wantSet(w, "the files with the secret", w.filesWith("silver/", secret))
			})
		})
	}
}

func TestEachErasureChangesThePropertyThatFencesCommits(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a")
		w.send(w.insert(7, secret), w.insert(8, secret), w.insert(1, "Ann"))

		for _, key := range []string{"id=7", "id=8"} { // the second erasure must change the property again
			before := w.snapshot("silver/db")
			w.erase("silver/db", key)
			was, _ := before.Property(delta.PropHistoryDropped)
			if now, _ := w.snapshot("silver/db").Property(delta.PropHistoryDropped); now == was {
				t.Errorf("%s is still %q, so a compaction that began earlier could commit", delta.PropHistoryDropped, now)
			}
		}
	})
}

// The owner commits once more between the erasure's last commit and its restart.
func TestFilesOfLaterVersionsStay(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a", "silver.change.data.feed=true")
		w.send(append(w.crowd(), w.insert(7, secret), w.insert(1, "Ann"))...)
		w.at("erase-bronze", func() {
			var listed atomic.Bool
			w.watched.watch(func(op, key string) error {
				if op == "list" && key == "silver/db/" && !listed.Swap(true) {
					w.send(w.update(1, "Ann", "Anna"))
				}
				return nil
			})
		})

		w.at("erase-fenced", func() { w.send(w.update(1, "Anna", "Annie")) })
		r := w.erase("silver/db", "id=7")
		w.wantNoSecret()
		w.wantReadableSince("silver/db", r.Tables[1].FirstVersion)
		if rows := fmt.Sprint(w.scan(w.snapshot("silver/db"))); !strings.Contains(rows, "Annie") || strings.Contains(rows, "Anna") {
			t.Errorf("the rows: %s", rows)
		}
	})
}

// wantReadableSince checks that all versions of a table from one on can be read, with their change data.
func (w *world) wantReadableSince(path string, first int64) {
	w.t.Helper()
	table := w.snapshot(path).Table()
	for e, err := range table.Commits(w.t.Context(), first, -1) {
		w.must(err)
		s, err := table.SnapshotAt(w.t.Context(), e.Version)
		w.must(err)
		w.scan(s)
		for _, f := range e.CDC {
			w.read(path + "/" + f.Path)
		}
	}
}

// Before each of the erasure's first tries to commit, the tasks commit a change of another row.
func TestWritersGoOnDuringTheErasure(t *testing.T) {
	for _, mode := range []string{"deletion-vectors", "copy-on-write"} {
		t.Run(mode, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.sink("a", "silver.merge.mode="+mode)
				w.gold("names", namesQuery)
				ids := w.send(w.insert(7, secret), w.insert(1, "Ann 0"), w.insert(3, "Bob"))[:1]
				var commits, changes atomic.Int64
				w.watched.watch(func(op, key string) error {
					if op == "write" && strings.Contains(key, "/_delta_log/0") && commits.Add(1)%2 == 1 {
						n := changes.Add(1)
						w.produce(w.update(1, fmt.Sprint("Ann ", n-1), fmt.Sprint("Ann ", n)))
						_ = w.tick(t.Context()) // a task whose commit conflicts starts again
					}
					return nil
				})

				r := w.erase("silver/db", "id=7")
				w.settle()
				w.wantNoSecret()
				last := fmt.Sprint("Ann ", changes.Load())
				w.wantErased("bronze/db", ids...)
				w.wantRows("silver/db", "id,name", "1,"+last, "3,Bob")
				w.wantRows("gold/names", "name", last, "Bob")
				if n := len(w.scan(w.snapshot("bronze/db"))); int64(n) != 3+changes.Load() {
					t.Errorf("bronze has %d rows after %d changes", n, changes.Load())
				}

				for _, c := range r.Tables {
					w.wantReadableSince(c.Path, c.FirstVersion)
				}
				if log := w.logs.String(); strings.Contains(log, "WARN") {
					t.Errorf("a conflict has interrupted the erasure:\n%s", log)
				}
			})
		})
	}
}

// The owner replaces one of the files in the time that the erasure needs to copy two.
func TestErasureEndsInABusyTableWithoutDeletionVectors(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a", "silver.merge.mode=copy-on-write")
		w.send(append(w.crowd(), w.insert(7, secret))...)
		w.send(w.insert(9, secret), w.insert(3, "Bob"))
		var copied, changes atomic.Int64
		w.watched.watch(func(op, key string) error {
			switch {
			case op != "write":
			case strings.HasPrefix(key, "silver/db/_delta_log/0"):
				copied.Store(0)
			case strings.HasPrefix(key, "silver/db/part-") && copied.Add(1)%2 == 0:
				w.produce(w.update(99+2*int(changes.Add(1)), "Other", "Changed")) // the next row of the crowd
				_ = w.tick(t.Context())                                           // a task whose commit conflicts starts again
			}
			return nil
		})

		w.erase("silver/db", "id=7", "id=9")
		w.settle()
		w.wantNoSecret()
		if n := changes.Load(); n != 1 {
			t.Errorf("the owner has overtaken the erasure %d times, want once", n)
		}
		if n := len(w.scan(w.snapshot("silver/db"))); n != len(w.crowd())+1 {
			t.Errorf("the table has %d rows", n)
		}
	})
}

func TestCompactionOfBronzeDuringTheErasure(t *testing.T) {
	for _, before := range []string{"bronze/db/part-", "bronze/db/_delta_log/"} {
		t.Run(before, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.sink("a")
				ids := w.send(w.insert(7, secret), w.insert(1, "Ann"))[:1]
				ids = append(ids, w.send(w.insert(9, secret), w.insert(3, "Bob"))[0])
				compact := sync.OnceFunc(func() { w.compact("bronze/db") })
				w.watched.watch(func(op, key string) error {
					if op == "write" && strings.HasPrefix(key, before) {
						compact()
					}
					return nil
				})

				r := w.erase("silver/db", "id=7", "id=9")
				w.wantNoSecret()
				w.wantErased("bronze/db", ids...)
				w.wantRows("bronze/db", "offset", "0", "1", "2", "3")
				w.wantCleaned(r, "bronze bronze/db 2", "silver silver/db 2")
			})
		})
	}
}

// Readers that cache a table look for a dropped history at most once in delta.DropDelay.
func TestOldVersionsOutliveTheFenceForAWhile(t *testing.T) {
	for name, least := range map[string]time.Duration{"erasure": delta.DropDelay, "tidying": time.Second} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.sink("a")
				w.send(w.insert(7, secret), w.insert(1, "Ann"))
				w.send(w.delete(7, secret)...)
				w.remove("a") // a restart would take longer
				var fenced atomic.Int64
				w.at("erase-fenced", func() { fenced.Store(time.Now().UnixNano()) })
				w.watched.watch(func(op, key string) error {
					if age := time.Since(time.Unix(0, fenced.Load())); op == "delete" && strings.HasPrefix(key, "silver/") && age < least {
						t.Errorf("%s is deleted after %s", key, age)
					}
					return nil
				})

				if name == "erasure" {
					w.erase("silver/db", "id=7")
				} else {
					w.await(w.requestTidy("silver/db"), Done)
				}

				if left := w.filesWith("silver/", secret); len(left) > 0 || fenced.Load() == 0 {
					t.Errorf("the secret is in %q", left)
				}
			})
		})
	}
}

func TestSeveralErasuresRunInTheOrderOfTheirRequests(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a")
		w.send(w.insert(7, secret), w.insert(8, secret), w.insert(1, "Ann"))
		ids := []string{w.request("silver/db", "id=7"), w.request("silver/db", "id=8")}
		second := w.await(ids[1], Done)
		first := w.receipt(ids[0])
		if !slices.IsSorted(ids) || first.State != Done || !first.Updated.Before(second.Updated) {
			t.Errorf("first %+v\nsecond %+v", first, second)
		}
		w.wantNoSecret()
	})
}

// Otherwise the owner could continue a version whose log is deleted.
func TestOwnerRestartsBetweenTheFenceAndTheDeletion(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a")
		w.send(w.insert(7, secret), w.insert(1, "Ann"))
		var restarted atomic.Bool
		w.withTask("a/t/silver/db", func(task *task) {
			task.ending = func(run) {
				_, fenced := w.snapshot("silver/db").Property(delta.PropHistoryDropped)
				restarted.Store(fenced && len(w.filesWith("silver/db/part-", secret)) > 0)
			}
		})

		w.erase("silver/db", "id=7")
		if !restarted.Load() {
			t.Error("the owner's last run has not ended between the fence and the deletion of the old files")
		}
	})
}

// A writer whose commit has conflicted with the fence may try again with the files that it has uploaded.
func TestListedFileThatIsCommittedLaterStays(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a", "silver.change.data.feed=true")
		w.send(w.insert(1, "Ann"))
		data := w.read(w.filesWith("silver/db/part-", "Ann")[0])
		w.send(w.insert(7, secret))
		w.remove("a")
		w.write("silver/db/retried.parquet", data)
		w.write("silver/db/_change_data/retried.parquet", data)
		defer w.freeze("silver/db/retried", "silver/db/_change_data/retried")()

		w.at("erase-fenced", func() {
			w.write(fmt.Sprintf("silver/db/_delta_log/%020d.json", w.snapshot("silver/db").Version+1), fmt.Appendf(nil,
				`{"add":{"path":"retried.parquet","partitionValues":{},"size":%d,"modificationTime":1,"dataChange":true}}`+"\n"+
					`{"cdc":{"path":"_change_data/retried.parquet","partitionValues":{},"size":%[1]d,"dataChange":false}}`+"\n", len(data)))
		})
		w.erase("silver/db", "id=7")
		w.wantNoSecret()
	})
}

// The source's clock is ahead, so only the offsets show that the search has seen the change. One connector has not got so far.
func TestSearchedChangeIsErasedWhateverItsTime(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a")
		w.history()
		w.send(w.insert(1, "Ann"))
		w.setTarget("h", cluster.TargetPaused)
		w.send(sourceTime(w.insert(7, secret), time.Now().Add(time.Hour).UnixMilli()))
		w.erase("silver/db", "id=7")
		w.wantNoSecret()
	})
}
