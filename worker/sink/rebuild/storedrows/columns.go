package storedrows

import (
	"encoding/json"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/text/jsontext"
	"sluice.io/sluice/worker/silver/evolve"
)

// This file makes a stored row look like a decoded event again. *Source* columns are those that came from the events, as opposed to
// Sluice's own.

// maxShapes is the number of shapes with further fields at which their cache is emptied.
const maxShapes = 1024

// rowMapping turns the stored values of a row into the row of an event.
type rowMapping struct {
	columns *evolve.Columns
	// at has the index in the table's schema for each of columns.Source.
	at []int
	// These are the indexes of Sluice's own columns in the schema, or -1.
	operation, eventID, timestamp, sequence, rescued int
	// shape has all columns of the table, and declares their types. So the new table has the same ones, unless a property says otherwise.
	shape *connectors.Shape
	// findsJSON reports, for each column, whether its text may become a struct or a list.
	findsJSON []bool
	// wider caches the shapes of rows that also have fields without a column, by the names of those.
	wider map[string]*connectors.Shape
}

// newLayout returns the layout for a table whose rows were made by some transform configs, and get another.
func newLayout(s schema.Schema, had []smt.TransformConfig, now smt.TransformConfig) *rowMapping {
	l := &rowMapping{
		columns:   evolve.New(s, evolve.Policy{}),
		operation: s.Index(lakeformat.ColOperation),
		eventID:   s.Index(lakeformat.ColEventID),
		timestamp: s.Index(lakeformat.ColTimestamp),
		sequence:  s.Index(lakeformat.ColSequence),
		rescued:   s.Index(lakeformat.ColRescued),
		shape:     &connectors.Shape{Declared: map[string]connectors.Declaration{}},
		wider:     map[string]*connectors.Shape{},
	}

	hasSchema := len(smt.TypeMapOf(now.Types)) > 0 || slices.ContainsFunc(l.columns.Source, needsSchema)
	// Rows from before structs were enabled have their JSON as text. An Unsure transform config may have such older rows too.
	beginsStructs := now.Structs && slices.ContainsFunc(had, func(r smt.TransformConfig) bool { return !r.Structs || r.Unsure })
	for i, col := range l.columns.Source {
		name, declared := nameOf(col)
		t := evolve.SourceType(col.Type)
		// If the column is waiting to be widened, the new table gets the wider type at once.
		if wider, waits := l.columns.Deferred(i); waits && t.Kind < schema.Array {
			t = wider
		}

		// The values of this nested column have arrived as JSON text, so they become text again.
		if col.JSON != nil {
			t = schema.Of(schema.String)
			if keepsType(name, had, now) {
				declared.JSONTypes = map[string]string{evolve.StoredType: evolve.DescribeNested(&s.Fields[col.At])}
			}
		}

		findsJSON := col.JSON != nil || (beginsStructs && t.Kind == schema.String)
		if hasSchema {
			l.shape.Types = append(l.shape.Types, t)
			l.shape.Forms = append(l.shape.Forms, col.Form)
		} else if !findsJSON {
			declared.Type = t
		}

		l.at = append(l.at, col.At)
		l.shape.Names = append(l.shape.Names, name)
		l.shape.Declared[name] = declared
		l.findsJSON = append(l.findsJSON, findsJSON)
	}

	return l
}

// only returns a layout with the wanted columns. Its rows are not for a merge, so they need no operation and no sequence.
func (l *rowMapping) only(isWanted []bool) *rowMapping {
	part := *l
	part.operation, part.sequence = -1, -1
	part.at = pick(l.at, isWanted)
	part.findsJSON = pick(l.findsJSON, isWanted)
	part.wider = map[string]*connectors.Shape{}
	part.shape = &connectors.Shape{
		Names:    pick(l.shape.Names, isWanted),
		Types:    pick(l.shape.Types, isWanted),
		Forms:    pick(l.shape.Forms, isWanted),
		Declared: l.shape.Declared,
	}

	var fields []schema.Field
	for _, at := range part.at {
		fields = append(fields, l.columns.Schema.Fields[at])
	}
	part.columns = evolve.New(schema.Schema{Fields: fields}, evolve.Policy{})
	return &part
}

