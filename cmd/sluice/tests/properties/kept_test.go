package properties

import (
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/ports"
)

// kept has the smallest scenarios of the faults that seeds have found, since a new feature changes what a seed does.
var kept = map[string]struct{ features, history string }{
	"exclusion behind ExtractField":       {"apache rows by-pattern extract bronze-exclude", "a1:put"},
	"exclusion of a flattened member":     {"tabular dms by-field rename flatten bronze-exclude member", "a1:put"},
	"exclusion by the path in the record": {"lakehouse events by-topic extract bronze-exclude record-path", "a1:put"},
	"late exclusion by that path":         {"lakehouse rows one-table flatten bronze-exclude record-path member hides-late", "a1:put step"},
	"late mask in a renamed column":       {"apache rows one-table rename mask member hides-late", "a1:put step"},
	"excluded key":                        {"lakehouse debezium by-topic bronze-exclude secret-key", "a1:put b1:put"},
	"delete with an empty route":          {"tabular debezium-schemas unwrap-rewrite by-pattern empty-fillers", "a1:put a2:put a1:delete"},
	"delete without a route":              {"apache debezium by-pattern null-fillers tombstones", "a1:put a2:put step a1:delete"},
	"delete of an unknown tenant":         {"apache debezium by-field shared-topic tenant-per-source null-fillers", "a1:put b1:put b1:delete"},
	"omitted value of an unseen row":      {"tabular debezium one-table null-fillers large-values older-rows as-lakehouse", "a1:put a8:older"},
	"the same under a route":              {"apache debezium by-pattern null-fillers large-values older-rows", "a1:put a8:older"},
	"column named like the partition":     {"lakehouse maxwell by-topic namesakes by-day", "a1:put"},
	"the same in an include list":         {"lakehouse events by-topic namesakes by-day include", "a1:put"},
	"the same without a key":              {"lakehouse debezium by-topic namesakes by-day keyless", "a1:put a2:put step a1:put a2:delete"},
	"filter of a quiet table":             {"lakehouse debezium by-source filter lifts-filter", "a1:put b1:draft b2:put step"},
	"rebuild of an emptied table":         {"lakehouse generic by-topic by-value fresh-load", "a1:put step a1:delete"},
	"type for one of several tables":      {"lakehouse events by-field misfits", "a1:put a2:put step a2:misfit"},
	"the same after a copy of its rows":   {"lakehouse events by-field misfits no-bronze rebuild", "a1:put a2:put a2:misfit step"},
	"filter that left no table":           {"lakehouse debezium by-source filter by-day lifts-filter", "a1:put b1:draft step"},
	"filter that left no appended table":  {"lakehouse events by-field filter lifts-filter", "a1:put a2:draft step"},
	"truncated record with a schema":      {"apache debezium-schemas one-table junk", "a1:put a1:junk"},
	"typo that concerns several tables":   {"tabular debezium-schemas copies exclude typo", "a1:put"},
	"type for a table of several topics":  {"tabular events by-pattern misfits", "a1:put a2:put step b1:put b2:put a2:misfit"},
	"type for the second topic's table":   {"tabular events by-field tenant-per-source misfits no-bronze", "a1:put b1:put b2:misfit"},
	"typo just before a restart":          {"lakehouse debezium by-topic mask typo restart", "a1:put b1:put step"},
	"snapshot after a dead letter":        {"lakehouse debezium by-source older-rows junk fresh-load", "a1:put a1:junk a8:older"},
	"column of one of two keyless tables": {"lakehouse debezium one-table new-column keyless", "a1:put a2:alter step b1:put"},
	"late schema after an erasure":        {"lakehouse events by-topic fresh-load avro erases late-schema", "a2:put b2:put step"},
	"retry of Avro without bronze":        {"lakehouse events by-topic no-bronze avro forgets-converter", "a1:put b1:put step"},
	"retry under an exclusion":            {"lakehouse rows by-topic bronze-exclude fresh-load avro forgets-converter", "a1:put a2:put step"},
	"schema of the wrong registry":        {"lakehouse debezium one-table fresh-load avro wrong-registry", "a1:put b1:put step"},
	"snapshot after a transform's letter": {"tabular debezium-schemas one-table older-rows junk as-lakehouse", "a1:put b1:junk a8:older"},
	"retry without a restart":             {"lakehouse rows by-topic avro late-schema", "a1:put a1:put a1:put a2:put step"},
	"retry that a transform drops":        {"lakehouse events one-table predicate avro late-schema", "a1:put a2:put b1:put b1:put step"},
	"retry after a soft delete":           {"lakehouse rows by-topic soft avro erases late-schema retries-late", "a1:put step a1:delete"},
	"namesakes in the wrong format":       {"lakehouse dms by-topic namesakes bronze-exclude wrong-format", "a1:put b1:put step"},
	"excluded key in the wrong format":    {"lakehouse debezium by-topic bronze-exclude secret-key wrong-format", "a1:put b1:put step"},
	"retried delete of no table":          {"apache debezium by-pattern null-fillers avro forgets-converter", "b1:put a5:put a5:delete step"},
	"first insert is retried":             {"lakehouse debezium by-topic wrong-format retries-late", "a1:put b1:put step b1:put"},
	"delete before the second source is known": {
		"tabular debezium-schemas by-field shared-topic empty-fillers repeats fresh-load",
		"a1:put a2:put b1:put a2:delete step a1:repeat",
	},
	"misfit before a retried row": {
		"lakehouse debezium by-topic misfits fresh-load wrong-format retries-late",
		"a1:put step b1:put a4:misfit b1:misfit",
	},
	"type that a rebuild infers": {
		"tabular rows by-pattern misfits fresh-load",
		"a1:put a2:put a2:misfit b1:misfit a2:misfit a3:misfit",
	},
	"text that overtakes retried numbers": {
		"lakehouse debezium by-topic misfits wrong-format retries-late",
		"a1:put a2:put step a4:misfit",
	},
	"unseen row beside a quiet topic": {
		"lakehouse debezium one-table older-rows bronze-exclude hides-late",
		"a1:put b1:put step a8:older",
	},
	"unseen row just before a restart": {
		"tabular debezium by-pattern tenant-per-source empty-fillers large-values older-rows filter lifts-filter fresh-load",
		"a1:put b1:put a1:draft step a8:older",
	},
}

func TestKeptScenarios(t *testing.T) {
	port := ports.Free(t)
	for name, c := range kept {
		t.Run(name, func(t *testing.T) {
			names := strings.Fields(c.features)
			s := scenario{featuresOf(names), strings.Fields(c.history)}
			if !s.features.makeSense() || len(s.features.names()) != len(names) {
				t.Fatalf("no seed could draw %s", c.features)
			}
			if err := s.play(t, port); err != nil {
				t.Errorf("%v\n%v", err, s)
			}
		})
	}
}
