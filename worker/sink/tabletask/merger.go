package tabletask

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/sys/memshare"
	"sluice.io/sluice/internal/sys/testhook"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/index/indexcache"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/silver/table/known"
	"sluice.io/sluice/worker/silver/table/mergestate"
	"sluice.io/sluice/worker/sink/sinktask"
	"sluice.io/sluice/worker/tableio"
)

// This file opens the silver tables of a task, and merges batches into them. A table is *blocked* while it waits for an operator. Events
// passed to table.handle move it between such phases, and may start a rebuild, which writes a replacement in a subdirectory.

// merger wraps the silver.Merger of an open table. It adds the table's share of the node's memory, its metrics and its costs.
type merger struct {
	sinktask.TableMerger
	run        *tableRun
	hasTable   bool // the Delta table exists; the first merge with rows creates it
	hadTable   bool // it existed when the Merger was opened
	rebuilding bool // the Merger writes the replacement of the table that readers see
	// index is where the node keeps the table's key index between runs.
	index      *sinktask.KeptIndex
	indexShare *sinktask.IndexShare
	metrics    *sinktask.TableFigures
	// known has, for each bronze path, the records of a backlog that the table has merged before. See dropMergedRecords.
	known map[string]knownRecords
	// table is what the Merger knows of its table. The task only reads it.
	table *known.Table
	// layout is silver.Merger.Layout.
	layout func(topic string) *silver.Layout
	// hasRecordsOf reports whether the table has merged records of a topic.
	hasRecordsOf func(topic string) bool
	// forgetHolds performs lifecycle.ForgetHolds.
	forgetHolds func(context.Context) error
	// createEmpty is silver.Merger.CreateEmpty.
	createEmpty func(context.Context) error
	// loggedSlowAt is when a slow merge was last logged.
	loggedSlowAt time.Time
	committedAt  time.Time // of the last merge that made a version
}

// mergePath returns the path of the table that gets the changes, which is the replacement during a rebuild.
func (table *silverTable) mergePath() string { return path.Join(table.path, table.state.Dir) }

// mergerConfig returns the configuration of the table at mergePath.
func (table *silverTable) mergerConfig() *config.Sink {
	if table.former == nil || table.state.Replacing() {
		return table.cfg
	}
	return table.former
}

// open gives the table a Merger, unless it has one. Without an error, the table is then either open or blocked.
func (table *silverTable) open(ctx context.Context) error {
	if table.merger != nil || table.isBlocked() {
		return nil
	}
	if err := table.checkSettings(table.bronzePaths); err != nil {
		return err
	}

	run := table.run
	if table.state.Replacing() {
		run.env.Log.Info("rebuilding the table; the old one stays readable until then", "table", table.path, "in", table.state.Dir)
	}
	key := sinktask.IndexKey{Task: run.env.Task.ID, Lake: run.cfg.LakeURL, Path: table.path}
	index, err := run.env.Runner.Indexes.Take(ctx, key, true, run.env.Watchdog.Moved)
	if err != nil {
		return err
	}

	m := &merger{
		run:        run,
		index:      index,
		indexShare: run.env.Runner.IndexBudget.Join(run.memory.checkRequested),
		rebuilding: table.state.Replacing(),
		known:      map[string]knownRecords{},
	}

	resumed, err := table.resumeMerger(ctx, index.Index, m)
	if err != nil {
		m.release()
		return table.handleMisfit(ctx, err) // a table that contradicts the settings is blocked, which is not an error
	}

	m.TableMerger = resumed
	m.hadTable = resumed.Snap != nil
	m.table = &resumed.Table
	m.layout = resumed.Layout
	m.createEmpty = resumed.CreateEmpty
	m.hasRecordsOf = func(topic string) bool {
		return slices.ContainsFunc(resumed.State.Topics, func(t mergestate.Topic) bool { return t.Name == topic })
	}
	table.merger = m
	table.holds = resumed.StoredHolds()
	if err := table.attachMerger(ctx, resumed); err != nil {
		return errors.Join(err, table.close(ctx))
	}

	if err := table.handle(ctx, lifecycle.Opened{}); err != nil {
		return err
	}
	if err := table.recordRecipe(ctx); err != nil { // Only opening the table leads here, so an error must end the run.
		return fmt.Errorf("%w: %w", errRestart, err)
	}

	table.noteAppendedChange(resumed.Snap)
	if err := table.takeSnapshot(ctx, resumed); err != nil {
		return err
	}

	// Released columns were held out of the table until an operator approved them, so its existing rows lack their values.
	if len(resumed.Released()) == 0 {
		return nil
	}
	m.forgetHolds = resumed.ForgetReleased
	return table.releaseColumns(ctx)
}

