package rows

import (
	"github.com/valyala/fastjson"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
)

// ColumnBounds is what the log says about the live rows of a file in one column.
type ColumnBounds struct {
	// Min and Max are null if they are not known. They are widened by what writers are known to round off.
	Min, Max connectors.Value
	// Nulls is -1 if it is not known.
	Nulls int64
}

// FileBounds returns a function that reads the statistics of a file of s, with one entry for each column of the schema. The function is
// for one goroutine, and each call overwrites the result of the one before.
func FileBounds(s *delta.Snapshot) (func(*delta.Add) []ColumnBounds, error) {
	l, err := layoutOf(s)
	if err != nil {
		return nil, err
	}
	k, columns := &skipper{layout: l}, make([]boundColumn, len(l.schema.Fields))
	for i := range columns {
		f := &l.schema.Fields[i]
		columns[i] = boundColumn{path: []int{i}, fields: []*schema.Field{f}, typ: f.Type}
	}

	var parser fastjson.Parser
	out := make([]ColumnBounds, len(columns))
	return func(a *delta.Add) []ColumnBounds {
		stats, _ := parser.Parse(a.Stats) // nil stands for none
		for i := range columns {
			b := k.statistics(&columns[i], stats)
			out[i] = ColumnBounds{Min: connectors.NullValue(), Max: connectors.NullValue(), Nulls: b.nulls}
			if b.hasLo {
				out[i].Min = b.lo
			}
			if b.hasHi {
				out[i].Max = b.hi
			}
		}

		return out
	}, nil
}
