package tabletask

import (
	"context"
	"errors"
	"slices"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/sink/sinktask"
)

// bronzeInput is a bronze table that a table task reads, and the task's position in it. Three versions describe that position:
//
//	Merged    the last version that silver has completely
//	readUpTo  the last version that the current step has read
//	newest    the last version that is known to exist
type bronzeInput struct {
	sinktask.Subscriber // has Merged, which tells the change cache what it may drop

	path  string
	topic string // empty if several topics share the table
	// firstTopic is the topic whose settings, which are cfg, apply to decoding the table.
	firstTopic string
	cfg        *config.Sink

	// cache caches the changes of the versions that this node has appended.
	cache *sinktask.ChangeCache
	// table is nil until the bronze table exists and has rows.
	table    *delta.Table
	identity bronzeIdentity

	readUpTo  int64
	newest    int64
	polledAt  time.Time // when the task last looked for newer versions
	askedAt   time.Time // when it last did that with a request to the lake
	offeredAt time.Time // when it last learned of a version that this node has committed
	missedAt  time.Time // when it last found no table

	// needsBacklog reports that the next version cannot be read by itself, usually because its files have expired.
	needsBacklog bool
	// backlog reads the current files of the table instead of its versions. It is nil unless that is in progress.
	backlog *backlog
	// check is the state of the search for missing files.
	check bronzeCheck

	// awaitsReset is set while a reset of the connector's offsets is adding old records to the table. resetChecked is set once none is.
	awaitsReset  bool
	resetChecked bool
	// leftToNextRun is set when the run only finishes the bronze tables of removed topics, and this is not one of them.
	leftToNextRun bool

	// If hasGoal is set, silver counts as caught up once it has merged the version goal. See setGoal.
	goal    int64
	hasGoal bool

	// target is the version up to which the current step means to merge, or nil.
	target *delta.Snapshot
	// If hasFloor is set, silver has no rows from versions after floor unless it has merged them completely.
	floor    int64
	hasFloor bool
}

// bronzeIdentity is what a silver table needs to notice that its bronze table was recreated or restored.
type bronzeIdentity struct {
	id     string  // the id in the Delta metadata
	topics []int64 // the numbers that stand for the Kafka ids of its topics
	newest int64   // its newest version when the Merger was last told about it
}

// setGoal makes the newest version the goal, unless there is a goal already.
//
// A busy table never has merged the newest version, so "caught up" cannot mean that. If bronze is at version 100 when a rebuild starts, the
// rebuild is complete when it has merged version 100, although bronze may be at 140 by then. The next goal is 140.
func (input *bronzeInput) setGoal() {
	if !input.hasGoal && input.table != nil {
		input.goal = input.newest
		input.hasGoal = true
	}
}

// isBeforeGoal reports whether silver has yet to catch up with this table. In the middle of a backlog it matches none of its versions.
func (input *bronzeInput) isBeforeGoal() bool {
	return input.backlog != nil || (input.hasGoal && input.Merged.Load() < input.goal)
}

// readsBacklog reports whether the next step reads the table's current files instead of its versions.
func (input *bronzeInput) readsBacklog() bool {
	return input.backlog != nil || input.needsBacklog || input.isBeforeAmendment() || input.newest-input.Merged.Load() > backlogThreshold
}

// isBehind reports whether more versions wait than arrive during an ordinary merge.
func (input *bronzeInput) isBehind() bool {
	const ordinaryVersions = 3
	return input.newestKnown()-input.Merged.Load() > ordinaryVersions
}

// newestKnown returns the newest version that is known without a request to the lake.
func (input *bronzeInput) newestKnown() int64 {
	return max(input.newest, input.cache.NewestVersion(input.identity.id))
}

// advance records that some batches are merged. It ignores those that are not versions of this table.
func (input *bronzeInput) advance(merged []silver.Batch) {
	for _, batch := range merged {
		// A batch's ProgressKey is the name under which silver stores its progress.
		if batch.ProgressKey == input.path {
			input.Merged.Store(max(input.Merged.Load(), batch.Version))
			input.needsBacklog = false
		}
	}

	input.cache.Trim()
}

