package sinktask

import (
	"slices"
	"time"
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
