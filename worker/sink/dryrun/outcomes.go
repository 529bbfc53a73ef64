package dryrun

import (
	"cmp"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/notice/phrase"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/merge/gather"
)

var (
	becomesRow = apitypes.ForecastOutcome{Fate: apitypes.FateRow}
	updates    = apitypes.ForecastOutcome{Fate: apitypes.FateUpdate, Reason: "replace the row of an earlier record with the same key"}
	superseded = skipped("they are duplicates, or older than their rows")
	deletes    = apitypes.ForecastOutcome{Fate: apitypes.FateDelete, Reason: "be treated as deletes, but remove no row of this sample"}
	removes    = apitypes.ForecastOutcome{Fate: apitypes.FateDelete, Reason: "delete the row of an earlier record"}
	marks      = apitypes.ForecastOutcome{Fate: apitypes.FateDelete, Reason: "add a row that is marked as deleted"}
	erased     = skipped("their rows were erased")
)

func skipped(because string) apitypes.ForecastOutcome {
	return apitypes.ForecastOutcome{Fate: apitypes.FateSkipped, Reason: "be left out, because " + because}
}

func blocked(why string) apitypes.ForecastOutcome {
	return apitypes.ForecastOutcome{Fate: apitypes.FateBlocked, Reason: "wait for an operator: " + why}
}

// blockedBy returns the outcome for a table that has stopped. The conflict's own text has commands for a sink that exists.
func blockedBy(conflict *gather.Conflict) apitypes.ForecastOutcome {
	if conflict.IsHeld {
		return blocked("the table needs a column awaiting review, such as its key (mask it, or list it in columns.approved as TOPIC.COLUMN)")
	}
	return blocked("the source's columns have changed in a way that the table cannot follow with these settings")
}

// outcomeOf returns the outcome of a change that is no dead letter, given the result of merging its record.
func outcomeOf(cfg *config.Sink, c *connectors.Change, merged silver.Result) apitypes.ForecastOutcome {
	switch {
	case c.Filtered:
		return skipped("silver.filter or a transform drops them")
	case c.ControlKind == connectors.Unrouted:
		return skipped("they match no route to a table")
	case c.Kind != connectors.RowChange && c.Record.Value == nil && (cfg.Appends() || c.Record.Key == nil):
		return skipped("they have no value")
	case c.Kind == connectors.Control:
		return skipped("they are heartbeats, schema changes or other events without a row")
	case c.Kind != connectors.RowChange || c.Op == connectors.Delete:
		return deletes
	case merged.Upserted == 0 && merged.Expired > 0:
		return skipped("they are older than " + config.RetentionKey)
	case merged.Upserted == 0 && merged.Duplicates+merged.Stale > 0:
		return superseded
	}

	return becomesRow
}

// deletion returns the outcome of a delete by which its table has grown or shrunk.
func deletion(growth int64) apitypes.ForecastOutcome {
	switch {
	case growth < 0:
		return removes
	case growth > 0: // It is a soft delete of a row that is older than the sample.
		return marks
	}
	return deletes
}

// causes explains the classes of dead letters.
var causes = map[string]string{
	connectors.ClassMalformed:   "they are malformed, or not in the format that value.converter and cdc.format expect",
	connectors.ClassUnknown:     "their format, operation or schema is unknown",
	connectors.ClassIncomplete:  "a key column, or a field that cdc.format requires, is missing",
	connectors.ClassBadValue:    "a value does not fit its type",
	connectors.ClassBadPosition: "their position in the source's log is invalid",
	connectors.ClassTooLarge:    "they are too large",
	connectors.ClassTransform:   "a transform, a filter or a column setting fails on them",
	connectors.ClassApply:       "they do not fit the table's key or columns",
}

// advisedProperties are those that the reasons of dead letters refer to.
var advisedProperties = []string{
	"key.converter", "value.converter", "cdc.format", "silver.keys", "silver.path", "silver.filter",
	"silver.sequence.by", "silver.columns.types", "silver.columns.computed", "silver.truncate.mode", "schema.evolution",
}

// refusal returns the outcome for a dead letter. The letter's own reason may quote the record, so only fixed texts are used.
func refusal(cfg *config.Sink, topic string, dead connectors.DeadLetter) apitypes.ForecastOutcome {
	cause := cmp.Or(causes[dead.Class], dead.Class)
	var advised []string
	for _, property := range advisedProperties {
		if strings.Contains(dead.Reason, property) && !strings.Contains(cause, property) {
			advised = append(advised, property)
		}
	}

	switch {
	case dead.Record != nil && deadletter.IsWindowKey(dead.Record.Key) && WindowSettings(cfg, topic) != nil:
		cause = "their keys are those of windows (give the topic its own sink, with " + notice.Command(WindowSettings(cfg, topic)...) + ")"
	case apitypes.IsPlainRecordReason(dead.Reason):
		cause = "they are not change events (set " + Property(cfg, topic, "cdc.format") + "=append to keep every record, or " +
			Property(cfg, topic, "silver.keys") + " to keep the latest of each key)"
	case strings.Contains(dead.Reason, phrase.Framed):
		cause = "they were written with a schema registry (set value.converter to AvroConverter, ProtobufConverter or JsonSchemaConverter, " +
			"and set value.converter.schema.registry.url; such keys need the same under key.converter)"
	case strings.Contains(dead.Reason, phrase.NotInRegistry):
		cause = "the registry does not have their schema (check value.converter.schema.registry.url, and that of key.converter)"
	case len(advised) > 0:
		cause += " (check " + strings.Join(advised, " and ") + ")"
	}

	effect := "be dead letters"
	if cfg.ErrorsTolerance == "none" {
		effect = "be dead letters and stop their task"
	}
	return apitypes.ForecastOutcome{Fate: apitypes.FateDeadLetter, Reason: effect + ", because " + cause}
}
