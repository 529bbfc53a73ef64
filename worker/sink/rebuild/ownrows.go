package rebuild

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/privacy/reveal"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/silver/table/known"
	"sluice.io/sluice/worker/silver/table/mergestate"
	"sluice.io/sluice/worker/silver/table/progress"
	"sluice.io/sluice/worker/sink/rebuild/storedrows"
)

// An appended table loses no row in a rebuild, because its own rows stand in for the records that bronze does not have. This file finds
// those rows, and refuses the changes for which they are not enough.
//
// A Restore is a silver table with the bronze tables from which it would be rebuilt. If a missing input is fatal, the rebuild is
// impossible. Otherwise the rows stay as they are in that respect.

// UsesOwnRows reports whether the rebuild takes the rows whose records bronze does not have from the table itself.
func (r Restore) UsesOwnRows() bool {
	return r.Config != nil && len(r.topics) > 0 && storedrows.CanRebuild(r.Table, r.Config)
}

// OwnRows returns the rows of a table for which UsesOwnRows is true. It returns a *Refusal if bronze is damaged.
func (r Restore) OwnRows(ctx context.Context) (*storedrows.Source, error) {
	return r.ownRowsAfter(ctx, r.Config)
}

// ownRowsAfter is OwnRows for a table that has had another configuration until now.
func (r Restore) ownRowsAfter(ctx context.Context, before *config.Sink) (*storedrows.Source, error) {
	inputs, err := r.readableInputs(ctx)
	if err != nil {
		return nil, err
	}
	source, err := storedrows.NewSource(r.Table, before, r.Config, r.topics)
	if err != nil {
		return nil, err
	}

	merged := progress.Of(r.Table, "")
	// Leaving source.InBronze nil means that bronze has the records of all rows.
	if len(inputs) > 0 && r.hasAllRecords(merged, inputs) {
		return source, nil
	}

	records, err := recordsInBronze(ctx, merged, inputs)
	if err != nil {
		return nil, err
	}
	source.InBronze = records.has
	source.MayBeComplete = r.hasAlwaysKeptRecords(inputs)
	return source, nil
}

// hasAlwaysKeptRecords reports whether the table has always had bronze, from which nothing has expired.
func (r Restore) hasAlwaysKeptRecords(inputs []input) bool {
	hasExpired := func(f input) bool { return bronze.DescribeBegins(f.Snapshot) != "" }
	return len(inputs) > 0 && !silver.WithoutBronze(r.Table) && !slices.ContainsFunc(inputs, hasExpired)
}

// OwnRowsDigest returns a number that changes with anything but the rows on which the result of copying OwnRows depends: the table's
// properties, the records that bronze has lost, and what the replacement inherits at its start. That is the held columns, and the notices
// about lost rows, which a refetch ends. The number is not negative.
func (r Restore) OwnRowsDigest(ctx context.Context) (int64, error) {
	findings, err := findingsOf(ctx, r.Table)
	if err != nil {
		return 0, err
	}

	facts := []any{ConfigDigest(r.Config)}
	for _, hold := range known.HoldsIn(findings) {
		facts = append(facts, hold.Column)
	}

	merged := progress.Of(r.Table, "")
	for _, topic := range r.topics {
		facts = append(facts, merged.At(progress.RefetchedKey(topic)))
	}

	for _, path := range slices.Sorted(maps.Keys(r.Inputs)) {
		t, err := delta.Open(ctx, r.Table.Table().Bucket(), path)
		if errors.Is(err, delta.ErrNotTable) {
			continue
		}
		if err != nil {
			return 0, err
		}

		for _, topic := range r.Inputs[path] {
			facts = append(facts, t.Cached().Metadata.ID, topic, bronze.Begins(t.Cached(), topic))
		}
	}

	digest := fnv.New64a()
	digest.Write([]byte(fmt.Sprintln(facts...)))
	return int64(digest.Sum64() >> 1), nil
}

// findingsOf returns the findings in the state of a table, or none if that is damaged. They include the held columns, which the table
// leaves out until an operator has decided about them.
func findingsOf(ctx context.Context, table *delta.Snapshot) (findings mergestate.Findings, err error) {
	number, hasState := table.Txn(progress.Of(table, "").StateID())
	if !hasState {
		return findings, nil
	}

	stored, err := mergestate.NewStore(table.Table().Bucket(), table.Table().Path()).Peek(ctx, number)
	if lifecycle.IsDamage(err) {
		return findings, nil
	}
	if err != nil {
		return findings, err
	}
	return stored.Findings, nil
}

