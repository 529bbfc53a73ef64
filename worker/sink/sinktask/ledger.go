package sinktask

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"sluice.io/sluice/worker/barrier"
)

// This file measures the load from which package pacing derives a sink's turn: its busy Appenders times the price of a commit.
//
// All other writes, such as those of a start or a rebuild, do not change the turn. They only lower the sink's *balance*, which is what the
// limit has allowed so far minus what was written. A positive balance shortens the pause between two commits, and a negative one lengthens
// it, but by no more than a third of the turn, and never beyond the ceiling. What that cannot repay exceeds the limit.

const (
	// maxSavings is the highest balance, as a part of the daily limit. With that balance, no commit waits for its turn.
	maxSavings = 0.01
	// maxStretch is the longest pause between two commits, in turns.
	maxStretch = 4.0 / 3
	// maxDebt is the lowest balance, as a part of the daily limit. It is what the longest pauses repay in a day.
	maxDebt = 1 - 1/maxStretch
)

// thisNode is the name under which a node lists its own report among those of the others.
const thisNode = ""

// ledger is what a node knows about the spending of a sink on all nodes. The zero value has seen nothing.
type ledger struct {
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
func (l *ledger) update(others []string, answers map[string]barrier.Spending, limit barrier.CommitLimit, now time.Time) {
	if l.began.IsZero() {
		l.began, l.updated = now, now
		l.reports = map[string]barrier.Spending{thisNode: {}}
	}

	done := l.takeAnswers(others, answers)
	l.total = l.total.Plus(done)
	l.countBusy(others)
	l.measured.add(done, l.busy)
	l.price = cmp.Or(l.measured.perCommit(), l.price)

	l.settle(done, limit, now)
	l.followOldest(answers)
	l.chargeRounds(done, limit.WritesADay)
}

// settle updates the balance.
func (l *ledger) settle(done barrier.Counters, limit barrier.CommitLimit, now time.Time) {
	// A sink at its ceiling owes at most one turn, or it would be slow for a day after most of its tables have become quiet.
	lowest := -maxDebt * limit.WritesADay
	if turn := limit.Turn(l.load()); limit.PerTable && turn >= barrier.FreshnessGoal {
		lowest = -limit.WritesADay * float64(turn) / float64(day)
	}

	allowed := limit.WritesADay * float64(now.Sub(l.updated)) / float64(day)
	l.balance += allowed - float64(done.Writes) - done.VectorWrites
	l.balance = min(max(l.balance, lowest), maxSavings*limit.WritesADay)
	l.updated = now
}

// takeAnswers returns what the nodes have done since their previous answers.
func (l *ledger) takeAnswers(others []string, answers map[string]barrier.Spending) (done barrier.Counters) {
	maps.DeleteFunc(l.reports, func(node string, _ barrier.Spending) bool { return node != thisNode && !slices.Contains(others, node) })

	for node, answer := range answers {
		previous, isKnown := l.reports[node]
		l.reports[node] = answer
		if !isKnown || !answer.Continues(previous) { // The answer is only a baseline.
			continue
		}

		done = done.Plus(answer.Minus(previous.Counters))
	}

	return done
}

// countBusy adds up the busy Appenders of all nodes. A node that has never reported its number is taken to have as many as this one.
func (l *ledger) countBusy(others []string) {
	own := l.reports[thisNode].Busy
	l.busy = own
	for _, node := range others {
		if report := l.reports[node]; report.Price > 0 { // A node has no price until it has begun the sink.
			l.busy += report.Busy
		} else {
			l.busy += own
		}
	}
}

// followOldest adopts the price and the balance of the node that has kept its ledger the longest. So all tables have the same pace, and a
// node that joins or restarts continues where the sink is.
func (l *ledger) followOldest(answers map[string]barrier.Spending) {
	oldest := l.began.UnixMilli()
	for _, answer := range answers {
		if answer.SinceMs != 0 && answer.SinceMs < oldest {
			oldest = answer.SinceMs
			l.price = barrier.CommitLoad{Tables: answer.Tables, Writes: answer.Price, VectorWrites: answer.VectorPrice}
			l.balance = answer.Balance
		}
	}
}

// chargeRounds advances l.written. A round pays for its commits at once, and for at most half as many other writes.
func (l *ledger) chargeRounds(done barrier.Counters, limit float64) {
	own := float64(done.CommitWrites)
	l.postponed = min(l.postponed+float64(done.Writes)-own, maxDebt*limit)

	repaid := min(l.postponed, own/2)
	l.postponed -= repaid
	l.written += own + repaid
}

// commitPrice returns the number of writes that a commit is taken to cost.
func (l *ledger) commitPrice() float64 {
	return cmp.Or(l.price.Writes, l.expected, barrier.UsualWrites)
}

// load returns one commit of each busy Appender. One that feeds no silver table still counts for its bronze table.
func (l *ledger) load() barrier.CommitLoad {
	busy := max(l.busy, 1)
	return barrier.CommitLoad{Tables: busy * max(l.price.Tables, 1), Writes: busy * l.commitPrice(), VectorWrites: busy * l.price.VectorWrites}
}

// pause returns the time between two commits of an Appender at the current balance.
func (l *ledger) pause(limit barrier.CommitLimit) time.Duration {
	load := l.load()
	stretch := min(max(1-l.balance/(maxSavings*limit.WritesADay), 0), maxStretch)
	return limit.Cap(time.Duration(stretch*float64(load.PaidIn(limit.WritesADay))), load)
}
