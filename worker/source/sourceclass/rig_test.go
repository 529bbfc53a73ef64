package sourceclass

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/worker/class"
)

// The host of the database comes from a reference, so nothing that a user sees may contain its value.
const (
	hostReference = "${env:SHOP_HOST}"
	secretHost    = "hidden.example"
)

var errNoRoute = errors.New("no route to " + secretHost)

// props returns the configuration of a connector. Each of more is KEY=VALUE.
func props(name, class string, more ...string) map[string]string {
	out := map[string]string{"name": name, "connector.class": class, "topic.prefix": name}
	if class == config.MongoSourceClass {
		out["mongodb.connection.string"] = "mongodb://mongo.example"
	} else {
		out["database.hostname"] = "db.example"
		out["database.user"] = "sluice"
	}

	if class == config.PostgresSourceClass {
		out["database.dbname"] = "shop"
	}
	for _, pair := range more {
		key, value, _ := strings.Cut(pair, "=")
		out[key] = value
	}
	return out
}

func mustParse(t *testing.T, props map[string]string) *connector {
	t.Helper()
	secrets := config.Secrets{Lookup: func(string) (string, bool) { return secretHost, true }}
	c, err := parse(cluster.Connector{Name: props["name"], Config: props}, config.Defaults{Secrets: secrets})
	must(t, err)
	return c.(*connector)
}

// shop returns a source of PostgreSQL with the name and the topic prefix shop.
func shop(t *testing.T, more ...string) *connector {
	t.Helper()
	return mustParse(t, props("shop", config.PostgresSourceClass, append(more, "database.hostname="+hostReference)...))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// expect compares two values by their text.
func expect(t *testing.T, what string, got, want any) {
	t.Helper()
	if fmt.Sprintf("%+v", got) != fmt.Sprintf("%+v", want) {
		t.Errorf("%s: got %+v, want %+v", what, got, want)
	}
}

func expectError(t *testing.T, err, kind error, text string) {
	t.Helper()
	if !errors.Is(err, kind) || !strings.Contains(err.Error(), text) {
		t.Errorf("got the error %v, want %v with %q", err, kind, text)
	}
}

// expectHidden checks that a text has the reference in place of the host.
func expectHidden(t *testing.T, what string, got any) {
	t.Helper()
	if text := fmt.Sprintf("%+v", got); strings.Contains(text, secretHost) || !strings.Contains(text, hostReference) {
		t.Errorf("%s does not have the reference in place of its value: %s", what, text)
	}
}

func await(t *testing.T, what string, done func() bool) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); !done(); time.Sleep(2 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("timed out waiting for ", what)
		}
	}
}

// fakeDB is a database whose tables are empty, and whose log has what a test adds to it.
type fakeDB struct {
	capture.Database

	mu        sync.Mutex
	entries   []capture.Entry
	findings  []capture.Finding
	retention capture.Retention
	log       []capture.Event
	errs      map[string]error // by the name of the call
	options   *capture.Options // of the last connection
	measured  capture.Position
	open      int
}

// newFakeDB makes a database the one that all connectors of a kind reach during a test.
func newFakeDB(t *testing.T, kind config.DatabaseKind, tables ...string) *fakeDB {
	d := &fakeDB{errs: map[string]error{}}
	for _, name := range tables {
		d.entries = append(d.entries, capture.Entry{ID: capture.TableID{Schema: "public", Name: name}, Key: []string{"id"}})
	}

	usual := openers[kind]
	openers[kind] = d.connect
	t.Cleanup(func() {
		openers[kind] = usual
		expect(t, "the connections that are not closed", d.open, 0)
	})
	return d
}

func (d *fakeDB) do(f func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	f()
}

func (d *fakeDB) connect(_ context.Context, o *capture.Options) (capture.Database, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if err := d.errs["connect"]; err != nil {
		return nil, err
	}
	d.options = o
	d.open++
	return d, nil
}

