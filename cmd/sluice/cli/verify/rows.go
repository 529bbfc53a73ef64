package verify

import (
	"context"
	"math"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/table/record"
)

// Without bronze, a table shows its records only in the column _event_id, which has the topic, the partition and the offset. This file
// collects those offsets to find the missing and the doubled ones.

// Appended is a silver table that is written without bronze.
type Appended struct {
	Table *delta.Snapshot
	// OffsetsTables has those of the topics that have one. They record skipped copies, and generations. A new generation begins when the
	// topic is recreated, and adds a base to Kafka's offsets so that the stored ones keep rising.
	OffsetsTables map[string]*delta.Snapshot
	// Splits reports whether a record of a topic may have several rows.
	Splits func(topic string) bool

	letters offsetSets
}

// Offsets compares the records of the rows with the table's progress. An offset with a dead letter is not missing.
func (a *Appended) Offsets(ctx context.Context, progress func(done, total int64)) ([]*Partition, error) {
	sets := offsetSets{}
	if err := a.addRows(ctx, sets, progress); err != nil {
		return nil, err
	}

	origin, err := lakeformat.TakeoverOf(a.Table.Metadata.Configuration)
	if err != nil {
		return nil, err
	}

	var out []*Partition
	for topic, offsets := range silver.AppendedOffsets(a.Table) {
		for partition, next := range offsets {
			set := sets.of(topic, partition)
			// Dead letters fill their gaps in the set. The report counts them as rows, so they are subtracted again below.
			explained := set.explain(a.letters[partitionKey{topic, partition}], next)
			p := set.report(next)

			// A continued table has its first records from another writer, whose rows show no offsets.
			if origin != nil && origin.Topics[topic].Offsets[partition] > 0 {
				p.Start = origin.Topics[topic].Offsets[partition]
				p.beginAt(p.Start)
			}

			p.Topic, p.Partition = topic, partition
			p.Rows, p.Letters = p.Rows-explained, explained
			if a.Splits(topic) {
				p.Doubled, p.Splits = 0, true
			}

			// The jump from the end of one generation to the base of the next is not a loss.
			if s := a.OffsetsTables[topic]; s != nil {
				p.skipBases(bronze.Generations(s, topic))
				p.skipCopies(s)
			}
			out = append(out, &p)
		}
	}

	sortPartitions(out)
	return out, nil
}

func (a *Appended) addRows(ctx context.Context, sets offsetSets, progress func(done, total int64)) error {
	if a.Table.NumFiles() == 0 { // it may lack the column, too
		return nil
	}

	total, _ := a.Table.NumRecords()
	var done int64
	for batch, err := range rows.Scan(ctx, a.Table, rows.Options{Columns: []string{lakeformat.ColEventID}, Reuse: true}) {
		if err != nil {
			return a.Table.ExplainExpiry(ctx, err)
		}

		for i := range int(batch.Record.NumRows()) {
			id := columnar.ValueAt(batch.Record.Column(0), schema.Of(schema.String), i).Str
			if topic, partition, offset, ok := record.ParseEventID(id); ok { // the rows of other writers have none
				sets.of(topic, partition).add(offset)
			}
		}
		done += batch.Record.NumRows()
		progress(done, total)
	}

	return ctx.Err()
}

// ReadLetters notes the offsets that have dead letters. Those must not be older than the table.
func (a *Appended) ReadLetters(ctx context.Context, letters *delta.Snapshot) error {
	a.letters = offsetSets{}
	for topic := range silver.AppendedOffsets(a.Table) {
		for l, err := range deadletter.Read(ctx, letters, topic, 0, math.MaxInt64) {
			if err != nil {
				return err
			}
			a.letters.of(topic, l.Record.Partition).add(l.Record.Offset)
		}
	}

	return nil
}
