package sinktask

import (
	"context"
	"errors"
	"fmt"
	pathpkg "path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/connectors/store"
	"sluice.io/sluice/worker/commit"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/state"
)

// mergers brings the batches of a table task to its table, or to its tables.
type mergers interface {
	// progress returns the last version of a feed that is completely merged.
	progress(feed string) int64
	// follow announces the bronze table that a follower has opened, before any of it is merged.
	follow(ctx context.Context, x *follower) error
	merge(ctx context.Context, batches []silver.Batch) error
	// level is called when everything in bronze is merged. It has no effect unless a table is being rebuilt, which then
	// replaces the old one.
	level(ctx context.Context) error
	// idle writes progress that waited for a commit with rows. It has no effect if there is none.
	idle(ctx context.Context) error
	// paths returns the paths of the tables, in no order and perhaps repeatedly.
	paths() []string
	// newest returns the newest version of one of them, or nil if it does not exist or is being rebuilt.
	newest(ctx context.Context, path string) (*delta.Snapshot, error)
	close(ctx context.Context) error
}

// open opens the Merger of a table. A table that must be rebuilt is merged beside the existing one (silver.OrderAnew).
func (t *tableRun) open(ctx context.Context, path string, cfg *config.Sink) (*oneTable, error) {
	o := &oneTable{t: t, path: path, cfg: cfg}
	var err error
	o.rebuildDir, err = t.rebuildFolder(ctx, path)
	if err != nil {
		return nil, err
	}
	if o.rebuildDir != "" {
		t.u.log.Info("rebuilding the table from bronze; the old one stays readable until then", "table", path, "in", o.rebuildDir)
	}
	if err := t.findFilling(ctx, path); err != nil {
		return nil, err
	}
	o.index, err = t.u.rt.indexes.take(ctx, indexKey{t.u.task.ID, t.cfg.LakeURL, path}, true, t.u.watchdog.Moved)
	if err != nil {
		return nil, err
	}
	t.u.rt.merging.Add(1)
	if err := o.open(ctx); err != nil {
		o.release()
		return nil, o.rebuildIfEmpty(ctx, err)
	}
	t.noteOpened(path, o.rebuildDir != "")
	t.places.add(path, cfg.SilverVacuumInterval)
	o.seen = t.u.rt.stats.table(path, t.u.task)
	return o, nil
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

// open opens the Merger.
func (o *oneTable) open(ctx context.Context) error {
	t := o.t
	opts := t.u.rt.silverOptions(t.lake, pathpkg.Join(o.path, o.rebuildDir), o.cfg)
	kept := o.index.Kept
	kept.Progress = func(float64) { t.u.watchdog.Moved() }
	if o.rebuildDir != "" {
		kept.Release()
		kept = nil
	}
	opts.Epoch, opts.IndexMemory = t.u.epoch, t.u.rt.IndexMemory
	opts.Writer = t.u.rt.writer
	opts.DeadLetters = t.letters(o.path)
	opts.Behind = t.behind
	opts.Building = t.u.watchdog.Moved
	opts.Past = t.past(o.path, o.cfg)
	opts.Searches = t.u.rt.searches
	m, err := silver.Resume(ctx, opts, kept)
	if err != nil {
		return err
	}
	o.countIndex(m.Stats().IndexBytes)
	o.exists = m.Stats().Version >= 0
	m.Notify(t.u.notices)
	t.lacks.watch(o.path, o.rebuildDir != "")
	o.m = m
	o.copy = m.Copy
	o.final = m.Final
	o.atRest = m.AtRest
	if o.rebuildDir == "" { // otherwise readers see another table in its place
		o.m = t.u.rt.open.share(m, t.lake.URL(), o.path)
	}
	if err := t.trackLetters(ctx, o, m); err != nil {
		return errors.Join(err, o.m.Close(ctx))
	}
	for _, x := range t.feeds {
		if x.table == nil {
			continue
		}
		x.of.newest = max(x.of.newest, x.newest, x.at.Load()) // there may be more versions than when it was opened
		if err := o.follow(ctx, x); err != nil {
			return errors.Join(err, o.m.Close(ctx))
		}
	}
	return nil
}

// level implements mergers.
func (o *oneTable) level(ctx context.Context) error {
	if o.rebuildDir == "" || !slices.ContainsFunc(o.t.feeds, func(x *follower) bool { return x.table != nil }) {
		return nil
	}
	if complete, err := o.hasCopy(); !complete {
		return err
	}
	err := o.m.Close(ctx)
	done := false
	if err == nil {
		done, err = silver.TakePlace(ctx, o.t.lake, o.path, o.rebuildDir, o.t.cfg.Name, o.t.u.log)
	}
	if err == nil && done {
		o.t.u.log.Info("the rebuilt table has replaced the old one", "table", o.path)
		o.rebuildDir = ""
		o.t.noteOpened(o.path, false)
		o.t.noteMigrated(o.path)
		delete(o.t.checks.tables, o.path) // so that a notice about a missing file ends at once
	}
	if err == nil {
		err = o.open(ctx)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", errClosed, err)
	}
	return nil
}

// errClosed ends a run whose Merger is closed.
var errClosed = errors.New("reopening the table")

// oneTable is the usual case: all topics of the task feed one table.
type oneTable struct {
	t          *tableRun
	path       string
	cfg        *config.Sink
	rebuildDir string // folder below path in which the table is being rebuilt, or empty
	m          tableMerger
	exists     bool                           // the Merger has a table
	copy       func() state.Copy              // of the Merger
	final      func() (*delta.Snapshot, bool) // likewise
	atRest     func() bool                    // likewise
	index      *keptIndex
	indexBytes int64 // as counted in indexes.merging
	seen       *tableFigures
	names      *columnNames // nil if it is one of many tables
	// explainedAt is the time at which a slow batch was last explained.
	explainedAt time.Time
}

// A batch that takes longer than SlowBatch is explained in the log, but at most once every slowInterval.
const (
	SlowBatch    = time.Second
	slowInterval = 10 * time.Second
)

// explain logs why a batch was slow. The next batch has everything that has arrived in the meantime.
func (o *oneTable) explain(res silver.Result, batches int) {
	res.Took.Read, o.t.read = o.t.read, 0
	total := res.Took.Total()
	if total < max(SlowBatch, o.t.cfg.CommitInterval) || time.Since(o.explainedAt) < slowInterval {
		return
	}
	o.explainedAt = time.Now()
	why, part := res.Took.Slowest()
	o.t.u.log.Info(fmt.Sprintf("batch %.1f s: %s", total.Seconds(), why), "of it", part.Round(time.Millisecond), "events", res.Events,
		"versions", batches,
		"bytes", res.Bytes, "attempts", res.Attempts)
}

func (t *tableRun) openOne(ctx context.Context) (mergers, error) {
	if _, err := t.prepareRebuild(ctx, t.u.task.ID.Table); err != nil {
		return nil, err
	}
	if err := t.finishCancels(ctx); err != nil {
		return nil, err
	}
	names, err := t.columnNames()
	if err != nil {
		return nil, err
	}
	cfg, err := t.settingsOf(t.u.task.ID.Table, t.u.task.Topics)
	if err != nil {
		return nil, err
	}
	o, err := t.open(ctx, t.u.task.ID.Table, cfg)
	if err != nil {
		return nil, err
	}
	o.names = names
	o.seen.merged(o.m.Stats(), silver.Result{}, nil, time.Time{})
	return o, nil
}

func (o *oneTable) progress(feed string) int64 { return o.m.Progress(feed) }

func (o *oneTable) merge(ctx context.Context, batches []silver.Batch) error {
	if err := o.beginFilling(ctx, batches); err != nil {
		return err
	}
	watched, fence := commit.Watch(ctx)
	res, err := o.m.Merge(watched, batches)
	if errors.Is(err, silver.ErrFenced) || fence.Refused(err) {
		o.t.u.rt.stats.refusedSilver.Add(1)
	}
	if err != nil {
		return err
	}
	if o.t.u.rt.crashes && res.Committed {
		o.t.u.rt.o.Crash(phaseSilverAfterCommit)
	}
	stats := o.m.Stats()
	o.exists = stats.Version >= 0
	o.countIndex(stats.IndexBytes)
	o.seen.merged(stats, res, batches, time.Now())
	o.explain(res, len(batches))
	o.names.inspect(ctx, batches)
	return nil
}

func (o *oneTable) idle(ctx context.Context) error {
	o.names.report(ctx)
	return o.m.Idle(ctx)
}

func (o *oneTable) close(ctx context.Context) error {
	defer o.release()
	return o.m.Close(ctx)
}

// release gives back the place of the index, and its share of the memory.
func (o *oneTable) release() {
	o.countIndex(0)
	o.t.u.rt.merging.Add(-1)
	o.t.u.rt.indexes.give(o.index)
}

func (o *oneTable) countIndex(bytes int64) {
	o.t.u.rt.indexes.merging.Add(bytes - o.indexBytes)
	o.indexBytes = bytes
}

// phases of a silver commit at which Options.Crash is called.
const (
	phaseSilverBeforeUpload = "silver-before-upload"
	phaseSilverBeforeCommit = "silver-before-commit"
	phaseSilverAfterCommit  = "silver-after-commit"
)

// crashBucket calls the hook of the kill test before each write of silver. It is used only if there is a hook.
type crashBucket struct {
	store.Bucket
	crash func(string)
}

// Put implements store.Bucket.
func (c *crashBucket) Put(ctx context.Context, key string, data []byte) error {
	c.upload(key)
	return c.Bucket.Put(ctx, key, data)
}

// PutIfAbsent implements store.Bucket.
func (c *crashBucket) PutIfAbsent(ctx context.Context, key string, data []byte) error {
	if strings.Contains(key, "/_delta_log/") {
		c.crash(phaseSilverBeforeCommit)
	} else {
		c.upload(key)
	}
	return c.Bucket.PutIfAbsent(ctx, key, data)
}

func (c *crashBucket) upload(key string) {
	if strings.HasSuffix(key, ".parquet") && !strings.Contains(key, "/_delta_log/") {
		c.crash(phaseSilverBeforeUpload)
	}
}
