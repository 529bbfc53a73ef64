package format

import (
	"iter"
	"strings"
	"testing"

	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
)

// TestRows checks the format of values for people.
func TestRows(t *testing.T) {
	t.Parallel()
	text, binary := schema.Of(schema.String), schema.Of(schema.Binary)
	s := schema.Schema{Fields: []schema.Field{
		{Name: "m", Type: schema.Type{Kind: schema.Map, Key: &text, Elem: &binary, ElemNullable: true}, Nullable: true},
		{
			Name: "s",
			Type: schema.Type{
				Kind: schema.Struct,
				Fields: []schema.Field{{Name: "city", Type: text, Nullable: true},
					{Name: "f", Type: schema.Of(schema.Double), Nullable: true}},
			},
			Nullable: true,
		},
		{Name: "b", Type: binary, Nullable: true}, {Name: "d", Type: schema.DecimalOf(5, 2), Nullable: true}}}

	b := columnar.NewBuilder(s)
	for _, row := range [][]connectors.Value{
		{connectors.Nested(schema.Map, []connectors.Value{connectors.Text("a"), connectors.Bytes("\x00\xff"),
			connectors.Text("b"), connectors.NullValue()}),
			connectors.Nested(schema.Struct, []connectors.Value{connectors.Text("Porto"), connectors.Float(1.5)}), connectors.Bytes("\x01"),
			connectors.Dec("\x05", 2)},
		{connectors.NullValue(), connectors.NullValue(), connectors.NullValue(), connectors.NullValue()},
	} {
		for i, v := range row {
			if err := b.Append(i, v); err != nil {
				t.Fatal(err)
			}
		}
	}

	var got []string
	one := iter.Seq2[arrow.Record, error](func(yield func(arrow.Record, error) bool) { yield(b.NewRecord(), nil) })
	for row, err := range Rows(s, one) {
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, strings.Join(row, " "))
	}

	if want := "{a: X'00ff', b: NULL} {city: Porto, f: 1.5} X'01' 0.05\nNULL NULL NULL NULL"; strings.Join(got, "\n") != want {
		t.Errorf("%s\nwant\n%s", strings.Join(got, "\n"), want)
	}
}
