package worker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/silver"
)

func TestWithoutBronzeAllNodesWriteAndTheOwnerCompacts(t *testing.T) {
	t.Parallel()
	c := startUnevenCluster(t, mem.New("lake"), 3)
	c.run()
	for range 12 {
		c.send(10, pageView)
		c.awaitOnce(c.sent, visitsTable)
	}

	until(t, "the table is compacted", func() bool { return newestOf(t, c.lake, visitsTable).NumFiles() < 24 })
	until(t, "the owner has counted all events, and sees no lag", func() bool {
		tables := c.nodes[0].rt.Stats().Tables
		return len(tables) == 1 && tables[0].Events == int64(c.sent) && tables[0].Rows == int64(c.sent) && tables[0].Lag == 0
	})
	c.awaitOnce(c.sent, visitsTable)

	s := newestOf(t, c.lake, visitsTable)
	if offsets := silver.AppendedOffsets(s)[topic]; !silver.WithoutBronze(s) || fmt.Sprint(offsets) != "map[0:240 1:360 2:120]" {
		t.Errorf("the table has the offsets %v and the properties %v", offsets, s.Metadata.Configuration)
	}
	if bronze := c.objects("bronze/"); len(bronze) > 0 {
		t.Errorf("the lake has %v", bronze)
	}
}

func TestWithoutBronzeTheOwnerExpiresOldRows(t *testing.T) {
	t.Parallel()
	daysAgo := func(days int) func(int, int32) string {
		return func(int, int32) string {
			return fmt.Sprintf(`"at":%q`, time.Now().AddDate(0, 0, -days).Format(time.RFC3339))
		}
	}

	c := startEventCluster(t, mem.New("lake"), 2, "silver.partition.by", "day(at)")
	c.run()
	c.send(5, daysAgo(30))
	c.send(3, daysAgo(0))
	c.awaitOnce(16, visitsTable)

	c.stop()
	c.configure("silver.retention.ms", "864000000")
	c.run()
	c.send(4, daysAgo(30)) // these are not even added
	c.send(1, daysAgo(0))
	until(t, "the old rows are gone", func() bool {
		var ids []int64
		for _, id := range c.column(visitsTable, "id") {
			ids = append(ids, id.Int)
		}
		slices.Sort(ids)
		return slices.Equal(ids, []int64{10, 11, 12, 13, 14, 15, 24, 25})
	})
}

func TestWithoutBronzeTheOwnerVacuumsAndCheckpoints(t *testing.T) {
	t.Parallel()
	const unused = visitsTable + "/part-unused.parquet"
	lake := mem.New("lake")
	lake.SetClock(func() time.Time { return time.Now().AddDate(0, 0, -8) })
	if err := lake.Put(t.Context(), unused, []byte("x")); err != nil {
		t.Fatal(err)
	}
	lake.SetClock(time.Now)

	c := startEventCluster(t, lake, 2, "silver.vacuum.interval.ms", "50")
	c.assign(0, c.tableTask())
	c.assign(1, partitionTask(0, 0, 1))
	until(t, "the table has a checkpoint, and not the unused file", func() bool {
		c.send(1, pageView)
		return len(c.objects(visitsTable+"/_delta_log/_last_checkpoint")) == 1 && len(c.objects(unused)) == 0
	})
	c.awaitOnce(c.sent, visitsTable)
}

func TestWithoutBronzeNodesRaceForColumns(t *testing.T) {
	t.Parallel()
	c := startEventCluster(t, mem.New("lake"), 3)
	c.run()

	const rounds = 8
	for round := range rounds {
		c.send(10, func(_ int, partition int32) string {
			value := []string{"5", "true", "5"}[partition]
			return fmt.Sprintf(`"own%d_%d":1,"race%[1]d":%[3]s,"size":%[4]s`, round, partition, value, []string{"1", "1.5"}[round/5])
		})
		time.Sleep(30 * time.Millisecond) // most rounds meet the commits of the previous one
	}
	c.awaitOnce(c.sent, visitsTable)

	rescued := c.column(visitsTable, "_rescued_data")
	for round := range rounds {
		name := fmt.Sprint("race", round)
		stored := c.present(visitsTable, name)
		for _, v := range rescued {
			stored += strings.Count(v.Str, `"`+name+`"`)
		}
		if own := c.present(visitsTable, fmt.Sprintf("own%d_2", round)); stored != 30 || own != 10 {
			t.Errorf("round %d has %d of 30 and %d of 10 values", round, stored, own)
		}
	}

	columns := newestOf(t, c.lake, visitsTable).Schema()
	if size := columns.Fields[columns.Index("size")]; size.Type.Kind != schema.Double || c.present(visitsTable, "size") != c.sent {
		t.Errorf("size is %s and has %d of %d values", size.Type, c.present(visitsTable, "size"), c.sent)
	}
}

