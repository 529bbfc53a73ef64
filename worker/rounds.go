package worker

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/barrier"
)

// AnswerRound answers a request that another node has sent through Options.AskNode.
func (r *Runtime) AnswerRound(ctx context.Context, q barrier.Request) barrier.Report {
	if len(q.SpendingOf) > 0 {
		return barrier.Report{Spending: r.sinks.Bills.Spending(q.SpendingOf)}
	}
	return r.sinks.Round(ctx, q)
}

func (h host) Reporter(c cluster.Connector) notice.Reporter {
	return h.run.runtime.opts.Notices(c.Name, c.Version)
}

func (h host) VectorWrites(sink string, since time.Time) int {
	return h.run.runtime.sinks.Bills.Of(sink).VectorWrites(since)
}

func (h host) AskRound(ctx context.Context, q barrier.Request) []barrier.Report {
	r := h.run.runtime
	others := r.otherNodes()[q.Sink]
	reports := make([]barrier.Report, 1+len(others))
	var asking sync.WaitGroup
	defer asking.Wait()

	for i, node := range others {
		asking.Go(func() {
			report, err := r.askNode(ctx, node, q)
			if err != nil { // its tables are then missing from the state, which a notice reports
				r.log.Debug("a node has not answered in a round", "node", node, "connector", q.Sink, "error", err)
				return
			}
			reports[1+i] = report
		})
	}

	reports[0] = r.sinks.Round(ctx, q)
	return reports
}

func (r *Runtime) askNode(ctx context.Context, node string, q barrier.Request) (report barrier.Report, err error) {
	body, err := json.Marshal(q)
	if err != nil {
		return report, err
	}
	body, err = r.opts.AskNode(ctx, node, body)
	if err != nil {
		return report, err
	}
	return report, json.Unmarshal(body, &report)
}

// otherNodes returns the other nodes that have tasks of each connector.
func (r *Runtime) otherNodes() map[string][]string {
	if r.opts.AskNode == nil || r.opts.Direct != nil {
		return nil
	}

	nodes := map[string][]string{}
	for _, a := range r.opts.Ownership.Assignments() {
		connector := a.Task.ID.Connector
		if a.Node != "" && a.Node != r.opts.Node && !slices.Contains(nodes[connector], a.Node) {
			nodes[connector] = append(nodes[connector], a.Node)
		}
	}

	return nodes
}