// bronzePaths returns the paths of the task's bronze tables.
func (run *tableRun) bronzePaths() (paths []string) {
	for _, input := range run.inputs {
		paths = append(paths, input.path)
	}
	return paths
}

// hasBronze reports whether any bronze table of the task has rows.
func (run *tableRun) hasBronze() bool {
	return slices.ContainsFunc(run.inputs, func(input *bronzeInput) bool { return input.table != nil })
}

// hasUnreadVersions reports whether bronze has more than the current step has read.
func (run *tableRun) hasUnreadVersions() bool {
	return slices.ContainsFunc(run.inputs, func(input *bronzeInput) bool {
		return input.newestKnown() > max(input.readUpTo, input.Merged.Load()) // This run may have read nothing of a quiet table.
	})
}

// findVersions updates input.newest. Versions that this node has committed are known at once. Those of other nodes are found by polling
// the Delta log, which is only necessary when all known versions are merged.
func (run *tableRun) findVersions(ctx context.Context, input *bronzeInput) error {
	if known := input.newestKnown(); known > input.newest {
		input.newest = known
		input.offeredAt = time.Now()
	}

	isOpen := input.table != nil
	if isOpen && input.newest > input.Merged.Load() {
		return nil
	}

	pollInterval, askInterval := run.pollIntervals()
	polledRecently := time.Since(input.polledAt) < pollInterval*9/10 // timers are not exact
	if isOpen && polledRecently {
		return nil
	}

	// A missing table is looked for as often as a new version would be, unless this node has opened it.
	isMissing := !isOpen && run.env.Runner.Tables.Opened(run.lake, input.path) == nil
	if isMissing && class.Costs(run.lake.URL()) && time.Since(input.missedAt) < askInterval {
		return nil
	}

	exists, err := run.openBronze(ctx, input)
	if err != nil {
		return err
	}
	if !exists {
		input.missedAt = time.Now()
		return nil
	}

	// The offsets are taken before the log is read. If that shows nothing new, silver has all of them, and so the table has no lag.
	offsetsInBronze := run.env.Runner.Statistics.Committed(run.cfg.Name, run.env.Task.Topics, input.path)

	now := time.Now()
	snapshot := input.table.Cached()
	isDue := now.Sub(input.askedAt) >= askInterval && !run.expectsOwnCommit(input)
	if snapshot == nil || isDue {
		snapshot, err = input.table.Snapshot(ctx)
		if err != nil {
			return err
		}
		input.askedAt = now
	}

	// This is set only after an answer. Otherwise the step after a failure would skip the poll, and report that all is well.
	input.polledAt = now

	if snapshot.Version == input.Merged.Load() {
		offsetsInBronze.Merged()
	}
	input.newest = max(input.newest, input.cache.ReadyVersion(input.identity.id, snapshot.Version))
	return nil
}

// openBronze opens the table of an input, unless it is open, and finds the version after which merging continues. It reports false if the
// table does not exist or has no rows yet. If it is not the table that silver has merged before, all of it is merged.
func (run *tableRun) openBronze(ctx context.Context, input *bronzeInput) (exists bool, err error) {
	if input.table != nil {
		if input.cache.BelongsTo(input.identity.id) {
			return true, nil
		}

		// This node has appended to a table with another id, so ours was probably replaced. Confirm then returns delta.ErrReplaced.
		_, err := input.table.Confirm(ctx)
		return err == nil, err
	}

	table, err := run.env.Runner.Tables.Open(ctx, run.lake, input.path)
	if errors.Is(err, delta.ErrNotTable) {
		return false, nil
	}
	if err != nil {
		return false, err
	}

	// Version 0 has no rows. If silver has merged more than that, the table was restored or recreated, and the Merger must learn of it.
	snapshot := table.Cached()
	if snapshot.Version == 0 && input.Merged.Load() <= 0 {
		return false, nil
	}

	input.identity = bronzeIdentity{id: snapshot.Metadata.ID, topics: bronze.TopicNumbers(snapshot), newest: snapshot.Version}
	input.newest = -1
	if err := run.tables.registerBronze(ctx, input); err != nil {
		return false, err
	}

	input.Merged.Store(run.router.progress(input.path))
	input.table = table
	return true, nil
}
