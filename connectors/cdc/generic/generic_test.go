package generic

import (
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc"
	"sluice.io/sluice/connectors/cdc/generic/mapping"
)

// A key is always sent, so a text in it that equals the placeholder is a value.
func TestPlaceholderInKeyIsText(t *testing.T) {
	t.Parallel()
	const text = "__debezium_unavailable_value"
	for _, key := range []string{`,"key":{"columns":["id"]}`, ""} {
		d, err := New(cdc.Options{Config: map[string]string{
			mapping.Key: `{"op":{"path":"op","map":{"U":"update","D":"delete"}},"table":{"const":"t"},"before":"old","after":"new"` + key + `}`}})
		if err != nil {
			t.Fatal(err)
		}

		for _, value := range []string{`{"op":"U","new":{"id":"` + text + `","b":"` + text + `"}}`, `{"op":"D","old":{"id":"` + text + `","b":"` +
			text + `"}}`} {
			cs, err := d.Decode(nil, &connectors.Record{Topic: "t", Key: []byte(`{"id":"` + text + `"}`), Value: []byte(value)})
			if err != nil {
				t.Fatal(err)
			}

			c := cs[0]
			row := c.After
			if row.IsZero() {
				row = c.Before
			}
			if v := c.Key.Get("id"); v.State != connectors.Present || v.Str != text {
				t.Errorf("%s: the key is %+v", value, v)
			}
			if v := row.Get("id"); v.State != connectors.Present || v.Str != text {
				t.Errorf("%s: the key's column is %+v", value, v)
			}
			if v := row.Get("b"); v.State != connectors.Unavailable {
				t.Errorf("%s: column b is %+v", value, v)
			}
		}
	}
}

// A null value is a delete even if the mapping's key consists of columns.
func TestTombstonesUnderAKeyOfColumns(t *testing.T) {
	t.Parallel()
	for _, x := range []struct {
		op, tombstone, key string
		mentions, refused  bool
	}{
		{"", "", `{"id":1}`, true, false},
		{"", "", `{"id":1,"x":2}`, true, false},
		{"", "", `"1"`, true, false},
		{"", "", `{"x":1}`, false, true},
		{"", "ignore", `"1"`, false, false},
		{`"op":{"path":"o","map":{"D":"delete"}},`, "", `{"x":1}`, false, false},
		{`"op":{"path":"o","map":{"D":"delete"}},`, "", `{"id":1}`, true, false},
		{"", "", "", false, false},
	} {
		d, err := New(cdc.Options{Config: map[string]string{mapping.Key: `{` + x.op +
			`"table":{"const":"t"},"key":{"columns":["id"]},"after":"","tombstone":"` + x.tombstone + `"}`}})
		if err != nil {
			t.Fatal(err)
		}
		cs, err := d.Decode(nil, &connectors.Record{Topic: "t", Key: []byte(x.key)})
		if _, poison := connectors.IsPoison(err); poison != x.refused || (!poison && cs[0].Key.IsZero() == x.mentions) {
			t.Errorf("%+v: %+v %v", x, cs, err)
		}
	}
}
