package compact

import (
	"fmt"

	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/silver/merge/fold"
)

// Fill replaces the NULLs of a column in some rows.
type Fill struct {
	Column int // index in Job.To
	Value  connectors.Value
	// Applies reports whether a row with the given stamp and time gets the value.
	Applies func(fold.Stamp, int64) bool
}

// fill applies fills to rec, which has the schema s. Only their columns are copied.
func fill(rec arrow.Record, s schema.Schema, fills []Fill) (arrow.Record, error) {
	value := func(col, row int) connectors.Value { return columnar.ValueAt(rec.Column(col), s.Fields[col].Type, row) }
	seq, time := s.Index(lakeformat.ColSequence), s.Index(lakeformat.ColTimestamp)
	for _, f := range fills {
		b := columnar.NewBuilder(schema.Schema{Fields: s.Fields[f.Column : f.Column+1]})
		for row := range int(rec.NumRows()) {
			stamp, err := fold.Parse(value(seq, row).Str)
			if err != nil {
				return nil, fmt.Errorf("%s: %w", lakeformat.ColSequence, err)
			}

			v := value(f.Column, row)
			if v.State != connectors.Present && f.Applies(stamp, value(time, row).Int) {
				v = f.Value
			}
			if err := b.Append(0, v); err != nil {
				return nil, err
			}
		}

		var err error
		rec, err = rec.SetColumn(f.Column, b.NewRecord().Column(0))
		if err != nil {
			return nil, err
		}
	}

	return rec, nil
}
