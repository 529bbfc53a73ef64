package evolve

import (
	"slices"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/testkit/expect"
)

// fieldIDs returns the IDs of some fields, and of all their elements and members. A missing one is 0.
func fieldIDs(fields []schema.Field) (ids []int) {
	for _, f := range fields {
		id, _ := columnar.ColumnID(&f)
		ids = append(ids, int(id))

		path, part := columnar.PhysicalName(&f, columnar.MapName), f.Type
		for ; part.Kind == schema.Array; part = *part.Elem {
			path += ".element"
			ids = append(ids, partIDs(&f)[path])
		}
		ids = append(ids, fieldIDs(part.Fields)...)
	}

	return ids
}

func TestListsThatAppearLaterGetFieldIDs(t *testing.T) {
	for _, test := range []struct {
		values []string
		ids    int
	}{
		{[]string{`[]`, `[[1]]`}, 3},
		{[]string{`[]`, `[[]]`, `[[[{"a":[1]}]]]`}, 6},
		{[]string{`{"a":[],"b":1,"c":[]}`, `{"a":[[1]],"c":[[2]],"d":[3]}`}, 10},
		{[]string{`[{"a":[]}]`, `[{"a":[[1]]}]`}, 5},
	} {
		columns := New(schema.Schema{}, Policy{Mapped: true, InfersStructs: true})
		shape := &connectors.Shape{Names: []string{"v"}}
		for _, value := range test.values {
			row := connectors.Row{Shape: shape, Values: []connectors.Value{connectors.JSON(value)}}
			if _, refusal := columns.Observe(row, false); refusal != "" {
				t.Fatal(refusal)
			}
		}

		ids := slices.Compact(slices.Sorted(slices.Values(fieldIDs(columns.Schema.Fields))))
		if len(ids) != test.ids || ids[0] == 0 || slices.Max(ids) != columns.MaxID() {
			t.Errorf("%s result in the IDs %v with the maximum %d, want %d different ones", test.values, ids, columns.MaxID(), test.ids)
		}
	}
}

func TestEachNewLevelOfAListGetsAnIDWithoutChangingTheStoredSchema(t *testing.T) {
	t.Parallel()

	stored, _ := observed(Policy{Mapped: true, InfersStructs: true}, objects(`[]`))
	before := stored.Schema.String()

	c := New(stored.Schema, Policy{Mapped: true, InfersStructs: true, MaxID: 2})
	c.Observe(objects(`[[[1]]]`), false)
	expect.Equal(t, slices.Sorted(slices.Values(fieldIDs(c.Schema.Fields))), []int{1, 2, 3, 4})
	expect.Equal(t, stored.Schema.String(), before)
}
