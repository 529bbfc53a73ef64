package source

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/worker/task/lease"
	"sluice.io/sluice/worker/task/watchdog"
)

// tb is what testing.T and rapid.T share.
type tb interface {
	Helper()
	Errorf(format string, args ...any)
	Fatalf(format string, args ...any)
	Cleanup(func())
}

// rig is a simulated database with the owners of its source.
type rig struct {
	*world
	t       tb
	db      *simDB
	kafka   *simKafka
	lake    objstore.Bucket // that of the sinks; it may be nil
	real    *kafka.Client   // replaces kafka if it is not nil
	pace    pace
	options capture.Options
	topics  kafka.TopicSpec
	notices notice.List
	watch   watchLog
	// observed, if it is not nil, gets what the source reports to the observers.
	observed *watchdog.Watch
	owner    *owner
	sinks    []*config.Sink
	// unreadable is the result of Config.UnreadableSinks, and lakeReads counts the calls of Config.OpenLake.
	unreadable []string
	mayHold    bool
	mayPatch   bool
	lakeReads  atomic.Int64
	// lakeDown makes those calls fail.
	lakeDown atomic.Bool

	// limit replaces the default timeout in simulated time.
	limit time.Duration

	// incomplete means that the test makes the topics differ from the tables on purpose.
	incomplete bool
	// mayWithhold allows a topic to lack the first changes of its table. Until the second poll after a rename, the source leaves out those
	// of unknown tables, which might show hidden values.
	mayWithhold     bool
	storedPositions map[capture.Position]bool
	violation       string
	// unverified turns background verification off, as it is by default in a cluster.
	unverified bool
}

// simulate runs a test on a simulated clock, with a simulated broker and the intervals of production.
func simulate(t *testing.T, test func(*rig)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { test(newRig(t, 1)) })
}

// simulateCase is simulate for a subtest.
func simulateCase(t *testing.T, name string, test func(*rig)) {
	t.Helper()
	t.Run(name, func(t *testing.T) { simulate(t, test) })
}

func newRig(t tb, seed uint64) *rig {
	w := newWorld()
	r := &rig{
		world:           w,
		t:               t,
		db:              newSimDB(w, seed),
		kafka:           newSimKafka(w, seed),
		pace:            usualPace,
		topics:          kafka.TopicSpec{Partitions: 2},
		storedPositions: map[capture.Position]bool{},
	}

	r.options = capture.Options{
		Name:               "shop",
		TopicPrefix:        "db",
		Database:           "db",
		Tombstones:         true,
		SnapshotMode:       capture.WhenNeeded,
		Readers:            1,
		RangeRows:          3,
		Hold:               time.Second,
		CopyOnSchemaChange: true,
	}

	w.latency = time.Millisecond
	r.db.idle = 100 * time.Millisecond
	r.db.onConfirm = r.checkConfirmed
	r.db.onPublish = r.checkProgress
	r.kafka.onProgress = r.checkProgress
	r.kafka.broken = r.broken
	t.Cleanup(func() { // after the owners have stopped
		if r.violation != "" {
			t.Errorf("%s", r.violation)
		}
		for what, n := range w.open {
			if n != 0 {
				t.Errorf("%d of kind %q are not closed", n, what)
			}
		}
	})
	return r
}

// newRealRig returns a rig with the real clock, short intervals, and a broker that speaks Kafka's protocol.
func newRealRig(t *testing.T) (r *rig, servers string) {
	servers = broker.Start(t).Servers()
	c, err := kafka.Dial(t.Context(), kafka.Properties{"bootstrap.servers": servers, "fetch.max.wait.ms": "5"}, kafka.Options{})
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(c.Close)
	const ms = time.Millisecond
	r = newRig(t, 1)
	r.real = c
	r.pace = pace{checkpoint: 5 * ms, idle: 10 * ms, catalogue: 20 * ms, cut: 20 * ms, retry: ms}
	r.latency = 0
	r.db.idle = 2 * ms
	r.db.onConfirm = func(capture.Position) {}
	return r, servers
}

// config returns the configuration for a caller that is not an owner.
func (r *rig) config() Config { return r.configOf(&process{world: r.world}) }

