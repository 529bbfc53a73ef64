package controlplane

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/config/approval"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/lakeformat/period"
	"sluice.io/sluice/internal/lakeformat/sortorder"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/text/spelling"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/sink"
	"sluice.io/sluice/worker/sink/dryrun"
)

// replacedRecords returns the warning for a run that may lose events.
func (cs *Connectors) replacedRecords(cfg *config.Sink, run dryrun.Result) string {
	topic := run.Topic.Name
	settings := notice.Command(dryrun.AppendSettings(cfg.For(topic), topic)...)
	fix := "set " + settings

	// A sink that exists is merging these records already.
	if _, err := cs.Cluster.Connector(cfg.Name); err == nil && !layout.Of(cfg, topic).HasManyTables() {
		command := notice.Command("sluice", "table", "rebuild", cfg.SilverTable(topic), "--connector", cfg.Name, "--yes") + " " + settings
		fix = "wait until the table exists, and run `" + command + "`"
	}
	return fmt.Sprintf("some records in %s share a key, and the table keeps only the latest of them. That is right if they are states "+
		"of a row. If they are events, such as clicks, %s to keep them all", topic, fix)
}

// approvals returns apitypes.TopicForecast.Approvals.
func approvals(cfg *config.Sink, run dryrun.Result) (patterns []string) {
	if run.Table == nil {
		return nil
	}

	policy := hiding.PolicyOf(cfg.For(run.Topic.Name), run.Topic.Name)
	columns := sampledColumns(run)
	for _, column := range columns {
		if policy.Naming(column, columns) == "" && approval.IsLiteral(column) && !slices.Contains(run.Held, column) {
			patterns = append(patterns, approval.Pattern(run.Topic.Name, column))
		}
	}
	return patterns
}

const partitionKey = "silver.partition.by"

// unmatchedEffects says what follows if one of these properties names a column that does not exist.
var unmatchedEffects = map[string]string{
	config.MaskKey:            "it may hide nothing",
	config.ExcludeKey:         "it may hide nothing",
	config.RetentionColumnKey: "rows may never expire",
	partitionKey:              "it may partition nothing",
	sortorder.Key:             "it may sort nothing",
}

// namedColumns returns the columns that the properties of a topic name.
func namedColumns(cfg *config.Sink) map[string][]string {
	lists := sink.ColumnSettings(cfg)
	for _, entry := range cfg.PartitionEntries() { // ColumnSettings has them only for appended tables.
		column, _ := period.Source(entry)
		lists[partitionKey] = append(lists[partitionKey], column)
	}

	maps.DeleteFunc(lists, func(property string, _ []string) bool { return cfg.Raw[property] == "" })
	return lists
}

// unmatchedNames returns a warning for each name in a property that no sampled row has. A running sink reports that too, but only after it
// has stored rows, and the values that a misspelled name was meant to hide. runs has the result for each topic. A name that the
// sink has found in earlier records gets no warning.
func (cs *Connectors) unmatchedNames(ctx context.Context, cfg *config.Sink, topics []string, runs []dryrun.Result) (warnings []string) {
	for _, property := range slices.Sorted(maps.Keys(unmatchedEffects)) {
		isMatched := map[string]bool{}
		for i, topic := range topics {
			columns := sampledColumns(runs[i])
			if len(columns) == 0 {
				continue
			}

			lists := namedColumns(cfg.For(topic))
			columns = append(columns, lists[config.BronzeExcludeKey]...) // These were removed before the records were decoded.
			for _, name := range lists[property] {
				isMatched[name] = isMatched[name] || spelling.Covers(columns, name) || spelling.Touches(columns, name)
			}
		}

		for _, name := range slices.Sorted(maps.Keys(isMatched)) {
			if !isMatched[name] && !cs.hasMatched(ctx, cfg, topics, property, name) {
				warnings = append(warnings, fmt.Sprintf("%s lists %q, but no sampled record has that column, so %s: check the spelling",
					property, name, unmatchedEffects[property]))
			}
		}
	}

	return warnings
}

// hasMatched reports whether a task of the sink has found a name of a property in one of some topics. It reports false if the lake
// cannot be read.
func (cs *Connectors) hasMatched(ctx context.Context, cfg *config.Sink, topics []string, property, name string) bool {
	lake, err := cs.Lake(ctx, cfg.LakeURL)
	if err != nil {
		return false
	}

	return slices.ContainsFunc(topics, func(topic string) bool {
		_, err := lake.Stat(ctx, hiding.FoundPrefix(cfg, cfg.For(topic).KeyName(property), name)+topic)
		return err == nil
	})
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

	return slices.Sorted(maps.Keys(columns))
}

// rescuedValues returns a warning for each topic whose rows have values that do not fit their columns.
func rescuedValues(topics []string, runs []dryrun.Result) (warnings []string) {
	isRescued := func(field schema.Field) bool { return field.Name == lakeformat.ColRescued }
	for i, run := range runs {
		if run.Table != nil && run.Table.Snapshot != nil && slices.ContainsFunc(run.Table.Snapshot.Schema().Fields, isRescued) {
			warnings = append(warnings, fmt.Sprintf("some values in %s do not fit their columns, and would be stored in %s instead: check %s",
				topics[i], lakeformat.ColRescued, smt.TypesKey))
		}
	}
	return warnings
}