// Two nodes that both believe to own the partitions store each record once (D2).
func TestWithoutBronzeTwoOwnersStoreEachRecordOnce(t *testing.T) {
	t.Parallel()
	for name, test := range layouts(t) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startUnevenCluster(t, mem.New("lake"), 2, test.settings...)
			c.assign(0, partitionTask(0, 0, 1, 2), c.tableTask())
			c.assign(1, partitionTask(0, 0, 1, 2))
			for range 40 {
				c.send(2, ofThreeKinds)
				time.Sleep(10 * time.Millisecond)
			}

			c.awaitOnce(c.sent, test.tables...)
			until(t, "the owner follows all tables", func() bool { return len(c.nodes[0].rt.Stats().Tables) == len(test.tables) })
			c.stop()
			c.awaitOnce(c.sent, test.tables...)
		})
	}
}

func TestWithoutBronzeBadRecordsBecomeDeadLetters(t *testing.T) {
	t.Parallel()
	c := startEventCluster(t, mem.New("lake"), 1, "errors.tolerance", "all", "silver.partition.by", "page", "schema.evolution.type", "reject")
	c.b.Put(broker.Rec(topic, 0, "", "{broken")) // there is no table yet that could store its offset
	c.run()
	until(t, "the first letter", func() bool { return len(c.column(deadletter.Path, "offset")) == 1 })

	c.run()
	c.send(5, pageView)
	c.awaitOnce(5, visitsTable)
	c.b.Put(broker.Rec(topic, 0, "", `{"id":"text","page":"/"}`), broker.Rec(topic, 0, "", "{broken"))
	c.awaitOffset(8)
	if letters := c.column(deadletter.Path, "offset"); len(letters) != 3 {
		t.Errorf("the dead letters have the offsets %v", letters)
	}
}

func TestWithoutBronzeAndBackNothingIsLostOrDoubled(t *testing.T) {
	t.Parallel()
	for name, test := range layouts(t) {
		t.Run(name, func(t *testing.T) { switchBronzeOffAndOn(t, test.settings, test.tables) })
	}
}

func switchBronzeOffAndOn(t *testing.T, settings, tables []string) {
	t.Parallel()
	c := startUnevenCluster(t, mem.New("lake"), 2, append([]string{"bronze.enabled", "true"}, settings...)...)
	c.run()
	c.send(10, ofThreeKinds)
	c.awaitOnce(c.sent, tables...)
	first := slices.Collect(newestOf(t, c.lake, tables[0]).Files())[0].Path

	// Bronze gets records that silver lacks, and that Kafka then deletes.
	c.assign(0, c.partitionsOf(0))
	until(t, "the table task has ended", func() bool { return len(c.nodes[0].rt.Stats().Tables) == 0 })
	c.send(10, ofThreeKinds)
	until(t, "bronze has the records", func() bool { return c.nodes[0].rows() == 20*perRound })
	c.deleteRecords(20)

	c.configure("bronze.enabled", "false")
	c.assign(0, c.partitionsOf(0))
	c.assign(1, c.partitionsOf(1))
	until(t, "the partitions wait", func() bool { return strings.Contains(c.traces(), "waiting until silver has merged") })
	c.run()
	c.send(10, ofThreeKinds)
	c.awaitOnce(c.sent, tables...)
	if _, kept := newestOf(t, c.lake, tables[0]).File(first); !kept || c.nodes[0].rows() != 20*perRound {
		t.Errorf("silver has kept its first file: %t; bronze has %d rows", kept, c.nodes[0].rows())
	}

	c.awaitOffsets(30)
	c.stop()
	c.deleteRecords(30)
	c.configure("bronze.enabled", "true")
	c.run()
	c.send(10, ofThreeKinds)
	c.awaitOnce(c.sent, tables...)
	if rows := c.nodes[0].rows(); rows != 30*perRound {
		t.Errorf("bronze has %d rows", rows)
	}
}

func TestWithoutBronzeRecordsWaitForATableThatContradictsTheSettings(t *testing.T) {
	t.Parallel()
	c := startUnevenCluster(t, mem.New("lake"), 1)
	c.run()
	c.send(3, pageView)
	c.awaitOnce(3*perRound, visitsTable)

	c.stop()
	c.configure("silver.partition.by", "page")
	c.run()
	c.send(3, pageView)
	until(t, "the partition waits", func() bool {
		return strings.Contains(c.nodes[0].c.status(partitionTask(0).ID).Trace, "waiting for a table rebuild: "+visitsTable+" is not partitioned")
	})
	c.send(2, pageView)
	until(t, "the lag shows the records that wait", func() bool {
		topics := c.nodes[0].rt.Stats().Topics
		return len(topics) == 1 && topics[0].Lag == 5*perRound
	})
	c.awaitOnce(3*perRound, visitsTable)

	c.configure("silver.partition.by", "")
	c.run()
	c.awaitOnce(8*perRound, visitsTable)
}

