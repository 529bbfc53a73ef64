package tabletask

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/internal/text/redact"
)

// This file is the end of a table task's run. The run is told to end by env.Ctx, and may then work for the node's grace period, until
// env.Hard ends too. A sink *rests* while it is paused or stopped.

// removalPoll is how often a run that merges its last records checks whether their partition tasks have ended.
const removalPoll = 200 * time.Millisecond

// mergeLastRecords is called when the run was told to end. It merges the last records of the topics that may get no other run.
//
// A run usually leaves what it has not merged to its successor. A topic that is removed from the sink has none, and a topic may also be
// removed while the sink is paused. Its partition tasks are told to end at the same moment, and commit what they have buffered. What this
// run leaves of that needs a task of its own (sink.PlanRemovals), which is not always possible.
func (run *tableRun) mergeLastRecords() {
	if run.env.Ctx.Err() == nil || run.env.Hard.Err() != nil || run.isBlocked() {
		return
	}

	// An open backlog reads with the context of the run, which has ended.
	run.discardStep()

	// The rest of the time is for closing the tables.
	ctx, cancel := context.WithTimeout(run.env.Hard, run.env.Runner.Options.Grace*4/5)
	defer cancel()

	if removed := run.env.RemovedTopics(); len(removed) > 0 {
		run.finishRemovedTopics(ctx, removed)
	} else if len(run.inputs) > 0 && !run.cfg.OfEventStore {
		run.finishBeforeRest(ctx)
	}
}

// finishBeforeRest merges the last commits of the partition tasks, as long as the sink is paused or stopped.
func (run *tableRun) finishBeforeRest(ctx context.Context) {
	waitErr := run.awaitRestingPartitions(ctx)
	mergeErr := run.mergeWhileResting(ctx)
	if err := cmp.Or(mergeErr, waitErr); err != nil {
		run.env.Log.Warn("silver may lack records of bronze until the sink is resumed", "error", redact.Text(err))
	}
}

// awaitRestingPartitions waits for the last commits of the partition tasks. It takes only a part of the run's time, since the node of one
// may be frozen.
func (run *tableRun) awaitRestingPartitions(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, run.env.Runner.Options.Grace/3)
	defer cancel()

	for run.env.IsResting() && run.env.Runner.HasRunningPartitions(run.cfg.Name, run.env.Task.Topics) {
		if !delay.Sleep(ctx, removalPoll) {
			return fmt.Errorf("wait for the last commit of a partition task: %w", ctx.Err())
		}
	}
	return nil
}

// mergeWhileResting merges what bronze has. The operator is waiting, so it does not repeat a step that fails.
func (run *tableRun) mergeWhileResting(ctx context.Context) error {
	for run.env.IsResting() && !run.isBlocked() {
		result, err := run.mergeNewest(ctx)
		if err != nil {
			return err
		}
		// mergedPart means that the step has left some changes for the next one.
		if result != mergedPart {
			break
		}
	}

	return nil
}

// mergeNewest merges the next changes, and looks for new versions of bronze even if it has just done so.
func (run *tableRun) mergeNewest(ctx context.Context) (stepResult, error) {
	for _, input := range run.inputs {
		input.polledAt = time.Time{}
		input.askedAt = time.Time{}
	}
	return run.mergeNext(ctx)
}

// finishRemovedTopics merges all that bronze gets of some topics.
func (run *tableRun) finishRemovedTopics(ctx context.Context, removed []string) {
	// The other topics may have new settings.
	for _, input := range run.inputs {
		input.leftToNextRun = !slices.ContainsFunc(removed, func(topic string) bool { return run.cfg.BronzeTable(topic) == input.path })
	}

	if err := run.mergeToEnd(ctx, removed); err != nil {
		run.env.Log.Warn("the task ends before it has merged all records of removed topics; another one continues, except during a "+
			"rolling upgrade, when you must add the topics again", "topics", removed, "error", redact.Text(err))
	}
}

// mergeToEnd merges until the partition tasks of some topics have ended, and bronze has nothing more.
func (run *tableRun) mergeToEnd(ctx context.Context, topics []string) error {
	for !run.isBlocked() {
		// This is asked first, so that the step below sees the last commit.
		appending := run.env.Runner.IsAppending(run.cfg.Name, topics)
		found, err := run.mergeNewest(ctx)
		switch {
		case err != nil && !run.isRetriable(err):
			return err
		case err != nil:
			run.discardStep()
		case found != foundNothing:
			continue
		case !appending:
			return nil
		}

		if !delay.Sleep(ctx, removalPoll) {
			return cmp.Or(err, ctx.Err())
		}
	}

	return nil
}
