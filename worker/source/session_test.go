package source

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestEachKindOfChangeBecomesItsRecords(t *testing.T) {
	simulate(t, func(r *rig) {
		r.topics = kafka.TopicSpec{Partitions: 1, Replicas: 3, Settings: map[string]string{"retention.ms": "1000"}}
		r.run()
		r.db.insert("a", 1)
		r.db.update("a", 1, increment)
		r.db.delete("a", 2)
		r.db.update("a", 3, func(row *simRow) { row.id = 30 })
		r.expectEqual()
		r.db.truncate("a")
		r.expectEqual()
		r.expect("the operations", r.ops("a"), "rrrrr"+"cud"+"dc"+"t")
		r.expect("the counted events", r.owner.Status().Events, 5+5)
		r.do(func() {
			topic := r.kafka.topics["db.public.a"]
			r.expect("the topic's settings", topic.spec, r.topics)
			r.expect("the records, with two tombstones", len(topic.partitions[0].records), 11+2)
		})

		r.expect("the log of the events", r.events("a")[0].log, r.storedHead().Log)
		r.expect("the notices", r.kinds(), []string{})
	})
}

func TestSkippedOperationsAreNeitherSentNorCounted(t *testing.T) {
	simulate(t, func(r *rig) {
		r.options.Skipped = "ut"
		r.incomplete = true
		r.run()
		r.db.update("a", 1, func(row *simRow) { row.big = "NaN" })
		r.db.insert("a", 1)
		r.settle()
		r.expect("the operations", r.ops("a"), "rrrrrc")
		r.expect("the counted events", r.owner.Status().Events, 6)
		r.expect("the notices", r.kinds(), []string{})
	})
}

func TestThePositionIsConfirmedOnlyAfterEventsAndProgressHaveArrived(t *testing.T) {
	simulate(t, func(r *rig) {
		r.run()
		before := r.db.endPosition()
		expect := func(when, ops string, at capture.Position) {
			t.Helper()
			r.sleep(2 * usualPace.idle)
			r.expect("the events "+when, r.ops("a"), ops)
			r.expect("the stored position "+when, *r.storedHead().Position, at)
			r.expect("the position in the status "+when, r.owner.Status().Position, at.Text)
			r.expect("the confirmed position "+when, locked(r.world, func() uint64 { return r.db.oldest }), at.Commit)
		}

		r.snapshot("a") // A checkpoint has just been made, so the next one finds the whole transaction.
		r.awaitState("a", "streaming")
		events, progress := r.blockAt("Flush", 1), r.blockAt("Flush", 2)
		r.db.insert("a", 1)
		expect("while the events are on their way", "rrrrrrrrrr", before)
		events()
		expect("while the progress is on its way", "rrrrrrrrrrc", before)
		progress()
		expect("at the end", "rrrrrrrrrrc", r.db.endPosition())
	})
}

func TestAnIdleSourceFollowsTheLogAndOtherwiseWritesNothing(t *testing.T) {
	simulate(t, func(r *rig) {
		r.run()
		flushes := r.count("Flush")
		checks := r.count("Check")
		publications := r.count("Publish")
		r.sleep(time.Minute)
		r.expect("the writes", r.count("Flush"), flushes)
		r.expect("the checks", r.count("Check"), checks)
		r.expect("the changes of the publication", r.count("Publish"), publications)
		if pause := slices.Min(r.pauses("Tables")); pause < usualPace.catalogue {
			t.Errorf("the catalog was polled again after %v", pause)
		}

		// Other databases of the server move its log, which must not pile up.
		r.db.commit(func() {})
		r.sleep(usualPace.idle + 3*r.db.idle)
		r.expect("the confirmed position", locked(r.world, func() uint64 { return r.db.oldest }), r.db.endPosition().Commit)
	})
}

