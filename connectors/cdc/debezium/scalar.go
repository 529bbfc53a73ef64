package debezium

import (
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/internal/js"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/config/props"
	"sluice.io/sluice/connectors/schema"
)

// This file handles keys that are not objects: single values (ExtractField$Key), arrays of values, and text that is not
// JSON. They name no columns. With silver.keys the row's own columns are its key, and the record's key matters only if
// there is no row: it is the value of the one column that silver.keys names, or an array of the values of all of them.

var keyShape = &connectors.Shape{Names: []string{KeyColumn}}

// textShape is keyShape for converters that declare keys to be text: the column is a string even if the first key is
// 17.
var textShape = &connectors.Shape{Names: []string{KeyColumn}, Types: []schema.Type{schema.Of(schema.String)}}

// tableKey returns the shape of the table's key, which is nil without silver.keys, and that of a key that is a single
// value.
func tableKey(o cdc.Options) (table, single *connectors.Shape) {
	names := o.KeyColumns()
	switch {
	case len(names) == 1:
		table = &connectors.Shape{Names: names}
		return table, table
	case len(names) > 1:
		return &connectors.Shape{Names: names}, keyShape
	case o.TextKeys:
		return nil, textShape
	}

	return nil, keyShape
}

// nameless reports whether a key came without column names.
func (d *Decoder) nameless(key connectors.Row) bool {
	return key.Shape == d.scalarKey || key.Shape == d.configuredKey || key.Shape == keyShape
}

// named gives the columns of a key the names that they have in the table. err is the error of reading the key.
func (d *Decoder) named(key connectors.Row, rec *connectors.Record, err error) (connectors.Row, error) {
	if err != nil {
		if d.configuredKey == nil {
			if e, ok := connectors.IsPoison(err); ok && !isText(js.Text(rec.Key)) {
				e.Reason += "; " + props.KeyConverterAdvice(rec.Key) +
					"; silver.keys names the columns that identify a row, regardless of the record key"
			} else if ok {
				e.Reason += "; key.converter sets the format of keys (" + config.StringConverter +
					": text), and silver.keys names the columns that identify a row, regardless of the record key"
			}

			return key, err
		}

		d.reader.Err = nil
		vals := d.reader.Values(1)
		if s := js.Text(rec.Key); isText(s) {
			vals[0] = connectors.Text(s)
			return connectors.Row{Shape: d.scalarKey, Values: vals}, nil
		}
		vals[0] = connectors.Bytes(js.Text(rec.Key)) // no known column
		return connectors.Row{Shape: keyShape, Values: vals}, nil
	}

	if key.IsZero() || len(key.Values) != 1 {
		return key, nil
	}
	if key.Values[0].Kind != schema.String {
		if key.Shape == d.scalarKey && !d.options.NumberKeys {
			spell(&key.Values[0], js.Text(rec.Key))
		}
		return key, nil
	}

	text := key.Values[0].Str
	if d.nameless(key) && strings.HasPrefix(text, "{") { // an object that was sent as a string
		row, _, err := d.key(text, &d.expectedKey.Slot, engineOther)
		d.reader.Err = nil
		if err != nil || row.IsZero() {
			return key, nil
		}

		key = row
		if len(key.Values) != 1 || key.Values[0].Kind != schema.String {
			return key, nil
		}
		text = key.Values[0].Str
	}

	if key.Shape.Names[0] == "_id" && strings.HasPrefix(text, `{"$oid"`) { // MongoDB's own connector
		vals := d.reader.Values(1)
		vals[0] = connectors.Text(d.reader.DocumentID(text))
		return connectors.Row{Shape: key.Shape, Values: vals}, nil
	}

	if d.configuredKey != nil && key.Shape == d.scalarKey {
		if row, ok := d.listed(js.Text(rec.Key)); ok {
			return row, nil
		}
	}
	return key, nil
}

func isText(s string) bool { return utf8.ValidString(s) && !strings.ContainsFunc(s, unicode.IsControl) }

// spell keeps the original text of a key that is a single number, unless that is an integer in its usual form. The key may be a text
// that only looks like a number, such as 1.10 or 12345e6: the type of the table's column decides.
func spell(v *connectors.Value, key string) {
	var buf [20]byte
	isNumber := v.State == connectors.Present && (v.Kind == schema.Double || v.Kind == schema.Long)
	if !isNumber || strings.Contains(key, "{") {
		return
	}

	printsTheSame := v.Kind == schema.Long && string(strconv.AppendInt(buf[:0], v.Int, 10)) == key
	if printsTheSame || !isText(key) {
		return
	}
	v.Str = key
}

// listed decodes a key that is an array of the values of silver.keys, in that order.
func (d *Decoder) listed(s string) (connectors.Row, bool) {
	i := js.Space(s, 0)
	if i >= len(s) || s[i] != '[' {
		return connectors.Row{}, false
	}

	vals := d.reader.Values(len(d.configuredKey.Names))
	i, more := js.Open(s, i, ']')
	for n := 0; ; n++ {
		if !more || n == len(vals) {
			return connectors.Row{Shape: d.configuredKey, Values: vals}, !more && n == len(vals)
		}
		i = d.reader.PlainValue(s, i, &vals[n], n)
		if i < 0 {
			d.reader.Err = nil
			return connectors.Row{}, false
		}

		i, more = js.Next(s, i, ']')
		if i < 0 {
			return connectors.Row{}, false
		}
	}
}

// ownKey takes the key of a change from its row, if the record's key names no columns and the row has all columns of
// silver.keys.
func (d *Decoder) ownKey(c *connectors.Change, row connectors.Row) {
	if d.configuredKey == nil || c.Key.IsZero() || !d.nameless(c.Key) || row.IsZero() {
		return
	}

	vals := d.reader.Values(len(d.configuredKey.Names))
	for i, name := range d.configuredKey.Names {
		vals[i] = row.Get(name)
		if vals[i].State != connectors.Present {
			return
		}
	}

	c.Key = connectors.Row{Shape: d.configuredKey, Values: vals}
}
