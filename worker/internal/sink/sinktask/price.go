package sinktask

import (
	"context"
	"math"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/worker/internal/source/round"
)

// A commit may take 2 writes or 200, depending on the tables and partitions that it touches, and its merge may run on another node. So the
// nodes of a sink tell each other how many commits and writes they have made, and each charges the recent average of all. If two nodes
// commit once with 2 writes each, and a third merges that with 40, then the next commits cost 22 writes on both.

const (
	// firstWrites is the price of a commit before one was measured: two writes for bronze, and about three for silver.
	firstWrites = 5
	// splitWrites is the least price while a node that may merge the commits does not answer. It adds one write for maintenance.
	splitWrites = firstWrites + 1
	// priceDecay is the weight that earlier writes keep with each commit, so that about the last eight commits count.
	priceDecay = 1 - 1.0/8
	// chargedFor is the time after a commit in which writes count as its consequence. Without it, the first commit after a quiet week would
	// pay for the maintenance of that week.
	chargedFor = 10 * time.Minute
)

// price measures what the commits of a sink cost on all of its nodes. The zero value has seen nothing.
type price struct {
	// seen has the last counters of each node.
	seen map[string]round.Spending
	// commits and writes are the weighted sums, and total is the plain sum of the writes.
	commits, writes float64
	total           int64
	lastCommit      time.Time
	// isBlind reports that the merges of this node's commits cannot be seen.
	isBlind bool
}

// observe adds what some nodes have done since their last counters.
func (p *price) observe(nodes map[string]round.Spending, now time.Time) {
	var commits, writes int64
	for node, is := range nodes {
		// The first counters of a node are only a baseline, and so are those after it has restarted.
		if was, ok := p.seen[node]; ok && is.Commits >= was.Commits && is.Writes >= was.Writes {
			commits += is.Commits - was.Commits
			writes += is.Writes - was.Writes
		}
	}

	p.seen = nodes
	if commits > 0 {
		p.lastCommit = now
	}
	if now.Sub(p.lastCommit) > chargedFor {
		return
	}

	p.total += writes
	if p.isBlind { // If this node paid for the merges of commits that it cannot count, its own would get rarer and dearer without end.
		return
	}

	kept := math.Pow(priceDecay, float64(commits))
	p.commits = p.commits*kept + float64(commits)
	p.writes = p.writes*kept + float64(writes)
}

// perCommit returns the number of writes that a commit is charged.
func (p *price) perCommit() float64 {
	writes := float64(firstWrites)
	if p.commits > 0 {
		writes = max(p.writes/p.commits, 1)
	}
	if p.isBlind {
		return max(writes, splitWrites)
	}
	return writes
}

// spending returns the counters of this node. An account counts the requests of one connector, and its charged writes are those to which
// commit.cost.limit applies.
func (a *account) spending() round.Spending {
	return round.Spending{Commits: a.commits.Load(), Writes: a.charged.Load()}
}

// Observe updates the price of a commit from the counters of the sink's other nodes, by their names, and takes over that map. complete
// reports whether all of them have answered.
func (a *account) Observe(others map[string]round.Spending, complete bool, now time.Time) {
	a.mu.Lock()
	defer a.mu.Unlock()

	const thisNode = ""
	others[thisNode] = a.spending()
	if a.price.seen == nil {
		a.price.seen = map[string]round.Spending{thisNode: {}}
	}

	before := a.price.perCommit()
	// A sink is split if this node runs only some of the tasks for a table and the partitions that feed it.
	a.price.isBlind = a.split && !complete
	a.price.observe(others, now)
	a.queue.reprice(a.price.perCommit()-before, now)
}

// Written returns the writes that the sink's commits have caused on all nodes, since this one began to observe them.
func (a *account) Written() int64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.price.total
}

// OwnWrites returns all writes of the connector on this node.
func (a *account) OwnWrites() int64 { return a.writes.Load() }

// Spending returns the counters of some sinks on this node.
func (as *accounts) Spending(sinks []string) map[string]round.Spending {
	counters := map[string]round.Spending{}
	for _, sink := range sinks {
		counters[sink] = as.Of(sink).spending()
	}
	return counters
}

// Limited returns the sinks on object storage that have a commit.cost.limit.
func (as *accounts) Limited() (sinks []string) {
	as.mu.Lock()
	defer as.mu.Unlock()
	for name, a := range as.m {
		if a.Billed.Load() && a.Limit.Load() > 0 {
			sinks = append(sinks, name)
		}
	}
	return sinks
}

// Charge makes the writes of a task's context count towards commit.cost.limit, unless all its topics have their own interval.
func Charge(ctx context.Context, cfg *config.Sink, topics ...string) {
	p, ok := ctx.Value(payerKey{}).(*payer)
	if !ok {
		return
	}

	for _, topic := range topics {
		if limit := cfg.For(topic).CommitCostLimit; limit > 0 {
			p.isCharged.Store(true)
			p.Limit.Store(limit)
		}
	}
}
