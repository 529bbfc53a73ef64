package smt

import (
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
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