func TestChangesAreStoredSoonButNotOneByOne(t *testing.T) {
	simulate(t, func(r *rig) {
		r.run()
		for range 5 {
			r.db.insert("a", 1)
			r.sleep(usualPace.checkpoint + 3*r.db.idle)
			r.expect("the rows of the topic", len(r.events("a")), len(r.db.tables["a"].slots))
		}

		flushes := r.count("Flush")
		for range 50 {
			r.db.insert("a", 1)
		}
		r.awaitPosition()
		if n := r.count("Flush") - flushes; n > 6 {
			t.Errorf("50 transactions took %d writes", n)
		}

		// Without events, the position is stored at the longer interval again.
		flushes = r.count("Flush")
		for range 4 * usualPace.idle / r.db.idle {
			r.db.commit(func() {})
			r.sleep(r.db.idle)
		}
		if n := r.count("Flush") - flushes; n > 5 {
			t.Errorf("four idle intervals took %d writes", n)
		}
	})
}

func TestAStopSparesTheNextOwnerTheRepeats(t *testing.T) {
	for _, early := range []bool{false, true} {
		simulate(t, func(r *rig) {
			r.db.early = early
			r.run()
			r.db.insert("a", 2)
			r.awaitPosition()
			r.db.insert("a", 1)
			r.awaitCalls("Next", 2)
			if *r.storedHead().Position == r.db.endPosition() {
				t.Fatal("the test is too late: the position is stored already")
			}

			r.owner.stop()
			r.expect("the stored position", *r.storedHead().Position, r.db.endPosition())

			r.db.delete("a", 1) // Its commit is that of the stored position.
			r.start()
			r.expectEqual()
			r.expect("the operations", r.ops("a"), "rrrrrcccd")
			r.expect("the times that a slot was created", r.count("Attach"), 1)
		})
	}
}

func TestAStopDoesNotWaitForABrokerThatHangs(t *testing.T) {
	simulate(t, func(r *rig) {
		r.run()
		r.blockAt("Flush", 1)
		r.blockAt("Flush", 2)
		r.db.insert("a", 1)
		r.awaitCalls("Flush", 1)
		r.owner.cancel()
		r.sleep(5 * time.Second)
		r.expect("the source has ended", r.owner.hasEnded(), true)
	})
}

func TestATransactionThatWasSentInPartIsRepeatedAtTheSamePositions(t *testing.T) {
	simulate(t, func(r *rig) {
		r.topics.Partitions = 1
		r.run()
		before := r.db.endPosition()
		r.do(func() { r.db.stallAt = 3 })
		r.db.insert("a", 3)
		r.sleep(2 * usualPace.catalogue)
		r.expect("the operations", r.ops("a"), "rrrrrcc")
		r.expect("the stored position", *r.storedHead().Position, before)
		r.owner.kill()
		r.do(func() { r.db.stallAt = 0 })
		r.start()
		r.expectEqual()

		var places []place
		for _, e := range r.events("a")[5:] {
			places = append(places, e.place)
		}

		at := func(ordinal uint64) place { return place{r.storedHead().Log, before.Commit, ordinal} }
		r.expect("the positions", places, []place{at(1), at(2), at(1), at(2), at(3)})
	})
}

func TestTheLagIsTheAgeOfTheLastChange(t *testing.T) {
	simulate(t, func(r *rig) {
		r.run()
		r.owner.stop()
		r.db.insert("a", 2)
		r.do(func() { r.db.stallAt = 2 })
		r.sleep(time.Minute)
		r.start()
		r.sleep(5 * time.Second)
		r.expect("the seconds of lag within a transaction", r.owner.Status().LagMs/1000, 60)
		r.do(func() { r.db.stallAt = 0 })
		r.settle()
		r.expect("the lag at the end of the log", r.owner.Status().LagMs, 0)

		// The database's clock may be ahead.
		r.db.commit(func() {
			r.db.stallAt = 2
			r.db.insertRow("a", simRow{id: 100})
			r.db.log[len(r.db.log)-1].at = time.Now().Add(time.Hour)
			r.db.insertRow("a", simRow{id: 101})
		})
		r.sleep(time.Second)
		r.expect("the lag of a change from the future", r.owner.Status().LagMs, 0)
	})
}