var logStart = capture.Position{Commit: 10, Text: "0/A"}

func (d *fakeDB) Close()                   { d.do(func() { d.open-- }) }
func (d *fakeDB) Dialect() capture.Dialect { return capture.Dialect{Connector: "postgresql"} }
func (d *fakeDB) Check(context.Context) ([]capture.Finding, error) {
	return slices.Clone(d.findings), nil
}
func (d *fakeDB) Publish(context.Context, []capture.TableID) error { return nil }
func (d *fakeDB) Attach(context.Context) (capture.Position, error) { return logStart, nil }
func (d *fakeDB) Drop(context.Context) ([]string, error) {
	return []string{"The slot is dropped."}, nil
}

func (d *fakeDB) Tables(context.Context) ([]capture.Entry, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	return slices.Clone(d.entries), d.errs["tables"]
}

func (d *fakeDB) End(context.Context) (uint64, error) { return 0, nil }

func (d *fakeDB) Retained(_ context.Context, at capture.Position) (capture.Retention, error) {
	d.do(func() { d.measured = at })
	return d.retention, nil
}

func (d *fakeDB) FromDebezium(context.Context, map[string]any) (capture.Position, error) {
	return capture.Position{Commit: 7, Text: "0/7"}, nil
}

func (d *fakeDB) Open(_ context.Context, from capture.Position, _ map[capture.TableID][]string) (capture.Log, error) {
	if from.Commit < logStart.Commit {
		return nil, &capture.GapError{Text: "the log of " + secretHost + " starts later"}
	}
	return fakeLog{db: d}, nil
}

func (d *fakeDB) Cut(context.Context, []capture.TableID, int, time.Duration) (capture.Cut, error) {
	return emptyCut{}, nil
}

type fakeLog struct {
	capture.Log
	db *fakeDB
}

func (fakeLog) Position() capture.Position { return logStart }
func (fakeLog) Renumbered() bool           { return false }
func (fakeLog) Expect(uint64)              {}
func (fakeLog) Confirm(capture.Position)   {}
func (fakeLog) Close()                     {}

func (l fakeLog) Next(context.Context) (*capture.Event, error) {
	time.Sleep(2 * time.Millisecond)
	l.db.mu.Lock()
	defer l.db.mu.Unlock()
	if len(l.db.log) == 0 {
		return &capture.Event{}, nil
	}
	ev := l.db.log[0]
	l.db.log = l.db.log[1:]
	return &ev, nil
}

type emptyCut struct{}

func (emptyCut) Commit() uint64 { return logStart.Commit }
func (emptyCut) Close()         {}

func (emptyCut) Scan(_ context.Context, _ int, id capture.TableID, _ string) (capture.Scan, error) {
	return emptyScan{table: tableOf(id.Name)}, nil
}

func tableOf(name string) *capture.Table {
	return &capture.Table{
		ID:      capture.TableID{Schema: "public", Name: name},
		Columns: []capture.Column{{Name: "id", Type: capture.Int32}},
		Key:     []int{0},
	}
}

type emptyScan struct {
	capture.Scan
	table *capture.Table
}

func (s emptyScan) Table() *capture.Table                          { return s.table }
func (emptyScan) Origin() capture.Origin                           { return capture.Origin{} }
func (emptyScan) Next(context.Context, int) (capture.Range, error) { return nil, nil }

// fakeNode is the node on which a connector runs.
type fakeNode struct {
	class.Host
	class.Status
	client     *kafka.Client
	kafkaErr   error
	decoderErr error
	lake       func(ctx context.Context, url string) (objstore.Bucket, error)
	notices    notice.List

	mu        sync.Mutex
	overrides map[string]string
	borrowed  int // clients of Kafka
	service   class.Service
	measure   func(*cluster.TaskFigures)
	reported  []string // failures, and what the task waits for
}

