package worker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/silver/checks/filecheck"
	"sluice.io/sluice/worker/source/pipe"
	"sluice.io/sluice/worker/task/idle"
)

// idleNode is a node in simulated time with the partition tasks and table tasks of many topics, which a direct source writes.
type idleNode struct {
	*testCluster
	t       *testing.T
	topics  []cluster.Topic
	lake    *storetest.Bucket
	notices notice.List
	source  *pipe.Writer
	hub     *pipe.Hub
	rt      *Runtime
}

func (n *idleNode) Topics(string) []cluster.Topic { return n.topics }

// startIdleNode returns a node whose tasks are idle. Only the table of topic has a row, and its tasks are the first two.
func startIdleNode(t *testing.T, tables int) *idleNode {
	n := &idleNode{testCluster: newCluster(), t: t, lake: storetest.Wrap(mem.New("lake"))}
	names := []string{topic}
	for i := 1; i < tables; i++ {
		names = append(names, fmt.Sprint("t", i))
	}

	conns := []cluster.Connector{sinkEverySecond("topics", strings.Join(names, ","))}
	n.conns = conns
	hub := pipe.New(pipe.Options{
		Connectors: func() []cluster.Connector { return conns },
		Broker:     func(bool) (string, error) { return "", nil },
	})

	n.source = hub.Writer(func(pipe.Target, time.Time) error { return nil })
	for _, name := range names {
		n.must(n.source.Open(name))
		n.topics = append(n.topics, cluster.Topic{Name: name, Partitions: 1})
		n.mine = append(n.mine, own(1,
			cluster.Task{ID: cluster.TaskID{Connector: "c", Kind: cluster.PartitionTask, Topic: name}, Partitions: []int32{0}},
			cluster.Task{ID: cluster.TaskID{Connector: "c", Kind: cluster.TableTask, Table: "silver/" + name}, Topics: []string{name}})...)
	}

	rt, err := New(Options{
		Node:            "n1",
		Ownership:       n,
		Formats:         formats.Default(),
		Direct:          hub,
		CheckFilesEvery: 10 * time.Second,
		StallAfter:      3 * time.Second,
		OpenLake:        func(context.Context, string) (objstore.Bucket, error) { return n.lake, nil },
		Notices:         func(string, uint64) notice.Reporter { return &n.notices },
	})

	n.must(err)
	n.hub, n.rt = hub, rt
	var running sync.WaitGroup
	running.Go(func() { _ = rt.Run(t.Context()) }) // its error is that of closing the lake
	t.Cleanup(running.Wait)
	n.insert(1)
	awaitRows(t, n.lake.Bucket, ordersTable, 1)
	n.settle()
	return n
}

func (n *idleNode) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

func (n *idleNode) insert(id int) {
	r := inserts("orders", id, id)[0]
	n.must(n.source.Add(n.t.Context(), topic, connectors.Record{Key: r.Key, Value: r.Value}))
}

// settle waits until the tasks are idle, and the table of topic has just had its turn.
func (n *idleNode) settle() {
	pass(idle.After + 5*time.Second)
	n.lake.TakeRequests()
	passUntil(n.t, "the table's turn", func() bool {
		return slices.ContainsFunc(n.lake.TakeRequests(), func(r storetest.Request) bool { return strings.HasPrefix(r.Key, ordersTable) })
	})
}

// within fails unless a condition holds within a time.
func (n *idleNode) within(limit time.Duration, what string, holds func() bool) {
	n.t.Helper()
	for began := time.Now(); !holds(); pass(100 * time.Millisecond) {
		if time.Since(began) > limit {
			n.t.Fatalf("not within %v: %s", limit, what)
		}
	}
}

func (n *idleNode) hasRows(rows int64) func() bool {
	w := world{t: n.t, lake: n.lake.Bucket}
	return func() bool { return w.tableRows(ordersTable) == rows }
}

// traces returns the number of tasks whose trace contains a text.
func (n *idleNode) traces(text string) (count int) {
	for _, a := range n.mine {
		if strings.Contains(n.status(a.Task.ID).Trace, text) {
			count++
		}
	}
	return count
}

func TestMoreIdleTablesSendNoMoreRequests(t *testing.T) {
	t.Parallel()
	requests := map[int]int{}
	for _, tables := range []int{10, 100} {
		synctest.Test(t, func(t *testing.T) {
			n := startIdleNode(t, tables)
			pass(20 * time.Second)
			requests[tables] = len(n.lake.TakeRequests())
			if stalled := n.traces(cluster.TraceStalled); stalled > 0 {
				t.Errorf("%d idle tasks are stalled", stalled)
			}
		})
	}

	if requests[100] == 0 || requests[100] > 2*requests[10] {
		t.Errorf("requests by number of tables: %v", requests)
	}
}

// With 100 tables, each has a turn every six seconds.
func TestIdleTablesMissNothing(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := startIdleNode(t, 100)
		n.insert(2)
		n.within(time.Second, "a change is merged", n.hasRows(2))

		n.settle()
		n.notices.Raise(deadletter.RetryNotice("c", ordersTable))
		n.within(time.Second, "a request is answered", func() bool { return len(n.notices.Keys(deadletter.KindRetry)) == 0 })

		n.settle()
		release := n.lake.Block(func(r storetest.Request) bool { return r.Changes() && strings.HasPrefix(r.Key, ordersTable) })
		n.insert(3)
		n.within(5*time.Second, "a merge that hangs is stalled", func() bool { return n.traces(cluster.TraceStalled) == 1 })
		release()

		n.settle()
		n.lake.Fail(storetest.Any, "", errors.New("the lake is down"))
		n.within(2*time.Second, "the tables report an outage", func() bool { return n.traces("the lake is down") >= 99 })
		n.lake.Unhook()

		n.settle()
		for file, err := range n.lake.Bucket.List(t.Context(), ordersTable+"/", "") {
			n.must(err)
			if readsRows(storetest.Request{Op: storetest.Get, Key: file.Key}) {
				n.must(n.lake.Delete(t.Context(), file.Key))
			}
		}
		n.within(20*time.Second, "a lost file is found", func() bool { return len(n.notices.Keys(filecheck.KindMissing)) == 1 })
	})
}

func TestAnIdleTablePollsWhenItsPartitionMovesAway(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := startIdleNode(t, 100)
		n.set(func() { n.mine = n.mine[1:] })
		pass(time.Second)
		for id := 2; id <= 4; id++ {
			appendToBronze(t, n.lake.Bucket, inserts("orders", id, id)...)
			n.within(time.Second, "the commit of another node is merged", n.hasRows(int64(id)))
			n.settle()
		}
	})
}
