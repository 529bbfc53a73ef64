package dryrun

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/debezium"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/notice/phrase"
	"sluice.io/sluice/worker/layout"
)

// plainRows is the format of records that cdc.format=auto takes for rows only because they have a key.
const plainRows = "plain rows"

// Property returns the name under which to set a property for one topic. If the sink has only one table, that is the sink's own property:
// the topics of a table must agree, and the properties that depend on this one can then be set for the sink too.
func Property(cfg *config.Sink, topic, key string) string {
	isCommonTable := cfg.SilverTable(topic) == cfg.SilverTable("") && !layout.Of(cfg, topic).HasManyTables()
	if isCommonTable || slices.Equal(cfg.Topics, []string{topic}) {
		return cfg.ForTopics(topic).KeyName(key)
	}
	return config.OverrideKey(topic, key)
}

// AppendSettings returns the settings that append a topic. They reset the properties that only apply to rows which change, such as soft
// deletes, since validation refuses those even if the topic merely inherits them.
func AppendSettings(cfg *config.Sink, topic string) []string {
	props := maps.Clone(cfg.For(topic).Raw)
	props["cdc.format"] = config.AppendFormat
	isUseless := func(problem string) bool {
		return strings.HasSuffix(problem, phrase.NotAppended)
	}

	settings := []string{Property(cfg, topic, "cdc.format") + "=" + config.AppendFormat}
	for _, entry := range config.Validate(props).Entries {
		if slices.ContainsFunc(entry.Errors, isUseless) {
			value := *cmp.Or(entry.Definition.Default, new(""))
			value = cmp.Or(value, " ") // In a patch, an empty value would remove the override.
			settings = append(settings, Property(cfg, topic, entry.Definition.Name)+"="+value)
		}
	}
	return settings
}

// WindowSettings returns the settings that a sink is missing for one row for each window of a topic. It returns nil if the user has
// chosen a format for other records.
func WindowSettings(cfg *config.Sink, topic string) (settings []string) {
	own := cfg.For(topic)
	if own.Format == cdc.AutoName {
		settings = append(settings, Property(own, topic, "cdc.format")+"=debezium-flat")
	} else if own.Format != "debezium-flat" {
		return nil
	}

	if own.KeyConverter.Class != config.ByteArrayConverter {
		settings = append(settings, "key.converter="+config.ByteArrayConverter)
	}
	if len(own.SilverKeys) > 0 && settings != nil {
		settings = append(settings, Property(own, topic, "silver.keys")+"= ") // In a patch, an empty value would remove the override.
	}
	return settings
}

// ChoosesKey reports whether the user has said which columns identify a row.
func ChoosesKey(cfg *config.Sink) bool {
	makesKey := func(value string) bool { return strings.HasSuffix(value, "ValueToKey") }
	return len(cfg.SilverKeys) > 0 || slices.ContainsFunc(slices.Collect(maps.Values(cfg.Raw)), makesKey)
}

// summarize sets Topic and MayLoseEvents from the verdicts, which must still have their records.
func (r *rehearsal) summarize(ctx context.Context, result *Result) error {
	counts := map[apitypes.ForecastOutcome]int{}
	for _, verdict := range result.Verdicts {
		counts[verdict.ForecastOutcome]++
	}

	topic := &result.Topic
	topic.Name = r.Topic.Name
	topic.Rows = counts[becomesRow]
	property := Property(r.Config, topic.Name, "cdc.format")

	if r.last == nil {
		if slices.ContainsFunc(result.Verdicts, func(v Verdict) bool { return v.isPlain }) {
			topic.AppendProperty = property
		}
		return nil
	}

	format, err := r.formatOf(result.Verdicts)
	if err != nil {
		return err
	}

	topic.Summary = fmt.Sprintf("%s (format: %s; key: %s): %s would leave %s", topic.Name, format, r.describeKey(),
		counted(int64(len(result.Verdicts)), "record"), r.describeRows(topic.Rows+counts[marks]))
	if r.Config.Appends() && len(r.Config.SilverKeys) > 0 {
		topic.Summary += ". The table keeps only the first record of each key; without silver.keys, it would keep every record"
	}

	// Debezium's record key has a document's _id under the name id.
	if format == "debezium-flat" && !ChoosesKey(r.Config) && r.describeKey() == "id" && r.last.merger.Columns.BySource("_id") >= 0 {
		topic.Summary += ". If these are MongoDB's documents, set " + Property(r.Config, topic.Name, "format.flat.connector") +
			"=mongodb, which makes _id the key"
	}

	if format != plainRows || counts[deletes]+counts[removes]+counts[marks] > 0 || r.expectsUpserts(ctx) {
		return nil
	}

	// A small sample of many keys may repeat none, so append is offered in any case. Records with the same id are rarely separate events.
	topic.AppendProperty = property
	result.MayLoseEvents = counts[updates]+counts[superseded] > 0 && !strings.EqualFold(r.describeKey(), "id")
	if !result.MayLoseEvents {
		topic.Summary += ". The table keeps the latest record of each key; " + property + "=append would keep every record"
	}
	return nil
}

