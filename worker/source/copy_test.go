package source

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"testing"
	"time"

	"sluice.io/sluice/connectors/capture"
)

func TestTablesAreChosenForACut(t *testing.T) {
	choose := func(connector string, queue []*table) (names []string) {
		r := &session{db: &simConn{simDB: &simDB{connector: connector}}, queue: queue}
		for _, t := range r.nextTables() {
			names = append(names, t.id.Name)
		}
		return names
	}

	queued := func(name, cursor string, owed int) *table {
		t := &table{id: simID(name), Copy: "why", Cursor: cursor, refs: map[string]struct{}{}}
		for i := range owed {
			t.refs[strconv.Itoa(i)] = struct{}{}
		}
		return t
	}

	queue := []*table{queued("first", "", 0), queued("begun", "1", 0), queued("second", "", 0), queued("owes one", "1", 1),
		queued("begun later", "1000", 0), queued("owes two", "1", 2)}
	want := []string{"owes two", "owes one", "begun", "begun later", "first", "second"}
	for connector, n := range map[string]int{"postgresql": 6, "mongodb": 6, "mysql": 1, "mariadb": 1} {
		if got := choose(connector, queue); !slices.Equal(got, want[:n]) {
			t.Errorf("%s: got %q, want %q", connector, got, want[:n])
		}
	}

	for owing, want := range map[int]int{0: maxCutTables, 40: maxCutTables, maxCutTables + 6: maxCutTables + 6} {
		queue = nil
		for i := range 100 {
			queue = append(queue, queued(strconv.Itoa(i), "1", 2*min(max(owing-i, 0), 1)))
		}
		if got := len(choose("postgresql", queue)); got != want {
			t.Errorf("with %d tables that owe rows a cut has %d tables, want %d", owing, got, want)
		}
	}
}

func TestRowsHaveThePositionOfTheirCutAndTheLastOneMarksTheEnd(t *testing.T) {
	simulate(t, func(r *rig) {
		r.topics.Partitions = 1
		r.createForManyCuts("a", 7)
		var commits []uint64
		for nth := 1; nth <= 3; nth++ {
			r.before("Cut", nth, func() {
				r.db.insert("a", 0)
				commits = append(commits, r.db.endPosition().Commit-1)
			})
		}

		r.before("Read", 1, func() { r.db.update("a", 2, func(row *simRow) { row.big = "new" }) })
		r.db.quiet = true
		r.start()
		r.await("the copy", func() bool { return r.copies("a") == 1 })
		r.expect("the operations", r.ops("a")[:8], "rrrurrrr")
		events := r.events("a")
		for i, cut := range map[int]int{0: 0, 2: 0, 4: 1, 6: 1, 7: 2} {
			r.expect(fmt.Sprint("the position of record ", i), events[i].place, place{r.storedHead().Log, commits[cut], 0})
		}

		r.expect("the start of the copy on its last row", events[len(events)-1].from, commits[0])
		r.expect("the failures", r.watch.get().failures, []string{})
	})
}

// The log need not have a boundary at the cut, so the first sign that it has reached the cut may be a later change.
func TestAChangeAtTheCommitOfACutFollowsItsRows(t *testing.T) {
	simulate(t, func(r *rig) {
		r.topics.Partitions = 1
		r.db.create("a", true, 2)
		r.before("Cut", 1, func() { r.db.commit(func() {}) })
		r.before("Next", 1, func() { r.db.delete("a", 1) })
		r.start()
		r.expectEqual()
		r.expect("the operations", r.ops("a"), "rrd")
		r.expect("the cuts", r.count("Cut"), 1)
	})
}

func TestACopyMergesWithABusyLog(t *testing.T) {
	for readers := range 4 {
		simulateCase(t, fmt.Sprint(readers, " readers"), func(r *rig) {
			r.options.Readers = readers
			r.createForManyCuts("a", 45)
			r.db.busy = 12
			r.start()
			r.expectEqual()
			r.expect("the copies", r.copies("a"), 1)
			r.expect("the readers", r.db.cutRequests()[0].readers, max(readers, 1))
		})
	}
}

