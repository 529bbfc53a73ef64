package node

import (
	"fmt"
	"strings"
	"testing"

	"sluice.io/sluice/cmd/sluice/settings"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/internal/lake/iceberg/publisher"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestWhichTablesArePublishedAfterTheirCommits(t *testing.T) {
	t.Parallel()

	const lake = "s3://lake"
	silver, gold := lineage.Place{Lake: lake, Path: "silver/t"}, lineage.Place{Lake: lake, Path: "gold/t"}
	writing := func(name, kind string, output lineage.Place, inputs ...lineage.Place) lineage.Connector {
		var status cluster.ConnectorStatus
		status.Name = name
		return lineage.Connector{Status: status, Flows: []lineage.Flow{{Kind: kind, Output: output, Inputs: inputs}}}
	}

	graph := lineage.New([]lineage.Connector{
		writing("shop", lineage.SilverClaim, silver, lineage.Topic("a"), lineage.Topic("b")), writing("sums", lineage.GoldClaim, gold, silver),
	})

	for _, c := range []struct {
		isNew            bool
		node, sink, want string // want has silver's Prompt and CostLimit, and gold's Feeds
	}{
		{true, "", "", "true 200000 2"},
		{true, "", "commit.interval.ms=60000", "true 0 2"},
		{true, "", "commit.cost.limit=200000", "false 50000 0"},
		{true, "", "catalog.url=iceberg+http://c.invalid catalog.interval=1m", "false 0 2"},
		{true, "SLUICE_CATALOG_INTERVAL=1m", "", "false 0 0"},
		{false, "", "", "false 50000 0"},
		{false, "", "commit.interval.ms=45000", "false 0 0"},
		{false, "", "commit.cost.mode=per-table", "true 200000 2"},
	} {
		props := map[string]string{"name": "shop", "connector.class": "LakehouseSink", "topics": "a,b"}
		for pair := range strings.FieldsSeq(c.sink) {
			name, value, _ := strings.Cut(pair, "=")
			props[name] = value
		}

		node := expect.Must(settings.Load(settings.Sources{Environ: strings.Fields(c.node + " SLUICE_LAKE_URL=" + lake)}))
		sink := expect.Must(config.Parse(props, config.Defaults{LakeURL: lake, Published: true, NewLake: func() bool { return c.isNew }}))
		paces := publicationPaces{node, map[string]parsedSink{"shop": {sink: sink, hasInterval: setsInterval(props), newLake: c.isNew}}, graph}

		got := paces.apply(publisher.Target{CostLimit: sink.PublicationCostLimit, OfSink: sink.Catalog != nil}, graph.Writer(silver))
		expect.Equal(t, fmt.Sprint(got.Prompt, got.CostLimit, paces.apply(publisher.Target{}, graph.Writer(gold)).Feeds), c.want, c)
	}
}

func TestATableWithAShortNameCountsOneTopic(t *testing.T) {
	paces := publicationPaces{&settings.Settings{}, map[string]parsedSink{"shop": {sink: &config.Sink{}, newLake: true}}, nil}
	flow := lineage.Flow{
		Kind:    lineage.SilverClaim,
		Inputs:  []lineage.Place{lineage.Topic("a"), lineage.Topic("b")},
		Matches: func(string) bool { return true },
	}
	expect.Equal(t, paces.apply(publisher.Target{}, &lineage.Writer{Connector: "shop", Flow: flow}).Feeds, 1)
}
