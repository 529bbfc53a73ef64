package sink

import (
	"maps"
	"strings"
	"testing"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/connectors/store/mem"
	"sluice.io/sluice/internal/ownership"
	"sluice.io/sluice/internal/rebuild"
	"sluice.io/sluice/worker/bronze"
)

// appendingSink returns a configuration with some words of the form key=value.
func appendingSink(t *testing.T, settings string) *config.Sink {
	t.Helper()
	properties := map[string]string{"name": "c", "connector.class": config.LakehouseClass, "topics": "t", "lake.url": "mem://lake"}
	for setting := range strings.FieldsSeq("cdc.format=append " + settings) {
		key, value, _ := strings.Cut(setting, "=")
		properties[key] = value
	}

	cfg, err := config.Parse(properties, config.Defaults{})
	if err != nil {
		t.Fatal(err)
	}
	return cfg
}

func TestOnlyPropertiesOfTheRowsChangeTheConfigDigest(t *testing.T) {
	t.Parallel()
	const base = "silver.columns.mask=a silver.columns.mask.salt=pepper silver.retention.ms=86400000 "
	before := ConfigDigest(appendingSink(t, base))
	for setting, want := range map[string]bool{
		"tasks.max=3":                      false,
		"commit.interval.ms=7000":          false,
		"topics=t,u":                       false,
		"silver.retention.ms=86400001":     true,
		"silver.columns.mask.salt=peppers": true,
		"silver.partition.by=b":            true,
		"silver.keys=b":                    true,
		"format.append.metadata=key":       true,
		"schema.evolution.add=ignore":      true,
		"bronze.enabled=false":             true,
		"bronze.path=raw/${topic}":         true,
		"bronze.columns.exclude=b":         true,
	} {
		if got := ConfigDigest(appendingSink(t, base+setting)) != before; got != want {
			t.Errorf("%s changes the digest: %t", setting, got)
		}
	}
}

func TestAnOriginHasTheHigherOffsetOfEachPartition(t *testing.T) {
	t.Parallel()
	ofTopic := map[int32]int64{0: 9, 1: 2, 2: 4}
	got := higherOffsets(ofTopic, map[int32]int64{0: 5, 1: 7, 3: 1})
	if !maps.Equal(got, map[int32]int64{0: 9, 1: 7, 2: 4, 3: 1}) || ofTopic[1] != 2 {
		t.Errorf("the offsets are %v, and those of the topic %v", got, ofTopic)
	}
}

func TestAnUndoAlsoRevertsTheSettingsOfAnAbandonedRebuild(t *testing.T) {
	t.Parallel()
	const filter = "topic.override.t.silver.filter"
	table, err := delta.Create(t.Context(), mem.New("lake"), "t", bronze.TableOptions("t"))
	if err != nil {
		t.Fatal(err)
	}

	original := map[string]string{filter: "first", "changed": "a", "removed": "b", "same": "c"}
	agreed, abandoned := ownership.Connector{Name: "c", Config: original}, rebuild.Patch{filter: new("second")}
	if err := saveUndo(t.Context(), table.Cached(), agreed, abandoned); err != nil {
		t.Fatal(err)
	}
	agreed.Config = rebuild.Patched(original, abandoned)

	patch := rebuild.Patch{filter: new("third"), "changed": new("x"), "removed": nil, "same": new("c"), "added": new(""), "absent": nil}
	plan := &rebuildPlan{connector: &connector{agreed: agreed}, table: table.Cached(), patch: patch}
	revert, err := plan.revertingPatch(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if got := rebuild.Patched(rebuild.Patched(agreed.Config, patch), revert); !maps.Equal(got, original) || len(revert) != 4 {
		t.Errorf("%d changes lead to %v, want 4 that lead to %v", len(revert), got, original)
	}
}
