// Package usage measures how busy a node and each of its tasks are.
//
// Go does not account CPU time to goroutines. So the CPU time of the process is measured, and divided among the tasks in proportion to
// an estimate from their batches and bytes.
package usage

import (
	"maps"
	"slices"
	"time"

	"sluice.io/sluice/internal/cluster"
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
	// remembered is the number of samples over which the usual scale is found. A burst must fill half of them to count as load.
	remembered = 120
	// A task that has worked in at most rareBatches of the last longWindow samples is averaged over all of those.
	longWindow, rareBatches = 60, 3
)

// Estimate returns the approximate CPU time that a task needs for a batch.
func Estimate(kind cluster.Kind, bytes int64) time.Duration {
	switch {
	case bytes <= 0:
		return 0
	case kind == cluster.TableTask:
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

// taskSeries is the series of a task. One that merges once a minute would seem to come and go in the usual window, and be moved for that.
type taskSeries struct {
	series
	long [longWindow]float32 // cores
}

func (s *taskSeries) add(used, elapsed time.Duration) {
	if s.count < 0 { // The first batch counts, but not its backlog.
		used = min(used, perMerge)
	}
	s.long[(s.count+skipped)%longWindow] = float32(used) / float32(max(elapsed, 1))
	s.series.add(used, elapsed)
}

func (s *taskSeries) cores() float64 {
	sum, batches := 0.0, 0
	for _, cores := range s.long {
		if cores > 0 {
			sum += float64(cores)
			batches++
		}
	}

	if batches > rareBatches {
		return s.series.cores()
	}
	return sum / longWindow
}

// Meter averages samples. The zero value is ready for use. It is not safe for concurrent use.
type Meter struct {
	measured, estimated series
	tasks               map[cluster.TaskID]*taskSeries
	// unchanged counts the samples since a task has come or gone. scales has the recent scales whose windows lie within these.
	unchanged int
	scales    []float64
}

// Add takes a sample: the time since the last one, the CPU time of the process in it, and the estimates of all tasks on the node.
func (m *Meter) Add(elapsed, cpu time.Duration, estimates map[cluster.TaskID]time.Duration) {
	before := m.tasks
	m.tasks = make(map[cluster.TaskID]*taskSeries, len(estimates))
	changed := len(estimates) != len(before)
	var sum time.Duration
	for id, estimate := range estimates {
		s := before[id]
		if s == nil {
			s = &taskSeries{count: -skipped}
			changed = true
		}
		s.add(estimate, elapsed)
		m.tasks[id] = s
		sum += estimate
	}

	m.measured.add(cpu, elapsed)
	m.estimated.add(sum, elapsed)
	m.remember(changed)
}

// remember records the scale after a sample. changed reports whether a task has come or gone, which makes earlier scales useless.
func (m *Meter) remember(changed bool) {
	if changed {
		m.unchanged = 0
		m.scales = nil
	}

	m.unchanged++
	if m.unchanged < window {
		return
	}
	m.scales = append(m.scales, m.scale())
	if len(m.scales) > remembered {
		m.scales = slices.Delete(m.scales, 0, 1)
	}
}

// scale returns the CPU that the process has used in the window for each estimated core.
func (m *Meter) scale() float64 {
	return m.measured.cores() * cluster.Core / (m.estimated.cores() + ownShare)
}

// usualScale is scale without bursts of work that the traffic does not explain, such as a compaction. Tasks would otherwise move away
// during each burst, and back after it.
func (m *Meter) usualScale() float64 {
	if len(m.scales) == 0 {
		return m.scale()
	}
	sorted := slices.Sorted(slices.Values(m.scales))
	return min(m.scale(), sorted[len(sorted)/2])
}

// Read returns the CPU of the node and of its tasks, in the order of the tasks.
func (m *Meter) Read() cluster.Usage {
	scale := m.usualScale()
	out := cluster.Usage{CPU: int64(m.measured.cores() * cluster.Core)}
	for _, id := range slices.SortedFunc(maps.Keys(m.tasks), cluster.TaskID.Compare) {
		if s := m.tasks[id]; s.count >= enough {
			out.Tasks = append(out.Tasks, cluster.TaskUsage{Task: id, CPU: int64(s.cores() * scale)})
		}
	}
	return out
}
