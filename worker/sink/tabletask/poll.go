package tabletask

import (
	"context"
	"slices"
	"time"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/worker/barrier"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/sink/sinktask"
)

// This file decides how long a table task sleeps between its steps. A commit to bronze on this node wakes it at once. It finds those of
// other nodes only by asking the lake, which costs a request each time.

// pollIntervals returns how often a run looks for new versions of bronze, and how often it sends a request to the lake for that. Requests
// are rare if this node appends all records, or if a cost limit makes the commits of other nodes rare as well.
func (run *tableRun) pollIntervals() (poll, ask time.Duration) {
	if interval, ok := run.roundPoll(); ok {
		// With transactions.source, all tables advance together in rounds, which set the pace because the others wait for this one.
		return min(run.pollInterval, interval), interval
	}
	if run.appendsAllRecords() {
		return run.pollInterval, max(run.pollInterval, sinktask.RestingPoll)
	}

	ask = sinktask.RestingPoll
	for _, topic := range run.env.Task.Topics {
		ask = min(ask, run.env.Runner.PromisedInterval(run.cfg, topic)/asksPerTurn)
	}
	return run.pollInterval, ask
}

// asksPerTurn is how often a run asks for the commits of other nodes in the time between two of them, unless it polls less often.
const asksPerTurn = 8

// appendsAllRecords reports whether this node reads all partitions of the task's topics, and so knows every new version of bronze.
func (run *tableRun) appendsAllRecords() bool {
	return run.env.Runner.Paces.IsSoleWriter(run.cfg.Name, run.env.Task.Topics)
}

// expectsOwnCommit reports whether this node commits to a busy bronze table in each minute. That also finds any other new version, so the
// run need not ask in between, which would be a sixth of a large sink's bill. A zero askedAt demands a request.
func (run *tableRun) expectsOwnCommit(input *bronzeInput) bool {
	isBusy := time.Since(input.offeredAt) < barrier.FreshnessGoal+sinktask.RestingPoll
	return isBusy && !input.askedAt.IsZero() && run.appendsAllRecords() && run.env.Runner.HasGrownLimit(run.cfg)
}

// waitForWork sleeps until this node commits to bronze, or until it is time to look for the commits of others.
func (run *tableRun) waitForWork(ctx context.Context) {
	wait := run.pollInterval
	if interval, ok := run.roundPoll(); ok {
		wait = min(wait, interval)
	}
	if !run.nextMergeAt.IsZero() {
		wait = min(wait, time.Until(run.nextMergeAt))
	}

	// Idle tasks take turns at polling, so they may sleep for a whole cycle of turns. Wake keeps this one from becoming idle.
	polls := run.env.Polls
	if !run.canSleep() {
		polls.Wake()
	}

	run.reportProgress(run.pollInterval + run.env.Runner.Polls.Cycle())
	polls.SleepAndServe(wait, run.wake, run.memory.checkRequested, func() { run.memory.enforceBudget(ctx) })
	run.env.Watchdog.Resume()
}

// canSleep reports whether the task has no unfinished work, and this node will learn of new records without asking the lake. That is never
// so for a task with many tables, which already polls only once for all of them.
func (run *tableRun) canSleep() bool {
	table := run.router.singleTable()
	if table == nil {
		return false
	}

	hasUnfinishedWork := table.state.Replacing() || !table.merger.AtRest() || run.letterStates.unsaved
	return !hasUnfinishedWork && run.appendsAllRecords()
}

// reportProgress tells the watchdog that the run has merged something or has nothing to merge, and that it may now sleep for a time. It
// also updates what the status of the task says that it waits for.
func (run *tableRun) reportProgress(sleep time.Duration) {
	run.env.Watchdog.Done(sleep)
	for _, input := range run.inputs {
		run.env.Watchdog.Reach(input.path, input.Merged.Load())
	}
	run.reportCoverage()

	run.env.Wait(run.waitReason())
}

// waitReason returns why the task cannot merge, or "".
func (run *tableRun) waitReason() string {
	for _, table := range run.tables.all {
		if table.isBlocked() {
			return apitypes.WaitingForRebuild + table.state.Blocker.Cause(table.path)
		}
	}

	if !run.hasBronze() && len(run.inputs) > 0 {
		return class.NoInput(run.inputs[0].path)
	}
	if slices.ContainsFunc(run.inputs, func(input *bronzeInput) bool { return input.awaitsReset }) {
		return "waiting until the reset of the offsets has fetched the missing records"
	}
	return ""
}
