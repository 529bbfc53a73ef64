package config

import (
	"strings"
	"testing"

	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestConfiguredSettingsCountBeforeInheritedOnes(t *testing.T) {
	t.Parallel()
	const expires = "silver.retention.ms=86400000 "
	in := lakeformat.Inherited{Partitions: []string{"kind", "day(at)"}}
	for settings, want := range map[string]struct{ partitions, expiresBy string }{
		"":                                       {"kind,day(at)", ""},
		expires:                                  {"kind,day(at)", "at"},
		expires + "silver.retention.column=seen": {"kind,day(at)", "seen"},
		expires + "silver.partition.by=region":   {"region", ""},
		"topic.override.t." + expires:            {"kind,day(at)", "at"},
		"topic.override.t.silver.partition.by=region": {"region", ""},
		"topic.override.u.silver.partition.by=region": {"kind,day(at)", ""},
	} {
		cfg, err := parseSettings("cdc.format=append " + settings)
		if err != nil {
			t.Fatal(err)
		}

		before := cfg.Digest("t")
		heir := cfg.ForTopics("t").Inheriting(cfg.SilverTable("t"), in).For("t")
		if got := strings.Join(heir.TransformConfig().Partitions, ","); got != want.partitions || heir.SilverRetentionColumn != want.expiresBy {
			t.Errorf("%s: the partitions are %s, and rows expire by %q, want %+v", settings, got, heir.SilverRetentionColumn, want)
		}
		if cfg.Digest("t") != before {
			t.Errorf("%s: the original configuration has changed", settings)
		}
	}
}

func TestSimilarInheritancesHaveDifferentDigests(t *testing.T) {
	t.Parallel()
	cfg, err := parseSettings("cdc.format=append")
	if err != nil {
		t.Fatal(err)
	}

	seen := map[uint64]bool{cfg.Digest("t"): true}
	for _, c := range []struct{ path, layout string }{{"a", "1"}, {"a", "2"}, {"b", "1"}} {
		in := lakeformat.Inherited{Generated: []lakeformat.GeneratedColumn{{Column: "n", Source: "at", Layout: c.layout, Type: "integer"}}}
		digest := cfg.Inheriting(c.path, in).Digest("t")
		if seen[digest] {
			t.Errorf("%+v repeats an earlier digest", c)
		}
		seen[digest] = true
	}
}

func TestOnlyTheHeirGeneratesTheInheritedColumns(t *testing.T) {
	t.Parallel()

	cfg := expect.Must(parseSettings("cdc.format=append"))
	in := lakeformat.Inherited{Generated: []lakeformat.GeneratedColumn{{Column: "n", Source: "at", Layout: "15", Type: "integer"}}}
	expect.Equal(t, expect.Must(cfg.Inheriting("silver/t", in).Chain()).Empty(), false)
	expect.Equal(t, expect.Must(cfg.Chain()).Empty(), true)
	expect.Equal(t, cfg.Inheriting("silver/t", lakeformat.Inherited{}).Digest("t"), cfg.Digest("t"))
}

func TestInheritedPartitionsApplyToASinkWithOneListOfThem(t *testing.T) {
	t.Parallel()

	for name, cfg := range map[string]*Sink{
		"one Iceberg table": expect.Must(Parse(icebergSink(), nodeWithLake)),
		"a table field":     expect.Must(parseSettings("cdc.format=append silver.path=s/${table} " + smt.TableFieldKey + "=kind")),
	} {
		heir := cfg.Inheriting("silver/a/db.events", lakeformat.Inherited{Partitions: []string{"day(at)"}})
		expect.Prints(t, heir.SilverPartitionBy, "[at_day]", name)
		expect.Equal(t, cfg.RoutesRows(), name == "a table field")
	}
}
