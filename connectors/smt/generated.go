package smt

import (
	"cmp"
	"encoding/json"
	"fmt"
	"strconv"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/text/timetext"
)

// Delta lets a table compute a column from another, as in day GENERATED ALWAYS AS (CAST(at AS DATE)). When Sluice continues such a table,
// this file fills the column in new rows. It writes the time in a layout, and reads that text as the column's type: the layout 2006-01-02
// gives the date, and 15 the hour as an integer.

// timeColumn is a column that is derived from a time in the same row.
type timeColumn struct {
	name, source string
	typ          schema.Type
	value        func(connectors.Value) connectors.Value
}

// generatedColumns returns the generated columns of a continued table.
func generatedColumns(config map[string]string) (columns []timeColumn, _ error) {
	var all []lakeformat.GeneratedColumn
	if err := json.Unmarshal([]byte(cmp.Or(config[lakeformat.GeneratedColumnsKey], "[]")), &all); err != nil {
		return nil, fmt.Errorf("read the generated columns: %w", err)
	}

	for _, g := range all {
		typ, err := schema.ParsePrimitive(g.Type)
		if err != nil {
			return nil, fmt.Errorf("generated column %s: %w", g.Column, err)
		}
		value := func(v connectors.Value) connectors.Value { return generate(g, typ.Kind, v) }
		columns = append(columns, timeColumn{name: g.Column, source: g.Source, typ: typ, value: value})
	}

	return columns, nil
}

// generate returns the value of a generated column for that of its source. It is NULL if that is no time.
func generate(g lakeformat.GeneratedColumn, kind schema.Kind, v connectors.Value) connectors.Value {
	if v.State != connectors.Present {
		return connectors.Value{State: v.State}
	}
	us, isTime := TimeOf(v)
	if !isTime {
		return connectors.NullValue()
	}

	at := time.UnixMicro(us).UTC()
	if g.IsLocal && v.Kind == schema.String {
		// The source column has no time zone, so the offset in a text is dropped: 23:30-05:00 stays on its day.
		if local, ok := timetext.Parse(v.Str); ok {
			at = local
		}
	}

	generated, err := readAs(kind, g.Layout, at.Format(g.Layout))
	if err != nil { // The year has more than four digits.
		return connectors.NullValue()
	}
	return generated
}

// readAs reads a time that was written in a layout as a text, a date, a timestamp or an integer.
func readAs(kind schema.Kind, layout, text string) (connectors.Value, error) {
	switch kind {
	case schema.String:
		return connectors.Text(text), nil
	case schema.Date:
		start, err := time.Parse(layout, text)
		return connectors.Int(kind, schema.FloorDiv(start.UnixMicro(), dayUs)), err
	case schema.Timestamp, schema.TimestampNTZ:
		start, err := time.Parse(layout, text)
		return connectors.Int(kind, start.UnixMicro()), err
	}

	number, err := strconv.ParseInt(text, 10, 64)
	return connectors.Int(kind, number), err
}
