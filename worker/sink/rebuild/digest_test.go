package rebuild

import (
	"strings"
	"testing"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/testkit/expect"
)

// Tables have this digest. If it changed, a rebuild from before an upgrade could not be undone after it.
func TestStoredDigestOfAConfiguration(t *testing.T) {
	cfg := appendingSink(t, sharedTable+"silver.keys=n silver.partition.by=day(at) silver.columns.mask=m silver.columns.mask.salt=s")
	expect.Equal(t, ConfigDigest(cfg), "df9a38065c806562")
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

const sharedTable = "topics=t,u silver.path=s "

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
