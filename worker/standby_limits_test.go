package worker

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/sink/sinktask"
)

// standbysOf returns a connector with a table for each of n topics, and standbys for these tables in the order of their tasks.
func standbysOf(n int) (cluster.Connector, []cluster.Standby) {
	var standbys []cluster.Standby
	var topics []string
	for i := range n {
		name := fmt.Sprintf("t%02d", i)
		id := cluster.TaskID{Connector: "many", Kind: cluster.TableTask, Table: "silver/" + name}
		standbys = append(standbys, cluster.Standby{Task: cluster.Task{ID: id, Topics: []string{name}}})
		topics = append(topics, name)
	}
	return connector("many", "topics", strings.Join(topics, ",")), standbys
}

func TestOnlySomeFollowersBuildAtOnce(t *testing.T) {
	withPair(t, func(t *testing.T, p *pair) {
		many, standbys := standbysOf(sinktask.WarmAtOnce + 3)
		standbys = slices.Insert(standbys, 0, cluster.Standby{Task: p.task})
		p.follower.configure(sinkEverySecond(), many)
		p.standBy()
		isNew := func(r storetest.Request) bool { return !strings.HasPrefix(r.Key, ordersTable) }
		release := p.follower.lake.Block(isNew)
		p.follower.follow(standbys...)
		p.follower.lake.TakeRequests()
		pass(time.Minute)
		if len(p.follower.lake.TakeRequests()) == 0 {
			t.Error("a follower that is warm waits for those that build")
		}

		building := 0
		for _, s := range standbys[1:] {
			if p.follower.rt.sinks.IndexIsBusy(s.Task.ID) {
				building++
			}
		}

		if building != sinktask.WarmAtOnce {
			t.Errorf("%d followers build at once, want %d", building, sinktask.WarmAtOnce)
		}

		release()
		pass(time.Minute)
		var want []cluster.KeyIndex
		for _, s := range standbys {
			want = append(want, cluster.KeyIndex{Task: s.Task.ID, Following: true, Ready: true, Percent: 100})
		}
		if got := p.follower.rt.KeyIndexes(); !slices.Equal(got, want) {
			t.Errorf("the node reports %+v, want %+v", got, want)
		}
	})
}

// Key indexes may use a quarter of the memory limit. Tables that the node owns come first, and followers share the rest.
func TestFollowersShareTheMemoryThatOwnersLeave(t *testing.T) {
	withPair(t, func(t *testing.T, p *pair) {
		const quarter = simMemory / 4
		n := p.owner
		many, standbys := standbysOf(20)
		n.configure(sinkEverySecond(), many)
		want := func(when string, bytes int64) {
			t.Helper()
			pass(2 * sinktask.UnwantedFor)
			if got := n.rt.sinks.StandbyMemory(); got != bytes {
				t.Errorf("%s each follower may use %d bytes, want %d", when, got, bytes)
			}
		}

		n.follow(standbys[0])
		owned := quarter - n.rt.sinks.StandbyMemory()
		if owned <= 0 || owned > 1<<20 {
			t.Fatalf("an owner of 100 rows takes %d bytes from the followers", owned)
		}

		n.follow(standbys[:2]...)
		want("with two followers", (quarter-owned)/2)
		n.follow(standbys...)
		want("with very many followers", (quarter-owned)/20)
		n.follow(standbys[:2]...)
		n.own(1)
		want("without owners", quarter/2)
	})
}

func TestIndexOfAFormerFollowerIsFreed(t *testing.T) {
	withPair(t, func(t *testing.T, p *pair) {
		p.standBy()
		x, giveBack, err := p.follower.rt.sinks.BorrowIndex(t.Context(), p.task.ID, "mem://lake", ordersTable)
		if err != nil || x.Bytes() == 0 {
			t.Fatalf("the follower has no index: %v", err)
		}

		giveBack()
		p.follower.follow()
		pass(2 * sinktask.Linger)
		if x.Bytes() > 0 {
			t.Errorf("the index still takes %d bytes", x.Bytes())
		}
	})
}

