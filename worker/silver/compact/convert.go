package compact

import (
	"slices"

	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/evolve/nestedjson"
)

// convert copies rec, which has the schema as, into a record with the schema to. The function value maps each value and may
// update the row's rescued values.
func convert(rec arrow.Record, as, to schema.Schema,
	value func(col int, v connectors.Value, r *evolve.Rescue) connectors.Value) (arrow.Record, error) {
	b := columnar.NewBuilder(to)
	saved := to.Index(lakeformat.ColRescued)
	for row := range int(rec.NumRows()) {
		var r evolve.Rescue
		if saved >= 0 {
			r = evolve.ParseRescue(columnar.ValueAt(rec.Column(saved), as.Fields[saved].Type, row).Str)
		}

		for c := range to.Fields {
			if c == saved {
				continue
			}
			if err := b.Append(c, value(c, columnar.ValueAt(rec.Column(c), as.Fields[c].Type, row), &r)); err != nil {
				return nil, err
			}
		}

		if saved < 0 {
			continue
		}
		if text := r.JSON(); text != "" {
			b.AppendString(saved, text)
		} else {
			b.AppendNull(saved)
		}
	}

	return b.NewRecord(), nil
}

// narrowed returns s with the previous types of the columns that have grown.
func narrowed(s schema.Schema, grown map[string]schema.Type) schema.Schema {
	s.Fields = slices.Clone(s.Fields)
	for i := range s.Fields {
		if t, ok := grown[s.Fields[i].Name]; ok {
			s.Fields[i].Type = t
		}
	}
	return s
}

// grow converts the widened columns of rec to their new types. Rescued values that fit now are restored, except in partition columns,
// and values that do not fit are rescued.
func grow(rec arrow.Record, as, to schema.Schema, partition []string) (arrow.Record, error) {
	layouts := make([]*nestedjson.Layout, len(to.Fields))
	isRetyped := make([]bool, len(to.Fields))
	for c := range layouts {
		layouts[c] = evolve.LayoutOf(&to.Fields[c])
		isRetyped[c] = evolve.TypingOf(&to.Fields[c]) == evolve.Retyped
	}

	return convert(rec, as, to, func(c int, v connectors.Value, r *evolve.Rescue) connectors.Value {
		if as.Fields[c].Type.Equal(to.Fields[c].Type) {
			return v
		}

		f := &to.Fields[c]
		if layouts[c] != nil {
			name, raw, _ := r.Of(f)
			delete(*r, name)
			v, raw = evolve.Reread(v, raw, as.Fields[c].Type, layouts[c])
			if raw != "" {
				r.PutRaw(f.Name, raw)
			}
			return v
		}

		name, raw, isRescued := r.Of(f)
		if isRescued && isRetyped[c] {
			delete(*r, name)
			return evolve.RescuedText(raw)
		}

		if isRescued && f.Type.Kind != schema.String && !slices.Contains(partition, f.Name) {
			if restored, fits := evolve.Restore(raw, f.Type); fits {
				delete(*r, name)
				return restored
			}
		}

		w, ok := evolve.Convert(v, to.Fields[c].Type)
		if to.Fields[c].Type.Kind == schema.String {
			w, ok = evolve.FieldText(v)
		}
		if !ok {
			r.Put(to.Fields[c].Name, v, as.Fields[c].Type)
			return connectors.NullValue()
		}
		return w
	})
}

// unrescue moves rescued values back into columns that have since been widened. It skips partition columns, because the row
// would belong in another file, and string columns, because they were not widened and readers of the change data feed would
// miss the change.
func unrescue(rec arrow.Record, to schema.Schema, partition []string) (arrow.Record, error) {
	saved := to.Index(lakeformat.ColRescued)
	if saved < 0 || rec.Column(saved).NullN() == int(rec.NumRows()) {
		return rec, nil
	}

	return convert(rec, to, to, func(c int, v connectors.Value, r *evolve.Rescue) connectors.Value {
		f := &to.Fields[c]
		name, raw, ok := r.Of(f)
		if !ok || v.State != connectors.Null || f.Type.Kind == schema.String || slices.Contains(partition, f.Name) {
			return v
		}
		if w, ok := evolve.FromJSON(raw, f.Type); ok {
			delete(*r, name)
			return w
		}
		return v
	})
}
