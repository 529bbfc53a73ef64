package node

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"sluice.io/sluice/internal/ownership"
	"sluice.io/sluice/worker"
)

var (
	descWait = prometheus.NewDesc("sluice_table_wait_seconds",
		"Age of the oldest record that waits for the table. It is absent while none does.", []string{"connector", "table"}, nil)
	descTurn = prometheus.NewDesc("sluice_table_turn_seconds",
		"Time between commits that the properties promise for a table with waiting records.", []string{"connector", "table"}, nil)
	descOpenLetters = prometheus.NewDesc("sluice_dead_letters_open",
		"Dead letters of a connector that are neither resolved nor dismissed.", []string{"connector"}, nil)
)

// collectWaits sends the metrics of a connector's tables for which records are waiting.
func collectWaits(st ownership.ConnectorStatus, out chan<- prometheus.Metric) {
	for _, w := range st.Waits() {
		age := time.Since(time.UnixMilli(w.SinceMs))
		out <- prometheus.MustNewConstMetric(descWait, prometheus.GaugeValue, age.Seconds(), st.Name, w.Table)
		if w.TurnMs > 0 {
			out <- prometheus.MustNewConstMetric(descTurn, prometheus.GaugeValue, float64(w.TurnMs)/1000, st.Name, w.Table)
		}
	}
}

// openLakesTimeout limits how long a scrape waits for lakes that this node has not opened yet.
const openLakesTimeout = 2 * time.Second

// collectOpenLetters sends the number of open dead letters of each connector.
func collectOpenLetters(letters *worker.DeadLetters, connectors []ownership.Connector, out chan<- prometheus.Metric) {
	ctx, cancel := context.WithTimeout(context.Background(), openLakesTimeout)
	defer cancel()

	for _, c := range connectors {
		if open, ok := letters.KnownOpenLetters(ctx, c); ok {
			out <- prometheus.MustNewConstMetric(descOpenLetters, prometheus.GaugeValue, float64(open), c.Name)
		}
	}
}
