package bronze

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/tableio"
)

func TestOffsetsWithGapsAndRepeats(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		n := startNode(t, lake)
		p, err := n.Join(t.Context(), 0, 1)
		if err != nil {
			t.Fatal(err)
		}

		want := func(when string, next, committed int64, pending bool) {
			t.Helper()
			if p.Next() != next || p.Committed() != committed || p.Pending() != pending {
				t.Fatalf("%s: next %d, committed %d and pending %t, want %d, %d and %t", when, p.Next(), p.Committed(), p.Pending(),
					next, committed, pending)
			}
		}

		want("a partition that was never read", -1, -1, false)
		p.Begin(2)
		n.add(p, records(0, 0, 4)...)
		n.add(p, records(0, 3, 5)...)
		n.add(p, records(0, 2, 3)...)
		want("after batches that overlap", 5, -1, true)
		if err := p.Add(t.Context(), kafka.Batch{Records: records(0, 7, 8), Next: 10}); err != nil { // 8 and 9 end transactions
			t.Fatal(err)
		}

		pass(testInterval)
		want("after the commit", 10, 10, false)
		wantTable(t, lake, "0@2 0@3 0@4 0@7", "map[0:10]")

		n.add(p, records(0, 7, 8)...)
		want("after a batch of repeats", 10, 10, false)
		pass(testInterval)
		if commits := n.Stats().Commits; commits != 1 {
			t.Errorf("there are %d commits, although only the first had rows", commits)
		}
		p = startNode(t, lake).join(0)
		want("for the next owner", 10, 10, false)
	})
}

func TestPartitionsShareACommitInEachInterval(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		uploads := 0
		n := startNode(t, lake, func(o *Options) { o.Uploaded = func() { uploads++ } })
		if stats := n.Stats(); stats != (Stats{}) || n.TableRows() != 0 {
			t.Errorf("before the first commit: %+v, and %d rows", stats, n.TableRows())
		}

		first, second, idle := n.join(0), n.join(1), n.join(2)
		n.add(second, records(1, 0, 2)...)
		pass(testInterval/2 - time.Second)
		n.add(first, records(0, 0, 1)...)
		n.wantAnnounced()
		pass(time.Second) // the other half of the interval is left for the upload and the commit
		n.wantAnnounced("offer 1 [0@0 1@0 1@1]", "mirror shop.t map[0:1 1:2]")
		wantTable(t, lake, "0@0 1@0 1@1", "map[0:1 1:2]")

		n.add(first, record(0, 1, "bad"))
		n.wantAnnounced()
		pass(testInterval / 2)
		wantTable(t, lake, "0@0 0@1 1@0 1@1", "map[0:2 1:2]")
		want := Stats{Rows: 4, Commits: 2, Undecodable: 1, LastCommit: time.UnixMilli(time.Now().UnixMilli())}
		for f := range snapshotOf(t, lake).Files() {
			want.Bytes += f.Size
		}

		if got := n.Stats(); got != want || n.TableRows() != 4 || uploads != 2 || idle.Committed() != -1 {
			t.Errorf("%+v, %d rows and %d uploads, want %+v", got, n.TableRows(), uploads, want)
		}
		n.wantNoMemoryHeld()
	})
}

// A version is offered only with all of its changes. Otherwise silver would take a part for the whole.
func TestVersionWithDroppedChangesIsSkipped(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		n := startNode(t, lake)
		parts := []*Partition{n.join(0), n.join(1)}
		for round, dropped := range []int32{0, 1} {
			for id, p := range parts {
				n.set(func() { n.unfollowed = int32(id) == dropped })
				n.add(p, record(int32(id), int64(round), "v"))
			}
			pass(testInterval)
			n.wantAnnounced(fmt.Sprint("skip ", round+1), fmt.Sprintf("mirror shop.t map[0:%d 1:%[1]d]", round+1))
		}

		wantTable(t, lake, "0@0 0@1 1@0 1@1", "map[0:2 1:2]")
		n.wantNoMemoryHeld()
	})
}

