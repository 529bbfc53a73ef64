package api

import (
	"strings"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/lineage"
)

// graph returns the current lineage. It is empty if the node provides none.
func (s *Server) graph() *lineage.Graph {
	if s.Graph == nil {
		return lineage.New(nil)
	}
	return s.Graph()
}

// outputsOf returns the places that the board's entries of a connector stand for, by their paths. An entry without a path stands for
// the first table that is made of its topic, which is the bronze table.
func outputsOf(g *lineage.Graph, connector string) (byPath, byTopic map[string]lineage.Place) {
	byPath, byTopic = map[string]lineage.Place{}, map[string]lineage.Place{}
	for _, w := range g.Flows(connector) {
		if !w.Output.IsTopic() {
			byPath[w.Output.Path] = w.Output
		}
		for _, topic := range w.Topics() {
			if _, taken := byTopic[topic]; !taken {
				byTopic[topic] = w.Output
			}
		}
	}

	return byPath, byTopic
}

// setCondition gives an entry of the board the condition that the graph has for it.
func (x *shownTable) setCondition(c lineage.Condition) {
	x.Health = c.Health.String()
	x.HealthReason, _, _ = strings.Cut(c.Reason(), "\n")
	if c.Health != cluster.HealthOK && c.Connector != x.Connector {
		x.Behind = "The " + c.Cause + ", so this table may be missing changes."
		x.Upstream = c.Connector
	}
	if x.Trouble == "" {
		x.Trouble = x.Behind
	}
}

// databaseReaders returns the names of the connectors that read databases.
func (s *Server) databaseReaders(all []cluster.Connector) map[string]bool {
	out := map[string]bool{}
	for _, c := range all {
		out[c.Name] = s.plugin(c).ReadsDatabase()
	}
	return out
}
