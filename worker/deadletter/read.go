package deadletter

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
)

// readColumns are the columns that Read needs.
var readColumns = []string{"topic", "partition", "offset", "kafka_timestamp", "kafka_key", "kafka_value", "headers", "connector",
	"stage", "error_class"}

// Read returns the letters of all connectors for a topic whose offsets are in [from, to), without their reasons.
func Read(ctx context.Context, s *delta.Snapshot, topic string, from, to int64) iter.Seq2[connectors.DeadLetter, error] {
	where := rows.And{
		rows.Term{Column: "topic", Op: rows.Eq, Value: connectors.Text(topic)},
		rows.Term{Column: "offset", Op: rows.Ge, Value: connectors.Int(schema.Long, from)},
		rows.Term{Column: "offset", Op: rows.Lt, Value: connectors.Int(schema.Long, to)},
	}

	return func(yield func(connectors.DeadLetter, error) bool) {
		for batch, err := range rows.Scan(ctx, s, rows.Options{Columns: readColumns, Where: where, Parallel: 1}) {
			if err != nil {
				yield(connectors.DeadLetter{}, fmt.Errorf("read the dead letters of %s: %w", topic, err))
				return
			}

			for row := range int(batch.Record.NumRows()) {
				at := func(name string) connectors.Value {
					return columnar.ValueAt(batch.Record.Column(slices.Index(readColumns, name)), tableSchema.Fields[tableSchema.Index(name)].Type, row)
				}
				l := connectors.DeadLetter{
					Record:    RecordOf(at),
					Connector: at("connector").Str,
					Stage:     connectors.Stage(at("stage").Str),
					Class:     at("error_class").Str,
				}
				if !yield(l, nil) {
					return
				}
			}
		}
	}
}

// RecordOf returns a copy of the record in a row of the table, given a function that returns the row's columns.
func RecordOf(at func(column string) connectors.Value) *connectors.Record {
	r := &connectors.Record{
		Topic:       strings.Clone(at("topic").Str),
		Partition:   int32(at("partition").Int),
		Offset:      at("offset").Int,
		TimestampMs: -1,
		Key:         bytesIn(at("kafka_key")),
		Value:       bytesIn(at("kafka_value")),
	}
	if timestamp := at("kafka_timestamp"); timestamp.State == connectors.Present {
		r.TimestampMs = timestamp.Int / 1000
	}

	for _, header := range at("headers").Kids() {
		r.Headers = append(r.Headers, connectors.Header{Key: strings.Clone(header.Kids()[0].Str), Value: bytesIn(header.Kids()[1])})
	}
	return r
}

// bytesIn is the inverse of bytesOf.
func bytesIn(v connectors.Value) []byte {
	if v.State != connectors.Present {
		return nil
	}
	return []byte(v.Str)
}
