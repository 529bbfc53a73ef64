package packed

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lakeformat/logpos"
	"sluice.io/sluice/internal/sys/poison"
)

var (
	shapes  = []*connectors.Shape{nil, {Names: []string{"a"}}, {Names: []string{"b"}}, {Names: []string{"a", "b", "c"}}}
	sources = []*connectors.Source{nil, {Table: "a"}, {Table: "b"}}
	schemas = []*connectors.Schemas{nil, {Value: "a"}}
	texts   = []string{"", "a", "b", "aa", strings.Repeat("x", longText-1), strings.Repeat("y", longText), strings.Repeat("z", 20_000)}
)

func oneOf[T any](t *rapid.T, options ...T) T {
	return options[rapid.IntRange(0, len(options)-1).Draw(t, "option")]
}

func anyInt(t *rapid.T) int64 { return rapid.Int64().Draw(t, "integer") }

func anyBytes(t *rapid.T) []byte { return oneOf(t, []byte(oneOf(t, texts...)), nil) }

func anyValue(t *rapid.T, depth int) connectors.Value {
	if depth > 0 && oneOf(t, false, false, true) {
		kids := make([]connectors.Value, oneOf(t, 0, 1, 2))
		for i := range kids {
			kids[i] = anyValue(t, depth-1)
		}
		return connectors.Nested(oneOf(t, schema.Array, schema.Map, schema.Struct), kids)
	}

	return connectors.Value{
		State: oneOf(t, connectors.Present, connectors.Absent, connectors.Null, connectors.Unavailable),
		Kind:  oneOf(t, schema.Void, schema.Long, schema.Decimal, schema.Variant),
		Int:   anyInt(t),
		Str:   oneOf(t, texts...),
	}
}

func anyRow(t *rapid.T, shape *connectors.Shape) connectors.Row {
	row := connectors.Row{Shape: shape}
	if shape != nil {
		for range shape.Names {
			row.Values = append(row.Values, anyValue(t, 2))
		}
	}
	return row
}

// successor returns a change with new values, in which at most one of the fields that a template holds differs from c.
func successor(t *rapid.T, c connectors.Change) connectors.Change {
	r := c.Record.Clone()
	r.Offset, r.TimestampMs = anyInt(t), anyInt(t)
	r.Key, r.Value = anyBytes(t), anyBytes(t)
	c.Record = oneOf(t, r, r, c.Record)
	c.Key = anyRow(t, c.Key.Shape)
	c.After = anyRow(t, c.After.Shape)
	c.Before = anyRow(t, c.Before.Shape)
	c.Sub = int32(anyInt(t))
	c.SourceTsNs, c.CaptureTsNs = anyInt(t), anyInt(t)
	c.Position = oneOf[connectors.Position](t, "", "a", "aa", "b")
	c.SetTx(oneOf(t, &connectors.Tx{}, &connectors.Tx{ID: "id", Group: "group", TotalOrder: anyInt(t), CollectionOrder: anyInt(t)}))
	c.SetKeyHints(connectors.Row{}, connectors.Row{})
	if len(r.Headers) > 0 {
		r.Headers[0].Value = oneOf(t, r.Headers[0].Value, anyBytes(t))
	}

	if oneOf(t, true, false) {
		return c
	}

	oneOf(t,
		func() {
			r.Headers = append(r.Headers, connectors.Header{Key: oneOf(t, "h", logpos.HeaderGeneration), Value: anyBytes(t)})
		},
		func() { r.Topic += "t" },
		func() { r.Partition ^= 1 },
		func() { r.ValuePrefix += "p" },
		func() { r.Schemas = oneOf(t, schemas...) },
		func() { c.Kind ^= 1 },
		func() { c.Op ^= 1 },
		func() { c.ControlKind = oneOf(t, connectors.NotControl, connectors.Heartbeat, connectors.Description) },
		func() { c.Snapshot ^= 1 },
		func() { c.Source = oneOf(t, sources...) },
		func() { c.Lineage += "l" },
		func() { c.PosQuality ^= 1 },
		func() { c.BeforeQuality ^= 1 },
		func() { c.Omitted ^= 1 },
		func() { c.Filtered = !c.Filtered },
		func() { c.SourceTsDigits ^= 3 },
		func() { c.Route += "r" },
		func() { c.OpText += "o" },
		func() { c.Key = anyRow(t, oneOf(t, shapes...)) },
		func() { c.After = anyRow(t, oneOf(t, shapes...)) },
		func() { c.Before = anyRow(t, oneOf(t, shapes...)) },
		func() { oneOf(t, &c.Key, &c.After, &c.Before).Rescue(connectors.Rescued{Text: "infinity"}) },
		func() { c.SetKeyHints(anyRow(t, shapes[1]), connectors.Row{}) },
	)()
	return c
}

