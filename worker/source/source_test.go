package source

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/cluster"
)

// rounded removes the latency of the simulated calls from pauses.
func rounded(pauses []time.Duration) []time.Duration {
	for i := range pauses {
		pauses[i] = pauses[i].Truncate(50 * time.Millisecond)
	}
	return pauses
}

func (r *rig) expectInvalid(err error, parts ...string) {
	r.t.Helper()
	if !errors.Is(err, cluster.ErrInvalid) {
		r.t.Fatalf("the error does not say that the request is invalid: %v", err)
	}
	r.expectText(err, parts...)
}

func TestASourceTriesAgainWithGrowingPauses(t *testing.T) {
	simulate(t, func(r *rig) {
		r.refuse("Connect", errLost)
		r.db.create("a", true, 5)
		r.start()
		r.awaitCalls("Connect", 8)
		first := usualPace.retry
		r.expect("the pauses", rounded(r.pauses("Connect")),
			[]time.Duration{first, 2 * first, 4 * first, 8 * first, 16 * first, maxRetryPause, maxRetryPause})
		st := r.owner.Status()
		r.expect("the phase and the cause", []string{st.Phase, st.Waiting}, []string{"starting", errLost.Error()})
		r.expect("the reported failures", r.watch.get().failures, slices.Repeat([]string{errLost.Error()}, 8))

		r.allow("Connect")
		r.expectEqual()
		r.expect("what the source waits for", r.owner.Status().Waiting, "")

		// After a session that has lasted, the pauses start again.
		r.sleep(time.Minute)
		connects := r.count("Connect")
		r.refuse("Check", errLost)
		r.failAt("Next", 1, errLost)
		r.db.insert("a", 1)
		r.sleep(maxRetryPause / 2)
		r.expect("the phase after a failure", r.owner.Status().Phase, "starting")
		if n := r.count("Connect") - connects; n < 3 {
			t.Errorf("the source has connected only %d times", n)
		}
	})
}

func TestRunEndsWithItsContext(t *testing.T) {
	for _, call := range []string{"none", "Connect"} {
		simulateCase(t, "failing call: "+call, func(r *rig) {
			r.refuse(call, errLost)
			r.start()
			r.sleep(time.Second)
			failures := len(r.watch.get().failures)
			r.owner.stop()
			r.expect("the error", r.owner.err, context.Canceled)
			r.expect("the reported failures", len(r.watch.get().failures), failures)
		})
	}
}

func TestASourceNeedsNoReporterWatchOrLogger(t *testing.T) {
	simulate(t, func(r *rig) {
		c := r.config()
		c.Notices = nil
		c.Watch = nil
		r.db.create("a", true, 5)
		r.failAt("Open", 1, errLost)
		s := New(c)
		if st := s.Status(); st.Phase != "starting" || st.Tables == nil {
			t.Errorf("the status before the start: %+v", st)
		}

		r.expect("the error", s.Run(r.ctxFor(5*time.Second)), context.DeadlineExceeded)
		r.expect("the rows", s.Status().Events, 5)
	})
}

func TestACallThatHangsIsGivenUp(t *testing.T) {
	for _, call := range []string{"Connect", "Check", "Offsets", "Writer", "Fetch", "Tables", "Publish", "OpenTopic", "Attach", "Open",
		"Retained", "Cut", "Scan"} {
		simulateCase(t, call, func(r *rig) {
			r.db.create("a", true, 5)
			r.start()
			r.settle()
			r.owner.stop()
			r.must(ClearOffsets(r.ctx(), r.config()))
			r.blockAt(call, 1)
			r.start()
			r.expectEqual()
			r.expect("the copies", r.copies("a"), 2)
		})
	}
}

