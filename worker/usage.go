package worker

import (
	"sync"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/worker/task/usage"
)

// usageMeter is written by the loop, and read for heartbeats and metrics.
type usageMeter struct {
	mu      sync.Mutex
	meter   usage.Meter
	sampled time.Time
	spent   time.Duration // the CPU time of the process when it was sampled
}

// worked records a batch of the run.
func (run *taskRun) worked(bytes int64) {
	run.bytes.Add(bytes)
	run.effort.Add(int64(usage.Estimate(run.task.ID.Kind, bytes)))
}

// sampleUsage records the work since the previous call.
func (r *Runtime) sampleUsage() {
	estimates := make(map[cluster.TaskID]time.Duration, len(r.tasks))
	for id, state := range r.tasks {
		var effort time.Duration
		if state.run != nil {
			effort = time.Duration(state.run.effort.Swap(0))
		}
		estimates[id] = effort
		state.effort = state.effort*3/4 + effort
	}

	m := &r.usage
	m.mu.Lock()
	defer m.mu.Unlock()
	spent := usage.ProcessTime()
	if !m.sampled.IsZero() {
		m.meter.Add(time.Since(m.sampled), spent-m.spent, estimates)
	}
	m.sampled = time.Now()
	m.spent = spent
}

// Usage returns how busy this node and its tasks have recently been.
func (r *Runtime) Usage() cluster.Usage {
	r.usage.mu.Lock()
	u := r.usage.meter.Read()
	r.usage.mu.Unlock()
	u.CPULimit = usage.CPULimit()
	u.Memory, _ = usage.Memory()
	u.MemoryLimit = r.opts.MemoryLimit
	sizes := r.sinks.IndexSizes()
	for i := range u.Tasks {
		u.Tasks[i].IndexBytes = sizes[u.Tasks[i].Task]
	}
	return u
}