// checkOwnRows returns a *Refusal if the rows that must be copied cannot be given the table's properties at all.
func (r Restore) checkOwnRows(ctx context.Context) error {
	source, err := r.OwnRows(ctx)
	if err != nil {
		return err
	}
	all, err := source.MissingInputs(ctx, r.Config)
	if err != nil {
		return err
	}

	if i := slices.IndexFunc(all, func(x smt.MissingInput) bool { return x.Fatal }); i >= 0 {
		return refusef("%s. `sluice table rebuild --dry-run` with the same properties shows what Kafka still has",
			describeMissingInputs(all[i:i+1]))
	}
	return nil
}

func describeMissingInputs(all []smt.MissingInput) string {
	var texts []string
	for _, x := range all {
		if !slices.Contains(texts, x.Text) {
			texts = append(texts, x.Text)
		}
	}
	return "bronze does not have the records of some rows, which " + strings.Join(texts, ", and ")
}

// checkOwnRows is Restore.checkOwnRows for a request, which also learns what the table would lose.
func (p *plan) checkOwnRows(ctx context.Context, n class.Node, restore Restore) error {
	before := configOfRows(p.connector.Sink, p.table, p.topics).At(p.path)
	source, err := restore.ownRowsAfter(ctx, before)
	if err != nil {
		return err
	}

	p.usesOwnRows = source.InBronze != nil || admin.HasImportedRows(p.table)
	if !layout.AllHaveRawRecords(p.cfg, p.topics) {
		if err := p.warnOfWaiting(n, restore); err != nil {
			return err
		}
	}

	if err := p.checkMissingInputs(ctx, n, source, before); err != nil {
		return err
	}
	return p.checkLosses(ctx, restore, source)
}

// checkMissingInputs refuses a request for something that only the records could give, such as the values behind a mask. If such a change
// was made earlier, and the rebuild has another purpose, the plan only gets a warning.
func (p *plan) checkMissingInputs(ctx context.Context, n class.Node, source *storedrows.Source, before *config.Sink) error {
	s := p.connector
	all, err := source.MissingInputs(ctx, source.Config)
	if err != nil {
		return err
	}

	wider := filterMissingInputs(before.SilverFilter, source.Config.SilverFilter)
	if len(wider) == 0 && p.hasRefetchedDrops(n) {
		all = slices.DeleteFunc(all, isFilterMissingInput)
	}
	if receipt := apitypes.RebuildReceiptIn(rebuildlog.Of(p.table)); receipt != nil && receipt.Rows.Filtered > 0 {
		all = append(all, wider...) // The filter may have left no row that shows it.
	}

	all = slices.DeleteFunc(all, func(x smt.MissingInput) bool {
		return !x.Fatal && x.Column != "" && s.Columns.HasNeverMatched(ctx, p.table.Table().Bucket(), x.Column, p.topics...)
	})
	if len(all) == 0 {
		return nil
	}

	earlier, err := source.MissingInputs(ctx, before)
	if err != nil {
		return err
	}

	// All filters have the same MissingInput, so one that was removed earlier must not excuse the removal of the present one.
	earlier = slices.DeleteFunc(earlier, func(x smt.MissingInput) bool { return slices.Contains(wider, x) })

	hasPurpose := !p.isRequested || len(p.patch) > 0 || source.IsStale() || silver.Fits(p.table, p.path, source.Config) != nil
	unmet := slices.DeleteFunc(slices.Clone(all),
		func(x smt.MissingInput) bool { return hasPurpose && !x.Fatal && slices.Contains(earlier, x) })
	if len(unmet) > 0 {
		return refusef("this rebuild needs the raw records, but %s. %s", describeMissingInputs(unmet),
			p.filterAdvice(ctx, n, unmet)+s.refillAdvice(ctx, n, p))
	}

	p.warnings = append(p.warnings, "The rebuild does not undo earlier properties: "+describeMissingInputs(all)+".")
	return nil
}

