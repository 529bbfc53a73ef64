package smt

import (
	"slices"
	"testing"

	"sluice.io/sluice/connectors"
)

// What a column looks like without a schema stays known after every step, so that its table can be read on when the source stops sending
// schemas. A column that a step makes has no such form.
func TestFormsStay(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		config map[string]string
		want   []string
	}{
		"ReplaceField": {map[string]string{"transforms": "a", "transforms.a.type": pkg + "ReplaceField$Value", "transforms.a.exclude": "id"},
			[]string{"ms", "scale2"}},
		"InsertField": {map[string]string{"transforms": "a", "transforms.a.type": pkg + "InsertField$Value", "transforms.a.topic.field": "from"},
			[]string{"days", "ms", "scale2", ""}},
		"computed": {map[string]string{"silver.columns.computed": `{"name": string(after.id), "twice": after.id * 2}`},
			[]string{"days", "", "scale2", ""}},
		"mask": {map[string]string{"silver.columns.mask": "name", "silver.columns.mask.salt": "x"}, []string{"days", "", "scale2"}},
	} {
		x := change()
		x.After.Shape = &connectors.Shape{Names: x.After.Shape.Names, Types: x.After.Shape.Types, Forms: []string{"days", "ms", "scale2"}}
		x.Key = connectors.Row{}
		if keep, err := chain(t, c.config).Apply(x); !keep || err != nil {
			t.Fatal(name, keep, err)
		}
		if got := x.After.Shape; !slices.Equal(got.Forms, c.want) || len(got.Types) != len(got.Names) {
			t.Errorf("%s: %q for %q, want %q", name, got.Forms, got.Names, c.want)
		}
	}
}

func TestObjectsWithSimilarNamesShareNoShape(t *testing.T) {
	t.Parallel()
	var shared opener
	for _, object := range []string{`{"ab":1,"c":2}`, `{"a":1,"bc":2}`, `{"bc":1,"a":2}`, `{"abc":1}`, `{"Abc":1}`, `{"abc":1,"":2}`} {
		if got, _ := shared.object(object); !slices.Equal(got.Shape.Names, plainRow(t, object).Shape.Names) {
			t.Errorf("%s has the names %q", object, got.Shape.Names)
		}
	}
}
