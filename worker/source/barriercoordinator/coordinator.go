// Package barriercoordinator writes the states of a sink with transactions.source, so that its readers see only whole transactions.
// DESIGN.md describes a round and says why no state can be false.
package barriercoordinator

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/consistent"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/barrier"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/task/watchdog"
)

const (
	// answerWithin is how long a node waits for its tables before it answers. It is also the time between requests while no round runs,
	// which keep the limits from expiring and find the tables that are late or have been compacted.
	answerWithin = time.Second
	// askTimeout is how long a request may take beyond its wait, and lakeTimeout limits each use of the lake.
	askTimeout  = time.Second
	lakeTimeout = time.Minute
	// doubtEvery limits how often the source is told to ask the broker for its ends again.
	doubtEvery = 10 * time.Second
	// expireEvery is how often old states are deleted.
	expireEvery = 5 * time.Minute
	// A round takes time for each table. While the source sends nothing, rounds are therefore idlePerTable apart for each table, but no more
	// than maxIdle, so that the limits do not expire.
	idlePerTable = 15 * time.Millisecond
	maxIdle      = barrier.LimitsLast - 2*time.Second
)

// Source is the part of a source.Source that a Coordinator needs.
type Source interface {
	Mark(ctx context.Context, sink string, doubt bool) (barrier.Mark, error)
	Session() int64
	Sent() int64
}

// Options configure a Coordinator.
type Options struct {
	Sink   *config.Sink
	Source Source
	// Lake returns the sink's lake.
	Lake func(ctx context.Context) (objstore.Bucket, error)
	// Ask sends a request to all nodes that have tasks of the sink, and returns the reports of those that answer before ctx ends.
	Ask func(ctx context.Context, q barrier.Request) []barrier.Report
	// Written counts the writes of the sink (class.Host). It may be nil.
	Written func(sink *config.Sink) int64
	// Accounts may be nil.
	Accounts barrier.Accounts
	// Notices is the notice.Reporter of the sink.
	Notices notice.Reporter
	Log     *slog.Logger
	// Watch is that of the source's run. It may be nil.
	Watch *watchdog.Watch
}

// Coordinator runs the rounds of one sink. Its methods are safe for concurrent use.
type Coordinator struct {
	Options
	finish chan chan struct{}

	// Only the rounds use these.
	tally     tally
	budget    barrier.Budget
	newLoad   barrier.CommitLoad // of the last round, until the nodes have been told
	began     time.Time
	doubted   time.Time
	published []string           // the tables whose new versions the nodes have not been told of
	newest    *consistent.Object // nil: it must be read
	contested bool               // somebody else has written the newest state
	failure   string             // why the last attempt to write a state has failed
	missing   map[string]missingTable

	mu        sync.Mutex
	confirmed time.Time // when the newest state last matched a new mark
	age       time.Time // the time of that mark
	written   time.Time // when a state was last written
}

// New returns a Coordinator, which does nothing until Run is called.
func New(o Options) *Coordinator {
	now := time.Now()
	c := &Coordinator{Options: o, finish: make(chan chan struct{}), began: now, confirmed: now, age: now, written: now}
	c.budget.Accounts = o.Accounts

	paths := map[string]string{}
	c.tally.tableOf = func(topic string) string {
		path, known := paths[topic]
		if !known && o.Sink.Reads(topic) {
			path = o.Sink.SilverTable(topic)
		}
		paths[topic] = path
		return path
	}
	return c
}

// Run runs rounds until ctx ends. The error is that of a panic.
func (c *Coordinator) Run(ctx context.Context) error {
	return class.Beside(ctx, c.coordinate, c.expire)
}

// Finish returns when a round that began after the call has ended, or when ctx ends.
func (c *Coordinator) Finish(ctx context.Context) {
	done := make(chan struct{})
	select {
	case c.finish <- done:
	case <-ctx.Done():
		return
	}

	select {
	case <-done:
	case <-ctx.Done():
	}
}

// Age returns how long ago the database last had the newest state, as far as the source has read.
func (c *Coordinator) Age() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.Since(c.age)
}