// describeRows counts the rows that remain. It explains the number if deletes, or records with several rows, make it differ from that of
// the records that have added rows.
func (r *rehearsal) describeRows(addingRecords int) string {
	var rows, removed int64
	for _, table := range r.tables {
		rows += table.rows()
		removed += table.removed
	}

	text := counted(rows, "row")
	switch added := rows + removed; {
	case added != int64(addingRecords):
		text += fmt.Sprintf(" (%d added by %s, %d removed)", added, counted(int64(addingRecords), "record"), removed)
	case removed > 0:
		text += fmt.Sprintf(" (%d added, %d removed)", added, removed)
	}

	return text
}

func counted(n int64, noun string) string {
	if n != 1 {
		noun += "s"
	}
	return fmt.Sprint(n, " ", noun)
}

// formatOf names the formats of the records that have become rows.
func (r *rehearsal) formatOf(verdicts []Verdict) (string, error) {
	if r.Config.Format != cdc.AutoName {
		return r.Config.Format, nil
	}
	converter, err := r.Formats.ValueConverter(cdc.OptionsOf(r.Config))
	if err != nil {
		return "", err
	}

	// Events that name no connector show no format, and are recognized only by the decoder that cdc.format=auto tries first.
	first, err := r.Formats.New(debezium.Name, cdc.OptionsOf(r.Config))
	if err != nil {
		return "", err
	}

	formats := map[string]bool{}
	for _, verdict := range verdicts {
		if verdict.ForecastOutcome != becomesRow {
			continue
		}

		record := *verdict.Record
		if converter != nil {
			record.Value, err = converter.Convert(verdict.Record, record.Value)
			if err != nil {
				return "", err
			}
		}

		undetected := plainRows
		if _, ok := record.Header("__debezium.context.connectorName"); ok { // ExtractNewRecordState may leave no other trace.
			undetected = "debezium-flat"
		} else if _, err := first.Decode(nil, verdict.Record.Clone()); err == nil {
			undetected = debezium.Name
		}
		formats[cmp.Or(cdc.Detect(&record).Format, undetected)] = true
	}

	return strings.Join(slices.Sorted(maps.Keys(formats)), ", "), nil
}

// describeKey names the key columns of the topic's tables.
func (r *rehearsal) describeKey() string {
	for _, table := range r.tables {
		if table.rows() > 0 && !slices.Equal(table.merger.Keys, r.last.merger.Keys) {
			return "differs by table"
		}
	}
	return cmp.Or(strings.Join(r.last.merger.Keys, ", "), "none")
}

// expectsUpserts reports whether the settings of the sink or of the topic show that the records of a key are states of one row.
func (r *rehearsal) expectsUpserts(ctx context.Context) bool {
	if ChoosesKey(r.Config) || len(r.Config.SilverSequenceBy) > 0 || r.Config.SilverSCDType == 2 {
		return true
	}
	isCompacted, err := r.Kafka.Compacted(ctx, r.Topic.Name)
	return err == nil && isCompacted // The user may lack the permission to ask.
}
