package sinktask

import (
	"cmp"
	"slices"

	"sluice.io/sluice/worker/barrier"
)

// A commit may take 2 writes or 200, depending on the tables and partitions that it touches, and its merge may run on another node. So its
// *price* is measured on all nodes together. If two nodes commit once with 2 writes each, and a third merges that with 40, it is 22.
//
// The price is the average of the last *laps*. A lap has one commit for each busy topic, and ends when the next commit is made. So the
// price cannot change while all tables wait.

const (
	// pricedLaps is the number of laps that are remembered.
	pricedLaps = 12
	// maxCompaction is the most that compaction adds to the price. More than that is a one-time job, such as the sorting of a whole table.
	maxCompaction = 1.0 / 3
)

// price measures what the commits of a sink cost. The zero value has seen nothing.
type price struct {
	laps    []barrier.Counters // oldest first
	current barrier.Counters
}

// add records what all nodes have done since the last call, while some topics were busy.
func (p *price) add(done barrier.Counters, busy float64) {
	if done.Commits > 0 && float64(p.current.Commits) >= busy {
		p.endLap()
	}
	p.current = p.current.Plus(done)
}

// endLap begins a new lap. It discards one of a start or a backlog, whose commits may touch the partitions of years.
func (p *price) endLap() {
	if 2*p.current.CatchUps < p.current.Commits {
		p.laps = append(p.laps, p.current)
		p.laps = p.laps[max(0, len(p.laps)-pricedLaps):]
	}
	p.current = barrier.Counters{}
}

// perCommit returns the load of one commit, or the zero value if that is not known yet. A single lap is no evidence: it may include the
// creation of tables, and a price that is too high would put off the commits that correct it.
func (p *price) perCommit() barrier.CommitLoad {
	if len(p.laps) < 2 {
		return barrier.CommitLoad{}
	}

	var sum barrier.Counters
	for _, lap := range p.laps {
		sum = sum.Plus(lap)
	}

	// The most expensive lap is left out, since one of its merges may have rewritten a whole table.
	sum = sum.Minus(slices.MaxFunc(p.laps, func(a, b barrier.Counters) int { return cmp.Compare(ownWrites(a), ownWrites(b)) }))

	compaction := min(float64(sum.CompactionWrites), maxCompaction*float64(sum.CommitWrites))
	commits := float64(sum.Commits)
	return barrier.CommitLoad{
		Tables:       float64(sum.Merges) / commits,
		Writes:       max(ownWrites(sum)+compaction/commits, 1),
		VectorWrites: sum.VectorWrites / commits,
	}
}

// ownWrites returns the average cost of some commits without their compaction.
func ownWrites(c barrier.Counters) float64 {
	return (float64(c.CommitWrites) + c.VectorWrites) / float64(c.Commits)
}
