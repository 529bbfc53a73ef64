package tabletask

import (
	"context"
	"errors"
	"slices"
	"time"

	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/sink/sinktask"
)

// A bronze table has the raw records of a topic, and a silver table the rows that result from them. A table task keeps silver up to date.
// Each time that the task starts on a node, that is a run, which takes steps until it is stopped. D1 and D9 are rules in ARCHITECTURE.md.
//
// A step reads the versions of bronze that silver does not have yet, and merges their changes. It takes as many versions as fit into the
// memory of one merge, so a table that has fallen behind catches up with few and large commits.
//
// For example, silver has merged version 10 of bronze, bronze is at version 14, and a merge may use 64 MB:
//
//	version  changes  read from  merged by
//	11       30 MB    memory     step 1
//	12       40 MB    memory     step 1, which has now reached its budget
//	13       10 MB    files      step 2
//	14        5 MB    memory     step 2
//
// A version is in memory if this node has appended it. It is never split between steps, because silver records its progress as a version
// of bronze (D1). A table that is hundreds of versions behind reads a backlog instead: the unmerged rows in the current files of bronze,
// whatever version has added them.
//
// A busy table has never merged the newest version for long, so it cannot wait for that to count as caught up. Each input, which is one
// bronze table, therefore has a goal: the version that was its newest when all inputs last reached their goals.

// maxReadTime limits how long a step reads one bronze table. Hundreds of small files fit into the memory of a merge, but a slow lake takes
// minutes to return them, during which silver would not advance.
const maxReadTime = 10 * time.Second

// stepResult says how much a step has found in bronze.
type stepResult int

const (
	foundNothing stepResult = iota
	mergedAll
	mergedPart // the rest is for the next step
)

// stepChanges is what a step has read from bronze.
type stepChanges struct {
	batches []silver.Batch
	bytes   int64 // the memory that the batches take
	hasMore bool  // bronze has changes that are left for the next step
}

func (c *stepChanges) add(batches []silver.Batch, bytes int64) {
	c.batches = append(c.batches, batches...)
	c.bytes += bytes
}

// step merges the new versions of bronze into silver, as many as fit into the memory budget of a merge.
func (run *tableRun) step(ctx context.Context) (stepResult, error) {
	// If a table is being rebuilt, and bronze lacks some of its records, their rows are first copied from the old table.
	isCopying, err := run.copyOwnRows(ctx)
	if err != nil {
		return foundNothing, err
	}
	if isCopying && slices.ContainsFunc(run.tables.all, (*silverTable).isCopiedOnline) {
		return mergedAll, nil // The other tables get rows too, so their maintenance cannot wait for the copy.
	}
	if isCopying {
		return mergedPart, nil
	}

	began := time.Now()
	commitsPerInterval := run.env.Runner.Paces.CountWriters(run.cfg.Name, run.env.Task.Topics)
	if run.shouldDelayMerge(began, commitsPerInterval) {
		return foundNothing, nil
	}
	run.nextMergeAt = time.Time{}

	result, err := run.mergeNext(ctx)
	if err != nil {
		run.discardStep()
		return result, err
	}

	// Object storage charges for each commit, so a table that is up to date may wait for an interval before it merges again.
	if result == mergedAll && class.Costs(run.lake.URL()) {
		run.nextMergeAt = began.Add(run.cfg.CommitInterval)
	}

	return result, run.reportIfCaughtUp(ctx)
}

// shouldDelayMerge reports whether the run waits for more versions of bronze before it merges again.
//
// Suppose that three nodes read partitions of a topic, and that each appends to its bronze table once in an interval. Merging every version
// would triple the commits of silver, so one merge takes all three. If more than three are waiting, the nodes commit early because their
// buffers are full, and silver must not add to the lag.
func (run *tableRun) shouldDelayMerge(now time.Time, commitsPerInterval int) bool {
	if !now.Before(run.nextMergeAt) {
		return false
	}
	if commitsPerInterval <= len(run.env.Task.Topics) { // each topic has one writer
		return false
	}

	var waiting int64
	for _, input := range run.inputs {
		waiting += max(0, input.newestKnown()-input.Merged.Load())
	}
	return waiting <= int64(commitsPerInterval)
}

// discardStep forgets what was read for a step that has failed. The next step starts again at the stored progress.
func (run *tableRun) discardStep() {
	for _, input := range run.inputs {
		// The backlog has moved past changes that may not have been merged.
		input.closeBacklog()
		// One of several tables may have merged versions beyond the goal, so reaching that would no longer mean that all tables agree.
		input.hasGoal = false
	}
}

// reportIfCaughtUp tells the tables when every input has reached its goal. A table that is being rebuilt in another directory, for example,
// then replaces the old one. The hooks, which do the task's other work such as vacuum, are told too.
func (run *tableRun) reportIfCaughtUp(ctx context.Context) error {
	if !run.hasBronze() {
		return nil
	}
	if slices.ContainsFunc(run.inputs, (*bronzeInput).isBeforeGoal) {
		return nil
	}

	for _, input := range run.inputs {
		input.hasGoal = false // the next step sets a new one
	}

	if err := run.tables.reportCaughtUp(ctx); err != nil {
		return err
	}
	return run.hooks.whenCaughtUp(ctx)
}

