package flat

import (
	"slices"
	"strconv"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/text/spelling"
)

// addedColumn names the shape that has one column more than from.
type addedColumn struct {
	from  *connectors.Shape
	name  string
	kind  schema.Kind
	scale int64
}

// withKey returns row with those columns of silver.keys that only the record's key has, as in the tables of ksqlDB. sent is the text of
// that key.
func (d *Decoder) withKey(row, key connectors.Row, sent string) connectors.Row {
	if key.IsZero() {
		return row
	}

	for _, name := range d.Keys {
		if spelling.Index(row.Shape.Names, name) >= 0 || d.derived.MayAdd(row.Shape.Names, name) {
			continue
		}

		if i := spelling.Index(key.Shape.Names, name); i >= 0 {
			v := key.Values[i]
			if d.looksLikeNumber(v, sent) {
				v = connectors.Text(strings.Trim(sent, "\r\n"))
			} else if d.Options.TextKeys && v.Kind == schema.Long && len(key.Values) == 1 { // 17 may be followed by A-17
				v = connectors.Text(strconv.FormatInt(v.Int, 10))
			}
			row.Shape, row.Values = d.shapeWith(row.Shape, key.Shape.Names[i], v), append(slices.Clip(row.Values), v)
		}
	}

	return row
}

// looksLikeNumber reports whether a key without quotes or schema is taken as text although JSON reads v from it. Only plain integers are
// numbers: 1.10 and 1.1 are different keys, and a column of numbers would make them one.
func (d *Decoder) looksLikeNumber(v connectors.Value, sent string) bool {
	return v.State == connectors.Present && v.Kind < schema.String && (v.Kind != schema.Long || v.Str != "") && !d.Options.NumberKeys &&
		!strings.ContainsAny(sent, "{[")
}

// shapeWith returns s with a further column, which holds v.
func (d *Decoder) shapeWith(s *connectors.Shape, name string, v connectors.Value) *connectors.Shape {
	k, t := addedColumn{from: s, name: name, kind: v.Kind}, schema.Of(v.Kind)
	switch {
	case v.State != connectors.Present || v.Kind >= schema.Array:
		k.kind, t = schema.Void, schema.Of(schema.Void)
	case v.Kind == schema.Decimal:
		k.scale, t = v.Int, schema.DecimalOf(38, int(v.Int))
	}

	if out := d.added[k]; out != nil {
		return out
	}

	k.name = strings.Clone(name)
	out := &connectors.Shape{Names: append(slices.Clip(s.Names), k.name), Declared: s.Declared, Record: s.Record}
	if s.Types != nil {
		out.Types = append(slices.Clip(s.Types), t)
	}
	if s.Forms != nil {
		out.Forms = append(slices.Clip(s.Forms), "")
	}
	if d.added == nil || len(d.added) > 512 {
		d.added = map[addedColumn]*connectors.Shape{}
	}

	d.added[k] = out
	return out
}
