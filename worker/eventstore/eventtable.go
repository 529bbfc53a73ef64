package eventstore

import (
	"context"
	"sync"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/optimize"
	"sluice.io/sluice/internal/lake/delta/survey"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/internal/text/redact"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/eventstore/eventtable"
	"sluice.io/sluice/worker/tableio"
	"sluice.io/sluice/worker/task/watchdog"
)

// TableInterval is the time between commits to the event table while events keep coming, since its log is kept long and read models
// do not wait for it. After a pause new events appear within TablePoll, if this node appends to bronze. Tests shorten both.
var TableInterval, TablePoll = 10 * time.Second, 500 * time.Millisecond

// keepEventTable maintains the event table of the store.
func (c *connector) keepEventTable(ctx context.Context, t *class.Task) error {
	cfg, lake, err := c.open(ctx, t)
	if err != nil {
		return err
	}

	source := config.ResolvePath(cfg.BronzePath, c.Topic, nil, c.Name)
	k, err := eventtable.New(eventtable.Options{
		Connector: c.Name,
		Topic:     c.Topic,
		Bucket:    lake,
		Path:      c.Path,
		Bronze:    source,
		Tables:    t.Host.Tables(),
		Logger:    t.Log,
	})
	if err != nil {
		return tableio.Permanent(err)
	}

	return class.Beside(ctx,
		func(ctx context.Context) error { return eventSteps(ctx, t, k, lake, source, c.Path) },
		func(ctx context.Context) error {
			return t.Host.Vacuum(ctx, lake, c.Path, cfg.BronzeVacuumInterval, func() int64 { return 0 })
		})
}

var _ class.Tidier = (*connector)(nil)

// KeptVersions implements class.Tidier.
func (c *connector) KeptVersions() config.Versions { return c.Versions }

// IsForeign implements class.Tidier.
func (c *connector) IsForeign(s *delta.Snapshot) bool { return !eventtable.Is(s) }

// eventSteps appends the events in the bronze table source to the event table at path, until ctx ends.
func eventSteps(ctx context.Context, t *class.Task, k *eventtable.Maintainer, lake objstore.Bucket, source, path string) error {
	t.Status.Doing("appending to the event table")
	f := &tableMetrics{task: t, table: func() *delta.Table { return t.Host.Tables().Opened(lake, path) }}
	t.Status.Measure(f.measure)
	var polled, appended time.Time
	var surveyed survey.Files

	version := int64(-1)
	for delay.Sleep(ctx, TablePoll) {
		now := t.Host.Tables().Opened(lake, source)
		news := now != nil && now.Cached() != nil && now.Cached().Version != version
		if time.Since(appended) < TableInterval || (!news && time.Since(polled) < TableInterval) {
			continue
		}
		if news {
			version = now.Cached().Version
		}

		polled = time.Now()
		n, err := k.Step(ctx)
		f.step(n, k.Seen())
		if err == nil && k.SeenVersion() >= 0 {
			watchdog.From(ctx).Reach(source, k.SeenVersion())
			watchdog.From(ctx).CurrentAt(polled)
		}

		if err == nil && n > 0 {
			appended = polled
			t.Status.Worked(n)
			err = compactEvents(ctx, t, lake, path)
		}
		if table := f.table(); err == nil && table != nil {
			t.Host.TryCompact(func() { _, err = surveyed.ReplaceSome(ctx, table, new(optimize.Result)) })
		}

		switch {
		case ctx.Err() != nil:
			return nil
		case err != nil && !tableio.Transient(err):
			return err
		case err != nil:
			t.Status.Fail(redact.Text(err))
		case f.table() == nil:
			t.Status.Alive(TableInterval)
			t.Status.Waiting(class.NoInput(source))
		default:
			t.Status.Done(TableInterval)
		}
	}

	return nil
}

// compactEvents does the maintenance that is due. New events do not wait for that of another table.
func compactEvents(ctx context.Context, t *class.Task, lake objstore.Bucket, path string) (err error) {
	for did := true; did && err == nil; {
		did = false
		if table := t.Host.Tables().Opened(lake, path); table != nil { // otherwise the next step opens it again
			t.Host.TryCompact(func() { did, err = eventtable.Compact(ctx, table) })
		}
	}
	return err
}

// tableMetrics are the measurements of a task that maintains an event table.
type tableMetrics struct {
	task  *class.Task
	table func() *delta.Table // nil: it does not exist yet

	mu       sync.Mutex
	appended int64
	seen     map[int32]int64 // all events below these offsets are in the table
}

// step records the result of a step.
func (f *tableMetrics) step(appended int64, seen map[int32]int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.appended, f.seen = f.appended+appended, seen
}

// measure sets the measurements. Only the node that reads the partitions knows the end of the topic.
func (f *tableMetrics) measure(to *cluster.TaskFigures) {
	f.mu.Lock()
	defer f.mu.Unlock()

	to.Records = f.appended
	if t := f.table(); t != nil && t.Cached() != nil {
		to.Rows, _ = t.Cached().NumRecords()
		to.LastCommitMs = t.Cached().Timestamp.UnixMilli()
	}
	for id, end := range f.task.Host.Ends(f.task.Topics[0]) {
		to.Lag = max(to.Lag, 0) + max(0, end-f.seen[id])
	}
}
