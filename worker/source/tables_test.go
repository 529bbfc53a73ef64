package source

import (
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/testkit/expect"
)

func patterns(expr string) []*regexp.Regexp {
	return []*regexp.Regexp{regexp.MustCompile("^" + expr + "$")}
}

// reconfigure restarts the source with other options.
func (r *rig) reconfigure(change func(*capture.Options)) {
	r.owner.stop()
	change(&r.options)
	r.start()
}

// changesWithoutEvents are the ways in which the topic of table a comes to lack changes.
var changesWithoutEvents = []struct {
	name, reason string
	schemaChange bool // snapshot.on.schema.change decides whether it is copied
	change       func(*rig)
}{
	{"a default", "a column was added with a default", true, func(r *rig) { r.db.addDefault("a") }},
	{"a statement", "a partition was exchanged", true, func(r *rig) { r.db.exchangePartition("a") }},
	{"a longer key", "its key has changed", true, func(r *rig) { r.db.setKey("a", "id", "n") }},
	{"a key of another column", "its key has changed", true, func(r *rig) { r.db.setKey("a", "big") }},
	{"no key", "its key has changed", true, func(r *rig) { r.db.setKey("a") }},
	{"a handling mode", "the column lists or handling modes have changed", true, func(r *rig) {
		r.reconfigure(func(o *capture.Options) { o.Modes.Decimal = "string" })
	}},
	{"the publication", "it was not in the publication", false, func(r *rig) {
		r.db.setPublished("a", false)
		r.db.delete("a", 1)
	}},
	{"the topic", "its topic has changed", false, func(r *rig) {
		r.reconfigure(func(o *capture.Options) { o.TopicPrefix = "other" })
	}},
	{"a drop", "it was created again", false, func(r *rig) {
		r.db.rename("a", "away")
		r.db.setProblem("away", &capture.Finding{Text: "it is not wanted"})
		r.awaitState("a", "gone")
		r.db.rename("away", "a")
		r.db.setProblem("a", nil)
	}},
}

func TestAChangeWithoutEventsOrdersOneCopy(t *testing.T) {
	for _, c := range changesWithoutEvents {
		simulateCase(t, c.name, func(r *rig) {
			r.options.CopyOnSchemaChange = c.schemaChange
			r.run()
			r.refuse("Cut", errBlocked)
			c.change(r)
			r.expect("the reason", r.awaitState("a", "waiting").Reason, c.reason)
			r.sleep(usualPace.idle)
			copies := r.copies("a")

			// The order outlasts the owner, although nothing shows the next one that the table has changed.
			r.killAndStart()
			r.allow("Cut")
			r.expectEqual()
			r.killAndStart()
			r.expectEqual()
			r.expect("the copies", r.copies("a"), copies+1)
			r.expect("the notices", r.kinds(), []string{})
		})
	}
}

func TestAChangeWithoutEventsIsANoticeIfNoCopyIsAllowed(t *testing.T) {
	for _, c := range changesWithoutEvents {
		for _, mode := range []capture.SnapshotMode{capture.NoData, capture.WhenNeeded} {
			if mode == capture.WhenNeeded && !c.schemaChange {
				continue
			}

			simulateCase(t, c.name+" with "+string(mode), func(r *rig) {
				r.options.SnapshotMode = mode
				r.options.CopyOnSchemaChange = mode == capture.NoData
				r.incomplete = mode == capture.NoData
				r.run()
				cuts := r.count("Cut")
				c.change(r)
				r.awaitState("a", "stale")
				r.settle()
				r.killAndStart()
				r.settle()
				st := r.status("a")
				r.expect("the status", []string{st.State, st.Reason}, []string{"stale", c.reason})
				n := r.awaitNotice(kindStale)
				r.expectText(n.Text, "public.a", c.reason)
				r.expect("the notice", []string{n.Table, n.Subject, n.Repair},
					[]string{st.Topic, "public.a", "sluice source snapshot shop public.a"})
				r.expect("the cuts", r.count("Cut"), cuts)

				r.snapshot("a")
				r.expectEqual()
				r.expect("the notices", r.kinds(), []string{})
			})
		}
	}
}