func TestACutLastsForTheHoldTime(t *testing.T) {
	for name, c := range map[string]struct {
		hold    time.Duration
		readers int
		rows    []int64 // of the tables a and b after the first cut
	}{
		"one range at least":    {0, 1, []int64{3, 0}},
		"one for each reader":   {0, 3, []int64{9, 0}},
		"until the time is up":  {450 * time.Millisecond, 1, []int64{6, 0}},
		"into the second table": {1750 * time.Millisecond, 1, []int64{12, 3}},
	} {
		simulateCase(t, name, func(r *rig) {
			r.latency = 100 * time.Millisecond
			r.options.Hold = c.hold
			r.options.Readers = c.readers
			r.db.create("a", true, 12)
			r.db.create("b", true, 12)
			r.blockAt("Cut", 2)
			r.start()
			r.awaitCalls("Cut", 2)
			stored := r.storedTables()
			r.expect("the stored rows", []int64{stored[simID("a")].Rows, stored[simID("b")].Rows}, c.rows)
			r.expect("the rows in the status", []int64{r.status("a").Rows, r.status("b").Rows}, c.rows)
			r.expect("the rows in the topics", []int{len(r.events("a")), len(r.events("b"))}, c.rows)
		})
	}
}

func TestACopyGoesOnWhereItWas(t *testing.T) {
	simulate(t, func(r *rig) {
		r.createForManyCuts("a", 20)
		r.blockAt("Read", 7)
		r.start()
		r.awaitCalls("Read", 7)
		r.db.delete("a", 20)
		r.killAndStart()
		r.expectEqual()
		r.expect("the status", r.status("a"),
			capture.TableStatus{Name: "public.a", Topic: "db.public.a", State: "streaming", Rows: 19, EstimatedRows: 20})
		r.expect("the times that the rows 6 and 7 were copied", []int{r.timesCopied("a", 6), r.timesCopied("a", 7)}, []int{1, 1})
	})
}

func TestACopyStartsAgainIfItsCursorIsOfNoUse(t *testing.T) {
	simulate(t, func(r *rig) {
		r.createForManyCuts("a", 8)
		var restart uint64
		r.before("Cut", 2, func() {
			r.db.rewrite("a")
			restart = r.db.endPosition().Commit - 1
		})

		r.start()
		r.expectEqual()
		events := r.events("a")
		r.expect("the rows", r.status("a").Rows, 8)
		r.expect("the start of the copy", events[len(events)-1].from, restart)
	})
}

func TestTheEndOfACopyIsMarkedWithoutARowInTheLastCut(t *testing.T) {
	for name, c := range map[string]struct {
		skipped string
		deleted []int // before the second cut
		want    string
	}{
		"another row is read again":          {"", []int{4, 5, 6}, "rrrdddr"},
		"that row is in a later range":       {"", []int{1, 2, 3}, "rrrdddrrrr"},
		"the table has become empty":         {"", []int{1, 2, 3, 4, 5, 6}, "rrrddddddt"},
		"even if truncates are not selected": {"t", []int{1, 2, 3, 4, 5, 6}, "rrrddddddt"},
	} {
		simulateCase(t, name, func(r *rig) {
			r.options.Skipped = c.skipped
			r.topics.Partitions = 1
			r.createForManyCuts("a", 6)
			r.before("Cut", 2, func() { r.db.delete("a", c.deleted...) })
			r.start()
			r.expectEqual()
			events := r.events("a")
			r.expect("the operations", r.ops("a"), c.want)
			r.expect("the last record ends the copy", events[len(events)-1].endsCopy(), true)
		})
	}
}

func TestAnEmptyTableGetsATruncateUnlessItsTopicIsNewAndWantsNone(t *testing.T) {
	for skipped, first := range map[string]string{"": "t", "t": ""} {
		simulate(t, func(r *rig) {
			r.options.Skipped = skipped
			r.db.create("a", true, 0)
			r.start()
			r.settle()
			r.expect("the first copy", r.ops("a"), first)
			r.snapshot("a")
			r.settle()
			r.expect("the second copy", r.ops("a"), first+"t")
		})
	}
}