func TestFollowerKeepsOnDiskWhatExceedsItsMemory(t *testing.T) {
	withPair(t, func(t *testing.T, p *pair) {
		appendToBronze(t, p.lake, inserts("orders", 101, 5000)...)
		awaitRows(t, p.lake, ordersTable, 5000)
		p.follower.stop()
		p.follower.memory = 256 << 10
		p.follower.start()
		p.standBy()
		p.wantReport("with little memory", reportsReady)
		if !p.follower.log.has("key index built") || p.follower.log.has("key index built", `"in runs"=0`) {
			t.Error("the follower keeps the whole index in memory")
		}

		x, giveBack, err := p.follower.rt.sinks.BorrowIndex(t.Context(), p.task.ID, "mem://lake", ordersTable)
		expect.NoError(t, err)
		inMemory, onDisk := x.Bytes(), x.DiskBytes()
		giveBack()
		expect.Equal(t, onDisk > 0, true)
		expect.Equal(t, p.follower.rt.sinks.AllIndexBytes(), inMemory+onDisk, "what the row cache leaves free")
	})
}

// The life of a large index, in a task with two tables: it is built, left behind and freed. The next process finds its runs.
func TestLargeIndexOutlivesItsFollower(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const template, rows = "silver/${schema}/${table}", 100_000
		task := tableTask()
		task.ID.Table = template
		p := newPair(t, sinkEverySecond("silver.path", template), task)
		appendToBronze(t, p.lake, append(inserts("a", 1, 10), inserts("b", 1, rows)...)...)
		awaitRows(t, p.lake, "silver/public/b", rows)
		p.owner.own(2, task) // at its end a run writes to bronze which tables it has

		var mu sync.Mutex
		var reports []cluster.KeyIndex
		p.follower.lake.Before(storetest.Any, func(context.Context, storetest.Request) error {
			mu.Lock()
			defer mu.Unlock()
			reports = append(reports, p.report())
			return nil
		})

		p.follower.change(func() { p.follower.c.others = own(1, task, tableTask(), partitionTask(0, 0)) })
		p.standBy()
		p.follower.lake.Unhook()
		if last := reports[len(reports)-1]; last.Ready || last.Percent <= 50 || last.Percent >= 100 {
			t.Errorf("while it reads the second of two tables the node reports %+v", last)
		}
		pass(2 * time.Second)
		p.wantReport("after it has read both", reportsReady)

		p.follower.follow()
		pass(2 * sinktask.UnwantedFor)
		p.wantReport("with the index in memory", cluster.KeyIndex{})
		pass(2 * sinktask.Linger)
		p.wantNoReport("after it has freed the index")

		const more = 40_000 // Together they are enough for a run.
		appendToBronze(t, p.lake, inserts("b", rows+1, rows+more)...)
		awaitRows(t, p.lake, "silver/public/b", rows+more)
		pass(5 * time.Second) // The idle owner lists the run.
		p.follower.stop()
		p.follower.start()
		p.handOver()
		appendToBronze(t, p.lake, routed("b", 'd', 1, 1_000_000))
		awaitRows(t, p.lake, "silver/public/b", rows+more-1)
		pass(2 * time.Second)
		p.wantNoReport("as the owner")
		if !p.follower.log.has("key index built", "silver/public/b", `"keys read"=0`) {
			t.Error("the new owner has read keys although the table has runs")
		}
	})
}

func TestPlacementNeeds(t *testing.T) {
	t.Parallel()
	for words, want := range map[string]struct {
		together, billed bool
		standbys         int
	}{
		"LakehouseSink topics=" + topic:                                   {true, false, 0},
		"LakehouseSink silver.standby.replicas=2 topics=" + topic:         {true, false, 2},
		"LakehouseSink lake.url=s3://bucket/lake topics=" + topic:         {true, true, 0},
		"LakehouseSink silver.standby.replicas=several topics=" + topic:   {false, false, 0},
		"LakehouseGold lake.url=s3://bucket/lake gold.interval.ms=100000": {true, true, 0},
	} {
		cs, _ := connectorsOf(mem.New("lake"))
		needs := cs.Placement(configured("c", words))
		standbys := 0
		if needs.Standbys != nil {
			standbys = needs.Standbys(tableTask())
		}
		if needs.Together != want.together || needs.Billed != want.billed || standbys != want.standbys {
			t.Errorf("%s: %+v and %d standbys, want %+v", words, needs, standbys, want)
		}
		if needs.Recomputes != strings.HasPrefix(words, "LakehouseGold") {
			t.Errorf("%s: %+v, but exactly the gold tables recompute", words, needs)
		}
	}

	cs, _ := connectorsOf(mem.New("lake"))
	source := configured("c", "PostgresSource database.hostname=db database.user=app database.dbname=shop topic.prefix=shop")
	delete(source.Config, "lake.url")
	if !cs.Placement(source).Stays || cs.Placement(configured("c", "LakehouseSink topics="+topic)).Stays {
		t.Error("a source should stay on its node, and a sink need not")
	}
}
