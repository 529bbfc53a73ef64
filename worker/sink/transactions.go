package sink

import (
	"fmt"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/barrier"
	"sluice.io/sluice/worker/class"
)

// noteTransactions raises a notice while transactions.source names no source. The source's task writes the states and reports whatever
// else holds them up, but here there is no such task.
func (s *connector) noteTransactions(n class.Node) {
	reporter := n.Cluster.Reporter(s.Name, s.agreed.Version)
	if s.TransactionsSource == "" {
		barrier.ClearNotices(reporter)
		return
	}

	key := notice.Key{Kind: barrier.KindBehind, Subject: "source"}
	source, err := n.Cluster.Connector(s.TransactionsSource)
	exists := err == nil && config.IsSource(source.Config, s.defaults)
	if !exists || source.Target != cluster.TargetRunning {
		// The source's task may have left a notice that blames its connection. A pause is reported by the health that the sink inherits.
		reporter.Clear(notice.Key{Kind: barrier.KindBehind})
	}
	if exists {
		reporter.Clear(key)
		return
	}

	reporter.Raise(notice.Notice{
		Key:      key,
		Standing: true,
		Text: fmt.Sprintf("%s is set to %s, but the cluster has no source connector with that name. Queries and gold tables keep reading "+
			"the last consistent state, or may see parts of transactions if there is none.", config.TransactionsSourceKey, s.TransactionsSource),
		Repair: notice.Command("sluice", "connector", "put", s.Name, "--patch", config.TransactionsSourceKey+"=") +
			"\n# To keep whole transactions, create the source or correct the name instead.",
	})
}
