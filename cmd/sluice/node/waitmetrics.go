package node

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/worker/controlplane"
)

var (
	descWait = prometheus.NewDesc("sluice_table_wait_seconds",
		"Age of the oldest record that waits for the table. It is absent while none does.", []string{"connector", "table"}, nil)
	descInterval = prometheus.NewDesc("sluice_table_turn_seconds",
		"Time between commits that is promised for a table with waiting records.", []string{"connector", "table"}, nil)
	descCompleteAge = prometheus.NewDesc("sluice_table_complete_age_seconds",
		"Age of the time as of which the table is complete. It is absent while that is unknown.", []string{"connector", "table"}, nil)
	descBehind = prometheus.NewDesc("sluice_table_behind",
		"1 if the time as of which the table is complete is too old for it to be ok.", []string{"connector", "table"}, nil)
	descOpenLetters = prometheus.NewDesc("sluice_dead_letters_open",
		"Dead letters of a connector that are neither resolved nor dismissed.", []string{"connector"}, nil)
)

// collectWaits sends the metrics of a connector's tables for which records are waiting.
func collectWaits(st cluster.ConnectorStatus, out chan<- prometheus.Metric) {
	for _, w := range st.Waits() {
		age := time.Since(time.UnixMilli(w.SinceMs))
		out <- prometheus.MustNewConstMetric(descWait, prometheus.GaugeValue, age.Seconds(), st.Name, w.Table)
		if w.IntervalMs > 0 {
			out <- prometheus.MustNewConstMetric(descInterval, prometheus.GaugeValue, float64(w.IntervalMs)/1000, st.Name, w.Table)
		}
	}
}

// collectCompleteness sends the metrics that say how up to date the tables of some flows are.
func collectCompleteness(flows []*lineage.Writer, out chan<- prometheus.Metric) {
	for _, w := range flows {
		if w.Output.IsTopic() || len(w.Tasks) == 0 {
			continue
		}

		c := w.Completeness()
		behind := 0.0
		if c.Behind {
			behind = 1
		}
		out <- prometheus.MustNewConstMetric(descBehind, prometheus.GaugeValue, behind, w.Connector, w.Output.Path)
		if !c.AsOf.IsZero() {
			out <- prometheus.MustNewConstMetric(descCompleteAge, prometheus.GaugeValue, time.Since(c.AsOf).Seconds(), w.Connector, w.Output.Path)
		}
	}
}

// openLakesTimeout limits how long a scrape waits for lakes that this node has not opened yet.
const openLakesTimeout = 2 * time.Second

// collectOpenLetters sends the number of open dead letters of each connector.
func collectOpenLetters(letters *controlplane.DeadLetters, connectors []cluster.Connector, out chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(context.Background(), openLakesTimeout)
	defer cancel()

	for _, c := range connectors {
		if open, ok := letters.KnownOpenLetters(ctx, c); ok {
			out <- prometheus.MustNewConstMetric(descOpenLetters, prometheus.GaugeValue, float64(open), c.Name)
		}
	}
}
