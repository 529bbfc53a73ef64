package worker

import (
	"context"
	"maps"
	"strconv"
	"sync"

	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/health"
	"sluice.io/sluice/worker/task/watchdog"
)

// NewObserver returns the Observer of the Runtime's node, which then also corrects the lags in Stats. It must be called at most once,
// before the Runtime is used. node has the agreed state without corrections, and ask returns the result of Progress on any node.
func (r *Runtime) NewObserver(node class.Node, ask func(ctx context.Context, node string) (health.Report, error)) *health.Observer {
	ob := health.New(health.Options{
		Node:       node,
		Defaults:   r.opts.Defaults,
		Ask:        ask,
		Members:    r.opts.Ownership.Members,
		StallAfter: r.opts.StallAfter,
		Logger:     r.log,
	})

	r.sinks.CorrectLags = ob.CorrectLags
	return ob
}

// Progress returns the progress of the runs on this node. It works even if Run hangs.
func (r *Runtime) Progress() health.Report {
	report := health.Report{Runs: map[string]watchdog.Progress{}}
	for id, progress := range r.sinks.Runs.Progress() {
		report.Runs[id.String()] = progress
	}
	report.Versions = r.lakes.versions.all() // last, so that it has every commit behind the progress of the runs
	return report
}

// lastVersions has the version that this node has last committed to each table. The zero value is ready to use.
type lastVersions struct {
	mu     sync.Mutex
	byLake map[string]map[string]int64
}

// note notes that a version was added to the log of a table.
func (v *lastVersions) note(lake, path, digits string) {
	version, err := strconv.ParseInt(digits, 10, 64)
	if err != nil {
		return // it is no commit
	}
	v.mu.Lock()
	defer v.mu.Unlock()

	if v.byLake == nil {
		v.byLake = map[string]map[string]int64{}
	}
	if v.byLake[lake] == nil {
		v.byLake[lake] = map[string]int64{}
	}
	v.byLake[lake][path] = version
}

// all returns a copy of the versions, by the URL of the bucket and by path.
func (v *lastVersions) all() map[string]map[string]int64 {
	v.mu.Lock()
	defer v.mu.Unlock()
	out := make(map[string]map[string]int64, len(v.byLake))
	for lake, versions := range v.byLake {
		out[lake] = maps.Clone(versions)
	}
	return out
}