func TestAChangeWithoutEventsRestartsACopyInProgressInAnyMode(t *testing.T) {
	simulate(t, func(r *rig) {
		r.options.CopyOnSchemaChange = false
		r.createForManyCuts("a", 9)
		r.before("Cut", 2, func() { r.db.exchangePartition("a") })
		r.start()
		r.expectEqual()
		r.expect("the notices", r.kinds(), []string{})
	})
}

func TestATruncateThatIsLeftOutMakesItsTableStale(t *testing.T) {
	simulate(t, func(r *rig) {
		r.options.Skipped = "t"
		r.run()
		r.db.truncate("a")
		r.expectText(r.awaitState("a", "stale").Reason, "truncated")
		r.snapshot("a")
		r.expectEqual()

		r.db.truncate("a")
		r.awaitState("a", "stale")
		r.db.drop("a")
		r.awaitState("a", "gone")
		r.expect("the notices", r.kinds(), []string{kindGone})
	})
}

func TestAHarmlessChangeIsStoredAndOrdersNothing(t *testing.T) {
	simulate(t, func(r *rig) {
		r.run()
		r.db.alter("a", func(t *simTable) {
			t.comments++
			r.db.record(simChange{kind: capture.Altered, table: "a"})
		})

		r.db.rewrite("a")
		r.settle()
		r.expect("the stored stamp", r.storedTables()[simID("a")].Stamp, r.db.tables["a"].stamp())
		r.reconfigure(func(o *capture.Options) { o.Tombstones = false })
		r.expectEqual()
		r.expect("the copies", r.copies("a"), 1)
	})
}

func TestEachOptionThatShapesRowsChangesTheFormat(t *testing.T) {
	seen := map[string]int{}
	for i, o := range []capture.Options{
		{}, {Columns: capture.List{Include: patterns("x")}}, {Columns: capture.List{Exclude: patterns("x")}},
		{Columns: capture.List{Exclude: patterns("y")}}, {Modes: capture.Modes{Decimal: "x"}}, {Modes: capture.Modes{Binary: "x"}},
		{Modes: capture.Modes{Time: "x"}}, {Modes: capture.Modes{Interval: "x"}}, {Modes: capture.Modes{Hstore: "x"}},
		{Modes: capture.Modes{UnsignedBigint: "x"}},
	} {
		if other, ok := seen[format(&o)]; ok {
			t.Errorf("the options %d and %d have the same format", other, i)
		}
		seen[format(&o)] = i
	}
}

func TestAStatementInTheLogHasTheCatalogPolledSoon(t *testing.T) {
	simulate(t, func(r *rig) {
		r.run()
		polls := r.count("Tables")
		r.db.create("b", true, 1)
		for range 20 { // a migration
			r.db.commit(func() { r.db.record(simChange{kind: capture.Altered, table: "a"}) })
		}
		r.sleep(time.Second)
		r.expect("the state of the new table", r.status("b").State, "streaming")
		r.expect("the polls", r.count("Tables"), polls+1)

		// A statement may be all that shows a new cause for a warning.
		r.settle()
		r.do(func() {
			r.db.findings = []capture.Finding{{Table: simID("a"), Warning: true, Text: "cascades are not logged"}}
		})
		r.db.commit(func() { r.db.record(simChange{kind: capture.Altered, table: "a"}) })
		r.awaitNotice(kindWarning)
	})
}

func TestAStatementThatDropsATableOrdersNoCut(t *testing.T) {
	simulate(t, func(r *rig) {
		r.run()
		cuts := r.count("Cut")
		r.db.exchangePartition("a")
		r.db.drop("a")
		r.awaitState("a", "gone")
		r.settle()
		r.expect("the cuts", r.count("Cut"), cuts)

		// The log may also be behind the catalog.
		r.db.commit(func() {
			r.db.log = append(r.db.log,
				simChange{commit: r.db.end, ordinal: 1, kind: capture.Altered, table: "a", reason: "it was dropped"})
		})
		r.settle()
		r.expect("the cuts after a late statement", r.count("Cut"), cuts)
	})
}