func TestAFailedCallEndsTheSession(t *testing.T) {
	for _, call := range []string{"Connect", "Check", "Offsets", "CreateProgress", "Writer", "Tables", "Publish", "OpenTopic", "Attach",
		"Open", "Retained", "Next", "Flush", "Fetch", "Add"} {
		simulateCase(t, call, func(r *rig) {
			r.db.create("a", true, 5)
			r.before("Cut", 1, r.db.transact)
			r.refuse(call, errLost)
			r.start()
			r.await("the failure", func() bool { return r.watch.get().failures != nil })
			r.expectText(r.watch.get().failures[0], errLost.Error())
			r.allow(call)
			r.expectEqual()
		})
	}
}

func TestAFormerOwnerCannotStoreProgress(t *testing.T) {
	simulate(t, func(r *rig) {
		r.run()
		former := r.owner
		former.process.suspend()
		r.start()
		r.db.insert("a", 2)
		r.expectEqual()
		r.owner.stop()
		stored, writers := r.storedHead(), r.count("Writer")

		r.db.insert("a", 2)
		former.process.resume()
		r.await("the former owner to fail", func() bool { return r.watch.get().failures != nil })
		r.expectText(former.Status().Waiting, kafka.ErrFenced.Error())
		r.expect("the stored position", *r.storedHead().Position, *stored.Position)
		// It leaves its node the time to learn that the task has moved.
		r.sleep(maxRetryPause / 2)
		r.expect("the times that it was taken over", r.count("Writer"), writers)
	})
}

func TestAnOwnerWithoutALeaseContinuesButDoesNotDisplaceItsSuccessor(t *testing.T) {
	simulate(t, func(r *rig) {
		r.run()
		former := r.owner
		former.lostLease.Store(true)
		r.db.insert("a", 2)
		r.expectEqual()

		r.start()
		r.db.insert("a", 2)
		r.expectEqual()
		writers := r.count("Writer")
		r.db.insert("a", 2)
		r.sleep(3 * maxRetryPause)
		r.expectEqual()
		r.expect("the times that it was taken over", r.count("Writer"), writers)
		r.expectText(former.Status().Waiting, "no contact with the leader")
	})
}

func TestAnOwnerThatIsOvertakenWhileItTakesOverDoesNotRead(t *testing.T) {
	simulate(t, func(r *rig) {
		r.before("Offsets", 2, func() { _ = ClearOffsets(context.Background(), r.config()) })
		r.start()
		r.await("the failure", func() bool { return r.watch.get().failures != nil })
		r.expectText(r.owner.Status().Waiting, kafka.ErrFenced.Error())
		r.expect("the polls of the catalog", r.count("Tables"), 0)
	})
}

func TestARequestForACopyIsStoredWhenItReturns(t *testing.T) {
	simulate(t, func(r *rig) {
		r.db.create("b", true, 2)
		r.db.create("c", true, 2)
		r.run()
		release := r.blockAt("Cut", 1)
		r.must(r.owner.Snapshot(r.ctx(), []string{"public.a", "public.c"}))
		r.expect("the reason", r.status("a").Reason, "it was requested")
		r.killAndStart()
		release()
		r.expectEqual()
		r.expect("the copies", []int{r.copies("a"), r.copies("b"), r.copies("c")}, []int{2, 1, 2})

		r.db.drop("c")
		r.must(r.owner.Snapshot(r.ctx(), nil))
		r.expectEqual()
		r.expect("the copies after a request for all", []int{r.copies("a"), r.copies("b"), r.copies("c")}, []int{3, 2, 2})
	})
}

func TestARequestNamesTables(t *testing.T) {
	simulate(t, func(r *rig) {
		for _, name := range []string{"A", "Orders", "dropped", "skipped"} {
			r.db.create(name, true, 1)
		}

		r.db.setProblem("skipped", &capture.Finding{Text: "it has no replica identity"})
		r.run()
		r.db.drop("dropped")
		ask := func(names ...string) error { return r.owner.Snapshot(r.ctx(), names) }
		r.expectInvalid(ask("a"), "source shop has no table a", "its 3 tables", "[public.A public.Orders public.a]")
		r.expectInvalid(ask("public.dropped"), "has no table public.dropped")
		r.expectInvalid(ask("public.A", "public.skipped"), "cannot capture table public.skipped", "no replica identity")
		r.must(ask("public.a", "PUBLIC.orders"))
		r.settle()
		r.expect("the copies", []int{r.copies("a"), r.copies("A"), r.copies("Orders")}, []int{2, 1, 2})
		r.expect("the failures", r.watch.get().failures, []string{})

		r.db.create("new", true, 1)
		r.must(ask("public.new"))
	})
}