func newFakeNode(t *testing.T) *fakeNode {
	client, err := kafka.Dial(t.Context(), kafka.Properties{"bootstrap.servers": broker.Start(t).Servers(), "fetch.max.wait.ms": "5"},
		kafka.Options{})
	must(t, err)
	t.Cleanup(client.Close)
	return &fakeNode{client: client, lake: func(context.Context, string) (objstore.Bucket, error) { return mem.New("lake"), nil }}
}

func (n *fakeNode) do(f func()) {
	n.mu.Lock()
	defer n.mu.Unlock()
	f()
}

// node returns what a connector may use outside of its task.
func (n *fakeNode) node() class.Node {
	return class.Node{Kafka: func(ctx context.Context, overrides map[string]string) (*kafka.Client, error) {
		client, _, err := n.Kafka(ctx, overrides)
		return client, err
	}}
}

func (n *fakeNode) Kafka(_ context.Context, overrides map[string]string) (*kafka.Client, func(), error) {
	if n.kafkaErr != nil {
		return nil, nil, n.kafkaErr
	}
	n.do(func() {
		n.overrides = overrides
		n.borrowed++
	})
	return n.client, func() { n.do(func() { n.borrowed-- }) }, nil
}

func (n *fakeNode) Serve(s class.Service) func() {
	n.do(func() { n.service = s })
	return func() { n.do(func() { n.service = nil }) }
}

func (n *fakeNode) Lake(ctx context.Context, url string) (objstore.Bucket, error) {
	return n.lake(ctx, url)
}
func (n *fakeNode) Decoder(*config.Sink) (connectors.Decoder, error) { return nil, n.decoderErr }

func (n *fakeNode) Doing(string)                         {}
func (n *fakeNode) Done(time.Duration)                   {}
func (n *fakeNode) Moved()                               {}
func (n *fakeNode) Worked(int64)                         {}
func (n *fakeNode) Fail(reason string)                   { n.do(func() { n.reported = append(n.reported, reason) }) }
func (n *fakeNode) Waiting(reason string)                { n.Fail(reason) }
func (n *fakeNode) Measure(f func(*cluster.TaskFigures)) { n.do(func() { n.measure = f }) }

func (n *fakeNode) task() *class.Task {
	return &class.Task{
		Status:     n,
		Host:       n,
		Notices:    &n.notices,
		Log:        slog.New(slog.DiscardHandler),
		DataDir:    "data",
		Connectors: func() []cluster.Connector { return nil },
	}
}

// runningTask is the task of a connector, as its callers see it.
type runningTask struct {
	class.Service
	t    *testing.T
	stop func() error
}

// start runs the task of a connector until it is stopped or the test ends.
func (n *fakeNode) start(t *testing.T, c *connector) *runningTask {
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- c.Run(ctx, n.task()) }()
	task := &runningTask{
		t: t,
		stop: sync.OnceValue(func() error {
			cancel()
			return <-done
		}),
	}

	t.Cleanup(func() { _ = task.stop() })
	await(t, "the service", func() bool {
		n.do(func() { task.Service = n.service })
		return task.Service != nil
	})
	return task
}

func (r *runningTask) ask(q class.Request, others ...cluster.Connector) (any, error) {
	q.Connector = "shop"
	return r.Answer(r.t.Context(), q, others)
}

func (r *runningTask) status() capture.Status {
	r.t.Helper()
	st, err := r.ask(class.Request{Op: "status"})
	must(r.t, err)
	return st.(capture.Status)
}

func (r *runningTask) awaitStreaming() {
	r.t.Helper()
	await(r.t, "the end of the copies", func() bool { return r.status().Phase == "streaming" })
}

func (d *fakeDB) Inventory() capture.Inventory {
	var inventory capture.Inventory
	d.do(func() {
		for _, e := range d.entries {
			inventory.Tables = append(inventory.Tables, e.ID)
		}
	})
	return inventory
}