func TestANewTableIsStoredThenPublishedThenCopied(t *testing.T) {
	simulate(t, func(r *rig) {
		r.refuse("Cut", errBlocked)
		r.db.create("z", true, 5)
		r.start()
		r.expect("the first reason", r.awaitState("z", "waiting").Reason, "the source is new")
		r.allow("Cut")
		r.settle()

		var stored tableState
		r.before("Publish", 1, func() { stored = r.storedTables()[simID("b")] })
		r.db.create("b", true, 4)
		r.expectEqual()
		r.expect("the order when the table is published", stored.Copy, "the table is new to the source")
		r.do(func() { r.expect("the publication", r.db.published, []capture.TableID{simID("b"), simID("z")}) })
		r.expect("the copies", []int{r.copies("b"), r.copies("z")}, []int{1, 1})
	})
}

func TestATableIsNotCopiedWhileItCannotBePublished(t *testing.T) {
	simulate(t, func(r *rig) {
		r.run()
		cuts := r.count("Cut")
		r.refuse("Publish", errBlocked)
		r.db.create("b", true, 4)
		n := r.awaitNotice(kindBlocked)
		r.expect("the notice", []string{n.Subject, n.Repair}, []string{"public.b", errBlocked.Repair})
		r.expectText(n.Text, errBlocked.Text)
		r.expect("the reason", r.status("b").Reason, "the table is new to the source")
		pauses := r.pauses("Publish")
		if last := pauses[len(pauses)-1]; last < usualPace.cut || last >= usualPace.catalogue {
			t.Errorf("the source has tried again after %v", last)
		}

		r.db.transact()
		r.db.insert("a", 1)
		r.awaitPosition()
		r.expect("the cuts", r.count("Cut"), cuts)
		r.expect("the failures", r.watch.get().failures, []string{})

		release := r.blockAt("Cut", 1)
		r.allow("Publish")
		r.awaitCalls("Cut", 1)
		r.expect("the notices once it is published", r.kinds(), []string{})
		r.expect("what the source waits for", r.owner.Status().Waiting, "")
		release()
		r.expectEqual()
	})
}

func TestThePublicationIsKeptInLineWithTheTables(t *testing.T) {
	simulate(t, func(r *rig) {
		published := func() []capture.TableID { return locked(r.world, func() []capture.TableID { return r.db.published }) }
		r.db.create("b", true, 1)
		r.run()
		r.db.setPublished("a", false)
		r.expectEqual()
		r.expect("the copies", []int{r.copies("a"), r.copies("b")}, []int{2, 1})

		r.failAt("Publish", 1, errBlocked)
		r.db.setProblem("b", &capture.Finding{Text: "no replica identity"})
		r.settle()
		r.settle()
		r.expect("the publication after an attempt was blocked", published(), []capture.TableID{simID("a")})
		r.expect("the failures", r.watch.get().failures, []string{})

		r.failAt("Publish", 1, errLost)
		r.db.setProblem("b", nil)
		r.expectEqual()
		r.expect("the failures after the connection was lost", r.watch.get().failures, []error{errLost})
	})
}

func TestAMigrationDoesNotHaveTheDatabaseCheckedForEachStatement(t *testing.T) {
	simulate(t, func(r *rig) {
		r.run()
		checks := r.count("Check")
		for range 8 {
			r.db.commit(func() { r.db.record(simChange{kind: capture.Altered, table: "a"}) })
			r.sleep(usualPace.catalogue / 20)
		}
		r.expect("the checks", r.count("Check"), checks+1)
	})
}

func TestProgressWithoutAFormatOrdersNoCopy(t *testing.T) {
	simulate(t, func(r *rig) {
		r.run()
		r.owner.stop()
		h := r.storedHead()
		h.Format = ""
		r.putProgress(headKey, string(marshal(h)))
		r.start()
		r.settle()
		r.expect("the copies", r.copies("a"), 1)
	})
}

func TestANewSourceDoesNotStartItsLogBeforeItHasPublished(t *testing.T) {
	simulate(t, func(r *rig) {
		r.refuse("Publish", errBlocked)
		r.start()
		r.awaitCalls("Publish", 3)
		r.expectText(r.owner.Status().Waiting, errBlocked.Text)
		r.expect("the times that a slot was created", r.count("Attach"), 0)
	})
}

