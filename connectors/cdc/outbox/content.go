package outbox

import (
	"math/big"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/internal/js"
	"sluice.io/sluice/connectors/cdc/internal/typed"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/text/jsontext"
)

// content is the key or the value of a message without its schema.
type content struct {
	text string
	name string // of the schema; empty if there is none

	// value and of are set if the schema has types whose JSON cannot be read without it.
	value connectors.Value
	of    schema.Type
}

// member returns the typed value of a member, or an absent one.
func (c *content) member(name string) connectors.Value {
	v, _ := memberOf(c.value, c.of, name)
	return v
}

func memberOf(v connectors.Value, t schema.Type, name string) (connectors.Value, schema.Type) {
	i := slices.IndexFunc(t.Fields, func(f schema.Field) bool { return f.Name == name })
	if i < 0 || i >= len(v.Kids()) {
		return connectors.Value{}, schema.Type{}
	}
	return v.Kids()[i], t.Fields[i].Type
}

// declared is a compiled schema.
type declared struct {
	*typed.Type
	// encoded reports whether it has values that JSON has in a code: decimals and bytes in base64, times as numbers.
	encoded bool
}

// maxTypes limits the schemas that are remembered. The router derives one from each payload that it expands.
const maxTypes = 256

// read returns the content of a key or value, which is "null" if there is none. Decimals become numbers. With events, times become
// ISO text as well, and bytes that hold a JSON object its text.
func (d *Decoder) read(data []byte, events bool) content {
	if data == nil {
		return content{text: "null"}
	}
	text, sent := withoutSchema(js.Text(data))
	t := d.typeOf(sent)
	if t == nil {
		return content{text: text}
	}
	c := content{text: text, name: t.Name}

	if t.encoded {
		d.R.StartRow()
		end := t.Value(&d.R, text, 0, &c.value, 0)
		d.R.EndRow()
		d.R.Err = nil
		if end < 0 { // the value is not as declared, and stays as it is
			return content{text: text, name: t.Name}
		}
		c.of = t.T
		c.text = string(d.appendReadable(nil, text, c.value, t.T, events))
	}

	if inner := js.MemberText(c.text, "value"); inner != "" && strings.HasPrefix(t.Name, "google.protobuf.") {
		return content{text: inner} // Protobuf has a string or a number only inside a message
	}
	return c
}

// withoutSchema returns the payload and the schema of Kafka Connect beside it (schemas.enable=true), or value itself.
func withoutSchema(value string) (payload, sent string) {
	sent = js.MemberText(value, "schema")
	if sent != "null" && js.MemberText(sent, "type") == "" && js.MemberText(sent, "sluice.schema") == "" {
		return value, ""
	}

	n := 0
	for name, text := range js.Members(value) {
		n++
		if name == "payload" {
			payload = text
		}
	}

	if n != 2 || payload == "" {
		return value, ""
	}
	return payload, sent
}

// typeOf returns a compiled schema, or nil if there is none that can be used.
func (d *Decoder) typeOf(text string) *declared {
	if text == "" || text == "null" {
		return nil
	}

	t, ok := d.types[text]
	if ok {
		return t
	}
	if compiled, err := typed.Compile(text); err == nil {
		t = &declared{compiled, isEncoded(compiled.T) || hasVariableScale(compiled)}
	}
	if len(d.types) >= maxTypes {
		clear(d.types)
	}

	d.types[strings.Clone(text)] = t
	return t
}

func isEncoded(t schema.Type) bool {
	switch t.Kind {
	case schema.Decimal, schema.Binary, schema.Date, schema.Timestamp, schema.TimestampNTZ:
		return true
	}
	return (t.Elem != nil && isEncoded(*t.Elem)) || slices.ContainsFunc(t.Fields, func(f schema.Field) bool { return isEncoded(f.Type) })
}

// hasVariableScale reports whether t has decimals that no decimal type can hold. Their values are text.
func hasVariableScale(t *typed.Type) bool {
	return strings.HasSuffix(t.Name, "Decimal") || slices.ContainsFunc(t.Fields, func(f typed.Field) bool { return hasVariableScale(f.Type) })
}

// appendReadable appends the JSON text of v, which has type t, with the codes replaced as read describes. All else stays as it is.
func (d *Decoder) appendReadable(dst []byte, text string, v connectors.Value, t schema.Type, events bool) []byte {
	if v.State != connectors.Present {
		return append(dst, text...)
	}

	switch {
	case v.Kind == schema.Decimal:
		unit := new(big.Int).Exp(big.NewInt(10), big.NewInt(max(v.Int, 0)), nil)
		return append(dst, new(big.Rat).SetFrac(connectors.Unscaled(v.Str), unit).FloatString(int(v.Int))...)
	case v.Kind == schema.String && v.Str != text && v.Str != d.unquote(text):
		return append(dst, jsontext.Quote(v.Str)...)
	case events && v.Kind == schema.Binary && strings.HasPrefix(v.Str, "{") && utf8.ValidString(v.Str):
		return append(dst, jsontext.Quote(v.Str)...)
	case events && v.Kind == schema.Date:
		return append(dst, jsontext.Quote(time.Unix(v.Int*86400, 0).UTC().Format(time.DateOnly))...)
	case events && v.Kind == schema.Timestamp:
		return append(dst, jsontext.Quote(time.UnixMicro(v.Int).UTC().Format(time.RFC3339Nano))...)
	case events && v.Kind == schema.TimestampNTZ:
		return append(dst, jsontext.Quote(time.UnixMicro(v.Int).UTC().Format("2006-01-02T15:04:05.999999"))...)
	case v.Kind == schema.Array:
		items, err := d.Items(text)
		if err != nil || len(items) != len(v.Kids()) {
			break
		}

		dst = append(dst, '[')
		for i, item := range items {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = d.appendReadable(dst, item, v.Kids()[i], *t.Elem, events)
		}

		return append(dst, ']')
	case text[0] == '{' && (v.Kind == schema.Struct || v.Kind == schema.Map):
		dst = append(dst, '{')
		i := 0
		for name, member := range js.Members(text) {
			if i > 0 {
				dst = append(dst, ',')
			}

			kid, of := memberOf(v, t, name)
			if v.Kind == schema.Map && 2*i+1 < len(v.Kids()) {
				kid, of = v.Kids()[2*i+1], *t.Elem
			}
			dst = append(append(append(dst, '"'), name...), `":`...)
			dst = d.appendReadable(dst, member, kid, of, events)
			i++
		}

		return append(dst, '}')
	}

	return append(dst, text...)
}
