package eventmodel

import (
	"encoding/hex"
	"fmt"
	"hash"
	"slices"

	"cel.dev/cel-go/common/types"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/internal/celcost"
	"sluice.io/sluice/connectors/schema"
)

// table describes the columns of a read model: that of an aggregate type, or a view.
type table struct {
	name  string
	shape *connectors.Shape
	kinds []schema.Kind // of the columns; Void accepts any value
	keys  int           // number of leading columns that identify a row, together with its aggregate
	hash  string        // of the expressions that compute the rows
}

// setter sets a column of the row.
type setter struct {
	at       int // in the shape
	value    *celcost.Program
	text     string // of the expression
	personal bool   // the value may contain personal data
}

// complete is called when all columns are known. sum has received all expressions.
func (t *table) complete(sum hash.Hash) {
	t.hash = hex.EncodeToString(sum.Sum(nil)[:16])
	for i, k := range t.kinds[:t.keys] {
		if k == schema.Void { // the type of a key must not depend on which event comes first
			t.kinds[i] = schema.String
		}
	}

	if !slices.Contains(t.kinds, schema.Void) {
		for _, k := range t.kinds {
			t.shape.Types = append(t.shape.Types, schema.Of(k))
		}
	}
}

// emptyRow returns a row in which all columns are absent.
func (t *table) emptyRow() connectors.Row {
	return connectors.Row{Shape: t.shape, Values: make([]connectors.Value, len(t.kinds))}
}

// Gap is a part of a read model that the model cannot compute from an event.
type Gap struct {
	// Table is the name of the read model. Column is empty if the event has no list for the rows of a view.
	Table, Column string
	Expression    string
	cause         error // It may contain values of the event.
}

// fill sets the columns of a row. A column that cannot be computed remains absent.
func (t *table) fill(row connectors.Row, event string, setters []setter, s *scope) (gaps []Gap) {
	for _, set := range setters {
		if set.personal && s.erased {
			row.Values[set.at] = connectors.NullValue()
			continue
		}

		v, err := eval(set.value, s)
		if o, ok := v.(*types.Optional); ok && err == nil {
			if !o.HasValue() {
				continue
			}
			v = o.GetValue()
		}

		if set.at < t.keys {
			v = keyValue(v, t.kinds[set.at])
		}
		if err == nil {
			row.Values[set.at], err = column(v, t.kinds[set.at])
		}

		if err != nil {
			row.Values[set.at] = connectors.Value{}
			name := t.shape.Names[set.at]
			gaps = append(gaps, Gap{t.name, name, set.text, fmt.Errorf("%s has no value for column %s of the row: %w", event, name, err)})
		}
	}

	return gaps
}

// setterOf returns the setter of a column, if there is one.
func (t *table) setterOf(setters []setter, column string) (setter, bool) {
	for _, set := range setters {
		if t.shape.Names[set.at] == column {
			return set, true
		}
	}
	return setter{}, false
}
