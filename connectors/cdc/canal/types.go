package canal

import (
	"fmt"
	"math/big"
	"math/bits"
	"strconv"
	"strings"
	"unicode/utf8"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/internal/js"
	"sluice.io/sluice/connectors/cdc/internal/typed"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/notice"
)

// columns are the declared types of a table's columns.
type columns struct {
	id    int
	types map[string]schema.Type
	words map[string]words // labels of ENUM and SET columns
	// unlabelled has the ENUM and SET columns whose labels are not declared.
	unlabelled map[string]bool
	forms      map[string]string // of decimals that are too wide for a decimal column, and are text
}

// words are the labels of an ENUM or SET column. The binary log, and so Canal, sends their numbers.
type words struct {
	labels []string
	set    bool
}

// text returns the labels that a number stands for. Other strings are returned unchanged.
func (w words) text(s string) string {
	n, err := strconv.ParseUint(s, 10, 64)
	switch {
	case err != nil:
		return s
	case !w.set && n == 0: // MySQL stores 0 for a value that was not valid
		return ""
	case !w.set && n <= uint64(len(w.labels)):
		return w.labels[n-1]
	case !w.set || bits.Len64(n) > len(w.labels):
		return s
	}

	var out []string
	for i, label := range w.labels {
		if n>>i&1 == 1 {
			out = append(out, label)
		}
	}
	return strings.Join(out, ",")
}

// wordsOf parses enum('NEW','it”s') and set(…).
func wordsOf(mysqlType string) (w words, ok bool) {
	base, rest, _ := strings.Cut(mysqlType, "(")
	base = strings.ToLower(strings.TrimSpace(base))
	w.set = base == "set"
	if !w.set && base != "enum" {
		return w, false
	}

	for {
		i := strings.IndexByte(rest, '\'')
		if i < 0 {
			return w, len(w.labels) > 0
		}

		var label strings.Builder
		for i++; i < len(rest) && (rest[i] != '\'' || (i+1 < len(rest) && rest[i+1] == '\'')); i++ {
			if rest[i] == '\'' {
				i++
			}
			label.WriteByte(rest[i])
		}

		w.labels = append(w.labels, label.String())
		rest = rest[min(len(rest), i+1):]
	}
}

// shapeKey names a row shape: the members of an untyped row under a set of types.
type shapeKey struct {
	plain *connectors.Shape
	types int
}

const maxTypes = 512

// columns parses mysqlType: {"id":"int(11)", …}.
func (d *Decoder) columns(text string) (*columns, error) {
	if c, ok := d.types[text]; ok {
		return c, nil
	}
	c := &columns{id: len(d.types), types: map[string]schema.Type{}, words: map[string]words{}, forms: map[string]string{}}
	c.unlabelled = map[string]bool{}

	if text != "" {
		f, err := d.Split(text)
		if err != nil {
			return nil, err
		}

		for _, m := range f {
			t := strings.Clone(d.Str(m.Text))
			c.types[strings.Clone(m.Name)] = typeOf(t)
			if base, _, _ := typeName(t); (base == "decimal" || base == "numeric") && typeOf(t).Kind == schema.String {
				c.forms[strings.Clone(m.Name)] = connectors.FormScale + "any"
			}

			if w, ok := wordsOf(t); ok {
				c.words[strings.Clone(m.Name)] = w
			} else if strings.EqualFold(t, "enum") || w.set {
				c.unlabelled[strings.Clone(m.Name)] = true
			}
		}
	}

	if len(d.types) >= maxTypes {
		clear(d.types)
		clear(d.shapes)
	}
	d.types[strings.Clone(text)] = c
	return c, nil
}

func typeOf(mysqlType string) schema.Type {
	base, args, unsigned := typeName(mysqlType)
	switch base {
	case "tinyint", "smallint", "mediumint", "int", "integer", "year":
		return schema.Of(schema.Long)
	case "bigint":
		if unsigned {
			return schema.DecimalOf(20, 0)
		}
		return schema.Of(schema.Long)
	case "decimal", "numeric":
		p, s := 10, 0
		if n, err := strconv.Atoi(args[0]); err == nil {
			p = n
		}
		if len(args) > 1 {
			s, _ = strconv.Atoi(args[1])
		}
		if p >= 1 && p <= 38 && s >= 0 && s <= p {
			return schema.DecimalOf(p, s)
		}
	case "float", "double", "real":
		return schema.Of(schema.Double)
	case "date":
		return schema.Of(schema.Date)
	case "datetime", "timestamp": // no zone: the text is in the time zone of Canal's session
		return schema.Of(schema.TimestampNTZ)
	case "binary", "varbinary", "blob", "tinyblob", "mediumblob", "longblob":
		return schema.Of(schema.Binary)
	}

	return schema.Of(schema.String)
}

