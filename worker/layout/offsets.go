package layout

import (
	"context"
	"errors"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/silver"
)

// An offsets table may lag: if it has offset 100, and the topic's only silver table has committed rows up to 250, the partition continues
// at 250.

// Progress returns the topic's progress table, or nil. After a change to bronze.enabled=false, that is the bronze table until the
// connector has run.
func (t Topic) Progress(open Open) (*delta.Snapshot, error) {
	if !t.HasRawRecords() {
		former, err := t.FormerBronze(open)
		if err != nil {
			return nil, err
		}
		if former != nil {
			return former, nil
		}
	}

	return open(t.sink.ProgressTable(t.name))
}

// CreateProgress returns the topic's progress table, which it creates unless it exists.
func (t Topic) CreateProgress(ctx context.Context, lake objstore.Bucket) (*delta.Table, error) {
	options := bronze.TableOptions(t.name)
	if !t.HasRawRecords() {
		options = bronze.OffsetsTableOptions(t.name)
	}

	path := t.sink.ProgressTable(t.name)
	table, err := delta.Create(ctx, lake, path, options)
	if errors.Is(err, delta.ErrTableExists) {
		return delta.Open(ctx, lake, path)
	}
	return table, err
}

// FormerBronze returns the bronze table of a topic without bronze, if the connector has written one and has not left it yet. Otherwise it
// returns nil.
func (t Topic) FormerBronze(open Open) (*delta.Snapshot, error) {
	offsets, err := open(t.sink.OffsetsTable(t.name))
	if err != nil {
		return nil, err
	}
	if offsets != nil && bronze.IsInUse(offsets) {
		return nil, nil
	}

	path := t.sink.BronzeTable(t.name)
	former, err := open(path)
	if err != nil {
		return nil, err
	}
	if former == nil || bronze.WasWrittenBy(former, t.sink.Name, t.name) {
		return former, nil
	}

	// It belongs to another connector that reads the topic, unless this one has taken over a silver table that is made of it.
	table, err := t.onlyTable(open)
	if err != nil {
		return nil, err
	}
	if table == nil || silver.Merged(table, t.sink.Name, path) < 0 {
		return nil, nil
	}
	return former, nil
}

// onlyTable returns the topic's silver table, or nil if it has none or many.
func (t Topic) onlyTable(open Open) (*delta.Snapshot, error) {
	if t.Path() == "" || t.HasManyTables() {
		return nil, nil
	}
	return open(t.Path())
}

// NextOffsets returns the offsets at which the topic's partitions continue, as Kafka counts them, given its progress table.
func (t Topic) NextOffsets(open Open, progress *delta.Snapshot) (map[int32]int64, error) {
	leading, err := t.LeadingOffsets(open)
	if err != nil {
		return nil, err
	}
	return bronze.KafkaOffsetsWith(progress, t.sink.Name, t.name, leading), nil
}

// LeadingOffsets returns the offsets that may be ahead of the progress table. Only a topic without bronze and with one silver table has
// any, because it commits its offsets there, together with the rows (D1).
func (t Topic) LeadingOffsets(open Open) (map[int32]int64, error) {
	if t.HasRawRecords() {
		return nil, nil
	}
	return t.AppendedOffsets(open)
}

// AppendedOffsets returns the offsets that the topic's only silver table has reached, or none if it has many.
func (t Topic) AppendedOffsets(open Open) (map[int32]int64, error) {
	table, err := t.onlyTable(open)
	if err != nil {
		return nil, err
	}
	if table == nil {
		return nil, nil
	}
	return silver.AppendedOffsets(table)[t.name], nil
}

// PassedOffsets returns offsets below which the topic's partitions are committed, or none if it was never read without bronze.
func (t Topic) PassedOffsets(open Open) (map[int32]int64, error) {
	offsets, err := open(t.sink.OffsetsTable(t.name))
	if err != nil {
		return nil, err
	}
	if offsets == nil {
		return nil, nil
	}

	appended, err := t.AppendedOffsets(open)
	if err != nil {
		return nil, err
	}

	passed := bronze.Offsets(offsets, t.sink.Name, t.name)
	for partition, next := range appended {
		passed[partition] = max(passed[partition], next)
	}
	return passed, nil
}
