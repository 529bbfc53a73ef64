package config

import (
	"strings"
	"testing"
)

func icebergWarnings(t *testing.T, more string) []string {
	props := pointersTo(icebergSink(strings.Fields(more)...))
	report := Check(t.Context(), nodeWithLake.registry().Connector(icebergClass), props, nodeWithLake, nil)
	if report.ErrorCount > 0 {
		t.Fatalf("%s: %v", more, report.Errors())
	}
	return report.Warnings
}

func TestWarningsAboutRowsComeFirst(t *testing.T) {
	t.Parallel()
	for _, mistyped := range []string{
		"tables.id-columns", "tables.default-id-column", "table.db.event.id-columns", "tables.db.events.id-columns",
	} {
		got := icebergWarnings(t, "control.topic=c /colour=red tables.upsert-mode-enabled=true "+mistyped+"=id")
		for place, want := range map[int]string{0: icebergPrefix + mistyped, 1: "the key of each record", len(got) - 1: "iceberg.control.topic"} {
			if !strings.HasPrefix(got[place], want) {
				t.Errorf("warning %d does not begin with %s: %q", place, want, got)
			}
		}
	}
}

func TestTablesWithoutANamespaceCauseAWarning(t *testing.T) {
	t.Parallel()
	const dynamic = "tables= tables.dynamic-enabled=true tables.route-field=kind"
	for given, want := range map[string]string{
		"tables=db.a,db.b": "",
		"tables=db.a,b":    "catalog.tables=",
		dynamic:            "catalog.tables=silver/a/*:NAMESPACE.*",
		dynamic + " /catalog.tables=silver/a/*:landing.*": "",
	} {
		_, advice, warns := strings.Cut(strings.Join(icebergWarnings(t, given), "\n"), "in the namespace default")
		if warns != (want != "") || !strings.Contains(advice, want) {
			t.Errorf("%s: the advice is %q, want %q", given, advice, want)
		}
	}
}