func TestTheLogIsOpenedWithTheKeysOfTheTables(t *testing.T) {
	simulate(t, func(r *rig) {
		r.db.create("bag", false, 1)
		r.run()
		r.killAndStart()
		r.settle()
		r.do(func() {
			r.expect("the keys", r.db.openedWith, map[capture.TableID][]string{simID("a"): {"id"}, simID("bag"): nil})
		})
	})
}

func TestAnEntryOfTheLogThatCannotBeSentFailsTheTask(t *testing.T) {
	simulateCase(t, "the log has a finding", func(r *rig) {
		r.run()
		finding := &capture.Finding{Text: "the row image is minimal"}
		r.failAt("Next", 1, finding)
		r.db.insert("a", 1)
		r.expectFailure(finding.Text)
		r.expect("the error wraps its cause", errors.Is(r.owner.err, finding), true)
		r.expect("the status", r.owner.Status().Waiting, finding.Text)
	})

	simulateCase(t, "a change lacks its key", func(r *rig) {
		r.run()
		before := r.db.endPosition()
		r.db.commit(func() {
			r.db.log = append(r.db.log, simChange{commit: r.db.end, ordinal: 1, kind: capture.Delete, table: "a", key: []string{"big"}})
		})
		r.expectFailure("table public.a without its key columns")
		r.expect("the stored position", *r.storedHead().Position, before)
	})
}

func TestARecordThatIsTooLargeFailsWithItsTableAndKey(t *testing.T) {
	for name, c := range map[string]struct {
		schemas bool
		err     kafka.TooLargeError
		want    []string
	}{
		"a plain key": {false, kafka.TooLargeError{Topic: "db.public.a", Key: []byte(`{"payload":7}`), Size: 3 << 20},
			[]string{`a row of table public.a with the key {"payload":7} takes 3145728 bytes`, "--topic db.public.a", "bytes=7340032"}},
		"a key with a schema": {true, kafka.TooLargeError{Topic: "db.public.a", Key: []byte(`{"schema":{},"payload":{"id":4}}`), Size: 9},
			[]string{`with the key {"id":4} takes 9 bytes`, "max.message.bytes=1048576"}},
		"no key":        {true, kafka.TooLargeError{Topic: "db.public.b", Size: 9}, []string{"a row of table public.b takes"}},
		"another topic": {false, kafka.TooLargeError{Topic: "other", Size: 9}, []string{"a record takes", "topic other"}},
	} {
		simulateCase(t, name, func(r *rig) {
			r.options.KeySchemas = c.schemas
			r.db.create("b", false, 1)
			r.run()
			r.failAt("Flush", 1, &c.err)
			r.db.insert("a", 1)
			r.expectFailure(c.want...)
		})
	}
}

func TestAGapIsFollowedByCopiesOfAllTables(t *testing.T) {
	for _, mode := range []capture.SnapshotMode{capture.WhenNeeded, capture.Always} {
		simulateCase(t, string(mode), func(r *rig) {
			r.options.SnapshotMode = mode
			r.db.create("bag", false, 4)
			r.db.create("dropped", true, 1)
			r.run()
			r.db.drop("dropped")
			r.awaitState("dropped", "gone")
			before := r.storedHead().Log
			r.refuse("Cut", errBlocked)
			r.db.loseLog()
			r.db.transact()
			r.expectText(r.awaitNotice(kindGap).Text, "is needed")
			r.expect("the reason", r.status("a").Reason, "the log was lost")

			r.owner.kill()
			r.notices.Clear(r.awaitNotice(kindGap).Key)
			r.start()
			r.awaitNotice(kindGap)
			r.allow("Cut")
			r.expectEqual()
			r.expect("the copies", []int{r.copies("a"), r.copies("bag"), r.copies("dropped")}, []int{2, 2, 1})
			r.expect("the notices", r.kinds(), []string{kindGone})
			r.expectText(r.owner.Status().LastGap, time.Now().UTC().Format(time.DateOnly), "is needed")
			if events := r.events("a"); events[len(events)-1].log <= before {
				t.Errorf("the copy has the log id %d, and the lost log had %d", events[len(events)-1].log, before)
			}
		})
	}
}