// mergeNext reads the next changes, merges them, and moves the inputs past them.
func (run *tableRun) mergeNext(ctx context.Context) (stepResult, error) {
	if slices.ContainsFunc(run.inputs, (*bronzeInput).isBehind) {
		done := run.env.Runner.Paces.CatchUp()
		defer done()
	}

	var prefetched *prefetch
	defer func() { run.releaseStepMemory(prefetched) }()

	changes, err := run.readNext(ctx)
	if err != nil {
		return foundNothing, err
	}

	result := mergedAll
	if changes.hasMore {
		result = mergedPart
	} else if len(changes.batches) == 0 {
		result = foundNothing
	}
	if len(changes.batches) == 0 {
		return result, nil
	}

	// Every batch carries the lag, because any of them may be the only one that goes to some silver table.
	lag := run.env.Runner.Statistics.Unread(run.cfg.Name, run.env.Task.Topics)
	for i := range changes.batches {
		changes.batches[i].Lag = lag
	}

	for _, input := range run.inputs {
		run.decodeMemory.TakeOver(input.cache, &input.Subscriber, input.readUpTo)
	}

	run.env.Watchdog.Doing("merging")
	prefetched, err = run.mergeAndPrefetch(ctx, func() error { return run.mergeBatches(ctx, changes.batches) })
	if err != nil {
		return result, err
	}

	// The watchdog restarts a task that shows no progress. Other nodes also watch the merged version, which a backlog moves only after many
	// merges, so the task excuses the time until now.
	const noSleep = 0 // An idle run passes the time until its next poll, during which the watchdog expects nothing.
	run.reportProgress(noSleep)
	run.env.Watchdog.ExcuseUntil(time.Now())
	run.env.Status.Worked(changes.bytes)

	for _, input := range run.inputs {
		input.advance(changes.batches)
	}
	return result, nil
}

// mergeBatches merges the batches of a step. Unless they are a backlog, the writes are part of the price of their commits to bronze.
func (run *tableRun) mergeBatches(ctx context.Context, batches []silver.Batch) error {
	if slices.ContainsFunc(run.inputs, (*bronzeInput).readsBacklog) {
		return run.tables.merge(ctx, batches)
	}

	ctx, end := sinktask.ForCommit(ctx)
	defer end()
	return run.tables.merge(ctx, batches)
}

// readNext reads the changes of one step from all bronze tables of the task.
func (run *tableRun) readNext(ctx context.Context) (stepChanges, error) {
	run.readTime.Store(0)
	run.env.Watchdog.Doing("reading bronze")

	var changes stepChanges
	for _, input := range run.inputs {
		if input.leftToNextRun {
			continue // This run only drains the topics that were removed from the sink. The next one reads the others.
		}
		if err := run.readInput(ctx, input, &changes); err != nil {
			return stepChanges{}, err
		}
	}

	// Silver also records the Kafka offsets that it has merged, in the same commit as the rows (D1).
	batches, err := run.withOffsets(ctx, changes.batches)
	if err != nil {
		return stepChanges{}, err
	}
	changes.batches = batches
	return changes, nil
}

// readInput adds the new changes of one bronze table to changes.
func (run *tableRun) readInput(ctx context.Context, input *bronzeInput, changes *stepChanges) error {
	if err := run.findVersions(ctx, input); err != nil {
		return err
	}

	// While an operator's reset of the offsets is adding old records to bronze, merging waits, so that it sees them in their order.
	resetInProgress, err := run.awaitsReset(ctx, input)
	if err != nil {
		return err
	}

	// Old versions of bronze still contain the expired records whose rows a rebuild has copied. Its current files do not.
	if run.hasCopiedExpired(input) {
		input.needsBacklog = true
	}

	input.setGoal()
	if resetInProgress {
		return nil
	}
	if !input.readsBacklog() {
		return run.readVersions(ctx, input, changes)
	}

	batches, bytes, err := run.nextFromBacklog(ctx, input, run.mergeBudget-changes.bytes, len(changes.batches) > 0)
	if err != nil {
		return err
	}
	changes.add(batches, bytes)
	changes.hasMore = true
	return nil
}

// readVersions adds the unmerged versions of a bronze table to changes, one by one, until the step has used up its memory.
func (run *tableRun) readVersions(ctx context.Context, input *bronzeInput, changes *stepChanges) error {
	// The target is usually the newest version. It is an earlier one if a database's transactions end there, so that silver gets a version
	// that shows only whole transactions.
	last := input.chooseTarget()
	if last < input.newest {
		changes.hasMore = true
	}

	began := time.Now()
	for version := input.Merged.Load() + 1; version <= last; version++ {
		// mergeBudget limits all changes of the step, and decodeBudget those that were not in memory and had to be decoded from files.
		if changes.bytes >= run.mergeBudget || run.decodedBytes >= run.decodeBudget() || time.Since(began) > maxReadTime {
			changes.hasMore = true
			return nil
		}

		// A task that waited for memory while it holds some could deadlock with another one (D9). It merges what it has instead.
		holdsMemory := len(changes.batches) > 0
		batches, bytes, err := run.readVersion(ctx, input, version, last, holdsMemory)
		if errors.Is(err, errNoMemory) {
			changes.hasMore = true
			return nil
		}

		// The files of this version were compacted and deleted. The next step finds its rows in the current files.
		input.needsBacklog = isVersionExpired(err)
		if input.needsBacklog {
			changes.hasMore = true
			return nil
		}
		if err != nil {
			return err
		}

		changes.add(batches, bytes)
		input.readUpTo = version
	}

	return nil
}