func TestATableThatOnlyTheLogNamesIsSent(t *testing.T) {
	simulateCase(t, "it is newer than the last poll", func(r *rig) {
		r.run()
		r.db.create("b", true, 2)
		r.db.setPublished("b", true)
		r.db.insert("b", 1)
		r.sleep(time.Second)
		r.expect("the copies before the next poll is due", r.copies("b"), 1)
		r.expectEqual()
		r.expect("the operations", r.ops("b"), "crrr")
		r.expect("the state", r.status("b").State, "streaming")
		r.expect("the stored topic", r.storedTables()[simID("b")].Topic, "db.public.b")
		r.do(func() { r.expect("the publication", r.db.published, []capture.TableID{simID("a"), simID("b")}) })
	})

	simulateCase(t, "it counts as new", func(r *rig) {
		r.options.CopyOnSchemaChange = false
		r.run()
		r.refuse("Cut", errBlocked)
		r.db.create("b", true, 2)
		r.db.setPublished("b", true)
		r.db.exchangePartition("b")
		r.db.insert("b", 1)
		r.expect("the reason", r.awaitState("b", "waiting").Reason, "the table is new to the source")
	})

	simulateCase(t, "but not once the catalog shows a problem", func(r *rig) {
		r.run()
		r.db.create("b", true, 0)
		r.db.setPublished("b", true)
		r.db.setProblem("b", &capture.Finding{Text: "no privilege"})
		r.db.insert("b", 1)
		r.db.insert("b", 1)
		r.settle()
		r.expect("the operations", r.ops("b"), "c")
	})

	simulateCase(t, "it is dropped already", func(r *rig) {
		r.options.Skipped = "t" // so that its state changes
		r.run()
		opened := r.count("OpenTopic")
		r.db.create("b", true, 0)
		r.db.setPublished("b", true)
		r.db.insert("b", 1)
		r.db.exchangePartition("b")
		r.db.insert("b", 1)
		r.db.truncate("b")
		r.db.drop("b")
		r.settle()
		r.expect("the operations", r.ops("b"), "cc")
		r.expect("the times that its topic was opened", r.count("OpenTopic"), opened+1)
		r.expect("the state", r.status("b").State, "gone")
		r.expect("the notices", r.kinds(), []string{kindGone})
		r.expectInvalid(r.owner.Snapshot(r.ctx(), []string{"public.b"}))

		r.killAndStart()
		r.settle()
		r.expect("the notices after a restart", r.kinds(), []string{kindGone})
		r.refuse("Cut", errBlocked)
		r.db.create("b", true, 1)
		r.expect("the reason once it exists", r.awaitState("b", "waiting").Reason, "the table is new to the source")
		r.expect("whether it is still missed", slices.Contains(r.kinds(), kindGone), false)
	})
}

func TestATableWithAProblemIsSkippedUntilItIsFixed(t *testing.T) {
	simulate(t, func(r *rig) {
		r.incomplete = true
		r.db.create("b", true, 2)
		r.run()
		problem := &capture.Finding{Table: simID("b"), Text: "no replica identity", Repair: "ALTER TABLE b"}
		r.db.setProblem("b", problem)
		n := r.awaitNotice(kindSkipped)
		r.expect("the notice", []string{n.Table, n.Subject, expect.WithoutAdvice(n.Repair)}, []string{"db.public.b", "public.b", problem.Repair})
		r.expectText(n.Text, problem.Text)
		r.db.insert("b", 1)
		r.settle()
		r.expect("the status", r.owner.Status().Tables[1:],
			[]capture.TableStatus{{Name: "public.b", State: "skipped", Reason: problem.Error()}})
		r.expect("the operations", r.ops("b"), "rr")
		r.expect("it is stored as skipped", r.storedTables()[simID("b")].Absence, absentSkipped)
		r.do(func() { r.expect("the publication", r.db.published, []capture.TableID{simID("a")}) })

		r.db.setProblem("b", nil)
		r.expectEqual()
		r.expect("the notices", r.kinds(), []string{})
	})
}

func TestARenamedTableIsGoneUnderOneNameAndNewUnderTheOther(t *testing.T) {
	simulate(t, func(r *rig) {
		r.run()
		r.db.rename("a", "b")
		r.expectEqual()
		r.expect("the old name is stored as gone", r.storedTables()[simID("a")].Gone, true)
		flushes := r.count("Flush")
		r.settle()
		r.expect("further writes", r.count("Flush"), flushes)
		r.expect("the old name", r.status("a").State, "gone")
		r.expect("its operations", r.ops("a"), "rrrrr")
		n := r.awaitNotice(kindGone)
		r.expect("the notice", []string{n.Table, n.Subject, n.Repair},
			[]string{"db.public.a", "public.a", ""})
	})
}