func (c *Coordinator) coordinate(ctx context.Context) error {
	var finishing chan struct{}
	for ctx.Err() == nil {
		began := time.Now()
		sent := c.Source.Sent()
		changed, err := c.round(ctx)
		if finishing != nil {
			close(finishing)
		}
		if errors.Is(err, barrier.ErrFinished) {
			c.retire(ctx)
			return nil
		}
		if ctx.Err() == nil {
			c.report(time.Now())
		}

		spacing := c.spacing(changed)
		c.Watch.Promise(c.Sink.Name, spacing)
		finishing = c.rest(ctx, began.Add(spacing), err == nil)
		if finishing == nil && err == nil && changed == 0 && c.failure == "" && c.tally.complete() {
			finishing = c.skipRounds(ctx, began, sent)
		}
	}

	return nil
}

// skipRounds is rest for the rounds that would find no new records. The last round began at a time when Source.Sent returned sent.
func (c *Coordinator) skipRounds(ctx context.Context, began time.Time, sent int64) (finishing chan struct{}) {
	until := began.Add(min(time.Duration(len(c.tally.tables))*idlePerTable, maxIdle))
	spacing := c.spacing(0)
	for finishing == nil && ctx.Err() == nil && c.Source.Sent() == sent && time.Until(until) >= spacing {
		finishing = c.rest(ctx, time.Now().Add(spacing), false)
	}
	return finishing
}

// round takes a mark, waits for the tables, and writes their state. It returns the number of tables that had new records. After an error
// the nodes are left alone, so that their limits expire.
func (c *Coordinator) round(ctx context.Context) (changed int, err error) {
	doubt := c.tally.doubt && time.Since(c.doubted) > doubtEvery
	if doubt {
		c.doubted = time.Now()
	}

	marking, cancel := context.WithTimeout(ctx, max(c.Sink.TransactionsWait, barrier.LimitsLast))
	mark, err := c.Source.Mark(marking, c.Sink.Name, doubt)
	cancel()
	if err != nil {
		return 0, err
	}

	changed = c.tally.begin(mark)
	c.collect(ctx)
	c.publish(ctx)
	return changed, nil
}

// collect sends the limits, and asks until all tables have arrived. The wait starts again whenever one does, since it limits how long a
// single table may delay the others.
func (c *Coordinator) collect(ctx context.Context) {
	awaited := c.tally.awaited()
	for deadline := time.Now().Add(c.Sink.TransactionsWait); ctx.Err() == nil; {
		c.ask(ctx, awaited, min(answerWithin, time.Until(deadline)))
		left := c.tally.awaited()
		switch {
		case len(left) == 0:
			return
		case len(left) < len(awaited):
			deadline = time.Now().Add(c.Sink.TransactionsWait)
		case !time.Now().Before(deadline):
			c.tally.endWait()
			return
		}

		awaited = left
	}
}

func (c *Coordinator) ask(ctx context.Context, await []string, wait time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, wait+askTimeout)
	defer cancel()
	q := barrier.Request{Sink: c.Sink.Name, Limits: c.tally.limits, Empty: c.tally.empty, Await: await, Wait: wait, Published: c.published}
	q.Load = c.newLoad
	c.tally.add(c.Ask(ctx, q))
	c.published = nil
	c.newLoad = barrier.CommitLoad{}
}

// rest waits until the next round is due, or until Finish is called, whose channel it then returns. If follow is set, it keeps the state of
// the last mark up to date.
func (c *Coordinator) rest(ctx context.Context, until time.Time, follow bool) (finishing chan struct{}) {
	if len(c.published) > 0 {
		c.ask(ctx, nil, 0)
	}

	for {
		select {
		case finishing = <-c.finish:
			return finishing
		default:
		}

		select {
		case finishing = <-c.finish:
			return finishing
		case <-ctx.Done():
			return nil
		case <-time.After(min(answerWithin, time.Until(until))):
		}

		if !time.Now().Before(until) {
			return nil
		}
		if follow {
			c.ask(ctx, nil, 0)
			c.publish(ctx)
		}
	}
}

// spacing returns the time from the beginning of a round in which some tables had new records to that of the next one.
func (c *Coordinator) spacing(changed int) time.Duration {
	if changed == 0 || !class.Costs(c.Sink.LakeURL) {
		return max(c.Sink.CommitInterval/2, 10*time.Millisecond)
	}

	var written int64
	if c.Written != nil {
		written = c.Written(c.Sink)
	}
	billed := c.budget.Spacing(c.Sink, changed, c.tally.vectorWrites(), written)
	c.newLoad = c.budget.Load

	// The first rounds come early, since a new sink has many tables that change at once, and somebody is waiting to see them.
	return max(c.Sink.CommitInterval, min(billed, time.Since(c.began)))
}
