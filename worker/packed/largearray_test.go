package packed

import (
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
)

// A long array waits as bytes, and counts with the memory that its merge will need.
func TestLongArraysAreAlwaysPacked(t *testing.T) {
	t.Parallel()
	const rows, length = 3, 10_000
	elements := make([]connectors.Value, length)
	for i := range elements {
		elements[i] = connectors.Int(schema.Integer, int64(i))
	}
	array := connectors.Nested(schema.Array, elements)

	var packer Packer
	for offset := range int64(rows) {
		packer.Add([]connectors.Change{{
			Record: &connectors.Record{Offset: offset, Value: []byte("event")},
			Key:    connectors.Row{Shape: shapes[1], Values: []connectors.Value{connectors.Int(schema.Long, offset)}},
			After:  connectors.Row{Shape: shapes[2], Values: []connectors.Value{array}},
		}})
	}

	if got, least := packer.Bytes(), rows*length*valueBytes; got < least {
		t.Errorf("the changes count as %d bytes, but take %d when they are merged", got, least)
	}

	pack := packer.Take()[0]
	for i, c := range pack.All() {
		if !c.After.Values[0].Equal(array) || c.Record.Offset != int64(i) || string(c.Record.Value) != "event" {
			t.Errorf("change %d comes back with %d elements and the record %+v", i, len(c.After.Values[0].Kids()), c.Record)
		}
	}

	first, again := pack.At(0).Unpack(new(Slot)), pack.At(0).Unpack(new(Slot))
	if &first.After.Values[0].Kids()[0] != &again.After.Values[0].Kids()[0] {
		t.Error("two users of a change each get a copy of its array")
	}

	for template := range pack.Templates() {
		if n := len(template.After.Values[0].Kids()); n > 0 {
			t.Errorf("a template keeps %d unpacked elements", n)
		}
	}
}