func pick[T any](all []T, isWanted []bool) (wanted []T) {
	for i, element := range all {
		if isWanted[i] {
			wanted = append(wanted, element)
		}
	}
	return wanted
}

// needsSchema reports whether only events with a schema can have made a column.
func needsSchema(col evolve.Column) bool {
	return col.Form != "" || (col.Type.Kind >= schema.Array && col.JSON == nil)
}

// nameOf returns the newest name that a column has had in the events, and a declaration with the others.
func nameOf(col evolve.Column) (string, connectors.Declaration) {
	if len(col.Names) == 0 {
		return col.Source, connectors.Declaration{}
	}
	last := len(col.Names) - 1
	return col.Names[last], connectors.Declaration{Aliases: col.Names[:last]}
}

// keepsType reports whether the properties that choose the type of a nested column are those that all rows have had.
func keepsType(column string, had []smt.TransformConfig, now smt.TransformConfig) bool {
	about := func(r smt.TransformConfig) (entries []string) {
		types, _ := smt.ParseTypes(r.Types)
		var typed []string
		for _, t := range append(types, smt.UnionEntries(r.Types)...) {
			typed = append(typed, t.Text)
		}

		for kind, names := range [][]string{r.Masks, r.Excluded, r.Included, typed} {
			for _, name := range names {
				// The column value may wrap whole events, to which the names without a path apply.
				if column == "value" || strings.Contains(strings.ToLower(name), strings.ToLower(column)) {
					entries = append(entries, strconv.Itoa(kind)+name)
				}
			}
		}
		return entries
	}

	return !slices.ContainsFunc(had, func(r smt.TransformConfig) bool {
		return (r.Structs && !now.Structs) || !slices.Equal(about(r), about(now))
	})
}

// row returns the row of an event. values has those of the source columns, which it changes, and rescued is _rescued_data.
func (l *rowMapping) row(values []connectors.Value, rescued string) connectors.Row {
	for i := range values {
		if values[i].State == connectors.Present {
			l.toEventValue(i, &values[i])
		}
	}

	row := connectors.Row{Shape: l.shape, Values: values}
	if rescued == "" {
		return row
	}

	var fields []string
	raws := evolve.ParseRescue(rescued)
	for _, name := range slices.Sorted(maps.Keys(raws)) {
		at := l.columns.Named(name)
		if at < 0 { // The table had no room for its column.
			at = len(row.Values)
			fields = append(fields, lakeformat.UnescapeColumn(name))
			row.Values = append(slices.Clip(row.Values), connectors.NullValue())
		}
		l.restore(&row, at, raws[name])
	}

	row.Shape = l.shapeWith(fields, row.Values[len(values):])
	return row
}

// toEventValue gives a stored value the form that it had in its event.
func (l *rowMapping) toEventValue(column int, v *connectors.Value) {
	col := &l.columns.Source[column]
	switch {
	case col.JSON != nil:
		*v = connectors.JSON(string(appendJSON(nil, *v, col.Type)))
	case l.findsJSON[column] && isContainer(v.Str):
		*v = connectors.JSON(v.Str)
	case v.Kind == schema.Double && isLargeInteger(v.Float64()):
		// It was probably an integer before the column became a double. Its text and its mask must not be those of 1.234567e+06.
		v.Str = strconv.FormatFloat(v.Float64(), 'f', -1, 64)
	}
}

func isContainer(text string) bool {
	return text != "" && (text[0] == '{' || text[0] == '[') && jsontext.Skip(text, 0) == len(text)
}

func isLargeInteger(f float64) bool {
	return f == math.Trunc(f) && math.Abs(f) >= 1e6 && math.Abs(f) <= 1<<53
}

