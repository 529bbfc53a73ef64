package config

import (
	"context"
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func limitingLake() Defaults {
	return Defaults{LakeURL: "file:///lake", NewLake: func() bool { return true }, NewLakeVersionsMax: func() int64 { return 1000 }}
}

func sinkOfTwoTopics(pairs string) map[string]string {
	props := map[string]string{"name": "s", "connector.class": LakehouseClass, "topics": "a,b"}
	for pair := range strings.FieldsSeq(pairs) {
		key, value, _ := strings.Cut(pair, "=")
		props[key] = value
	}
	return props
}

func TestWhichConnectorsGetTheLimitOfANewLake(t *testing.T) {
	for pairs, want := range map[string]int64{
		"":                       1000,
		"lake.url=file:///lake/": 1000,
		"silver.change.data.feed=false bronze.retention.ms=-1 bronze.enabled=true": 1000,
		"topic.override.a.cdc.format=append":                                       1000,
		"versions.max=50":                                                          50,
		"versions.max=0":                                                           0,
		"lake.url=file:///other":                                                   0,
		"silver.change.data.feed=true":                                             0,
		"topic.override.a.silver.change.data.feed=true":                            0,
		"cdc.format=append bronze.enabled=false":                                   0,
		"topic.override.b.bronze.retention.ms=86400000":                            0,
		"topics=a cdc.format=append silver.continue=file:///old/a":                 0,
		"versions.retention.ms=86400000":                                           0,
		"silver.vacuum.interval.ms=0":                                              0,
	} {
		sink := expect.Must(Parse(sinkOfTwoTopics(pairs), limitingLake()))
		for _, s := range []*Sink{sink, sink.For("a"), sink.For("b")} {
			expect.Equal(t, s.Versions.Max, want, pairs)
		}
	}

	for feed, want := range map[string]int64{"false": 1000, "true": 0} {
		props := map[string]string{"name": "g", "connector.class": GoldClass, "gold.query": "SELECT count(*) AS n FROM silver.t"}
		props["gold.change.data.feed"] = feed
		expect.Equal(t, expect.Must(ParseGold(props, limitingLake())).Versions.Max, want, feed)
	}
}

func TestTheLimitIsAnnouncedWhenAConnectorGainsIt(t *testing.T) {
	plugin := *NewRegistry("").Connector(LakehouseClass)
	plugin.Look = func(context.Context, map[string]string) []Problem { return nil }
	announces := func(current map[string]string, pairs string) bool {
		d := limitingLake()
		d.Current = current
		report := Check(t.Context(), &plugin, pointersTo(sinkOfTwoTopics(pairs)), d, func(context.Context, *Sink) []Problem { return nil })
		return len(report.Effects) > 0
	}

	expect.Equal(t, announces(nil, ""), true)
	expect.Equal(t, announces(nil, "versions.max=1000"), false)
	expect.Equal(t, announces(sinkOfTwoTopics(""), "tasks.max=2"), false)
	expect.Equal(t, announces(sinkOfTwoTopics("silver.change.data.feed=true"), ""), true)
}