func TestLeavingAndDropping(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		n := startNode(t, lake)
		leaves, dropped := n.join(0), n.join(1)
		if _, err := n.Join(t.Context(), 0, 2); err == nil {
			t.Fatal("a partition has joined twice")
		}

		n.add(leaves, records(0, 0, 2)...)
		n.add(dropped, records(1, 0, 2)...)
		dropped.Drop()
		began := time.Now()
		if err := leaves.Leave(t.Context()); err != nil || time.Since(began) > 0 {
			t.Fatalf("leaving has taken %s: %v", time.Since(began), err)
		}

		wantTable(t, lake, "0@0 0@1", "map[0:2]")
		n.wantNoMemoryHeld()

		for _, p := range []*Partition{leaves, dropped} {
			if err := p.Add(t.Context(), batchOf(record(0, 9, "v"))); !errors.Is(err, ErrClosed) {
				t.Errorf("adding to a partition that has gone: %v", err)
			}
			if err := p.Reseek(t.Context()); !errors.Is(err, ErrClosed) {
				t.Errorf("reseeking a partition that has gone: %v", err)
			}
		}

		again := n.join(0)
		leaves.Drop() // it does not affect its successor
		n.add(again, records(0, 2, 3)...)
		wantTable(t, lake, "0@0 0@1", "map[0:2]")
		pass(testInterval)
		wantTable(t, lake, "0@0 0@1 0@2", "map[0:3]")

		n.add(again, records(0, 3, 4)...)
		if err := n.stop(); err != nil || !errors.Is(again.Leave(t.Context()), ErrClosed) {
			t.Errorf("the end of the appender: %v; its partition: %v", err, context.Cause(again.Context()))
		}
		if _, err := n.Join(t.Context(), 5, 1); !errors.Is(err, ErrClosed) {
			t.Errorf("joining an appender that has ended: %v", err)
		}
		wantTable(t, lake, "0@0 0@1 0@2", "map[0:3]")
		n.wantNoMemoryHeld()
	})
}

func TestDroppedRecordsDoNotFillTheChunk(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		n := startNode(t, lake, func(o *Options) { o.MaxBytes = 100_000 })
		for range 20 {
			p := n.join(0)
			n.add(p, record(0, 0, strings.Repeat("v", 10_000)))
			p.Drop()
		}
		n.wantAnnounced()
	})
}

// The progress of a partition that was never read fits any table, but its file went with the table that it was uploaded to.
func TestFileOfADeletedTableIsNotCommittedToTheNextOne(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		tables := tableio.NewTables(nil)
		n := startNode(t, lake, func(o *Options) { o.Tables = tables })
		n.commit(record(1, 0, "v"))
		p := n.join(0)
		answer := make(chan struct{})
		n.lake.intercept(func(verb, _ string, do func() error) error {
			err := do()
			if verb == "upload" {
				<-answer
			}
			return err
		})

		n.add(p, record(0, 0, "v"))
		pass(testInterval)
		deleteTable(t, lake)
		startNode(t, lake).commit(record(2, 0, "v"))
		if _, err := tables.Open(t.Context(), n.lake, testPath); err != nil {
			t.Fatal(err)
		}

		close(answer)
		if err := p.Leave(t.Context()); !errors.Is(err, ErrReseek) {
			t.Errorf("leaving: %v", err)
		}
		wantTable(t, lake, "2@0", "map[2:1]")
	})
}

func TestFormerOwnerContinuesFromTheTable(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		former := startNode(t, lake)
		former.commit(record(0, 0, "v"))
		former.takeAnnounced()
		taken, kept := former.join(0), former.join(1)
		startNode(t, lake).commit(records(0, 1, 3)...)

		// One chunk waits at the commit, the next one behind it, and a third one fills.
		former.lake.refuse("commit", errors.New("503"))
		former.add(taken, records(0, 1, 5)...)
		for offset := range int64(2) {
			pass(testInterval)
			former.add(kept, record(1, offset, "v"))
		}

		former.lake.intercept(nil)
		pass(time.Minute)
		former.wantAnnounced("refused")
		former.wantNoMemoryHeld()
		wantTable(t, lake, "0@0 0@1 0@2", "map[0:3]")

		for p, next := range map[*Partition]int64{taken: 3, kept: -1} {
			if err := p.Add(t.Context(), kafka.Batch{Next: 99}); !errors.Is(err, ErrReseek) {
				t.Fatalf("adding after the refusal: %v", err)
			}
			if err := p.Reseek(t.Context()); err != nil || p.Next() != next || p.Committed() != next || p.Pending() {
				t.Fatalf("the partition continues at %d, want %d; pending: %t; %v", p.Next(), next, p.Pending(), err)
			}
		}

		kept.Begin(0)
		former.add(taken, records(0, 3, 5)...)
		former.add(kept, records(1, 0, 2)...)
		pass(testInterval)
		wantTable(t, lake, "0@0 0@1 0@2 0@3 0@4 1@0 1@1", "map[0:5 1:2]")
	})
}

