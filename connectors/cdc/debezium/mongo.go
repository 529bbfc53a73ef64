package debezium

import (
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/internal/js"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lakeformat"
)

// documents decodes the images of a MongoDB change, whose before and after are strings of extended JSON.
func (d *Decoder) documents(c *connectors.Change) error {
	e := &d.envelopeFields
	var err error
	switch {
	case c.Op == connectors.Delete:
		if c.Key.IsZero() && e.text[envBefore] == "" {
			return connectors.Poison(connectors.ClassIncomplete, "a delete with neither key nor before")
		}
	case e.text[envAfter] == "" && c.Op == connectors.Update:
		// the document was deleted before the connector looked it up, or this is a partial update: the image is
		// unavailable, and the event is no delete
	case e.text[envAfter] == "":
		return connectors.Poison(connectors.ClassIncomplete, "op is %s and after is null", c.OpText)
	default:
		c.After, err = d.document(e.text[envAfter])
		if err != nil {
			return err
		}
	}

	if e.text[envBefore] != "" {
		c.BeforeQuality = connectors.BeforeFull
		c.Before, err = d.document(e.text[envBefore])
	}
	return err
}

// document decodes a JSON string that holds a document in extended JSON, as a row of its fields.
func (d *Decoder) document(text string) (connectors.Row, error) {
	if text[0] == '"' {
		text, _ = d.reader.Unescape(text[1 : len(text)-1]) // The string was checked with its envelope.
	}

	// Most documents need no rewriting, and so no pass that checks them first.
	if !d.options.Flatten {
		if row, err := d.documentRow(text); err == nil {
			return row, nil
		}
		d.reader.Err = nil
	}

	if js.Skip(text, js.Space(text, 0)) < 0 {
		text = js.QuoteDoubles(text)
	}
	if d.options.Flatten {
		if js.Skip(text, js.Space(text, 0)) > 0 { // text that is not JSON is reported below
			text = js.Flatten(text)
		}
	}

	return d.documentRow(text)
}

func (d *Decoder) documentRow(text string) (connectors.Row, error) {
	i := js.Space(text, 0)
	if i >= len(text) || text[i] != '{' {
		return connectors.Row{}, connectors.Poison(connectors.ClassMalformed, "a document is not an object: %q", js.Excerpt(text, 0))
	}

	row, next := d.reader.DocumentRow(text, i, &d.docSlot)
	if next < 0 || js.Space(text, next) != len(text) {
		if d.reader.Err == nil {
			d.reader.Malformed(text, next)
		}
		return connectors.Row{}, d.reader.Err
	}

	return row, nil
}

var idShape = &connectors.Shape{Names: []string{"_id"}}

// mongoKey turns the key id into the column _id. Debezium's connector writes it as a string of extended JSON; after
// ExtractNewDocumentState it is the value that _id has in the flattened document: a string, a number or bytes.
func (d *Decoder) mongoKey(row connectors.Row, flat bool) connectors.Row {
	v := row.Get("id")
	if len(row.Values) != 1 || v.State == connectors.Absent {
		return row
	}
	if v.Kind == schema.String && (!flat || strings.HasPrefix(v.Str, `{"$oid"`)) {
		v = connectors.Text(d.reader.DocumentID(v.Str))
	}

	vals := d.reader.Values(1)
	vals[0] = v
	if d.reader.NativeTypes && !flat {
		return connectors.Row{Shape: d.reader.WithForms(idShape, []string{lakeformat.DocumentIDForm(v.Str)}), Values: vals}
	}
	return connectors.Row{Shape: idShape, Values: vals}
}