// resumeMerger opens the silver.Merger, with the key index that the node has kept.
func (table *silverTable) resumeMerger(ctx context.Context, kept *indexcache.Index, m *merger) (*silver.Merger, error) {
	run := table.run
	kept.Progress = func(float64) { run.env.Watchdog.Moved() }
	if table.state.Replacing() { // the index is that of the old table
		kept.Release()
		kept = nil
	}

	opts := run.env.Runner.SilverOptions(run.lake, table.mergePath(), table.mergerConfig())
	opts.Epoch = run.env.Epoch
	opts.IndexMemory = testhook.Or[memshare.IndexLimit](ctx, m.indexShare.Limit)
	opts.AwaitOpening = m.awaitTurnToOpen
	opts.Writer = run.env.Runner.Writer
	opts.DeadLetters = run.deadLetterWriter(table.path)
	opts.Behind = run.isBehind
	opts.RowCache = run.env.Runner.RowCache
	opts.Recipe = table.firstRecipe()
	opts.Correction = table.state.Correction

	// Without bronze, the partition tasks add the rows, and this Merger maintains the table as its Maintainer.
	if run.isShared() && !table.state.Replacing() {
		opts.Role = silver.Maintainer
	}

	opts.Building = run.env.Watchdog.Moved
	// The Merger may search bronze for earlier changes, to correct values that an update has omitted.
	opts.Past = &past{lake: run.lake, cfg: table.cfg, table: table.path, decoder: run.env.Decoder, bronzePaths: run.bronzePaths()}
	opts.Searches = run.env.Runner.Pools.Searches

	endTurn, err := m.awaitTurnToOpen(ctx)
	if err != nil {
		return nil, err
	}
	defer endTurn()

	return silver.Resume(ctx, opts, kept)
}

// attachMerger connects a Merger that was just opened to the notices, the metrics, the lookups of rows, the dead letters and bronze.
func (table *silverTable) attachMerger(ctx context.Context, resumed *silver.Merger) error {
	run := table.run
	m := table.merger

	m.metrics = run.env.Runner.Statistics.Table(table.path, run.env.Task)
	m.recordSize()
	resumed.Notify(run.env.Notices)
	resumed.Audit(auditedTopics{upstreamChecks(run.env, table.cfg, run.lake), table})
	run.missingRecords.watch(table.path, table.state.Replacing())

	// Queries may look rows up in the key index, unless it belongs to a replacement that they cannot see yet.
	if !table.state.Replacing() {
		m.TableMerger = run.env.Runner.OpenTables.Share(resumed, m.indexShare, run.lake.URL(), table.path)
	}
	if err := run.letterStates.track(ctx, table, resumed); err != nil {
		return err
	}
	if err := table.clearStaleStop(ctx, resumed.Snap); err != nil {
		return err
	}

	for _, input := range run.inputs {
		if input.table == nil {
			continue
		}

		// The bronze table may have more versions than when it was opened.
		input.identity.newest = max(input.identity.newest, input.newest, input.Merged.Load())
		if err := table.registerBronze(ctx, input); err != nil {
			return err
		}
	}

	return nil
}

// registerBronze tells the Merger about a bronze table. If that is not the one that it has merged before, its progress starts over.
func (table *silverTable) registerBronze(ctx context.Context, input *bronzeInput) error {
	if input.Merged.Load() < 0 && table.merger.Progress(input.path) < 0 {
		if err := table.noteShortBronze(ctx, input); err != nil {
			return err
		}
	}

	progressBefore := table.merger.Progress(input.path)
	identity := input.identity
	if err := table.merger.Follow(ctx, input.path, identity.id, identity.topics, identity.newest); err != nil {
		return err
	}

	startedOver := table.merger.Progress(input.path) < progressBefore
	return table.noteOrigin(ctx, input, startedOver)
}

// merge merges those of some batches that the table does not have yet. A blocked table leaves them in bronze.
func (table *silverTable) merge(ctx context.Context, batches []silver.Batch) error {
	if err := table.open(ctx); err != nil {
		return err
	}
	if table.isBlocked() {
		return nil
	}

	// A batch's ProgressKey is the name under which the table stores its progress, usually the path of a bronze table.
	isMerged := func(batch silver.Batch) bool { return batch.Version <= table.merger.Progress(batch.ProgressKey) }
	batches = slices.DeleteFunc(slices.Clone(batches), isMerged)
	if len(batches) == 0 {
		// A merge that reported an error may have committed them (D3), in which case the metrics are out of date.
		table.merger.recordSize()
		return nil
	}

	batches, err := table.dropMergedRecords(ctx, batches)
	if err != nil {
		return err
	}

	// Version 0 only creates the bronze table. Any later one may create the silver table, even if it has no rows for it.
	mayCreate := func(batch silver.Batch) bool { return batch.Version > 0 || batch.Pack.Len() > 0 }
	if !table.merger.hasTable && slices.ContainsFunc(batches, mayCreate) {
		if err := table.handle(ctx, lifecycle.FirstMerge{}); err != nil {
			return err
		}
	}

	err = table.merger.merge(ctx, table.path, batches)
	table.mergedAt = time.Now()

	// Some errors begin another phase of the table. After a migration of the source, for example, it is rebuilt.
	if event := eventOf(err); event != nil {
		return table.handle(ctx, event)
	}
	return err
}

