package sinktask

import (
	"context"
	"errors"
	"fmt"
	"path"
	"path/filepath"
	"slices"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/connectors/store"
	"sluice.io/sluice/worker/commit"
	"sluice.io/sluice/worker/internal/lifecycle"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/state"
)

// tableMerger is the part of silver.Merger that a table task needs.
type tableMerger interface {
	Progress(feed string) int64
	Follow(ctx context.Context, feed, table string, topics []int64, newest int64) error
	Merge(ctx context.Context, batches []silver.Batch) (silver.Result, error)
	Stats() silver.Stats
	Copy() state.Copy
	Final() (*delta.Snapshot, bool)
	AtRest() bool
	Flush(ctx context.Context) error
	Refresh(ctx context.Context) (*delta.Snapshot, error)
	Idle(ctx context.Context) error
	Close(ctx context.Context) error
}

// merger is the Merger of an open table, with its share of the node's memory for key indexes.
type merger struct {
	tableMerger
	run        *tableRun
	exists     bool // the Merger has a table
	index      *keptIndex
	indexBytes int64 // as counted in indexes.merging
	seen       *tableFigures
	// explainedAt is the time at which a slow batch was last explained.
	explainedAt time.Time
}

// mergePath returns the path of the table that gets the changes, which is the replacement during a rebuild.
func (tb *table) mergePath() string { return path.Join(tb.path, tb.state.Dir) }

// open gives the table a Merger, unless it has one. Without an error, the table is then either open or blocked.
func (tb *table) open(ctx context.Context) error {
	if tb.merger != nil || tb.blocked() {
		return nil
	}
	if err := tb.checkSettings(tb.feeds); err != nil {
		return err
	}
	t := tb.run
	if tb.state.Replacing() {
		t.u.log.Info("rebuilding the table from bronze; the old one stays readable until then", "table", tb.path, "in", tb.state.Dir)
	}
	key := indexKey{task: t.u.task.ID, lake: t.cfg.LakeURL, path: tb.path}
	index, err := t.u.rt.indexes.take(ctx, key, true, t.u.watchdog.Moved)
	if err != nil {
		return err
	}
	t.u.rt.merging.Add(1)
	m := &merger{run: t, index: index}
	resumed, err := tb.resume(ctx, index.Kept)
	if err != nil {
		m.release()
		return tb.handleMisfit(ctx, err)
	}
	m.tableMerger = resumed
	tb.merger = m
	if err := tb.connect(ctx, resumed); err != nil {
		return errors.Join(err, tb.close(ctx))
	}
	return tb.handle(ctx, lifecycle.Opened{})
}

// silverOptions returns the options that merging a table and following it have in common.
func (r *Runner) silverOptions(lake store.Bucket, path string, cfg *config.Sink) silver.Options {
	o := silver.Options{Bucket: lake, Path: path, Connector: cfg.Name, Config: cfg, Spares: r.spares, Memory: r.storedRows, Logger: r.log}
	if r.crashes {
		o.Bucket = &crashBucket{Bucket: lake, crash: r.o.Crash}
	}
	if r.o.DataDir != "" {
		o.DataDir = filepath.Join(r.o.DataDir, "index")
	}
	return o
}

// resume opens the silver.Merger, with the key index that the node has kept.
func (tb *table) resume(ctx context.Context, kept *silver.Kept) (*silver.Merger, error) {
	t := tb.run
	kept.Progress = func(float64) { t.u.watchdog.Moved() }
	if tb.state.Replacing() {
		kept.Release()
		kept = nil
	}
	opts := t.u.rt.silverOptions(t.lake, tb.mergePath(), tb.cfg)
	opts.Epoch = t.u.epoch
	opts.IndexMemory = t.u.rt.IndexMemory
	opts.Writer = t.u.rt.writer
	opts.DeadLetters = t.letters(tb.path)
	opts.Behind = t.behind
	opts.Building = t.u.watchdog.Moved
	opts.Past = &past{lake: t.lake, cfg: tb.cfg, table: tb.path, decoder: t.u.decoder, feeds: t.feedPaths()}
	opts.Searches = t.u.rt.searches
	return silver.Resume(ctx, opts, kept)
}

// connect connects a Merger that was just opened to the notices, the metrics, the lookups of rows, the dead letters and bronze.
func (tb *table) connect(ctx context.Context, resumed *silver.Merger) error {
	t, m := tb.run, tb.merger
	m.seen = t.u.rt.stats.table(tb.path, t.u.task)
	m.measure(silver.Result{}, nil, time.Time{})
	resumed.Notify(t.u.notices)
	resumed.Audit(t.u.upstream(tb.cfg, t.lake))
	t.lacks.watch(tb.path, tb.state.Replacing())
	if !tb.state.Replacing() { // otherwise readers see another table in its place
		m.tableMerger = t.u.rt.open.share(resumed, t.lake.URL(), tb.path)
	}
	if err := t.states.track(ctx, tb, resumed); err != nil {
		return err
	}
	for _, x := range t.feeds {
		if x.table == nil {
			continue
		}
		x.of.newest = max(x.of.newest, x.newest, x.at.Load()) // there may be more versions than when it was opened
		if err := tb.follow(ctx, x); err != nil {
			return err
		}
	}
	return nil
}

