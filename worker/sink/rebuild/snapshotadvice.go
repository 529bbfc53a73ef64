package rebuild

import (
	"slices"
	"strings"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/notice"
)

// SnapshotAdvice says how to get a new snapshot into some topics.
func SnapshotAdvice(topics []string, connectors []cluster.Connector) string {
	var commands, others []string
	for _, topic := range topics {
		i := slices.IndexFunc(connectors, func(c cluster.Connector) bool {
			return c.Config["topic.prefix"] != "" && strings.HasPrefix(topic, c.Config["topic.prefix"]+".")
		})
		if i < 0 {
			others = append(others, topic)
			continue
		}
		table := strings.TrimPrefix(topic, connectors[i].Config["topic.prefix"]+".")
		commands = append(commands, notice.Command("sluice", "source", "snapshot", connectors[i].Name, table))
	}

	var ways []string
	if len(others) > 0 {
		ways = append(ways, "make the source send all rows to "+strings.Join(others, ", ")+" again (with Debezium, send an execute-snapshot "+
			"signal of the type blocking)")
	}
	if len(commands) > 0 {
		ways = append(ways, "take the snapshot with: "+strings.Join(commands, " && "))
	}
	return strings.Join(ways, "; ")
}