func TestChangesComeBackAsTheyWere(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		c := connectors.Change{Record: &connectors.Record{}, Key: anyRow(t, shapes[1]), After: anyRow(t, shapes[3])}
		var changes, want []connectors.Change
		for range oneOf(t, 3, 60) {
			c = successor(t, c)
			changes = append(changes, c)
			kept := c.Own()
			kept.Record = c.Record.Clone()
			want = append(want, *kept)
		}

		packs := Of(changes)
		for _, c := range changes {
			poison.Bytes(c.Record.Key)
			poison.Bytes(c.Record.Value)
			clear(c.Record.Headers)
			clear(c.After.Values)
		}

		var slot Slot
		for ref := range Refs(packs) {
			got := ref.Unpack(&slot)
			if !reflect.DeepEqual(*got, want[0]) || ref.Offset() != got.Record.Offset || ref.TimestampMs() != got.Record.TimestampMs {
				t.Fatalf("change %d came back as\n%+.20v of %+.20v, want\n%+.20v of %+.20v",
					len(changes)-len(want), *got, *got.Record, want[0], *want[0].Record)
			}
			want = want[1:]
		}

		if len(want) > 0 {
			t.Fatalf("%d changes are missing", len(want))
		}
	})
}

// A field that packing does not know would silently get the value of the template.
func TestAllFieldsAreKnown(t *testing.T) {
	t.Parallel()
	for of, fields := range map[reflect.Type]int{
		reflect.TypeFor[connectors.Change](): 24,
		reflect.TypeFor[connectors.Record](): 9,
		reflect.TypeFor[connectors.Row]():    3,
		reflect.TypeFor[connectors.Value]():  5,
		reflect.TypeFor[connectors.Tx]():     4,
	} {
		if of.NumField() != fields {
			t.Errorf("%v has %d fields, not %d: add a new one to the entry or to alike, and to successor", of, of.NumField(), fields)
		}
	}
}

func TestInterleavedTablesShareTemplates(t *testing.T) {
	t.Parallel()
	tables := make([]connectors.Source, 50)
	var changes []connectors.Change
	for i := range 1000 {
		r := &connectors.Record{Topic: "t", Partition: int32(i / 500), Offset: int64(i)}
		changes = append(changes, connectors.Change{Source: &tables[i%len(tables)], Record: r})
	}

	p := Of(changes)[0]
	if len(p.templates) != 2*len(tables) {
		t.Errorf("%d tables in two partitions have %d templates", len(tables), len(p.templates))
	}

	part := p.Filter(func(c *connectors.Change) bool { return c.Source == &tables[7] })
	if got := fmt.Sprint(part.Len(), part.Ends()); got != "20 [{t 0 458} {t 1 958}]" {
		t.Errorf("the length and ends of one table's part are %s", got)
	}
	for c := range part.Templates() {
		if c.Source != &tables[7] {
			t.Error("the part has a template of another table")
		}
	}
}

func TestARecordWithManyChangesIsKeptOnce(t *testing.T) {
	t.Parallel()
	r := &connectors.Record{Value: make([]byte, 1<<20)}
	changes := make([]connectors.Change, 100)
	for i := range changes {
		changes[i] = connectors.Change{Record: r, Sub: int32(i)}
	}

	var w Packer
	w.Add(changes)
	if n := w.Bytes(); n < 1<<20 || n > 2<<20 {
		t.Errorf("the changes of a record of 1 MiB take %d bytes", n)
	}
}
