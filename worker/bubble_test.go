package worker

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/tableio"
)

// The helpers in this file run nodes without a broker, so that they work in the simulated time of testing/synctest.

// readsRows reports whether the request reads a data file of a silver table.
func readsRows(r storetest.Request) bool {
	return !r.Changes() && strings.HasPrefix(r.Key, "silver/") && strings.HasSuffix(r.Key, ".parquet") && !strings.Contains(r.Key, "/_")
}

func anyRequest(storetest.Request) bool { return true }

// standbyCluster is a cluster that also names standbys, and knows the tasks of other nodes.
type standbyCluster struct {
	*testCluster
	testLease
	standbys []cluster.Standby
	others   []cluster.Assignment
	// suspension is how long the next call of Owned takes.
	suspension time.Duration
}

func (c *standbyCluster) Owned() ([]cluster.Connector, []cluster.Assignment, <-chan struct{}) {
	c.mu.Lock()
	suspension := c.suspension
	c.suspension = 0
	c.mu.Unlock()
	time.Sleep(suspension)
	return c.testCluster.Owned()
}

func (c *standbyCluster) Standbys() []cluster.Standby {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.standbys
}

func (c *standbyCluster) Assignments() []cluster.Assignment {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Concat(c.mine, c.others)
}

// simNode is a Runtime in simulated time. Its methods return when the node has done all that it can do without time passing.
type simNode struct {
	t       *testing.T
	rt      *Runtime
	c       *standbyCluster
	lake    *storetest.Bucket
	log     *lines
	dataDir string
	stop    func()
	memory  int64 // the limit for the next start
}

const simMemory = 1 << 30

func startSimNode(t *testing.T, lake objstore.Bucket, conns ...cluster.Connector) *simNode {
	n := &simNode{t: t, c: &standbyCluster{testCluster: newCluster()}, lake: storetest.Wrap(lake), dataDir: t.TempDir()}
	n.c.conns = conns
	n.memory = simMemory
	n.start()
	return n
}

// start starts a new process with the node's data directory.
func (n *simNode) start(changes ...func(*Options)) {
	n.log = &lines{}
	options := Options{
		Node:        "n1",
		Ownership:   n.c,
		Formats:     formats.Default(),
		DataDir:     n.dataDir,
		MemoryLimit: n.memory,
		OpenLake:    func(context.Context, string) (objstore.Bucket, error) { return n.lake, nil },
		Logger:      slog.New(slog.NewTextHandler(n.log, &slog.HandlerOptions{Level: slog.LevelDebug})),
	}

	for _, change := range changes {
		change(&options)
	}

	rt, err := New(options)
	if err != nil {
		n.t.Fatal(err)
	}

	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- rt.Run(ctx) }()
	n.rt = rt
	n.stop = sync.OnceFunc(func() {
		cancel()
		if err := <-ended; err != nil {
			n.t.Error(err)
		}
		wantNothingReserved(n.t, rt)
	})

	n.t.Cleanup(n.stop)
	synctest.Wait()
}

func (n *simNode) change(f func()) {
	n.c.set(f)
	synctest.Wait()
}

func (n *simNode) configure(conns ...cluster.Connector) { n.change(func() { n.c.conns = conns }) }

func (n *simNode) own(epoch uint64, tasks ...cluster.Task) {
	n.change(func() { n.c.mine = own(epoch, tasks...) })
}

func (n *simNode) follow(standbys ...cluster.Standby) { n.change(func() { n.c.standbys = standbys }) }

// pass lets simulated time pass.
func pass(d time.Duration) {
	time.Sleep(d)
	synctest.Wait()
}

// passUntil lets simulated time pass until a condition holds.
func passUntil(t *testing.T, what string, holds func() bool) {
	t.Helper()
	synctest.Wait()
	for deadline := time.Now().Add(15 * time.Minute); !holds(); pass(250 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatalf("timed out waiting for: %s", what)
		}
	}
}

// count returns the number of times that a text occurs in the log.
func (l *lines) count(text string) int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Count(l.b.String(), text)
}

// appendToBronze commits records to the bronze table of the topic, as the owner of its only partition would.
func appendToBronze(t *testing.T, lake objstore.Bucket, records ...*kgo.Record) {
	t.Helper()
	appendInFormat(t, lake, "debezium", records...)
}

// appendInFormat is appendToBronze for any format. The timestamp of a record is its offset.
func appendInFormat(t *testing.T, lake objstore.Bucket, format string, records ...*kgo.Record) {
	t.Helper()
	tables := tableio.NewTables(nil)
	appender := bronze.New(bronze.Options{
		Connector:  "c",
		Topic:      topic,
		Interval:   time.Hour,
		MaxBytes:   1 << 30,
		Bucket:     lake,
		Path:       "bronze/" + topic,
		Tables:     tables,
		NewDecoder: func() (connectors.Decoder, error) { return formats.Default().New(format, cdc.Options{}) },
	})

	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer cancel()

	running.Go(func() { _ = appender.Run(ctx) }) // Leave returns its error
	part, err := appender.Join(ctx, 0, 1)
	if err != nil {
		t.Fatal(err)
	}

	part.Begin(0)
	batch := kafka.Batch{Next: part.Next()}
	for _, r := range records {
		record := connectors.Record{Topic: topic, Offset: batch.Next, TimestampMs: batch.Next, Key: r.Key, Value: r.Value}
		batch.Records = append(batch.Records, record)
		batch.Next++
	}

	if err := errors.Join(part.Add(ctx, batch), part.Leave(ctx)); err != nil {
		t.Fatal(err)
	}
}

// inserts returns events that insert the ids from first to last into a table of the source.
func inserts(table string, first, last int) (records []*kgo.Record) {
	for id := first; id <= last; id++ {
		records = append(records, routed(table, 'c', id, 1000+id))
	}
	return records
}

// awaitRows lets time pass until a table has a number of rows.
func awaitRows(t *testing.T, lake objstore.Bucket, path string, rows int64) {
	t.Helper()
	w := world{t: t, lake: lake}
	passUntil(t, "the rows of "+path, func() bool { return w.tableRows(path) == rows })
}