// row reads a row and converts its strings to the declared types.
func (d *Decoder) row(text string, cols *columns) (connectors.Row, error) {
	row, err := d.Row(text, "row")
	if err != nil || len(cols.types) == 0 { // Flink and SeaTunnel send no types, but typed JSON values
		return row, err
	}

	k := shapeKey{row.Shape, cols.id}
	sh := d.shapes[k]
	if sh == nil {
		sh = &connectors.Shape{Names: row.Shape.Names, Types: make([]schema.Type, len(row.Shape.Names))}
		for i, n := range sh.Names {
			t, ok := cols.types[n]
			if !ok {
				t = schema.Of(schema.String)
			}
			sh.Types[i] = t
			if len(cols.forms) > 0 {
				sh.Forms = append(sh.Forms, cols.forms[n])
			}
		}

		d.shapes[k] = sh
	}

	row.Shape = sh
	for i := range row.Values {
		v := &row.Values[i]
		if v.State != connectors.Present {
			continue
		}
		if v.Kind != schema.String { // some clones send numbers
			v.Str = number(*v)
		}
		if w, ok := cols.words[sh.Names[i]]; ok {
			*v = connectors.Text(w.text(v.Str))
			continue
		}
		if cols.unlabelled[sh.Names[i]] {
			d.reportNumber(sh.Names[i], v.Str)
		}

		out, rescued, err := convert(v.Str, sh.Types[i], &d.R)
		if err != nil {
			return row, connectors.Poison(connectors.ClassBadValue, "column %s: %v", sh.Names[i], err)
		}
		if rescued {
			row.Rescue(connectors.Rescued{Column: i, Text: v.Str})
		}
		*v = out
	}

	return row, nil
}

// reportNumber raises a notice if the value of an ENUM or SET column without declared labels is a number, as TiCDC sends by default.
func (d *Decoder) reportNumber(column, value string) {
	key := notice.Key{Kind: "source-value-changed", Table: d.topic, Subject: column}
	if _, err := strconv.ParseUint(value, 10, 64); err != nil {
		return
	}
	if d.reported[key] {
		return
	}

	if len(d.reported) >= maxTypes {
		clear(d.reported)
	}
	key.Table, key.Subject = strings.Clone(key.Table), strings.Clone(column)
	d.reported[key] = true

	notice.Or(d.Options.Notices).Raise(notice.Notice{
		Key:      key,
		Standing: true,
		Text:     "The ENUM or SET column " + column + " has numbers instead of its labels, because the events do not declare those.",
		Repair: notice.Advise(notice.Command("sluice", "connector", "notices", d.Setting("name", "NAME"), "--dismiss", key.Kind),
			"First add content-compatible=true to the sink URI of TiCDC's changefeed, and send the table's rows again."),
	})
}

func number(v connectors.Value) string {
	switch v.Kind {
	case schema.Double:
		return strconv.FormatFloat(v.Float64(), 'g', -1, 64)
	case schema.Decimal: // an integer of more than 64 bits
		return string(js.AppendDecimal(nil, v.Str, int(v.Int)))
	}
	return strconv.FormatInt(v.Int, 10)
}

// convert converts a string to type t. rescued reports that the type cannot hold the value, such as a zero date; the
// column is NULL then.
func convert(s string, t schema.Type, r *js.Reader) (v connectors.Value, rescued bool, err error) {
	switch t.Kind {
	case schema.Long:
		n, err := strconv.ParseInt(s, 10, 64)
		return connectors.Int(schema.Long, n), false, err
	case schema.Double:
		f, err := strconv.ParseFloat(s, 64)
		return connectors.Float(f), false, err
	case schema.Decimal:
		n, scale, ok := js.ParseDecimal(s)
		var exact *big.Int
		if ok {
			exact, ok = js.Rescale(n, scale, t.Scale)
		}
		if !ok {
			return v, false, fmt.Errorf("%q is not a valid %s", s, t)
		}

		b := r.Keep(connectors.AppendUnscaled(nil, exact))
		if !typed.Fits(b, t.Precision) {
			return connectors.NullValue(), true, nil
		}
		return connectors.Dec(b, t.Scale), false, nil
	case schema.Date:
		days, next := typed.ParseDate(s)
		if next != len(s) || days < typed.MinDay || days > typed.MaxDay {
			return connectors.NullValue(), true, nil // zero dates and incomplete dates
		}
		return connectors.Int(schema.Date, days), false, nil
	case schema.TimestampNTZ:
		micros, _, ok, _ := typed.ParseStamp(s)
		if !ok {
			return connectors.NullValue(), true, nil
		}
		return connectors.Int(schema.TimestampNTZ, micros), false, nil
	case schema.Binary: // each character stands for the byte of the same number (ISO-8859-1)
		b := r.Bytes(utf8.RuneCountInString(s))
		i := 0
		for _, c := range s {
			if c > 0xff {
				return v, false, fmt.Errorf("a binary value contains the character %q", c)
			}
			b[i] = byte(c)
			i++
		}

		return connectors.Bytes(js.Text(b)), false, nil
	}

	return connectors.Text(s), false, nil
}