func TestABlockedCopyIsPutOffForTwiceAsLongEachTime(t *testing.T) {
	simulate(t, func(r *rig) {
		r.createForManyCuts("b", 1)
		r.run()
		r.refuse("Cut", errBlocked)
		first := r.count("Cut")
		r.snapshot("a")
		r.awaitCalls("Cut", first+blockedAfter-1-r.count("Cut"))
		r.expect("the notices", r.kinds(), []string{})
		r.expect("what the source waits for", r.owner.Status().Waiting, "table public.a cannot be copied yet: "+errBlocked.Text)
		r.awaitCalls("Cut", 1)
		r.expect("the notices", r.kinds(), []string{kindBlocked})
		r.expect("the fix", r.awaitNotice(kindBlocked).Repair, errBlocked.Repair)

		r.db.insert("b", 1)
		r.awaitPosition()
		r.awaitCalls("Cut", first+8-r.count("Cut"))
		for i, factor := range []int{1, 2, 4, 8, 16, 32, 32} {
			want := time.Duration(factor) * usualPace.cut
			r.expect(fmt.Sprint("the wait of cut ", i), r.db.cutRequests()[first+i].wait, want)
			r.expect(fmt.Sprint("the pause after cut ", i), r.pauses("Cut")[first+i].Truncate(time.Second), want)
		}

		// One cut that succeeds ends the notice and the long waits.
		r.allow("Cut")
		var allowed time.Duration
		r.before("Cut", 1, func() { allowed = r.watch.get().rest })
		release := r.blockAt("Cut", 2)
		r.awaitCalls("Cut", 2)
		r.expect("the time that the watchdog allows for a cut", allowed, 32*usualPace.cut)
		r.expect("the notices", r.kinds(), []string{})
		r.expect("what the source waits for", r.owner.Status().Waiting, "")
		r.expect("the wait", r.db.cutRequests()[first+9].wait, usualPace.cut)
		release()
		r.expectEqual()
		r.expect("the failures", r.watch.get().failures, []string{})
	})
}

func TestATableThatCannotBeReadKeepsNoOtherWaiting(t *testing.T) {
	finding := &capture.Finding{Text: "permission denied", Repair: "GRANT SELECT"}
	for _, call := range []string{"Scan", "Read"} {
		simulateCase(t, call, func(r *rig) {
			r.options.Hold = time.Minute
			r.db.create("a", true, 2)
			r.db.create("b", true, 2)
			r.failAt(call, 1, finding)
			r.start()
			r.sleep(usualPace.cut / 2)
			r.expect("the states", []string{r.status("a").State, r.status("b").State}, []string{"waiting", "streaming"})
			r.expect("the cuts, since one that has failed is of no use", r.count("Cut"), 2)
			r.refuse(call, finding)
			r.expect("the fix", r.awaitNotice(kindBlocked).Repair, finding.Repair)
			r.allow(call)
			r.expectEqual()
			r.expect("the rows", r.status("a").Rows, 2)
			r.expect("the failures", r.watch.get().failures, []string{})
		})
	}
}

func TestACopyDoesNotEndWithARangeThatFails(t *testing.T) {
	simulate(t, func(r *rig) {
		r.createForManyCuts("a", 8)
		r.before("Cut", 2, func() { r.refuse("Range", errLost) })
		r.start()
		r.expectText(r.awaitNotice(kindBlocked).Text, errLost.Error())
		r.allow("Range")
		r.expectEqual()
	})
}

// One reader may reach the end of the table while the other fails.
func TestACopyDoesNotEndWithAReadThatFails(t *testing.T) {
	for nth := 1; nth <= 8; nth++ {
		simulateCase(t, fmt.Sprint("row ", nth), func(r *rig) {
			r.options.Readers = 2
			r.createForManyCuts("a", 8)
			r.failAt("Read", nth, errLost)
			r.start()
			r.expectEqual()
			r.expect("the rows and the copies", []any{r.status("a").Rows, r.copies("a")}, []any{8, 1})
		})
	}
}

func TestARowForTheEndOfACopyIsSoughtWithCare(t *testing.T) {
	// The third cut has no range left, so it scans the table a second time for one row.
	for call, nth := range map[string]int{"none": 1, "Scan": 4, "Read": 7} {
		simulateCase(t, "failing call: "+call, func(r *rig) {
			r.createForManyCuts("a", 6)
			r.failAt(call, nth, errLost)
			r.start()
			r.expectEqual()
			r.expect("the operations", r.ops("a"), "rrrrrrr")
			if n := r.count("Read"); n > 6+1+3 {
				t.Errorf("%d rows were read, although one more range is enough", n)
			}
		})
	}
}