// refillAdvice says which offsets Kafka still has, and how to fill a new table from them with the configuration of a plan.
func (s *Sink) refillAdvice(ctx context.Context, n class.Node, p *plan) string {
	text := s.describeRetained(ctx, n, p.topics)
	own := p.cfg.ForTopics(p.topics...)
	if keys, _ := own.IgnoredIcebergKeys(); own.Catalog != nil || len(keys) > 0 || own.WrittenKey("silver.keys") != "silver.keys" {
		return text + " To fill a new table from Kafka, create a second connector with these properties, another name, and another table in " +
			"iceberg.tables, but without " + config.ContinueKey + ". This table keeps its rows"
	}

	// The progress is in the tables (D1), so new ones begin with the oldest record.
	suffix := "_" + time.Now().UTC().Format("20060102_150405")
	var words []string
	for _, topic := range p.topics {
		of := p.cfg.For(topic)
		words = append(words, config.OverrideKey(topic, "silver.path")+"="+of.SilverPath+suffix)

		// A new table would begin with a former bronze table.
		if layout.Of(p.cfg, topic).HasRawRecords() || len(progress.Of(p.table, "").Bronze()) > 0 {
			words = append(words, config.OverrideKey(topic, "bronze.path")+"="+of.BronzePath+suffix)
		}
	}

	words = append(words, patchWords(p.patch)...)
	if own.Raw[config.ContinueKey] != "" { // The new table would import the old writer's rows again, and go on at its offsets.
		words = append(words, own.KeyName(config.ContinueKey)+"=")
	}
	if reset := "consumer.override.auto.offset.reset"; s.Raw[reset] != "" && s.Raw[reset] != "earliest" {
		words = append(words, reset+"=earliest")
	}

	effect := "This table then keeps its rows, and gets no more"
	if layout.SharesTopics(own) {
		effect = "All tables of the topic then keep their rows, get no more, and have a new table each"
	}
	words = append([]string{"sluice", "connector", "put", s.Name, "--patch"}, reveal.Confirmed(s.Agreed.Config, words...)...)
	return text + " To fill a new table from Kafka, run the following. " + effect + ":\n" + notice.Command(words...)
}

// patchWords returns a patch as arguments of sluice connector put --patch.
func patchWords(patch apitypes.ConfigPatch) (words []string) {
	for _, name := range slices.Sorted(maps.Keys(patch)) {
		words = append(words, name+"="+patchText(name, patch[name]))
	}
	return words
}

// patchText returns a value of a rebuildapi.Patch for sluice connector put --patch, where the empty text removes the property.
func patchText(name string, value *string) string {
	switch {
	case value == nil:
		return ""
	case *value == "":
		return " "
	case isSecret(name, value):
		return "SECRET"
	}
	return *value
}

// Limits of a message about Kafka's offsets: the partitions that it lists, and the time for asking.
const maxNamedPartitions, askKafkaTimeout = 24, 10 * time.Second

// describeRetained returns a sentence about the offsets that Kafka has of some topics.
func (s *Sink) describeRetained(ctx context.Context, n class.Node, topics []string) string {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), askKafkaTimeout) // The checks may have used up their time.
	defer cancel()

	const unknown = "Kafka cannot be asked which offsets it still has: %v."
	client, err := n.Kafka(ctx, s.ConsumerOverride)
	if err != nil {
		return fmt.Sprintf(unknown, err)
	}

	var ranges []string
	var deleted int64
	for _, topic := range topics {
		ends, err := class.EndsOf(ctx, client, topic)
		if err != nil {
			return fmt.Sprintf(unknown, err)
		}
		for _, partition := range slices.Sorted(maps.Keys(ends)) {
			ranges = append(ranges, describeRange(topic, partition, ends[partition]))
			deleted += ends[partition].Start
		}
	}

	if len(ranges) == 0 {
		return "Kafka no longer has " + strings.Join(topics, ", ") + "."
	}
	if len(ranges) > maxNamedPartitions {
		ranges = append(ranges[:maxNamedPartitions], fmt.Sprintf("those of %d more partitions", len(ranges)-maxNamedPartitions))
	}

	text := "Kafka still has " + strings.Join(ranges, ", ") + "."
	if deleted > 0 {
		text += fmt.Sprintf(" It has deleted the %d offsets before them.", deleted)
	}
	return text
}

func describeRange(topic string, partition int32, log kafka.Offsets) string {
	if log.Start == log.End {
		return fmt.Sprintf("no record of %s partition %d", topic, partition)
	}
	return fmt.Sprintf("offsets %d to %d of %s partition %d", log.Start, log.End-1, topic, partition)
}