// Both nodes find a table without the id of its topic, and only one of them can write it.
func TestNodesWithDifferentPartitionsDoNotRefuseEachOther(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		if _, err := delta.Create(t.Context(), lake, testPath, TableOptions(testTopic)); err != nil {
			t.Fatal(err)
		}

		slow := startNode(t, lake)
		p := slow.join(0)
		startNode(t, lake).commit(record(1, 0, "v"))
		slow.add(p, record(0, 0, "v"))
		pass(testInterval)
		slow.wantAnnounced("offer 2 [0@0]", "mirror shop.t map[0:1]")
		wantTable(t, lake, "0@0 1@0", "map[0:1 1:1]")
	})
}

func TestWriterWithAnOldNameIsRefused(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		old := startNode(t, lake, func(o *Options) { o.Connector = "old" })
		old.commit(record(0, 0, "v"))
		p := old.join(0)
		startNode(t, lake).commit(records(0, 0, 3)...)
		old.add(p, record(0, 1, "v"))
		if err := p.Leave(t.Context()); !errors.Is(err, ErrReseek) {
			t.Errorf("the old connector: %v", err)
		}
		wantTable(t, lake, "0@0 0@1 0@2", "map[0:3]")
	})
}

func TestTableThatIsDeletedIsFilledFromTheBeginning(t *testing.T) {
	for _, foundBy := range []string{"the commit", "another task", "another task, before the commit"} {
		t.Run(foundBy, func(t *testing.T) {
			simulate(t, func(t *testing.T, lake objstore.Bucket) {
				tables := tableio.NewTables(nil)
				n := startNode(t, lake, func(o *Options) { o.Tables = tables })
				p := n.join(0)
				n.add(p, records(0, 0, 2)...)
				pass(testInterval)
				n.Notice()
				if err := context.Cause(p.Context()); err != nil {
					t.Fatalf("with the same table: %v", err)
				}

				deleteTable(t, lake)
				startNode(t, lake).commit(record(1, 0, "v"))
				if foundBy != "the commit" {
					if _, err := tables.Open(t.Context(), n.lake, testPath); err != nil {
						t.Fatal(err)
					}
				}

				if foundBy == "another task" {
					n.Notice()
				} else {
					n.add(p, record(0, 2, "v"))
					pass(testInterval)
				}

				if err := context.Cause(p.Context()); !errors.Is(err, ErrReseek) {
					t.Fatalf("with another table: %v", err)
				}
				if err := p.Reseek(t.Context()); err != nil || p.Next() != -1 {
					t.Fatalf("the partition continues at %d: %v", p.Next(), err)
				}

				p.Begin(0)
				n.add(p, records(0, 0, 3)...)
				pass(testInterval)
				wantTable(t, lake, "0@0 0@1 0@2 1@0", "map[0:3 1:1]")
			})
		})
	}
}

// A replay writes to the same name (D4), and nothing else does, since it would overwrite a file of the table.
func TestFileNamesFollowFromTheInput(t *testing.T) {
	simulate(t, func(t *testing.T, _ objstore.Bucket) {
		nameOf := func(connector string, epoch uint64, input []connectors.Record) string {
			lake := mem.New("lake")
			n := startNode(t, lake, func(o *Options) { o.Connector = connector })
			p, err := n.Join(t.Context(), input[0].Partition, epoch)
			if err != nil {
				t.Fatal(err)
			}

			p.Begin(0)
			n.add(p, input...)
			pass(testInterval)
			return slices.Collect(snapshotOf(t, lake).Files())[0].Path
		}

		name := nameOf("c", 1, records(0, 1, 5))
		if again := nameOf("c", 1, records(0, 1, 5)); again != name {
			t.Errorf("%s was written again as %s", name, again)
		}
		others := []string{nameOf("d", 1, records(0, 1, 5)), nameOf("c", 2, records(0, 1, 5)), nameOf("c", 1, records(1, 1, 5)),
			nameOf("c", 1, records(0, 2, 5)), nameOf("c", 1, records(0, 1, 6))}
		if i := slices.Index(others, name); i >= 0 {
			t.Errorf("input %d has the same name", i)
		}
	})
}

func TestRestoredTopicContinuesTheProgress(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		startNode(t, lake).commit(record(0, 0, "v"))
		restored := startNode(t, lake, func(o *Options) { o.TopicID = topicB })
		if _, err := restored.Join(t.Context(), 0, 1); !errors.Is(err, ErrTopicChanged) {
			t.Fatalf("before the table knows of the restore: %v", err)
		}

		s := snapshotOf(t, lake)
		steps := RestoredSteps(s, "c", testTopic, topicB)
		if _, err := tableio.NewTables(nil).Append(t.Context(), s.Table(), tableio.Append{Steps: steps}); err != nil {
			t.Fatal(err)
		}

		restored.commit(records(0, 0, 2)...)
		wantTable(t, lake, "0@0 0@1", "map[0:2]")
		s = snapshotOf(t, lake)
		if again := RestoredSteps(s, "c", testTopic, topicB); again != nil {
			t.Errorf("the restore is recorded again: %v", again)
		}
		if inherited := InheritedSteps(s); !slices.Equal(inherited, steps) {
			t.Errorf("a new table inherits %v, want %v", inherited, steps)
		}
		if numbers := TopicNumbers(s); len(numbers) != 1 || numbers[0] != OriginalTopic(s, topicNumber(topicB)) {
			t.Errorf("the table knows the topics %v", numbers)
		}
	})
}