func TestACutRightAfterAChangeIsUsed(t *testing.T) {
	simulate(t, func(r *rig) {
		r.db.create("b", true, 1)
		r.run()
		r.db.insert("b", 1)
		r.awaitPosition()
		r.do(func() { r.db.cutLag = 1 })
		r.snapshot("a")
		r.expectEqual()
	})
}

func TestASlowLogIsNotMistakenForOneThatIsBehind(t *testing.T) {
	for name, outcome := range map[string]error{"it reaches the cut": nil, "it fails": errLost} {
		simulateCase(t, name, func(r *rig) {
			r.db.create("a", true, 2)
			r.before("Cut", 1, func() { r.db.commit(func() {}) })
			r.hookAt("Next", 1, func(context.Context, *process) error {
				time.Sleep(2 * usualPace.cut)
				return outcome
			})

			r.start()
			r.expectEqual()
			if outcome == nil {
				r.expect("the cuts", r.count("Cut"), 1)
			} else {
				r.expect("the failures", r.watch.get().failures, []error{outcome})
			}
		})
	}
}

func TestAVoidCutIsSoonFollowedByAnother(t *testing.T) {
	for name, spoil := range map[string]func(*rig){
		"the database says so":       func(r *rig) { r.failAt("Scan", 1, capture.ErrVoid) },
		"the table has lost its key": func(r *rig) { r.before("Cut", 1, func() { r.db.setKey("a") }) },
		"the log was sent beyond it": func(r *rig) {
			r.db.delete("a", 1)
			r.awaitPosition()
			r.do(func() { r.db.cutLag = 2 })
			r.before("Cut", 2, func() { r.do(func() { r.db.cutLag = 0 }) })
		},
	} {
		simulateCase(t, name, func(r *rig) {
			r.options.Hold = time.Minute
			r.run()
			spoil(r)
			r.snapshot("a")
			r.sleep(usualPace.cut / 2)
			r.expect("the cuts", r.count("Cut"), 1+2)
			r.expect("the copies", r.copies("a"), 2)
			r.expectEqual()
		})
	}
}

func TestACutIsClosedWhileTheLogIsFarBehind(t *testing.T) {
	simulate(t, func(r *rig) {
		r.db.create("a", true, 2)
		behind := func() {
			r.do(func() { r.db.stallAt = 1 })
			r.db.insert("a", 1)
		}
		r.before("Cut", 1, behind)
		r.before("Cut", 2, behind)
		r.start()

		for _, wait := range []time.Duration{usualPace.cut, 2 * usualPace.cut} {
			r.awaitCalls("Cut", 1)
			cuts := r.count("Cut")
			r.sleep(wait * 3 / 4)
			r.expect("the open cuts while the log may still come", r.opened("cut"), 1)
			r.sleep(wait / 2)
			r.expect("the open cuts after that", r.opened("cut"), 0)
			r.sleep(time.Minute)
			r.expect("the cuts before the log has caught up", r.count("Cut"), cuts)
			r.expect("the notices", r.kinds(), []string{})
			r.do(func() { r.db.stallAt = 0 })
		}

		r.expectEqual()

		// After a cut that has succeeded, the wait is short again.
		r.before("Cut", 1, behind)
		r.snapshot("a")
		r.sleep(usualPace.cut * 5 / 4)
		r.expect("the open cuts of a later copy", r.opened("cut"), 0)
		r.do(func() { r.db.stallAt = 0 })
		r.expectEqual()
		r.expect("the failures", r.watch.get().failures, []string{})
	})
}

// In a database that stands still, two cuts have one position.
func TestEqualRowsAreNotDoubledByASecondCopyAtOnePosition(t *testing.T) {
	for name, interrupt := range map[string]func(*rig){
		"the first copy is complete": func(r *rig) {
			r.settle()
			r.snapshot("bag")
		},
		"a read fails": func(r *rig) { r.failAt("Read", 10, errLost) },
		"the owner is killed": func(r *rig) {
			r.blockAt("Read", 10)
			r.awaitCalls("Read", 10)
			r.await("the first rows", func() bool { return len(r.events("bag")) > 0 })
			r.killAndStart()
		},
	} {
		simulateCase(t, name, func(r *rig) {
			r.options.Readers = 2
			r.options.Hold = 0
			r.db.create("bag", false, 20)
			r.start()
			interrupt(r)
			r.expectEqual()
			r.db.delete("bag", 1)
			r.expectEqual()

			log := r.storedHead().Log
			r.snapshot("bag")
			r.expectEqual()
			r.expect("the log id after a copy at a later position", r.storedHead().Log, log)
		})
	}
}