func (r *rig) configOf(p *process) Config {
	options := r.options
	c := Config{
		Options:  &options,
		Open:     r.db.opener(p),
		Kafka:    simClient{r.kafka, p},
		Topics:   r.topics,
		Notices:  &r.notices,
		Verified: !r.unverified,
		Watch:    &r.watch,
		Sinks:    func() []*config.Sink { return locked(r.world, func() []*config.Sink { return r.sinks }) },
	}

	c.PatchSink = r.patchSink
	c.alwaysWaits = func() bool { return !r.mayHold }
	c.UnreadableSinks = func() []string { return locked(r.world, func() []string { return r.unreadable }) }

	if r.lake != nil {
		c.OpenLake = func(context.Context, string) (objstore.Bucket, error) {
			r.lakeReads.Add(1)
			if r.lakeDown.Load() {
				return nil, objstore.ErrPermission
			}
			return r.lake, nil
		}
	}

	if r.real != nil {
		c.Kafka = realClient{BrokerOf(r.real), p}
	}
	return c
}

// realClient lets a test act when the ends of a topic are asked for.
type realClient struct {
	Broker
	process *process
}

func (c realClient) AllOffsets(ctx context.Context, topic string) (map[int32]kafka.Offsets, error) {
	if err := c.process.call(ctx, "Offsets", nil); err != nil {
		return nil, err
	}
	return c.Broker.AllOffsets(ctx, topic)
}

// owner is a node that runs the source.
type owner struct {
	lostLease atomic.Bool
	*Source
	process *process
	cancel  context.CancelFunc
	err     error // set before ended is closed
	ended   chan struct{}
}

// start starts a new owner, and leaves the former one as it is.
func (r *rig) start() {
	ctx, cancel := context.WithCancel(context.Background())
	o := &owner{process: &process{world: r.world}, cancel: cancel, ended: make(chan struct{})}
	ctx = lease.With(ctx, func() bool { return !o.lostLease.Load() })
	if r.observed != nil {
		ctx = watchdog.With(ctx, r.observed)
	}

	o.Source = New(r.configOf(o.process))
	o.pace = r.pace
	go func() {
		defer close(o.ended)
		o.err = o.Run(ctx)
	}()

	r.owner = o
	r.t.Cleanup(o.stop)
}

func (o *owner) stop() {
	o.cancel()
	o.process.resume()
	<-o.ended
}

// kill stops an owner without a chance to store anything.
func (o *owner) kill() {
	o.process.killed.Store(true)
	o.stop()
}

func (o *owner) hasEnded() bool {
	select {
	case <-o.ended:
		return true
	default:
		return false
	}
}

func (r *rig) killAndStart() {
	r.owner.kill()
	r.start()
}

// run starts the source with the table a of 5 rows, and waits until it has caught up.
func (r *rig) run() {
	r.t.Helper()
	r.db.create("a", true, 5)
	r.start()
	r.settle()
}

// createForManyCuts creates a table with a key, and lets each cut copy only one range of 3 rows for each reader.
func (r *rig) createForManyCuts(name string, rows int) {
	r.options.Hold = 0
	r.db.create(name, true, rows)
}

// timeout is the longest that a test waits for something.
func (r *rig) timeout() time.Duration {
	if r.real != nil {
		return 2 * time.Minute
	}
	return cmp.Or(r.limit, 15*time.Minute)
}

func (r *rig) ctx() context.Context { return r.ctxFor(r.timeout()) }

func (r *rig) ctxFor(d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	r.t.Cleanup(cancel)
	return ctx
}

// sleep lets time pass, and stops the test if a law was broken.
func (r *rig) sleep(d time.Duration) {
	r.t.Helper()
	time.Sleep(d)
	if r.real == nil {
		synctest.Wait()
	}
	if violation := locked(r.world, func() string { return r.violation }); violation != "" {
		r.t.Fatalf("%s", violation)
	}
}

func (r *rig) await(what string, done func() bool) {
	r.t.Helper()
	for deadline := time.Now().Add(r.timeout()); !done(); r.sleep(r.db.idle) {
		if time.Now().After(deadline) {
			r.t.Fatalf("timed out waiting for %s: %+v", what, r.owner.Status())
		}
	}
}

// awaitCalls waits for n more calls of a name.
func (r *rig) awaitCalls(call string, n int) {
	r.t.Helper()
	want := r.count(call) + n
	r.await(fmt.Sprint(n, " calls of ", call), func() bool { return r.count(call) >= want })
}

// awaitPosition waits until the owner reports that it has stored the end of the log.
func (r *rig) awaitPosition() {
	r.t.Helper()
	r.await("the end of the log", func() bool { return r.owner.Status().Position == r.db.endPosition().Text })
}

// settle waits until the owner has acted on the catalog as it is now, and reports that it has sent all that the database has.
func (r *rig) settle() {
	r.t.Helper()
	polls := r.count("Tables") + 2
	r.await("the source to catch up", func() bool {
		if r.owner.hasEnded() {
			r.t.Fatalf("the source has ended: %v", r.owner.err)
		}
		if r.count("Tables") < polls {
			return false
		}
		st := r.owner.Status()
		return st.Phase == "streaming" && st.Position == r.db.endPosition().Text
	})
}