func TestWithoutBronzeAMisspeltMaskHasANotice(t *testing.T) {
	t.Parallel()
	c := startEventCluster(t, mem.New("lake"), 1, "silver.columns.exclude", "pgae")
	c.assign(0, partitionTask(0, 0))
	c.send(1, pageView)
	until(t, "the notice", func() bool { return len(c.nodes[0].notices.Keys("column-unknown")) == 1 })
}

func TestWithoutBronzeSeveralTopicsShareATable(t *testing.T) {
	t.Parallel()
	const other = "other"
	c := startEventCluster(t, mem.New("lake"), 2, "topics", topic+","+other, "silver.path", visitsTable)
	c.b.Topic(other, 1)
	second, table := partitionTask(0, 0), tableTask()
	second.ID.Topic, table.Topics = other, []string{other, topic}
	c.assign(0, partitionTask(0, 0, 1), table)
	c.assign(1, second)

	for range 4 {
		c.send(5, pageView)
		for range 5 {
			c.b.Put(broker.Rec(other, 0, "", fmt.Sprintf(`{"id":%d,"from":"app"}`, c.sent)))
			c.sent++
		}
		c.awaitOnce(c.sent, visitsTable)
	}
}

// Some writes fail, and others succeed without an answer (D3). With several tables, that also ends commits between two of them.
func TestWithoutBronzeFailingWritesLoseAndDoubleNothing(t *testing.T) {
	t.Parallel()
	for name, test := range layouts(t) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var writes atomic.Int64
			lake := storetest.Wrap(mem.New("lake")).Around(storetest.Write, func(_ context.Context, _ storetest.Request, do func() error) error {
				switch writes.Add(1) % 17 {
				case 5:
					return errors.New("the store is busy")
				case 11:
					return errors.Join(do(), objstore.ErrUnknownOutcome)
				}
				return do()
			})

			c := startUnevenCluster(t, lake, 2, test.settings...)
			for range 5 {
				c.run()
				c.send(4, ofThreeKinds)
				c.awaitOnce(c.sent, test.tables...)
				c.send(4, ofThreeKinds)
			}
			c.awaitOnce(c.sent, test.tables...)
		})
	}
}

func TestWithoutBronzeACommitTakesTwoWrites(t *testing.T) {
	t.Parallel()
	lake := storetest.Wrap(mem.New("lake"))
	c := startEventCluster(t, lake, 1)
	c.assign(0, partitionTask(0, 0))
	commit := func() {
		c.send(20, pageView)
		c.awaitOnce(c.sent, visitsTable)
	}

	commit()
	commit()

	lake.TakeRequests()
	before := newestOf(t, lake, visitsTable).Version
	for range 10 {
		commit()
	}
	c.stop()
	if commits := newestOf(t, lake, visitsTable).Version - before; int64(lake.Count(storetest.Write)) != 2*commits {
		t.Errorf("%d commits have taken %v", commits, lake.Requests(storetest.Write))
	}
}

func TestBronzeIsNotLeftUntilItsTableCanTakeAllEvents(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		before   []string
		unmerged int
	}{
		"it has dropped repeats":                 {before: []string{"silver.keys", "page"}},
		"it is behind, and has other partitions": {before: []string{"silver.partition.by", "page"}, unmerged: 1},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c := startUnevenCluster(t, mem.New("lake"), 1, append(test.before, "bronze.enabled", "true")...)
			c.run()
			c.send(1, pageView)
			c.awaitOnce(c.sent, visitsTable)

			c.stop()
			c.assign(0, c.partitionsOf(0))
			c.send(test.unmerged, pageView)
			c.awaitOffset(int64(1 + test.unmerged))

			c.configure(test.before[0], "", "bronze.enabled", "false")
			c.assign(0, c.partitionsOf(0))
			until(t, "the partitions wait", func() bool { return strings.Contains(c.traces(), "set bronze.enabled=true, rebuild the table") })
		})
	}
}

func TestWithoutBronzeTheOwnerFollowsTheTablesOfEachTopic(t *testing.T) {
	t.Parallel()
	topics := []string{"first", topic, "third"}
	c := startEventCluster(t, mem.New("lake"), 1, append(layouts(t)["routed"].settings, "topics", strings.Join(topics, ","))...)
	c.b.Topic("first", 1)
	c.b.Topic("third", 1)

	tasks := []cluster.Task{c.tableTask()}
	tasks[0].Topics = topics
	for _, name := range topics {
		task := partitionTask(0, 0)
		task.ID.Topic = name
		tasks = append(tasks, task)
	}
	c.assign(0, tasks...)

	// Only one topic has news at a time.
	for i, name := range slices.Concat(topics, topics) {
		c.b.Put(broker.Rec(name, 0, "", "{"+ofThreeKinds(i, 0)+"}"))
		until(t, "the owner has counted the row of "+name, func() bool {
			var rows int64
			for _, table := range c.nodes[0].rt.Stats().Tables {
				rows += table.Rows
			}
			return rows == int64(i+1)
		})
	}
}
