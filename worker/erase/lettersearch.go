package erase

import (
	"context"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/worker/bronze"
)

// letterColumns are what inLetters reads.
var letterColumns = []string{"topic", "partition", "offset", "kafka_timestamp", "kafka_key", "kafka_value", "error_class"}

// inLetters searches the dead letters, which may have records that bronze does not.
func (sr *search) inLetters(ctx context.Context) error {
	if sr.sc.letters == nil {
		return nil
	}
	sr.step("searching %s", sr.sc.letters.Path())
	s, err := sr.sc.letters.Snapshot(ctx)
	if err != nil {
		return err
	}

	var topics []connectors.Value
	for _, topic := range sr.sc.topics {
		topics = append(topics, connectors.Text(topic))
	}
	if len(topics) == 0 {
		return nil
	}

	o := rows.Options{Columns: letterColumns, Where: rows.In("topic", topics...), Parallel: 1}
	read, err := o.Schema(s)
	if err != nil {
		return err
	}
	inBronze := sr.found.Records
	sr.found.Records = bronze.Records{}

	for b, err := range rows.Scan(ctx, s, o) {
		if err != nil {
			return err
		}

		for i := range int(b.Record.NumRows()) {
			at := func(col int) connectors.Value {
				return columnar.ValueAt(b.Record.Column(col), read.Fields[col].Type, i)
			}
			r := &connectors.Record{
				Topic:       at(0).Str,
				Partition:   int32(at(1).Int),
				Offset:      at(2).Int,
				TimestampMs: at(3).Int / 1000,
				Key:         []byte(at(4).Str),
				Value:       []byte(at(5).Str),
			}
			if len(r.Value) == 0 || at(6).Str == bronze.OpErased || inBronze.Has(r.Topic, r.Partition, r.Offset) {
				continue
			}

			changes, err := sr.dec.Decode(nil, r)
			if poison, ok := connectors.IsPoison(err); err != nil && (!ok || poison.Stage != connectors.StageTransform) {
				changes = nil
			}
			if len(changes) == 0 && sr.recordKey(r).IsZero() {
				sr.found.Unknown++
			}
			if err := sr.takeNamed(r, changes); err != nil {
				return err
			}
		}
	}

	sr.found.Records.Join(inBronze)
	return nil
}