func (r *rig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatalf("%v", err)
	}
}

func (r *rig) snapshot(table string) {
	r.t.Helper()
	r.must(r.owner.Snapshot(r.ctx(), []string{"public." + table}))
}

// status returns the status of a table, which is zero if the source does not list it.
func (r *rig) status(table string) capture.TableStatus {
	for _, t := range r.owner.Status().Tables {
		if t.Name == "public."+table {
			return t
		}
	}
	return capture.TableStatus{}
}

func (r *rig) awaitState(table, state string) capture.TableStatus {
	r.t.Helper()
	r.await("table "+table+" to be "+state, func() bool { return r.status(table).State == state })
	return r.status(table)
}

func (r *rig) storedHead() head { return locked(r.world, func() head { return r.kafka.progress.head }) }

func (r *rig) storedTables() map[capture.TableID]tableState {
	return locked(r.world, func() map[capture.TableID]tableState { return maps.Clone(r.kafka.progress.tables) })
}

func (r *rig) events(table string) []event {
	topic := r.status(table).Topic
	if topic == "" {
		topic = r.options.Topic(simID(table))
	}
	return locked(r.world, func() []event { return r.kafka.eventsOf(topic) })
}

// ops returns the operations of a table's events, as one letter for each.
func (r *rig) ops(table string) string {
	var b strings.Builder
	for _, e := range r.events(table) {
		b.WriteString(e.op)
	}
	return b.String()
}

// copies returns how often a table was copied to its end.
func (r *rig) copies(table string) (n int) {
	for _, e := range r.events(table) {
		if e.endsCopy() {
			n++
		}
	}
	return n
}

// expect compares two values by their text.
func (r *rig) expect(what string, got, want any) {
	r.t.Helper()
	if fmt.Sprintf("%+v", got) != fmt.Sprintf("%+v", want) {
		r.t.Fatalf("%s: got %+v, want %+v", what, got, want)
	}
}

func (r *rig) expectText(got any, parts ...string) {
	r.t.Helper()
	for _, part := range parts {
		if !strings.Contains(fmt.Sprint(got), part) {
			r.t.Fatalf("%q lacks %q", fmt.Sprint(got), part)
		}
	}
}

// expectEqual settles, and compares each table with its topic.
func (r *rig) expectEqual() {
	r.t.Helper()
	r.do(func() { r.db.busy = 0 })
	r.settle()
	for _, name := range r.db.names() {
		t := r.db.tables[name]
		r.expect("the rows in the topic of table "+name, consume(r.events(name), t.keyed()), locked(r.world, t.rows))
	}
}

// expectFailure waits until the source has ended with an error that needs an operator.
func (r *rig) expectFailure(parts ...string) {
	r.t.Helper()
	r.await("the failure", r.owner.hasEnded)
	if !Permanent(r.owner.err) {
		r.t.Fatalf("the error is not permanent: %v", r.owner.err)
	}
	r.expectText(r.owner.err, parts...)
}

func (r *rig) kinds() (out []string) {
	for _, n := range r.notices.All() {
		out = append(out, n.Kind)
	}
	return out
}

// awaitNotice waits for a notice of a kind, and returns the first.
func (r *rig) awaitNotice(kind string) notice.Notice {
	r.t.Helper()
	r.await("the notice "+kind, func() bool { return slices.Contains(r.kinds(), kind) })
	return r.notices.All()[slices.Index(r.kinds(), kind)]
}

func (r *rig) awaitNoNotice() {
	r.t.Helper()
	r.await("the end of the notices", func() bool { return r.kinds() == nil })
}

// watchLog records what the source reports to the watchdog of its task.
type watchLog struct {
	mu sync.Mutex
	watched
}

type watched struct {
	doing    []string
	failures []string
	inARow   int // failures since the last step
	steps    int
	rest     time.Duration // of the last step
	moves    int
	worked   int64
}

func (w *watchLog) update(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

func (w *watchLog) get() (out watched) {
	w.update(func() { out = w.watched })
	return out
}

func (w *watchLog) Doing(what string)  { w.update(func() { w.doing = append(w.doing, what) }) }
func (w *watchLog) Moved()             { w.update(func() { w.moves++ }) }
func (w *watchLog) Worked(bytes int64) { w.update(func() { w.worked += bytes }) }

func (w *watchLog) Done(rest time.Duration) {
	w.update(func() {
		w.rest = rest
		w.steps++
		w.inARow = 0
	})
}

func (w *watchLog) Fail(reason string) {
	w.update(func() {
		w.failures = append(w.failures, reason)
		w.inARow++
	})
}
