package node

import (
	"time"

	"sluice.io/sluice/cmd/sluice/settings"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/internal/lake/iceberg/publisher"
	"sluice.io/sluice/internal/lakeformat/sinkcatalog"
)

// publicationPaces decides which tables are published right after their commits.
type publicationPaces struct {
	settings *settings.Settings
	sinks    map[string]parsedSink
	graph    *lineage.Graph
}

// apply returns the target of a writer's table with its pace. It keeps its interval and its budget unless a fresh sink feeds it.
func (p publicationPaces) apply(t publisher.Target, writer *lineage.Writer) publisher.Target {
	t.Bronze = writer.Kind == lineage.BronzeClaim
	feeds := p.freshFeeds(writer, map[*lineage.Writer]bool{})
	if feeds == 0 {
		return t
	}

	own := p.sinks[writer.Connector]
	hasInterval := p.settings.CatalogIntervalGiven
	if t.OfSink {
		hasInterval = own.hasInterval
	}
	if hasInterval {
		t.CostLimit = 0
		return t
	}

	t.Prompt = true
	t.Feeds = feeds
	if t.CostLimit > 0 { // Bronze waits only if the publications alone exceed the sink's whole limit.
		t.CostLimit += own.sink.CommitCostLimit
	}
	return t
}

// freshFeeds counts the topics of fresh sinks from which a table is made, also through other tables.
func (p publicationPaces) freshFeeds(writer *lineage.Writer, seen map[*lineage.Writer]bool) (feeds int) {
	if writer == nil || seen[writer] {
		return 0
	}

	if writer.Kind == lineage.GoldClaim {
		seen[writer] = true
		for _, input := range writer.Inputs {
			feeds += p.freshFeeds(p.graph.Writer(input), seen)
		}
		return feeds
	}

	if !p.isFresh(p.sinks[writer.Connector]) {
		return 0
	}
	if writer.Matches != nil { // With a path such as silver/${table}, each of its topics usually feeds another table.
		return 1
	}
	return max(1, len(writer.Topics()))
}

// isFresh reports whether no cost limit may delay the readers of a sink. In an older lake, a sink must ask for that, since it costs more.
func (p publicationPaces) isFresh(s parsedSink) bool {
	if s.sink == nil {
		return false
	}
	inNewLake := s.newLake && s.sink.LakeURL == p.settings.LakeURL
	return s.sink.CommitCostPerTable || (inNewLake && s.sink.CommitCostLimit == 0)
}

func setsInterval(props map[string]string) bool {
	return props[sinkcatalog.IntervalKey] != "" || props["iceberg.control.commit.interval-ms"] != ""
}

func (p *publishing) isNewLake() bool {
	isNew := p.n.connectors.Defaults.NewLake
	return isNew != nil && isNew()
}

// delays returns publisher.Publisher.Delays. It is empty unless this node publishes.
func (p *publishing) delays() map[string]time.Duration { return p.publisher.Delays() }
