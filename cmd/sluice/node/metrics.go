package node

import (
	"github.com/prometheus/client_golang/prometheus"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/worker/controlplane"
)

var (
	descLeader = prometheus.NewDesc("sluice_cluster_leader", "1 on the node that leads the cluster.", nil, nil)
	descLease  = prometheus.NewDesc("sluice_cluster_lease", "1 while the node has contact with the leader and may run its tasks.", nil, nil)
	descLost   = prometheus.NewDesc("sluice_cluster_leases_lost_total",
		"Times that the node lost contact with the leader for longer than its lease.", nil, nil)
	descIndex  = prometheus.NewDesc("sluice_raft_applied_index", "Index of the last Raft entry that the node has applied.", nil, nil)
	descTerm   = prometheus.NewDesc("sluice_raft_term", "Term of Raft, which increases with each election.", nil, nil)
	descPeople = prometheus.NewDesc("sluice_cluster_members", "Members of the cluster as this node knows them, by state.",
		[]string{"state"}, nil)
	descHealth = prometheus.NewDesc("sluice_connector_health", "1 for the health that a connector has, and 0 for the other three.",
		[]string{"connector", "health"}, nil)
	descNotices = prometheus.NewDesc("sluice_connector_notices", "Notices of a connector that need attention, by kind.",
		[]string{"connector", "kind"}, nil)

	descBusy    = prometheus.NewDesc("sluice_node_busy_ratio", "Part of its CPU limit that the node used in the last 15 seconds.", nil, nil)
	descFit     = prometheus.NewDesc("sluice_node_fit", "1 while the node reaches Kafka and the lake, and can run tasks.", nil, nil)
	descTaskCPU = prometheus.NewDesc("sluice_task_cpu_cores", "Estimated CPU that the task used in the last 15 seconds.",
		[]string{"connector", "task"}, nil)
)

// clusterMetrics are the figures of this node's part in the cluster.
type clusterMetrics struct {
	c       observedCluster
	graph   func() *lineage.Graph
	letters *controlplane.DeadLetters
}

// Describe implements prometheus.Collector.
func (m clusterMetrics) Describe(out chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{descLeader, descLease, descLost, descIndex, descTerm, descPeople, descHealth, descNotices,
		descBusy, descFit, descTaskCPU, descWait, descInterval, descCompleteAge, descBehind, descOpenLetters} {
		out <- d
	}
}

// Collect implements prometheus.Collector.
func (m clusterMetrics) Collect(out chan<- prometheus.Metric) {
	one := func(d *prometheus.Desc, kind prometheus.ValueType, v float64, labels ...string) {
		out <- prometheus.MustNewConstMetric(d, kind, v, labels...)
	}
	flag := func(b bool) float64 {
		if b {
			return 1
		}
		return 0
	}

	own := m.c.Condition()
	one(descLeader, prometheus.GaugeValue, flag(m.c.LeaderInfo().Self))
	one(descLease, prometheus.GaugeValue, flag(own.HoldsLease))
	one(descLost, prometheus.CounterValue, float64(own.LeasesLost))
	one(descIndex, prometheus.GaugeValue, float64(own.AppliedIndex))
	one(descTerm, prometheus.GaugeValue, float64(own.Term))
	one(descBusy, prometheus.GaugeValue, own.Usage.Busy())
	one(descFit, prometheus.GaugeValue, flag(own.Fitness.Fit()))

	for _, t := range own.Usage.Tasks {
		one(descTaskCPU, prometheus.GaugeValue, float64(t.CPU)/cluster.Core, t.Task.Connector, t.Task.String())
	}

	states := map[string]int{"alive": 0, "draining": 0, "dead": 0}
	for _, p := range m.c.Members() {
		switch {
		case !p.Alive:
			states["dead"]++
		case p.Draining:
			states["draining"]++
		default:
			states["alive"]++
		}
	}

	for s, n := range states {
		one(descPeople, prometheus.GaugeValue, float64(n), s)
	}

	connectors := m.c.Connectors()
	collectOpenLetters(m.letters, connectors, out)

	g := m.graph()
	for _, c := range connectors {
		st, err := m.c.Status(c.Name)
		if err != nil {
			continue // it was deleted meanwhile
		}

		collectWaits(st, out)
		collectCompleteness(g.Flows(c.Name), out)
		health, _ := g.Health(st)
		for h := cluster.HealthOK; h <= cluster.HealthFailed; h++ {
			one(descHealth, prometheus.GaugeValue, flag(h == health), c.Name, h.String())
		}

		open := map[string]int{}
		for _, n := range st.Notices {
			if n.NeedsAttention() {
				open[n.Kind]++
			}
		}

		for kind, n := range open {
			one(descNotices, prometheus.GaugeValue, float64(n), c.Name, kind)
		}
	}
}