func TestARequestSaysWhyItIsNotServed(t *testing.T) {
	names := []string{"public.a"}
	simulateCase(t, "the task has stopped", func(r *rig) {
		r.run()
		r.owner.stop()
		r.expectText(r.owner.Snapshot(r.ctx(), names), "source shop has stopped")
	})

	simulateCase(t, "the database is away", func(r *rig) {
		r.refuse("Connect", errLost)
		r.start()
		err := r.owner.Snapshot(r.ctxFor(time.Second), names)
		r.expectText(err, "is not reading", errLost.Error())
		r.expect("it is a timeout", errors.Is(err, context.DeadlineExceeded), true)
	})

	simulateCase(t, "a transaction is sent in part", func(r *rig) {
		r.run()
		r.do(func() { r.db.stallAt = 2 })
		r.db.insert("a", 2)
		r.sleep(time.Second)
		r.expectText(r.owner.Snapshot(r.ctxFor(time.Second), names), "busy with a long transaction")
		r.do(func() { r.db.stallAt = 0 })
		r.snapshot("a")
	})

	for _, call := range []string{"Tables", "Flush"} {
		simulateCase(t, "the call "+call+" fails", func(r *rig) {
			r.run()
			r.failAt(call, 1, errLost)
			r.expect("the error", r.owner.Snapshot(r.ctx(), names), errLost)
			r.settle()
			r.expect("the failures", r.watch.get().failures, []error{errLost})
		})
	}

	simulateCase(t, "the request panics", func(r *rig) {
		r.run()
		r.before("Tables", 1, func() { panic("a driver's fault") })
		r.expectText(r.owner.Snapshot(r.ctx(), names), "a driver's fault")
		r.expectEqual()
	})
}

func TestALongCopyKeepsNeitherRequestsNorTheCatalogWaiting(t *testing.T) {
	simulate(t, func(r *rig) {
		r.latency = 50 * time.Millisecond
		r.createForManyCuts("a", 300)
		r.start()
		r.awaitCalls("Cut", 4)
		r.expectInvalid(r.owner.Snapshot(r.ctxFor(2*time.Second), []string{"public.none"}))
		r.awaitCalls("Cut", 4)
		pauses := r.pauses("Cut")
		r.expect("the time from one cut to the next after the request", pauses[len(pauses)-1], slices.Min(pauses))
		r.db.create("b", true, 1)
		r.awaitState("b", "waiting")
		r.expect("the state of the long copy", r.status("a").State, "copying")
	})
}

func TestASourceWaitsForWhatTheCheckAsks(t *testing.T) {
	simulate(t, func(r *rig) {
		harmless := []capture.Finding{{Text: "the slot has no limit", Warning: true}, {Table: simID("b"), Text: "no replica identity"}}
		r.db.create("a", true, 5)
		r.db.findings = append([]capture.Finding{{Text: "wal_level is replica", Repair: "ALTER SYSTEM"}, {Text: "no privilege"}},
			harmless...)
		r.start()
		r.awaitCalls("Check", 3)
		r.expectText(r.owner.Status().Waiting, "wal_level is replica", "ALTER SYSTEM", "no privilege")
		r.expect("the times that it was taken over", r.count("Writer"), 0)
		r.do(func() { r.db.findings = harmless })
		r.expectEqual()
		r.expect("the notices", r.kinds(), []string{})

		// A source that reads goes on, whatever a later check finds.
		failures, checks := len(r.watch.get().failures), r.count("Check")
		r.do(func() { r.db.findings = append(harmless, capture.Finding{Text: "no privilege"}) })
		r.db.create("c", true, 1)
		r.expectEqual()
		r.expect("the checks", r.count("Check"), checks+1)
		r.expect("the notices after that check", r.kinds(), []string{})
		r.expect("the failures", len(r.watch.get().failures), failures)
	})
}