func TestANewLogIDRestartsTheOtherCopiesOfACut(t *testing.T) {
	simulate(t, func(r *rig) {
		r.options.Hold = time.Minute
		r.db.create("bag", false, 3)
		r.db.create("other", false, 3)
		r.db.create("z", true, 3)
		r.run()
		log := r.storedHead().Log
		r.must(r.owner.Snapshot(r.ctx(), []string{"public.a", "public.bag", "public.z"}))
		r.expectEqual()
		r.expect("the copies", []int{r.copies("bag"), r.copies("other"), r.copies("z")}, []int{2, 1, 2})
		r.expect("the rows of the table that was left alone", r.status("other").Rows, 3)
		if r.storedHead().Log <= log {
			t.Errorf("the log id is %d after %d", r.storedHead().Log, log)
		}

		// Under the new id, the position has not been used for the other table.
		log = r.storedHead().Log
		r.killAndStart()
		r.snapshot("other")
		r.expectEqual()
		r.expect("the log id", r.storedHead().Log, log)
	})
}

func TestTheLogGoesOnWhileATableWithoutAKeyIsCopied(t *testing.T) {
	simulate(t, func(r *rig) {
		r.options.Hold = 5 * time.Second
		r.db.create("bag", false, 20)
		r.db.create("z", true, 5)
		release := r.blockAt("Read", 5)
		r.start()
		r.awaitCalls("Read", 5)
		for range 10 {
			r.db.transact()
		}

		r.sleep(r.options.Hold / 2)
		r.expect("the changes that were read within the hold time", r.count("Next"), 0)
		r.awaitPosition()
		r.expect("the open cuts", r.opened("cut"), 1)
		release()
		r.expectEqual()
		r.expect("the cuts, one for each table", r.count("Cut"), 2)
	})
}

func TestACopyBesideTheLogIsGivenUp(t *testing.T) {
	start := func(r *rig) {
		r.options.Hold = 0
		r.db.create("bag", false, 8)
		r.blockAt("Read", 5)
		r.start()
		r.awaitCalls("Read", 5)
	}

	simulateCase(t, "no row arrives", func(r *rig) {
		start(r)
		r.sleep(maxReadSilence - time.Second)
		r.expect("the open cuts", r.opened("cut"), 1)
		r.sleep(2 * time.Second)
		r.expectText(r.owner.Status().Waiting, "no row has arrived")
		r.expectEqual()
	})

	simulateCase(t, "the log orders another copy", func(r *rig) {
		start(r)
		r.db.exchangePartition("bag")
		r.sleep(time.Second)
		r.expect("the state", r.status("bag").State, "streaming")
		r.expectEqual()
	})

	simulateCase(t, "a poll skips the table", func(r *rig) {
		start(r)
		r.db.setProblem("bag", &capture.Finding{Text: "it is unlogged"})
		r.sleep(2 * usualPace.catalogue)
		r.expect("the open cuts", r.opened("cut"), 0)

		r.db.setProblem("bag", nil)
		r.expectEqual()
	})

	simulateCase(t, "the log fails", func(r *rig) {
		start(r)
		r.failAt("Next", 1, errLost)
		r.db.insert("bag", 1)
		r.sleep(time.Second)
		r.expect("the failures", r.watch.get().failures, []error{errLost})
		r.expectEqual()
	})

	simulateCase(t, "but not while rows arrive", func(r *rig) {
		r.db.idle = time.Second
		r.db.create("bag", false, 3)
		for nth := 1; nth <= 3; nth++ {
			r.hookAt("Read", nth, func(context.Context, *process) error {
				time.Sleep(maxReadSilence / 2)
				return nil
			})
		}

		r.start()
		r.expectEqual()
		r.expect("the cuts", r.count("Cut"), 1)
	})
}
