package worker

import (
	"context"
	"sync"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/worker/barrier"
	"sluice.io/sluice/worker/class"
)

// commit.cost.limit applies to a whole sink, whose tasks may run on several nodes. So each of them regularly asks the others how many
// commits and writes they have made for it, and gives the answers to its own account of that sink, the *bill*. From these counters, the
// bill derives how often each topic may commit.

// spendingEvery is how often the nodes of a sink with a commit.cost.limit exchange their counters, and how long each waits for the others.
const spendingEvery = time.Second

// watchSpending keeps the prices of commits up to date until ctx ends.
func (r *Runtime) watchSpending(ctx context.Context) {
	for delay.Sleep(ctx, spendingEvery) {
		if sinks := r.sinks.Bills.Limited(); len(sinks) > 0 {
			r.observeSpending(ctx, sinks)
		}
	}
}

// observeSpending sends one request to each node that has tasks of some sinks, and updates their accounts.
func (r *Runtime) observeSpending(ctx context.Context, sinks []string) {
	ctx, cancel := context.WithTimeout(ctx, spendingEvery)
	defer cancel()

	nodesOf := r.otherNodes()
	sinksOn := map[string][]string{}
	for _, sink := range sinks {
		for _, node := range nodesOf[sink] {
			sinksOn[node] = append(sinksOn[node], sink)
		}
	}

	reports := map[string]*barrier.Report{}
	var asking sync.WaitGroup
	for node, names := range sinksOn {
		report := &barrier.Report{}
		reports[node] = report
		asking.Go(func() {
			var err error
			*report, err = r.askNode(ctx, node, barrier.Request{SpendingOf: names})
			if err != nil {
				r.log.Debug("a node has not reported its writes", "node", node, "error", err)
			}
		})
	}

	asking.Wait()

	for _, sink := range sinks {
		counters := map[string]barrier.Spending{}
		for _, node := range nodesOf[sink] {
			if spending, ok := reports[node].Spending[sink]; ok {
				counters[node] = spending
			}
		}
		r.sinks.Bills.Of(sink).Observe(nodesOf[sink], counters, time.Now())
	}
}

// Written implements class.Host. It counts the writes of a sink on all nodes, plus those of this task's connector on this node. Only the
// difference between two calls has a meaning.
func (h host) Written(sink *config.Sink) int64 {
	bills := h.run.runtime.sinks.Bills
	bill := bills.Of(sink.Name)

	// A source's node observes the sink even if it runs none of its tasks.
	bill.Billed.Store(true)
	bill.SetSink(sink)
	return bill.Written() + bills.Of(h.run.task.ID.Connector).OwnWrites()
}

// Meter implements class.Host.
func (h host) Meter(lakeURL string) func() class.Bill {
	account := h.run.runtime.sinks.Bills.Of(h.run.task.ID.Connector)
	account.Billed.Store(class.Costs(lakeURL))
	return account.Bill
}

// Spent implements barrier.Accounts.
func (h host) Spent(sink string) barrier.Counters {
	return h.run.runtime.sinks.Bills.Of(sink).Spent()
}

// NoteRound implements barrier.Accounts.
func (h host) NoteRound(sink string, load barrier.CommitLoad) {
	h.run.runtime.sinks.Bills.Of(sink).NoteRound(load, time.Now())
}
