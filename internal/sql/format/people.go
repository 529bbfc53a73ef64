package format

import (
	"fmt"
	"iter"
	"strings"

	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/sql/vec"
)

// Rows returns the values of rows as people read them: {city: Porto} is a map or a struct, [1, 2] an array.
func Rows(s schema.Schema, recs iter.Seq2[arrow.Record, error]) iter.Seq2[[]string, error] {
	return func(yield func([]string, error) bool) {
		for rec, err := range recs {
			if err != nil {
				yield(nil, err)
				return
			}

			row := cells(rec, s)
			for i := range int(rec.NumRows()) {
				if !yield(row(i), nil) {
					return
				}
			}
		}
	}
}

// cells returns a function that prints the values of a row.
func cells(rec arrow.Record, s schema.Schema) func(row int) []string {
	cols := make([]*vec.Vec, len(s.Fields))
	for i, f := range s.Fields {
		cols[i] = vec.FromArrow(rec.Column(i), f.Type)
	}

	return func(row int) []string {
		out := make([]string, len(cols))
		for i, v := range cols {
			switch {
			case v.IsNull(row):
				out[i] = "NULL"
			case v.Nested != nil:
				out[i] = nested(v.Nested[row], v.Type)
			case v.Type.Kind == schema.Binary:
				out[i] = fmt.Sprintf("X'%x'", v.Strs[row]) // the syntax of queries
			default:
				out[i] = string(appendValue(nil, v, row))
			}
		}

		return out
	}
}

func nested(x connectors.Value, t schema.Type) string {
	if x.State != connectors.Present {
		return "NULL"
	}

	kids := x.Kids()
	var parts []string
	switch t.Kind {
	case schema.Array:
		for _, k := range kids {
			parts = append(parts, nested(k, *t.Elem))
		}
		return "[" + strings.Join(parts, ", ") + "]"
	case schema.Map:
		for i := 0; i+1 < len(kids); i += 2 {
			parts = append(parts, nested(kids[i], *t.Key)+": "+nested(kids[i+1], *t.Elem))
		}
		return "{" + strings.Join(parts, ", ") + "}"
	case schema.Struct:
		for i, k := range kids {
			parts = append(parts, t.Fields[i].Name+": "+nested(k, t.Fields[i].Type))
		}
		return "{" + strings.Join(parts, ", ") + "}"
	case schema.Binary:
		return fmt.Sprintf("X'%x'", x.Str)
	}

	return columnar.FormatValue(x, t)
}
