package sinktask

import (
	"slices"
	"time"

	"sluice.io/sluice/worker/internal/class"
)

// restingPoll is how often the store is asked for versions of other writers if there should be none. It is less than idle.After, so
// that a table finds the last commit of a former owner before it becomes idle.
const restingPoll = 10 * time.Second

// pollIntervals returns how often a run looks for new versions of bronze, and how often it asks the store for those of other writers. That
// is rare if this node appends all records, or if the commits of others are spaced as well.
func (t *tableRun) pollIntervals() (poll, ask time.Duration) {
	if every, ok := t.roundPoll(); ok {
		return min(t.poll, every), every
	}
	spaced := t.u.rt.bills.of(t.cfg.Name).spaced() &&
		!slices.ContainsFunc(t.u.task.Topics, func(topic string) bool { return t.cfg.For(topic).CommitCostLimit == 0 })
	if spaced || t.u.rt.paces.alone(t.cfg.Name, t.u.task.Topics) {
		return t.poll, max(t.poll, restingPoll)
	}
	return t.poll, 0
}

// pause waits until there may be something to do.
func (t *tableRun) pause() {
	wait := t.poll
	if every, ok := t.roundPoll(); ok {
		wait = min(wait, every)
	}
	if !t.restUntil.IsZero() {
		wait = min(wait, time.Until(t.restUntil))
	}
	if !t.atRest() {
		t.u.polls.Wake()
	}
	t.done(t.poll + t.u.rt.polls.Cycle())
	t.u.polls.Sleep(wait, t.wake)
	t.u.watchdog.Resume()
}

// atRest reports whether the task has no unfinished work, and this node will learn of new records without asking the lake. A task with
// many tables is never at rest: it already polls once for all of them.
func (t *tableRun) atRest() bool {
	only := t.router.only()
	if only == nil || only.state.Replacing() || !only.merger.AtRest() || t.states.unsaved {
		return false
	}
	return t.u.rt.paces.alone(t.cfg.Name, t.u.task.Topics)
}

// done reports that the run has merged something or has nothing to merge, and that it may now rest for a time.
func (t *tableRun) done(rest time.Duration) {
	t.u.watchdog.Done(rest)
	switch {
	case t.halted():
		only := t.router.only()
		t.u.wait("waiting for a table rebuild: " + only.state.Blocker.Cause(only.path))
	case !t.hasBronze() && len(t.feeds) > 0:
		t.u.wait(class.NoInput(t.feeds[0].path))
	default:
		t.u.wait("")
	}
}
