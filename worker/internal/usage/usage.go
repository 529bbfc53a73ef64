// Package usage measures how busy a node and each of its tasks are.
//
// Go does not account CPU time to goroutines. So the CPU time of the process is measured, and divided among the tasks in proportion to
// an estimate from their batches and bytes.
package usage

import (
	"maps"
	"slices"
	"time"

	"sluice.io/sluice/internal/ownership"
)

// The estimate, rounded from docs/figures.md. Only the proportions matter.
const (
	perByte  = 8 * time.Nanosecond
	perFetch = 100 * time.Microsecond
	perMerge = 3 * time.Millisecond // includes the commit to bronze that led to it
	// ownShare is the part of a core that a node uses without any task.
	ownShare = 0.005
)

const (
	// window is the number of samples that are averaged.
	window = 15
	// The first skipped samples of a task are ignored, since it catches up after a move. It is reported after enough more.
	skipped, enough = 3, 5
)

// Estimate returns the approximate CPU time that a task needs for a batch.
func Estimate(kind ownership.Kind, bytes int64) time.Duration {
	switch {
	case bytes <= 0:
		return 0
	case kind == ownership.TableTask:
		return perMerge + time.Duration(bytes)*perByte
	}
	return perFetch + time.Duration(bytes)*perByte
}

// series is a moving window of CPU time.
type series struct {
	used, elapsed [window]time.Duration
	count         int // negative while samples are skipped
}

func (s *series) add(used, elapsed time.Duration) {
	if s.count >= 0 {
		s.used[s.count%window] = used
		s.elapsed[s.count%window] = elapsed
	}
	s.count++
}

func (s *series) cores() float64 {
	var used, elapsed time.Duration
	for i := range window {
		used += s.used[i]
		elapsed += s.elapsed[i]
	}
	return float64(used) / float64(max(elapsed, 1))
}

// Meter averages samples. The zero value is ready for use. It is not safe for concurrent use.
type Meter struct {
	measured, estimated series
	tasks               map[ownership.TaskID]*series
}

// Add takes a sample: the time since the last one, the CPU time of the process in it, and the estimates of all tasks on the node.
func (m *Meter) Add(elapsed, cpu time.Duration, estimates map[ownership.TaskID]time.Duration) {
	before := m.tasks
	m.tasks = make(map[ownership.TaskID]*series, len(estimates))
	var sum time.Duration
	for id, estimate := range estimates {
		s := before[id]
		if s == nil {
			s = &series{count: -skipped}
		}
		s.add(estimate, elapsed)
		m.tasks[id] = s
		sum += estimate
	}
	m.measured.add(cpu, elapsed)
	m.estimated.add(sum, elapsed)
}

// Read returns the CPU of the node and of its tasks, in the order of the tasks.
func (m *Meter) Read() ownership.Usage {
	cpu := m.measured.cores() * ownership.Core
	scale := cpu / (m.estimated.cores() + ownShare)
	out := ownership.Usage{CPU: int64(cpu)}
	for _, id := range slices.SortedFunc(maps.Keys(m.tasks), ownership.TaskID.Compare) {
		if s := m.tasks[id]; s.count >= enough {
			out.Tasks = append(out.Tasks, ownership.TaskUsage{Task: id, CPU: int64(s.cores() * scale)})
		}
	}
	return out
}