func TestATableThatVanishesDuringItsCopyHoldsNothingBack(t *testing.T) {
	for name, vanish := range map[string]func(*simDB){
		"gone":    func(d *simDB) { d.drop("a") },
		"skipped": func(d *simDB) { d.setProblem("a", &capture.Finding{Text: "no privilege"}) },
	} {
		simulateCase(t, name, func(r *rig) {
			r.oweARow()
			vanish(r.db)
			r.awaitState("a", name)
			r.sleep(usualPace.idle + time.Second)
			r.expect("the stored position", *r.storedHead().Position, r.db.endPosition())
			cuts := r.count("Cut")
			r.settle()
			r.expect("further cuts", r.count("Cut"), cuts)
		})
	}
}

func TestEachTableHasATopicOfItsOwn(t *testing.T) {
	simulate(t, func(r *rig) {
		for _, name := range []string{"注文", "x.y", "x_y"} {
			r.db.create(name, true, 1)
		}

		r.run()
		r.db.create("商品", true, 2) // It comes first in the catalog.
		r.expectEqual()
		topics := func() (out []string) {
			for _, t := range r.owner.Status().Tables {
				out = append(out, t.Topic)
			}
			return out
		}

		want := topics()
		hash := regexp.MustCompile(`-[0-9a-f]{8}$`)
		r.expect("the topics", hash.ReplaceAllString(want[2], "-HASH")+" "+hash.ReplaceAllString(want[3], "-HASH")+" "+want[1]+" "+want[4],
			"db.public.x_y-HASH db.public.__-HASH db.public.x.y db.public.__")

		r.killAndStart()
		r.settle()
		r.expect("the topics after a restart", topics(), want)
		r.expect("the copies", []int{r.copies("商品"), r.copies("注文")}, []int{1, 1})

		r.owner.stop()
		r.db.drop("注文")
		r.must(ClearOffsets(r.ctx(), r.config()))
		r.start()
		r.expectEqual()
		r.expect("the topics after a reset", topics(), want)
		r.expect("the dropped table", r.status("注文").State, "gone")

		r.reconfigure(func(o *capture.Options) { o.Tables.Exclude = patterns("public.(注文|x[.]y)") })
		r.settle()
		r.expect("the topics once the tables with the plain names are left out", topics(), want)
	})
}

func TestTablesWhoseTopicsAreCutShortKeepApart(t *testing.T) {
	simulate(t, func(r *rig) {
		for _, end := range []string{"1", "2", "3"} {
			r.db.create(strings.Repeat("x", 300)+end, true, 1)
		}

		r.start()
		r.expectEqual()
		var topics []string
		for _, table := range r.owner.Status().Tables {
			if len(table.Topic) > 249 || slices.Contains(topics, table.Topic) {
				t.Errorf("Kafka refuses the topic %s", table.Topic)
			}
			topics = append(topics, table.Topic)
		}
	})
}

func TestATopicExistsBeforeItsTableHasRows(t *testing.T) {
	simulate(t, func(r *rig) {
		r.options.SnapshotMode = capture.NoData
		r.db.create("a", true, 0)
		r.start()
		r.settle()
		r.expect("the topic is reported as progress", r.watch.get().moves, 1)
		r.expect("the topic exists", locked(r.world, func() bool { return r.kafka.topics["db.public.a"] != nil }), true)
		opened := r.count("OpenTopic")
		r.db.insert("a", 3)
		r.expectEqual()
		r.expect("the times that a topic was opened", r.count("OpenTopic"), opened)
	})
}

func TestATableKeepsTheTopicThatItHas(t *testing.T) {
	t.Parallel()

	s := sessionWith(t)
	s.topics = map[string]capture.TableID{}
	plain, hashed := s.topicFor(simID("a b"), ""), s.topicFor(simID("a$b"), "")
	expect.Equal(t, plain != hashed, true)
	expect.Equal(t, s.topicFor(simID("a b"), ""), plain)
	expect.Equal(t, s.topicFor(simID("a%b"), plain), plain)

	clear(s.topics)
	expect.Equal(t, s.topicFor(simID("a$b"), hashed), hashed)
}
