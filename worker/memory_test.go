package worker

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
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/sys/memshare"
	"sluice.io/sluice/worker/sink/sinktask"
)

// closedTables returns the paths of the tables that have no key index in memory, and the memory of the others.
func closedTables(rt *Runtime) (closed []string, indexBytes int64) {
	for _, table := range rt.Stats().Tables {
		indexBytes += table.IndexBytes
		if table.Closes > 0 && table.IndexBytes == 0 {
			closed = append(closed, table.Table)
		}
	}
	slices.Sort(closed)
	return closed, indexBytes
}

func (n *idleNode) awaitClosed() {
	n.t.Helper()
	n.within(sinktask.CloseAfter+time.Minute, "the table is closed", func() bool {
		pass(5 * time.Second)
		closed, _ := closedTables(n.rt)
		return slices.Contains(closed, ordersTable)
	})
}

func TestAnIdleTableIsClosedUntilItIsNeeded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := startIdleNode(t, 1)
		pass(3 * time.Minute) // the first vacuum
		n.lake.TakeRequests()
		pass(time.Minute)
		whileOpen := len(n.lake.TakeRequests())
		pass(30 * time.Second)
		n.lake.TakeRequests()
		pass(time.Minute)
		if closed, _ := closedTables(n.rt); len(closed) != 1 {
			t.Fatal("the idle table is open")
		}
		if whileClosing := len(n.lake.TakeRequests()); whileClosing > whileOpen {
			t.Errorf("%d requests in the minute in which it was closed, and %d before", whileClosing, whileOpen)
		}

		n.insert(2)
		n.within(time.Second, "a change is merged", n.hasRows(2))

		n.awaitClosed()
		place, err := n.rt.Find(t.Context(), n.lake.URL(), ordersTable, []connectors.Value{connectors.Int(schema.Long, 2)})
		if err != nil || place.File == "" {
			t.Errorf("a lookup in a closed table returns %+v: %v", place, err)
		}

		n.awaitClosed()
		n.lake.Before(storetest.Any, func(_ context.Context, r storetest.Request) error {
			if readsRows(r) {
				return errors.New("the lake is down")
			}
			return nil
		})

		n.insert(1)
		n.insert(3)
		n.within(5*time.Second, "opening fails", func() bool { return n.traces("the lake is down") == 1 })
		n.lake.Unhook()
		n.within(15*time.Second, "the changes are merged", n.hasRows(3))
	})
}

// startSmallNode returns a node with a task for many tables, whose indexes may take 256 KiB together. That is half of their share, since
// the open tables take the rest.
func startSmallNode(t *testing.T, properties ...string) *simNode {
	task := tableTask()
	task.ID.Table = "silver/${table}"
	n := startSimNode(t, mem.New("lake"), sinkEverySecond(append(properties, "silver.path", task.ID.Table)...))
	n.stop()
	n.memory = 2 << 20
	n.start()
	n.own(1, task)
	return n
}

func (n *simNode) fill(table string, rows int) {
	n.t.Helper()
	appendToBronze(n.t, n.lake.Bucket, inserts(table, 1, rows)...)
	awaitRows(n.t, n.lake.Bucket, "silver/"+table, int64(rows))
}

func TestTheTablesThatWereIdleLongestAreClosedFirst(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := startSmallNode(t)
		for _, table := range []string{"b", "a", "c"} {
			n.fill(table, 1550)
			pass(3 * time.Second)
		}

		pass(sinktask.CloseSoonAfter)
		if closed, _ := closedTables(n.rt); len(closed) > 0 {
			t.Fatalf("%v are closed although all indexes fit", closed)
		}
		n.fill("d", 1550)
		pass(2 * time.Second)
		if closed, used := closedTables(n.rt); !slices.Equal(closed, []string{"silver/b"}) {
			t.Errorf("%v are closed and the others take %d bytes, want the oldest closed", closed, used)
		}
	})
}

func TestBusyTablesShareOneBudget(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := startSmallNode(t)
		for i := range 5 {
			n.fill(fmt.Sprint("t", i), 3000)
		}
		pass(2 * time.Second)
		if closed, used := closedTables(n.rt); len(closed) > 0 || used > memshare.Indexes.Of(n.memory)/2 {
			t.Errorf("the indexes take %d bytes, and %v are closed", used, closed)
		}
	})
}

func TestANodeReportsThatItExceedsItsMemory(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var noticeReporter notice.List
		c := newCluster()
		c.conns = []cluster.Connector{sinkEverySecond()}
		c.mine = own(1, tableTask())
		began := time.Now()
		notices := func(string, uint64) notice.Reporter { return &noticeReporter }
		w := &memoryWatch{o: &Options{Node: "a", Ownership: c, MemoryLimit: 256 << 20, Notices: notices}}
		w.held = func() int64 {
			if at := time.Since(began); at <= 3*memoryCheckEvery || (at > time.Minute && at < 2*time.Minute) {
				return 300 << 20
			}
			return 200 << 20
		}

		go w.run(t.Context())
		pass(30 * time.Second)
		if len(noticeReporter.All()) > 0 {
			t.Errorf("a short peak raises %+v", noticeReporter.All())
		}

		pass(time.Minute)
		if all := noticeReporter.All(); len(all) != 1 || !strings.Contains(all[0].Text, "memory.limit of 256 MiB") {
			t.Errorf("above the limit the notices are %+v", all)
		}
		pass(2 * time.Minute)
		if len(noticeReporter.All()) > 0 {
			t.Errorf("within the limit the notices are %+v", noticeReporter.All())
		}
	})
}
