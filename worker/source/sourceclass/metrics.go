package sourceclass

import (
	"context"

	"github.com/prometheus/client_golang/prometheus"

	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/source"
)

var (
	perSource = []string{"connector"}

	descEvents = prometheus.NewDesc("sluice_source_events_total", "Changes and copied rows sent since the task started.", perSource, nil)
	descLag    = prometheus.NewDesc("sluice_source_lag_seconds", "Age of the last change when it was sent; 0 at the end of the log.",
		perSource, nil)
	descBehind   = prometheus.NewDesc("sluice_source_behind_bytes", "Bytes of the database's log after the stored position.", perSource, nil)
	descRetained = prometheus.NewDesc("sluice_source_retained_bytes", "Bytes of log that the database keeps only for the source. The leader "+
		"reports this for a source that is not running.", []string{"connector", "running"}, nil)
	descHeld = prometheus.NewDesc("sluice_source_held_bytes", "Bytes of log that the database keeps for a direct source, while it waits "+
		"for a bronze table. The labels are empty if no sink reads the source.", []string{"connector", "sink", "topic"}, nil)
	descTables = prometheus.NewDesc("sluice_source_tables", "Tables of the source, by state.", []string{"connector", "state"}, nil)
)

func gauge(d *prometheus.Desc, v float64, labels ...string) prometheus.Metric {
	return prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
}

// Metrics implements class.Service.
func (r *run) Metrics() []prometheus.Metric {
	st, name := r.loop.Status(), r.Options.Name
	out := []prometheus.Metric{
		prometheus.MustNewConstMetric(descEvents, prometheus.CounterValue, float64(st.Events), name),
		gauge(descLag, float64(st.LagMs)/1000, name), gauge(descBehind, float64(st.BehindBytes), name),
		gauge(descRetained, float64(st.RetainedBytes), name, "true"),
	}
	if st.HeldBy != nil {
		out = append(out, gauge(descHeld, float64(st.RetainedBytes), name, st.HeldBy.Sink, st.HeldBy.Topic))
	}

	tables := map[string]float64{"waiting": 0, "copying": 0, "streaming": 0, "stale": 0, "skipped": 0, "gone": 0}
	for _, t := range st.Tables {
		tables[t.State]++
	}
	for state, n := range tables {
		out = append(out, gauge(descTables, n, name, state))
	}
	return append(out, r.rounds.metrics()...)
}

// Idle implements class.DatabaseReader.
func (c *connector) Idle(ctx context.Context, n class.Node, notices notice.Reporter) ([]prometheus.Metric, error) {
	cl, _ := n.Kafka(ctx, c.Kafka) // the database fills its disk whether or not Kafka answers
	cfg := c.config(cl)
	cfg.Notices = discreetReporter{notices, c}
	kept, err := source.Retained(ctx, cfg)
	if err != nil {
		return nil, c.discreet(err)
	}
	return []prometheus.Metric{gauge(descRetained, float64(kept.Kept), c.Options.Name, "false")}, nil
}
