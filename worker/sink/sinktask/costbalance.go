package sinktask

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"sluice.io/sluice/worker/barrier"
)

// This file measures the load from which package barrier derives a sink's commit interval: its busy Appenders times the price of a commit.
//
// All other writes, such as those of a start or a rebuild, do not change the commit interval. They only lower the sink's *balance*, which
// is what the limit has allowed so far minus what was written. A positive balance shortens the pause between two commits, and a negative
// one lengthens it, but by no more than a third of the commit interval, and never beyond the ceiling. What that cannot repay exceeds the
// limit.

const (
	// maxSavings is the highest balance, as a part of the daily limit. With that balance, no commit waits for the cost limit.
	maxSavings = 0.01
	// maxStretch is the longest pause between two commits, in turns.
	maxStretch = 4.0 / 3
	// maxDebt is the lowest balance, as a part of the daily limit. It is what the longest pauses repay in a day.
	maxDebt = 1 - 1/maxStretch
)

// thisNode is the name under which a node lists its own report among those of the others.
const thisNode = ""

// costBalance is what a node knows about the spending of a sink on all nodes. The zero value has seen nothing.
type costBalance struct {
	began, updated time.Time
	// reports has the last answer of each node that has tasks of the sink.
	reports map[string]barrier.Spending
	total   barrier.Counters

	measured price
	// expected replaces barrier.UsualWrites unless it is 0.
	expected float64
	// price is the load of one commit, or the zero value if no node has measured it.
	price   barrier.CommitLoad
	busy    float64
	balance float64

	// written is what the rounds of a sink pay for, and postponed has the writes that it does not include yet.
	written, postponed float64
}

// update takes the answers of this node and of some of the others that have tasks of the sink.
func (b *costBalance) update(others []string, answers map[string]barrier.Spending, limit barrier.CommitLimit, now time.Time) {
	if b.began.IsZero() {
		b.began, b.updated = now, now
		b.reports = map[string]barrier.Spending{thisNode: {}}
	}

	done := b.takeAnswers(others, answers)
	b.total = b.total.Plus(done)
	b.countBusy(others)
	b.measured.add(done, b.busy)
	b.price = cmp.Or(b.measured.perCommit(), b.price)

	b.settle(done, limit, now)
	b.followOldest(answers)
	b.chargeRounds(done, limit.WritesADay)
}

// settle updates the balance.
func (b *costBalance) settle(done barrier.Counters, limit barrier.CommitLimit, now time.Time) {
	// A sink at its ceiling owes at most one commit interval, or it would be slow for a day after most of its tables have become quiet.
	lowest := -maxDebt * limit.WritesADay
	if interval := limit.Interval(b.load()); limit.PerTable && interval >= barrier.FreshnessGoal {
		lowest = -limit.WritesADay * float64(interval) / float64(day)
	}

	allowed := limit.WritesADay * float64(now.Sub(b.updated)) / float64(day)
	b.balance += allowed - float64(done.Writes) - done.VectorWrites
	b.balance = min(max(b.balance, lowest), maxSavings*limit.WritesADay)
	b.updated = now
}

// takeAnswers returns what the nodes have done since their previous answers.
func (b *costBalance) takeAnswers(others []string, answers map[string]barrier.Spending) (done barrier.Counters) {
	maps.DeleteFunc(b.reports, func(node string, _ barrier.Spending) bool { return node != thisNode && !slices.Contains(others, node) })

	for node, answer := range answers {
		previous, isKnown := b.reports[node]
		b.reports[node] = answer
		if !isKnown || !answer.Continues(previous) { // The answer is only a baseline.
			continue
		}

		done = done.Plus(answer.Minus(previous.Counters))
	}

	return done
}

// countBusy adds up the busy Appenders of all nodes. A node that has never reported its number is taken to have as many as this one.
func (b *costBalance) countBusy(others []string) {
	own := b.reports[thisNode].Busy
	b.busy = own
	for _, node := range others {
		if report := b.reports[node]; report.Price > 0 { // A node has no price until it has begun the sink.
			b.busy += report.Busy
		} else {
			b.busy += own
		}
	}
}

// followOldest adopts the price and the balance of the node that has kept its cost balance the longest. So all tables have the same pace,
// and a node that joins or restarts continues where the sink is.
func (b *costBalance) followOldest(answers map[string]barrier.Spending) {
	oldest := b.began.UnixMilli()
	for _, answer := range answers {
		if answer.SinceMs != 0 && answer.SinceMs < oldest {
			oldest = answer.SinceMs
			b.price = barrier.CommitLoad{Tables: answer.Tables, Writes: answer.Price, VectorWrites: answer.VectorPrice}
			b.balance = answer.Balance
		}
	}
}

// chargeRounds advances l.written. A round pays for its commits at once, and for at most half as many other writes.
func (b *costBalance) chargeRounds(done barrier.Counters, limit float64) {
	own := float64(done.CommitWrites)
	b.postponed = min(b.postponed+float64(done.Writes)-own, maxDebt*limit)

	repaid := min(b.postponed, own/2)
	b.postponed -= repaid
	b.written += own + repaid
}

// commitPrice returns the number of writes that a commit is taken to cost.
func (b *costBalance) commitPrice() float64 {
	return cmp.Or(b.price.Writes, b.expected, barrier.UsualWrites)
}

// load returns one commit of each busy Appender. One that feeds no silver table still counts for its bronze table.
func (b *costBalance) load() barrier.CommitLoad {
	busy := max(b.busy, 1)
	return barrier.CommitLoad{Tables: busy * max(b.price.Tables, 1), Writes: busy * b.commitPrice(), VectorWrites: busy * b.price.VectorWrites}
}

// pause returns the time between two commits of an Appender at the current balance.
func (b *costBalance) pause(limit barrier.CommitLimit) time.Duration {
	load := b.load()
	stretch := min(max(1-b.balance/(maxSavings*limit.WritesADay), 0), maxStretch)
	return limit.Cap(time.Duration(stretch*float64(load.PaidIn(limit.WritesADay))), load)
}
