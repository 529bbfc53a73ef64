package smt

import (
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestFlattenTellsApartRowsThatNestTheSameNamesDifferently(t *testing.T) {
	t.Parallel()
	flatten := chain(t, map[string]string{"transforms": "f", "transforms.f.type": "Flatten$Value"})
	shape := plainRow(t, `{"a":{}}`).Shape // A decoder gives the same one to all rows with the same columns.

	for _, c := range []struct{ row, want string }{
		{`{"a":{"b":{"c":1,"d":2}}}`, "a.b.c=1 a.b.d=2"},
		{`{"a":{"b":{"c":1},"d":2}}`, "a.b.c=1 a.d=2"},
		{`{"a":{"b":1,"c":{"d":2}}}`, "a.b=1 a.c.d=2"},
	} {
		change := &connectors.Change{Record: &connectors.Record{}, Op: connectors.Insert, After: plainRow(t, c.row)}
		change.After.Shape = shape
		if _, err := flatten.Apply(change); err != nil {
			t.Fatal(err)
		}
		if got := shown(change.After); got != c.want {
			t.Errorf("%s becomes %s, want %s", c.row, got, c.want)
		}
	}
}

func TestFlattenTellsApartRowsThatDifferOnlyInTheirDeclarations(t *testing.T) {
	t.Parallel()
	flatten := chain(t, map[string]string{"transforms": "f", "transforms.f.type": "Flatten$Value"})
	for _, want := range []schema.Kind{schema.Void, schema.Timestamp, schema.Date, schema.Void} {
		change := &connectors.Change{Record: &connectors.Record{}, Op: connectors.Insert, After: plainRow(t, `{"at":null,"a":{"b":1}}`)}
		if want != schema.Void {
			declare(change.After.Shape, "at", connectors.Declaration{Type: schema.Of(want)})
		}

		if _, err := flatten.Apply(change); err != nil {
			t.Fatal(err)
		}
		if got := change.After.Shape.Declared["at"].Type.Kind; got != want {
			t.Errorf("the column is declared as %s, want %s", got, want)
		}
	}
}

const flattening = "transforms.f.type=Flatten$Value"

func TestFlattenKeepsWhatIsKnownOfEachColumn(t *testing.T) {
	t.Parallel()

	plain := plainRow(t, `{"a":{"b":1,"c":1e998},"d":1e999,"e":2e999}`)
	declare(plain.Shape, "d", connectors.Declaration{Required: true})
	got := inserted(t, flattening, plain)
	expect.Equal(t, got.Shape.Names, []string{"a.b", "a.c", "d", "e"})
	expect.Equal(t, got.Rescued(), []connectors.Rescued{{Column: 1, Text: "1e998"}, {Column: 2, Text: "1e999"}, {Column: 3, Text: "2e999"}})

	typed := typedRow("a:struct<b:long,c:string>,d:date", connectors.NullValue(), connectors.NullValue())
	typed.Shape.Forms = []string{"", connectors.FormDays}
	want := typedRow("a.b:long,a.c:string,d:date").Shape
	want.Forms = []string{"", "", connectors.FormDays}
	expect.Equal(t, inserted(t, flattening, typed).Shape, want)
}

func TestFlattenOpensSixtyFourLevels(t *testing.T) {
	t.Parallel()

	deep := plainRow(t, strings.Repeat(`{"a":`, 66)+"1"+strings.Repeat("}", 66))
	expect.Equal(t, shown(inserted(t, flattening, deep)), strings.Repeat("a.", 64)+`a={"a":1}`)
}

// Later steps cache their plans by the address of the shape.
func TestFlattenedRowsWithTheSameColumnsShareTheirShape(t *testing.T) {
	t.Parallel()

	flatten := newFlatten(settings{})
	shapes := map[*connectors.Shape]bool{}
	typed := typedRow("a:struct<b:long>", connectors.NullValue())
	for range 3 {
		for _, row := range []connectors.Row{typed, plainRow(t, `{"a":{"b":1}}`), plainRow(t, `{"a":{"c":1}}`)} {
			shapes[expect.Must(flatten(nil, row)).Shape] = true
		}
	}

	expect.Equal(t, len(shapes), 3)
}