func TestAGapFailsUnlessCopiesAreAllowed(t *testing.T) {
	for _, mode := range []capture.SnapshotMode{capture.Initial, capture.NoData} {
		simulateCase(t, string(mode), func(r *rig) {
			r.options.SnapshotMode = mode
			r.incomplete = mode == capture.NoData
			r.run()
			before := r.storedHead()
			r.db.loseLog()
			r.db.transact()
			r.expectFailure("changes are lost", "is needed", "snapshot.mode="+string(mode), "snapshot.mode=when_needed")
			r.expect("the stored position", *r.storedHead().Position, *before.Position)
			r.expect("the times that a slot was created", r.count("Attach"), 1)

			r.options.SnapshotMode = capture.WhenNeeded
			r.start()
			r.expectEqual()
		})
	}
}

func TestAGapRestartsACopyInProgress(t *testing.T) {
	simulate(t, func(r *rig) {
		r.createForManyCuts("a", 9)
		r.before("Cut", 2, func() {
			r.db.loseLog()
			r.db.delete("a", 1)
		})
		r.start()
		r.expectEqual()
		r.expect("the rows of the copy", r.status("a").Rows, 8)
	})
}

func TestALogThatWasResetIsNoticedWhileItIsOpen(t *testing.T) {
	simulate(t, func(r *rig) {
		r.run()
		r.do(func() { r.db.retention.Rewound = true })
		r.await("the failure", func() bool { return r.watch.get().failures != nil })
		r.expectText(r.watch.get().failures[0], "ends before position "+r.db.endPosition().Text)
	})
}

func TestTheLogOfAnotherServerGetsANewID(t *testing.T) {
	simulateCase(t, "only tables without a key and those in progress are copied", func(r *rig) {
		r.db.create("bag", false, 4)
		r.db.create("dropped", false, 1)
		r.createForManyCuts("half", 9)
		r.run()
		r.db.drop("dropped")
		r.blockAt("Cut", 2)
		r.snapshot("half")
		r.awaitState("half", "copying")
		r.owner.kill()
		before := r.storedHead().Log
		r.db.failOver()
		r.db.delete("a", r.db.tables["a"].slots[0].id)
		r.start()
		r.expectEqual()
		r.expect("the copies", []int{r.copies("a"), r.copies("bag"), r.copies("half")}, []int{1, 2, 2})
		r.expect("the dropped table", r.storedTables()[simID("dropped")].Copy, "")
		r.expect("the last gap", r.owner.Status().LastGap, "")
		if e := r.events("a")[strings.Index(r.ops("a"), "d")]; e.log <= before || e.log != r.storedHead().Log {
			t.Errorf("the change has the log id %d, which was %d and is %d", e.log, before, r.storedHead().Log)
		}
	})

	simulateCase(t, "no_data", func(r *rig) {
		r.options.SnapshotMode = capture.NoData
		r.incomplete = true
		r.db.create("bag", false, 4)
		r.run()
		r.owner.stop()
		r.db.failOver()
		r.start()
		r.expect("the reason", r.awaitState("bag", "stale").Reason, "the log belongs to a different server")
		r.expect("the table with a key", r.status("a").State, "streaming")
	})
}

func TestSnapshotModeNoDataCopiesOnlyOnRequest(t *testing.T) {
	simulate(t, func(r *rig) {
		r.options.SnapshotMode = capture.NoData
		r.incomplete = true
		r.run()
		r.db.create("b", true, 2)
		r.settle()
		r.db.insert("a", 1)
		r.db.insert("b", 1)
		r.killAndStart()
		r.settle()
		r.expect("the operations", []string{r.ops("a"), r.ops("b")}, []string{"c", "c"})
		r.expect("the notices", r.kinds(), []string{})
		r.must(r.owner.Snapshot(r.ctx(), nil))
		r.expectEqual()
	})
}