// restore puts a rescued value back into a row. raw is its JSON.
func (l *rowMapping) restore(row *connectors.Row, at int, raw string) {
	v, isExact := valueOf(raw)
	isJSONColumn := at < len(l.columns.Source) && l.columns.Source[at].JSON != nil
	hasNearest := row.Values[at].State == connectors.Present && !isJSONColumn
	if !hasNearest {
		row.Values[at] = v
	}

	if hasNearest || !isExact {
		text := raw
		if v.Kind == schema.String {
			text = v.Str
		}
		row.Rescue(connectors.Rescued{Column: at, Text: text})
	}
}

// valueOf decodes JSON like an event without a schema. isExact is false for a number that has lost digits.
func valueOf(raw string) (v connectors.Value, isExact bool) {
	switch raw[0] {
	case 'n':
		return connectors.NullValue(), true
	case 't', 'f':
		return connectors.Bool(raw[0] == 't'), true
	case '"':
		return connectors.Text(jsontext.Unquote(raw)), true
	case '{', '[':
		return connectors.JSON(raw), true
	}

	if n, err := strconv.ParseInt(raw, 10, 64); err == nil {
		return connectors.Int(schema.Long, n), true
	}
	f, err := json.Number(raw).Float64()
	if err != nil {
		return connectors.NullValue(), false
	}
	return connectors.Float(f), jsontext.ExactFloat(raw, f)
}

// shapeWith returns the shape of the table's columns and some further fields, which have the given values.
func (l *rowMapping) shapeWith(fields []string, values []connectors.Value) *connectors.Shape {
	if len(fields) == 0 {
		return l.shape
	}

	shape := &connectors.Shape{Names: slices.Concat(l.shape.Names, fields), Declared: l.shape.Declared}
	var key strings.Builder
	key.WriteString(strings.Join(fields, "\x00"))

	if l.shape.Types != nil {
		shape.Types = slices.Clone(l.shape.Types)
		shape.Forms = slices.Concat(l.shape.Forms, make([]string, len(fields)))
		for _, v := range values {
			shape.Types = append(shape.Types, evolve.TypeOf(v))
			key.WriteString("\x00" + v.Kind.String())
		}
	}

	if l.wider[key.String()] == nil {
		if len(l.wider) >= maxShapes {
			clear(l.wider)
		}
		l.wider[key.String()] = shape
	}
	return l.wider[key.String()]
}

// appendJSON appends a value of a nested column. Unlike columnar.AppendTypedJSON, it leaves out the members that are NULL, which the event
// probably did not have, and writes a double so that it is not taken for an integer.
func appendJSON(dst []byte, v connectors.Value, t schema.Type) []byte {
	start := len(dst)
	switch {
	case v.State != connectors.Present:
		return append(dst, "null"...)
	case t.Kind == schema.Struct:
		dst = append(dst, '{')
		for i, member := range v.Kids() {
			if member.State == connectors.Present {
				dst = jsontext.AppendString(appendComma(dst, start), columnar.SourceName(&t.Fields[i]))
				dst = appendJSON(append(dst, ':'), member, t.Fields[i].Type)
			}
		}
		return append(dst, '}')
	case t.Kind == schema.Array:
		dst = append(dst, '[')
		for _, element := range v.Kids() {
			dst = appendJSON(appendComma(dst, start), element, *t.Elem)
		}
		return append(dst, ']')
	}

	dst = columnar.AppendTypedJSON(dst, v, t)
	if t.Kind == schema.Double && !strings.ContainsAny(string(dst[start:]), `.e"`) {
		dst = append(dst, ".0"...)
	}
	return dst
}

// appendComma appends a comma unless the object or array that begins at start is still empty.
func appendComma(dst []byte, start int) []byte {
	if len(dst) > start+1 {
		return append(dst, ',')
	}
	return dst
}