// close closes the table's Merger.
func (table *silverTable) close(ctx context.Context) error {
	m := table.merger
	table.merger = nil
	defer m.release()
	err := m.Close(ctx)
	if err != nil {
		table.run.tables.unflushed.Store(true)
	}
	return err
}

// merge calls Merge through mergeInTurn, and records the metrics and costs of the result.
func (m *merger) merge(ctx context.Context, table string, batches []silver.Batch) error {
	runner := m.run.env.Runner
	if m.rebuilding || !m.hasTable {
		ctx = sinktask.ForOtherWork(ctx)
	}

	// The metric counts commits that lose against another writer (D2), even if the run is stopped before it can report that.
	watched, fence := tableio.Watch(ctx)
	result, err := m.mergeInTurn(watched, batches)
	if errors.Is(err, silver.ErrFenced) || fence.Refused(err) {
		runner.Statistics.RefusedSilver.Add(1)
	}
	if err != nil {
		return err
	}

	if runner.Crashes && result.Committed { // only in the tests that kill the process
		runner.Options.Crash(sinktask.PhaseSilverAfterCommit)
	}

	if result.Committed {
		sinktask.CountMerge(ctx)
	}
	m.recordMerge(result, batches, time.Now())
	m.logIfSlow(result, len(batches))
	m.chargeDeletionVectors(ctx, table, result, time.Now())
	return nil
}

// chargeDeletionVectors adds the price of storing the deletion vectors of a merge to the costs of the connector.
func (m *merger) chargeDeletionVectors(ctx context.Context, table string, result silver.Result, now time.Time) {
	run := m.run
	if !result.Committed || !class.Costs(run.lake.URL()) {
		return
	}
	kept := result.Retention.KeptFor(now.Sub(m.committedAt))
	m.committedAt = now
	run.env.Runner.Bills.Of(run.cfg.Name).KeepVectors(ctx, table, result.VectorBytes, kept, run.cfg.CommitCostLimit > 0, now)
}

// recordSize updates the metrics of the table's size.
func (m *merger) recordSize() { m.recordMerge(silver.Result{}, nil, time.Time{}) }

// recordMerge records the size of the table, and the result of a merge unless mergedAt is zero.
func (m *merger) recordMerge(result silver.Result, batches []silver.Batch, mergedAt time.Time) {
	if s, _ := m.Final(); s != nil {
		m.metrics.Loaded(s.Timestamp)
	}
	m.recordStats(m.Stats(), result, batches, mergedAt)
}

// recordStats updates the metrics, and tells the node's budget how much memory the key index takes.
func (m *merger) recordStats(stats silver.Stats, result silver.Result, batches []silver.Batch, mergedAt time.Time) {
	m.hasTable = stats.Version >= 0
	if m.Suspended() {
		m.indexShare.Free()
	} else {
		m.indexShare.Hold(stats.IndexBytes, stats.IndexInRuns)
	}
	m.metrics.Merged(stats, result, batches, mergedAt, m.rebuilding)
}

// A batch that takes longer than SlowBatch is logged, but at most once every slowLogInterval.
const (
	SlowBatch       = time.Second
	slowLogInterval = 10 * time.Second
)

// logIfSlow logs which part of a merge took longest, if the merge was slow.
func (m *merger) logIfSlow(result silver.Result, batches int) {
	result.Took.Read = time.Duration(m.run.readTime.Swap(0))
	total := result.Took.Total()
	if total < max(SlowBatch, m.run.cfg.CommitInterval) || time.Since(m.loggedSlowAt) < slowLogInterval {
		return
	}

	m.loggedSlowAt = time.Now()
	slowest, slowestTime := result.Took.Slowest()
	m.run.env.Log.Info(fmt.Sprintf("batch %.1f s: %s", total.Seconds(), slowest), "of it", slowestTime.Round(time.Millisecond),
		"events", result.Events, "versions", batches, "bytes", result.Bytes, "attempts", result.Attempts)
}

// release hands the key index back to the node, which keeps it for a while in case the task restarts.
func (m *merger) release() {
	m.indexShare.Free()
	m.run.env.Runner.Indexes.Give(m.index)
}
