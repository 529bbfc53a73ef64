package sinktask

import (
	"context"
	"maps"
	"sync/atomic"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/worker/barrier"
	"sluice.io/sluice/worker/layout"
)

// The context of a request says which connector pays for it, whether commit.cost.limit applies, and what the request is for.

type (
	payerKey   struct{}
	purposeKey struct{}
)

// payer is the account of a context.
type payer struct {
	*account
	isCharged atomic.Bool // commit.cost.limit applies to the context's writes
}

// pays attributes the requests made with the returned context to a connector.
func (as *accounts) pays(ctx context.Context, connector string) context.Context {
	return context.WithValue(ctx, payerKey{}, &payer{account: as.Of(connector)})
}

// closeOthers drops the accounts of deleted connectors, which ends their metrics.
func (as *accounts) closeOthers(connectors []cluster.Connector) {
	exists := map[string]bool{"": true} // The node has an account, too.
	for _, c := range connectors {
		exists[c.Name] = true
	}

	as.mu.Lock()
	defer as.mu.Unlock()
	maps.DeleteFunc(as.m, func(name string, _ *account) bool { return !exists[name] })
}

// Charge makes the writes of a task's context count towards commit.cost.limit, unless all its topics have their own interval.
func Charge(ctx context.Context, cfg *config.Sink, topics ...string) {
	p, ok := ctx.Value(payerKey{}).(*payer)
	if !ok {
		return
	}

	p.SetSink(cfg)
	for _, topic := range topics {
		if cfg.For(topic).CommitCostLimit > 0 {
			p.isCharged.Store(true)
		}
	}

	if p.isCharged.Load() && !layout.AllHaveRawRecords(cfg, topics) {
		p.expectPrice(barrier.UsualWritesWithoutBronze)
	}
}

// purpose is what an object is written for. Only commits and their compaction set the price of a commit.
type purpose int

const (
	otherWork purpose = iota
	committing
	compacting
)

// ForCommit returns a context for committing or merging new records. The caller calls end when that is done. A job that goes on in the
// background then counts as compaction.
func ForCommit(ctx context.Context) (_ context.Context, end func()) {
	var hasEnded atomic.Bool
	current := func() purpose {
		if hasEnded.Load() {
			return compacting
		}
		return committing
	}
	return context.WithValue(ctx, purposeKey{}, current), func() { hasEnded.Store(true) }
}

// ForCompaction returns a context for the maintenance that commits make necessary.
func ForCompaction(ctx context.Context) context.Context {
	return context.WithValue(ctx, purposeKey{}, func() purpose { return compacting })
}

// ForOtherWork undoes ForCommit for work that happens only once.
func ForOtherWork(ctx context.Context) context.Context {
	return context.WithValue(ctx, purposeKey{}, func() purpose { return otherWork })
}

func purposeOf(ctx context.Context) purpose {
	if current, ok := ctx.Value(purposeKey{}).(func() purpose); ok {
		return current()
	}
	return otherWork
}

// CountMerge counts a commit to a silver table that was made with ctx. These tell how many tables are busy.
func CountMerge(ctx context.Context) {
	p, ok := ctx.Value(payerKey{}).(*payer)
	if ok && p.isCharged.Load() && purposeOf(ctx) == committing {
		p.spend(barrier.Counters{Merges: 1})
	}
}

// countUpload counts an attempt to write an object. One that has failed is other work, since an outage would otherwise raise the price.
func (p *payer) countUpload(ctx context.Context, err error) {
	if err != nil {
		p.countWrite(otherWork)
		return
	}
	p.countWrite(purposeOf(ctx))
}

// countWrite counts an upload or a listing.
func (p *payer) countWrite(why purpose) {
	p.writes.Add(1)
	if !p.isCharged.Load() {
		return
	}

	switch why {
	case committing:
		p.spend(barrier.Counters{Writes: 1, CommitWrites: 1})
	case compacting:
		p.spend(barrier.Counters{Writes: 1, CompactionWrites: 1})
	case otherWork:
		p.spend(barrier.Counters{Writes: 1})
	}
}