func TestOnlySnapshotModeAlwaysCopiesAtEachStartOfTheTask(t *testing.T) {
	for mode, want := range map[capture.SnapshotMode]int{capture.Always: 2, capture.WhenNeeded: 1, capture.Initial: 1} {
		simulateCase(t, string(mode), func(r *rig) {
			r.options.SnapshotMode = mode
			r.run()
			r.failAt("Tables", 1, errLost)
			r.awaitCalls("Open", 1)
			r.settle()
			r.expect("the copies after a second session", r.copies("a"), 1)
			r.owner.stop()
			r.start()
			r.expectEqual()
			r.expect("the copies after a second start", r.copies("a"), want)
		})
	}
}

func TestSnapshotModeAlwaysRestartsACopyInProgress(t *testing.T) {
	simulate(t, func(r *rig) {
		r.options.SnapshotMode = capture.Always
		r.createForManyCuts("a", 8)
		r.blockAt("Cut", 2)
		r.start()
		r.awaitState("a", "copying")
		r.killAndStart()
		r.expectEqual()
		r.expect("the times that the row 2 was copied", r.timesCopied("a", 2), 2)
	})
}

func TestSnapshotModeInitialOnlyEndsAfterTheCopies(t *testing.T) {
	simulate(t, func(r *rig) {
		finished := func() bool { return r.owner.Status().Phase == "finished" && r.opened("connection") == 0 }
		r.options.SnapshotMode = capture.InitialOnly
		r.db.retention = capture.Retention{Behind: 5, Kept: 2 << 30}
		r.db.create("a", true, 5)
		r.failAt("Cut", 1, errBlocked)
		r.failAt("Drop", 1, errLost)

		for range 2 {
			r.start()
			r.await("the end", finished)
			r.expectInvalid(r.owner.Snapshot(r.ctx(), []string{"public.a"}), "has finished", "snapshot.mode=when_needed")
			st := r.owner.Status()
			r.expect("the status", []any{st.Waiting, st.BehindBytes, st.RetainedBytes, r.status("a").Rows}, []any{"", 0, 0, 5})
			r.expect("the notices", r.kinds(), []string{})
			r.expect("the slot is dropped", locked(r.world, func() bool { return r.db.dropped }), true)
			r.expect("the operations", r.ops("a"), "rrrrr")
			steps := r.watch.get().steps
			r.sleep(3 * usualPace.catalogue)
			if r.watch.get().steps < steps+2 {
				t.Error("a finished source looks stalled to the watchdog")
			}

			r.owner.stop()
			r.db.insert("a", 1)
		}

		r.expect("the times that the log was opened", r.count("Open"), 1)

		r.options.SnapshotMode = capture.WhenNeeded
		r.start()
		r.expectEqual()
	})
}

func TestSnapshotModeInitialOnlyDoesNotEndWithinATransaction(t *testing.T) {
	simulate(t, func(r *rig) {
		r.options.SnapshotMode = capture.InitialOnly
		r.db.create("bag", false, 2)
		r.db.stallAt = 2
		release := r.blockAt("Read", 1)
		r.start()
		r.awaitCalls("Read", 1)
		r.db.insert("bag", 2)
		r.awaitCalls("Next", 1)
		release()
		r.sleep(time.Minute)
		r.expect("the phase", r.owner.Status().Phase, "streaming")
		r.do(func() { r.db.stallAt = 0 })
		r.await("the end", func() bool { return r.owner.Status().Phase == "finished" })
		r.expect("the records", len(r.events("bag")), 2+2)
	})
}

func TestCheckpointsComeSoonerWhileEventsAreUnsaved(t *testing.T) {
	t.Parallel()

	s := sessionWith(t)
	for unsaved, due := range map[bool]time.Duration{true: 500 * time.Millisecond, false: 2 * time.Second} {
		s.unsaved = unsaved
		expect.Equal(t, s.checkpointDue(s.checkpointed.Add(due-1)), false, unsaved)
		expect.Equal(t, s.checkpointDue(s.checkpointed.Add(due)), true, unsaved)
	}
}
