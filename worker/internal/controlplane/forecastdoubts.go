package controlplane

import (
	"fmt"
	"maps"
	"slices"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/spelling"
	"sluice.io/sluice/worker/internal/privacy/hiding"
	"sluice.io/sluice/worker/internal/sink/dryrun"
	"sluice.io/sluice/worker/silver/evolve"
)

// unmatchedNames returns a warning for each masked or excluded name that no sampled row has. A running sink reports that too, but only
// after it has stored the values that a misspelled name was meant to hide. runs has the result for each topic.
func unmatchedNames(cfg *config.Sink, topics []string, runs []dryrun.Result) (warnings []string) {
	for _, property := range []string{config.MaskKey, config.ExcludeKey} {
		isMatched := map[string]bool{}
		for i, topic := range topics {
			columns := sampledColumns(runs[i])
			if len(columns) == 0 {
				continue
			}

			lists := hiding.ByProperty(cfg.For(topic))
			columns = append(columns, lists[config.BronzeExcludeKey]...) // These were removed before the records were decoded.
			for _, name := range lists[property] {
				isMatched[name] = isMatched[name] || spelling.Covers(columns, name) || spelling.Touches(columns, name)
			}
		}

		for _, name := range slices.Sorted(maps.Keys(isMatched)) {
			if !isMatched[name] {
				warnings = append(warnings, fmt.Sprintf("%s lists %q, but no sampled record has that column, so it may hide nothing: check the "+
					"spelling", property, name))
			}
		}
	}

	return warnings
}

func sampledColumns(run dryrun.Result) []string {
	columns := map[string]bool{}
	for _, verdict := range run.Verdicts {
		for i := range verdict.Changes {
			if row := verdict.Changes[i].After; !row.IsZero() {
				for _, name := range row.Shape.Names {
					columns[name] = true
				}
			}
		}
	}

	return slices.Collect(maps.Keys(columns))
}

// rescuedValues returns a warning for each topic whose rows have values that do not fit their columns.
func rescuedValues(topics []string, runs []dryrun.Result) (warnings []string) {
	isRescued := func(field schema.Field) bool { return field.Name == evolve.ColRescued }
	for i, run := range runs {
		if run.Table != nil && run.Table.Snapshot != nil && slices.ContainsFunc(run.Table.Snapshot.Schema().Fields, isRescued) {
			warnings = append(warnings, fmt.Sprintf("some values in %s do not fit their columns, and would be stored in %s instead: check %s",
				topics[i], evolve.ColRescued, config.ColumnTypesKey))
		}
	}
	return warnings
}