func TestTheWatchdogHearsWhatTheSourceDoes(t *testing.T) {
	simulate(t, func(r *rig) {
		r.options.Readers = 2
		r.options.Hold = time.Minute
		r.run()
		r.expect("the steps", r.watch.get().doing, []string{"connecting to the database", "reading the progress", "opening the log",
			"reading the log", "copying table public.a", "reading the log"})

		before := r.watch.get()
		r.sleep(5 * usualPace.idle)
		idle := r.watch.get()
		if idle.steps < before.steps+4 || idle.moves != before.moves || idle.worked != before.worked {
			t.Errorf("an idle source went from %+v to %+v", before, idle)
		}

		size := func() (bytes int64) {
			for _, p := range r.kafka.topics["db.public.a"].partitions {
				for _, record := range p.records {
					bytes += int64(len(record.Key) + len(record.Value))
				}
			}
			return bytes
		}

		copied := locked(r.world, size)
		r.db.insert("a", 3)
		r.db.delete("a", 1)
		r.settle()
		r.expect("the bytes of the changes", r.watch.get().worked-idle.worked, locked(r.world, size)-copied)
		if r.watch.get().moves == idle.moves {
			t.Error("the changes were not reported as progress")
		}
	})
}

func TestALongCopyReportsItsProgressToTheWatchdog(t *testing.T) {
	simulate(t, func(r *rig) {
		r.options.Hold = time.Hour
		r.db.create("a", true, 12)
		for _, row := range r.db.tables["a"].slots[9:] {
			row.big = strings.Repeat("x", 1<<20)
		}

		var seen [2]watched
		r.before("Read", 1, func() { seen[0] = r.watch.get() })
		r.before("Read", 10, func() { seen[1] = r.watch.get() })
		r.start()
		r.awaitState("a", "streaming")
		r.expect("the reports after three ranges", seen[1].moves-seen[0].moves, 3)
		if worked := r.watch.get().worked; worked < 2<<20 {
			t.Errorf("%d bytes were reported for 3 MiB", worked)
		}
	})
}

func TestAFailureAtOnePlaceDoesNotLookHealthyInBetween(t *testing.T) {
	simulate(t, func(r *rig) {
		r.run()
		r.refuse("Next", errLost)
		r.db.insert("a", 2)
		r.do(func() { r.db.stallAt = 1 })

		// Each session is idle for long enough to make checkpoints, and then fails at the same place.
		for range 4 {
			r.await("a session", func() bool { return r.owner.Status().Phase == "streaming" })
			r.sleep(3 * usualPace.idle)
			r.do(func() { r.db.stallAt = 0 })
			r.awaitCalls("Next", 1)
			r.do(func() { r.db.stallAt = 1 })
		}
		r.expect("the failures since the last step", r.watch.get().inARow, 3)

		r.sleep(2 * probation)
		r.expect("the failures after a session has lasted", r.watch.get().inARow, 0)
	})
}

func TestRareFailuresOfAnIdleSourceDoNotAddUp(t *testing.T) {
	simulate(t, func(r *rig) {
		r.run()
		for range 3 {
			r.sleep(2 * probation)
			r.failAt("Tables", 1, errLost)
			r.awaitCalls("Open", 1)
			r.sleep(2 * usualPace.idle)
			r.expect("the failures since the last step", r.watch.get().inARow, 0)
		}
	})
}

func TestASourceIsHealthyOnceItHasPassedThePlaceOfItsFailures(t *testing.T) {
	simulate(t, func(r *rig) {
		r.run()
		r.refuse("Next", errLost)
		r.db.insert("a", 2)
		r.await("failures in a row", func() bool { return r.watch.get().inARow >= 4 })
		r.allow("Next")
		r.awaitPosition()
		r.expect("the failures since the last step", r.watch.get().inARow, 0)
	})
}
