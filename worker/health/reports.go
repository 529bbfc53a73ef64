package health

import (
	"context"
	"sync"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/worker/task/watchdog"
)

// Report is what a node tells the observers. Nodes exchange it as JSON, so fields are only added.
type Report struct {
	// Runs has the runs that are working on the node, by the names of their tasks.
	Runs map[string]watchdog.Progress `json:"runs"`
	// Versions has the version that the node has last committed to each table, by the URL of the bucket and by path.
	Versions map[string]map[string]int64 `json:"versions"`
	// Verdicts are those of the node's own Observer, by the names of the tasks.
	Verdicts map[string]Verdict `json:"verdicts,omitempty"`
	// Times are those of its Observer, too.
	Times map[string]Handover `json:"times,omitempty"`
}

// reports has the Report of each node that has answered.
type reports map[string]*Report

// askNodes asks the nodes that own tasks. A young Observer also asks the others, since they may be the only ones that know the times.
func (ob *Observer) askNodes(ctx context.Context) (reports, error) {
	owners := map[string]bool{}
	if ob.o.Members != nil && ob.isYoung() && len(ob.watches) > 0 {
		for _, m := range ob.o.Members() {
			if m.Alive {
				owners[m.ID] = true
			}
		}
	}

	for _, w := range ob.watches {
		if w.status.Node != "" {
			owners[w.status.Node] = true
		}
	}

	var mu sync.Mutex
	out := reports{}
	g := guard.New()
	for node := range owners {
		g.Go(func() error {
			report, err := ob.o.Ask(ctx, node)
			if err != nil {
				ob.o.Logger.Debug("a node has not reported the progress of its tasks", "node", node, "error", err)
				return nil
			}
			mu.Lock()
			defer mu.Unlock()

			out[node] = &report
			return nil
		})
	}

	err := g.Wait()
	return out, err
}

// verdictOn returns the verdict that any node has reached on a task, or the zero Verdict.
func (rs reports) verdictOn(id cluster.TaskID) Verdict {
	for _, r := range rs {
		if v := r.Verdicts[id.String()]; v.Stalled {
			return v
		}
	}
	return Verdict{}
}

// versions has the newest versions of tables that any node has reported, by the configured URL of the lake and by path.
type versions map[string]map[string]int64

// versionsByLake returns the versions in the lakes whose tables are read by tasks.
func (ob *Observer) versionsByLake(ctx context.Context, rs reports) versions {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()

	out := versions{}
	for _, w := range ob.watches {
		if w.stage == nil || out[w.stage.Lake] != nil {
			continue
		}
		newest := map[string]int64{}
		out[w.stage.Lake] = newest
		lake, err := ob.o.Lake(ctx, w.stage.Lake)
		if err != nil {
			continue // the tasks report it
		}

		for _, r := range rs {
			for path, version := range r.Versions[lake.URL()] {
				newest[path] = max(newest[path], version)
			}
		}
	}

	return out
}
