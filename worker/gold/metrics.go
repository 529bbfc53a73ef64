package gold

import (
	"context"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/worker/class"
)

func desc(name, help string) *prometheus.Desc {
	return prometheus.NewDesc(name, help, []string{"connector", "table"}, nil)
}

var (
	descSteps   = desc("sluice_gold_steps_total", "Commits of a gold table that were computed incrementally.")
	descFull    = desc("sluice_gold_computations_total", "Times that a gold table was computed from all rows.")
	descSeconds = desc("sluice_gold_busy_seconds_total", "Time spent updating a gold table, including requests to the lake.")
	descMemory  = desc("sluice_gold_state_memory_bytes", "State of a gold table in memory.")
	descFiles   = desc("sluice_gold_state_file_bytes", "State of a gold table in files.")
	descBehind  = desc("sluice_gold_behind_seconds", "Time since a gold table last reflected the newest versions of its sources.")
)

// metrics has the figures of a run. It is a class.Service that has nothing else to offer.
type metrics struct {
	labels []string

	mu            sync.Mutex
	steps, full   int64
	busy          time.Duration
	memory, files int64
	current       time.Time // when the table last reflected the newest versions of its sources, or the run began
}

func (m *metrics) note(k *Maintainer, began time.Time, r Result, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.busy += time.Since(began)
	m.memory, m.files = k.StateBytes()
	if r.Anew {
		m.full++
	} else if r.Version >= 0 {
		m.steps++
	}

	switch state := k.Choice().BehindSince; {
	case err != nil:
	case state.IsZero():
		m.current = began
	case state.After(began): // The database's clock is ahead of this node's.
		m.current = began
	case state.After(m.current): // The sources have later versions, so the table is only as current as its state.
		m.current = state
	}
}

// currentAt returns when the table was last up to date.
func (m *metrics) currentAt() time.Time {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.current
}

// Metrics implements class.Service.
func (m *metrics) Metrics() []prometheus.Metric {
	m.mu.Lock()
	defer m.mu.Unlock()

	return []prometheus.Metric{
		prometheus.MustNewConstMetric(descSteps, prometheus.CounterValue, float64(m.steps), m.labels...),
		prometheus.MustNewConstMetric(descFull, prometheus.CounterValue, float64(m.full), m.labels...),
		prometheus.MustNewConstMetric(descSeconds, prometheus.CounterValue, m.busy.Seconds(), m.labels...),
		prometheus.MustNewConstMetric(descMemory, prometheus.GaugeValue, float64(m.memory), m.labels...),
		prometheus.MustNewConstMetric(descFiles, prometheus.GaugeValue, float64(m.files), m.labels...),
		prometheus.MustNewConstMetric(descBehind, prometheus.GaugeValue, time.Since(m.current).Seconds(), m.labels...),
	}
}

// Topics implements class.Service.
func (*metrics) Topics() []string { return nil }

// Answer implements class.Service.
func (*metrics) Answer(_ context.Context, q class.Request, _ []cluster.Connector) (any, error) {
	return nil, class.Invalidf("connector %s does not read a database", q.Connector)
}
