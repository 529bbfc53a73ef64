package evolve

import (
	"encoding/base64"
	"encoding/json"
	"math/big"
	"strconv"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
)

// Rescue holds the values of a row that did not fit their columns, as raw JSON by column name.
type Rescue map[string]string

// Put stores a value of type t.
func (r *Rescue) Put(column string, v connectors.Value, t schema.Type) {
	r.PutRaw(column, string(columnar.AppendTypedJSON(nil, v, t)))
}

// PutText stores a value given as text.
func (r *Rescue) PutText(column, text string) { r.PutRaw(column, columnar.TextJSON(text)) }

// PutRaw stores raw JSON.
func (r *Rescue) PutRaw(column, raw string) {
	if *r == nil {
		*r = Rescue{}
	}
	(*r)[column] = raw
}

// Of returns the rescued value of a column and the name it is stored under, which may predate a rename of the column.
func (r Rescue) Of(f *schema.Field) (name, raw string, ok bool) {
	if len(r) == 0 {
		return "", "", false
	}

	source := columnar.SourceName(f)
	for _, name := range []string{f.Name, source, strictName(source)} {
		if raw, ok := r[name]; ok {
			return name, raw, true
		}
	}

	return "", "", false
}

// JSON returns r as an object sorted by name, or "" if r is empty.
func (r Rescue) JSON() string {
	if len(r) == 0 {
		return ""
	}
	m := make(map[string]json.RawMessage, len(r))
	for k, v := range r {
		m[k] = json.RawMessage(v)
	}

	b, err := json.Marshal(m)
	if err != nil {
		return ""
	}
	return string(b)
}

// ParseRescue reads what JSON wrote.
func ParseRescue(s string) Rescue {
	if s == "" {
		return nil
	}
	var m map[string]json.RawMessage
	if json.Unmarshal([]byte(s), &m) != nil {
		return nil
	}

	r := make(Rescue, len(m))
	for k, v := range m {
		r[k] = string(v)
	}
	return r
}

// FromJSON converts a rescued number or boolean to type t, if t can hold it. Strings, times and nested values stay rescued,
// because their JSON does not identify their type. As an exception, a string column also accepts times.
func FromJSON(raw string, t schema.Type) (connectors.Value, bool) {
	var v connectors.Value
	switch {
	case t.Kind == schema.String:
		return textOf(raw)
	case raw == "true" || raw == "false":
		v = connectors.Bool(raw == "true")
	case strings.HasPrefix(raw, `"`):
		return v, false
	default:
		if i, err := strconv.ParseInt(raw, 10, 64); err == nil {
			v = connectors.Int(schema.Long, i)
			break
		}

		if t.Kind == schema.Decimal {
			d, ok := parseDecimal(raw)
			if !ok {
				return v, false
			}
			v = d
			break
		}

		f, err := strconv.ParseFloat(raw, 64)
		if err != nil || string(columnar.AppendJSON(nil, connectors.Float(f))) != raw {
			return v, false
		}
		v = connectors.Float(f)
	}

	return Convert(v, t)
}

// textOf returns the text of a rescued number, boolean, date or time, including infinite ones. It rejects other strings that
// could be base64-encoded bytes.
func textOf(raw string) (connectors.Value, bool) {
	s := strings.Trim(raw, `"`)
	if s == raw {
		return connectors.Text(s), s == "true" || s == "false" || (s != "" && strings.Contains("-0123456789", s[:1]))
	}
	_, noBytes := base64.StdEncoding.DecodeString(s)
	_, noNumber := strconv.ParseFloat(s, 64)
	return connectors.Text(s), noBytes != nil || noNumber == nil
}

func parseDecimal(raw string) (connectors.Value, bool) {
	whole, frac, _ := strings.Cut(raw, ".")
	n, ok := new(big.Int).SetString(whole+frac, 10)
	if !ok {
		return connectors.Value{}, false
	}
	return connectors.Dec(string(connectors.AppendUnscaled(nil, n)), len(frac)), true
}
