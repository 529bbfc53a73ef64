package bronze

import (
	"context"
	"fmt"
	"iter"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/optimize"
	deltarows "sluice.io/sluice/internal/lake/delta/rows"
)

// PickOptions select the records for Pick.
type PickOptions struct {
	Topic string
	// The offsets of the records are in [From, To).
	From, To int64
	// Want is called once for each such record that the table has, and reports whether it is wanted.
	Want func(partition int32, offset int64) bool
	// Files are those in which to look; nil: all.
	Files []*delta.Add
}

// Pick is like Search, for records whose offsets are known.
func Pick(ctx context.Context, s *delta.Snapshot, dec connectors.Decoder, o PickOptions) iter.Seq2[Found, error] {
	return func(yield func(Found, error) bool) {
		r := &reader{dec: dec, every: true}
		files := o.Files
		if files == nil {
			files = slices.SortedFunc(s.Files(), optimize.Age)
		}

		for _, f := range files {
			more, err := r.pick(ctx, s, f, o, yield)
			if err != nil {
				yield(Found{}, fmt.Errorf("read %s of %s: %w", f.Path, s.Table().URL(), err))
			}
			if !more || err != nil {
				return
			}
		}
	}
}

// pick yields the wanted changes of a file and reports whether to continue.
func (r *reader) pick(ctx context.Context, s *delta.Snapshot, a *delta.Add, o PickOptions, yield func(Found, error) bool) (bool, error) {
	rows, err := picked(ctx, s, a, o)
	if err != nil || len(rows) == 0 {
		return true, err
	}
	f, err := deltarows.OpenFile(ctx, s.Table(), a)
	if err != nil {
		return false, err
	}

	target := bronzeSchema
	read := columnar.ReadOptions{Columns: append(slices.Clone(readColumns), keySchemaColumn), Target: &target}
	for part := range slices.Chunk(rows, windowRows) {
		rec, err := f.ReadRowsAt(ctx, read, part)
		if err != nil {
			return false, err
		}

		// The record is not released, since values point into its memory, which the garbage collector frees.
		changes, err := r.decode(rec)
		if err != nil {
			return false, err
		}
		found := Found{Changes: changes, Letters: r.letters}
		r.letters = nil
		if !yield(found, nil) {
			return false, nil
		}
	}

	return true, nil
}

// picked returns the positions of the wanted rows in a file.
func picked(ctx context.Context, s *delta.Snapshot, a *delta.Add, o PickOptions) (rows []int64, err error) {
	where := deltarows.And{
		deltarows.Term{Column: "topic", Op: deltarows.Eq, Value: connectors.Text(o.Topic)},
		deltarows.Term{Column: "offset", Op: deltarows.Ge, Value: connectors.Int(schema.Long, o.From)},
		deltarows.Term{Column: "offset", Op: deltarows.Lt, Value: connectors.Int(schema.Long, o.To)},
	}

	for b, err := range deltarows.Scan(ctx, s, deltarows.Options{
		Columns:   []string{"partition", "offset"},
		Where:     where,
		Files:     []*delta.Add{a},
		Parallel:  1,
		Positions: true,
	}) {
		if err != nil {
			return nil, err
		}
		for i, row := range b.Positions {
			partition := columnar.ValueAt(b.Record.Column(0), schema.Of(schema.Integer), i).Int
			if o.Want(int32(partition), columnar.ValueAt(b.Record.Column(1), schema.Of(schema.Long), i).Int) {
				rows = append(rows, row)
			}
		}
	}

	return rows, nil
}
