package deadletter

import (
	"context"
	"fmt"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore"
)

// EachRecord calls do for the letters of a lake whose offsets are in [from, to). The records have neither values nor timestamps.
func EachRecord(ctx context.Context, lake objstore.Bucket, from, to int64, do func(connector string, r *connectors.Record)) error {
	t, err := delta.Open(ctx, lake, Path)
	if err != nil {
		return fmt.Errorf("read the dead letters: %w", err)
	}
	cols := []string{"connector", "topic", "partition", "offset", "kafka_key", "headers"}
	between := rows.And{rows.Term{Column: "offset", Op: rows.Ge, Value: connectors.Int(schema.Long, from)},
		rows.Term{Column: "offset", Op: rows.Le, Value: connectors.Int(schema.Long, to-1)}}

	for batch, err := range rows.Scan(ctx, t.Cached(), rows.Options{Columns: cols, Where: between, Parallel: 1, Reuse: true}) {
		if err != nil {
			return fmt.Errorf("read the dead letters: %w", err)
		}
		get := func(col, row int) connectors.Value {
			return columnar.ValueAt(batch.Record.Column(col), tableSchema.Fields[tableSchema.Index(cols[col])].Type, row)
		}

		for i := range int(batch.Record.NumRows()) {
			r := &connectors.Record{
				Topic:     strings.Clone(get(1, i).Str),
				Partition: int32(get(2, i).Int),
				Offset:    get(3, i).Int,
				Key:       []byte(get(4, i).Str),
			}

			for _, h := range get(5, i).Kids() {
				r.Headers = append(r.Headers, connectors.Header{Key: strings.Clone(h.Kids()[0].Str), Value: []byte(h.Kids()[1].Str)})
			}
			if r.Offset >= from && r.Offset < to {
				do(strings.Clone(get(0, i).Str), r)
			}
		}
	}

	return nil
}