// follow announces a bronze table to the Merger.
func (tb *table) follow(ctx context.Context, x *follower) error {
	if x.at.Load() < 0 && tb.merger.Progress(x.path) < 0 {
		if err := tb.noteShortBronze(ctx, x); err != nil {
			return err
		}
	}
	merged := tb.merger.Progress(x.path)
	if err := tb.merger.Follow(ctx, x.path, x.of.id, x.of.topics, x.of.newest); err != nil {
		return err
	}
	return tb.noteOrigin(ctx, x, tb.merger.Progress(x.path) < merged)
}

// merge merges those of some batches that the table does not have yet. A blocked table leaves them in bronze.
func (tb *table) merge(ctx context.Context, batches []silver.Batch) error {
	if err := tb.open(ctx); err != nil || tb.blocked() {
		return err
	}
	batches = slices.DeleteFunc(slices.Clone(batches), func(b silver.Batch) bool { return b.Version <= tb.merger.Progress(b.Feed) })
	if len(batches) == 0 {
		tb.merger.measure(silver.Result{}, nil, time.Time{}) // a merge that reported an error may have committed them
		return nil
	}
	creates := func(b silver.Batch) bool { return b.Version > 0 || b.Pack.Len() > 0 } // the first step of a backlog has no rows
	if !tb.merger.exists && slices.ContainsFunc(batches, creates) {
		if err := tb.handle(ctx, lifecycle.FirstMerge{}); err != nil {
			return err
		}
	}
	err := tb.merger.merge(ctx, batches)
	tb.mergedAt = time.Now()
	if event := eventOf(err); event != nil {
		return tb.handle(ctx, event)
	}
	return err
}

// close closes the table's Merger.
func (tb *table) close(ctx context.Context) error {
	m := tb.merger
	tb.merger = nil
	defer m.release()
	err := m.Close(ctx)
	if err != nil {
		tb.run.tables.unflushed = true
	}
	return err
}

// merge is Merge with its measurements.
func (m *merger) merge(ctx context.Context, batches []silver.Batch) error {
	rt := m.run.u.rt
	watched, fence := commit.Watch(ctx)
	res, err := m.Merge(watched, batches)
	if errors.Is(err, silver.ErrFenced) || fence.Refused(err) {
		rt.stats.refusedSilver.Add(1)
	}
	if err != nil {
		return err
	}
	if rt.crashes && res.Committed {
		rt.o.Crash(phaseSilverAfterCommit)
	}
	m.measure(res, batches, time.Now())
	m.explain(res, len(batches))
	return nil
}

// measure records the size of the table, and the result of a merge unless mergedAt is zero.
func (m *merger) measure(res silver.Result, batches []silver.Batch, mergedAt time.Time) {
	stats := m.Stats()
	m.exists = stats.Version >= 0
	m.countIndex(stats.IndexBytes)
	m.seen.merged(stats, res, batches, mergedAt)
}

// A batch that takes longer than SlowBatch is explained in the log, but at most once every slowInterval.
const (
	SlowBatch    = time.Second
	slowInterval = 10 * time.Second
)

// explain logs why a batch was slow. The next batch has everything that has arrived in the meantime.
func (m *merger) explain(res silver.Result, batches int) {
	res.Took.Read = m.run.read
	m.run.read = 0
	total := res.Took.Total()
	if total < max(SlowBatch, m.run.cfg.CommitInterval) || time.Since(m.explainedAt) < slowInterval {
		return
	}
	m.explainedAt = time.Now()
	why, part := res.Took.Slowest()
	m.run.u.log.Info(fmt.Sprintf("batch %.1f s: %s", total.Seconds(), why), "of it", part.Round(time.Millisecond), "events", res.Events,
		"versions", batches,
		"bytes", res.Bytes, "attempts", res.Attempts)
}

// release gives back the place of the index, and its share of the memory.
func (m *merger) release() {
	m.countIndex(0)
	m.run.u.rt.merging.Add(-1)
	m.run.u.rt.indexes.give(m.index)
}

func (m *merger) countIndex(bytes int64) {
	m.run.u.rt.indexes.merging.Add(bytes - m.indexBytes)
	m.indexBytes = bytes
}