func TestWhatTheLogSaysAboutACommit(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		startNode(t, lake).commit(slices.Concat(records(0, 4, 6), records(1, 9, 10))...)
		s := snapshotOf(t, lake)
		expect.Equal(t, s.Metadata.Name+": "+s.Metadata.Description, "shop.t: Raw change events of the Kafka topic shop.t, one row per record")

		file := slices.Collect(s.Files())[0]
		expect.Equal(t, file.ModificationTime, time.Now().UnixMilli())
		expect.Contains(t, file.Path, appendPrefix+"00000001-")

		line := expect.Must(s.Table().History(t.Context(), 1))[0].Line()
		expect.Prints(t, []any{line.Operation, line.Parameters, line.Rows}, "[STREAMING UPDATE map[outputMode:Append queryId:c] 3]")
		expect.Equal(t, line.Metrics, map[string]string{"numOutputRows": "3", "numAddedFiles": "1", "numOutputBytes": fmt.Sprint(file.Size)})
	})
}

func TestADirectSourceStoresItsDeadLettersAfterTheCommit(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		var n *node
		n = startNode(t, lake, func(o *Options) {
			o.Process = "direct"
			o.Crash = func(phase string) { n.announce("%s", phase) }
		})
		n.lake.refuse("commit", errors.New("503"))
		n.add(n.join(0), record(0, 0, "v"), record(0, 1, "bad"))
		pass(testInterval)
		n.wantAnnounced(PhaseBeforeUpload, PhaseBeforeCommit)

		n.lake.intercept(nil)
		pass(testInterval)
		n.wantAnnounced("letters [c:0@1] in [{shop.t 0 0 2}]", PhaseBeforeMirror, "offer 1 [0@0]", "mirror shop.t map[0:2]")
	})
}

func TestAChunkIsRefusedIfAnyOfItsPartitionsHasMoved(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		n := startNode(t, lake)
		n.commit(record(0, 0, "v"), record(1, 3, "v"))
		n.takeAnnounced()

		for id, next := range []int64{1, 4} {
			p := n.join(int32(id))
			expect.Equal(t, p.Committed(), next)
			n.add(p, record(int32(id), next, "v"))
		}
		skipTo(t, lake, 1, 6)
		pass(testInterval)
		n.wantAnnounced("refused")
	})
}

func TestTopicIDsOfAnyFormTellTopicsApart(t *testing.T) {
	t.Parallel()

	for first, second := range map[string]string{"AAAA": "AAAB", "AAAAAAAAAAAA!a": "AAAAAAAAAAAA!b", topicA: ""} {
		expect.Equal(t, TopicNumber(first) != TopicNumber(second), true, first)
	}

	// A broker without IDs stores none, so its upgrade is not taken for a new topic.
	synctest.Test(t, func(t *testing.T) {
		lake := mem.New("lake")
		startNode(t, lake, func(o *Options) { o.TopicID = "" }).commit(record(0, 0, "v"))
		expect.Equal(t, startNode(t, lake).join(0).Next(), 1)
	})
}

func TestOnlyAnIdlePartitionGivesUpItsDecoder(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		decoders := 0
		n := startNode(t, lake, func(o *Options) {
			o.NewDecoder = func() (connectors.Decoder, error) {
				decoders++
				return newText()
			}
		})

		p := n.join(0)
		n.add(p, record(0, 0, "v"))

		for _, c := range []struct {
			idle, limit time.Duration
			want        int
		}{{time.Second, 0, 1}, {time.Minute - 1, time.Minute, 1}, {time.Minute, time.Minute, 2}} {
			pass(c.idle)
			p.CloseIfIdle(c.limit)
			n.add(p, record(0, p.Next(), "v"))
			expect.Equal(t, decoders, c.want, c)
		}

		pass(time.Minute)
		p.CloseIfIdle(0)
		must(t, p.Leave(t.Context()))
		wantTable(t, lake, "0@0 0@1 0@2 0@3", "map[0:4]")
		expect.Equal(t, p.Reseek(t.Context()), ErrClosed)
	})
}
