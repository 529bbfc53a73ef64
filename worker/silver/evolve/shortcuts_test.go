package evolve

import (
	"reflect"
	"testing"

	"pgregory.net/rapid"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
)

func anyUntypedRow(t *rapid.T, isDocument bool) connectors.Row {
	values := []connectors.Value{
		connectors.Float(1.5), connectors.Int(schema.Long, 12), connectors.NullValue(), connectors.Int(schema.Long, 1<<53+1),
		connectors.Int(schema.Integer, 1), connectors.Text("x"), connectors.JSON(`{"a":1}`), connectors.JSON(`{"a":1.5,"b":1}`),
		{State: connectors.Unavailable, Kind: schema.String},
	}
	declarations := []map[string]connectors.Declaration{
		nil, {"a": {Type: schema.Of(schema.Double)}}, {"b": {JSONTypes: map[string]string{"": "struct<a:long>"}}}, {"c": {}},
	}

	row := connectors.Row{Shape: &connectors.Shape{Declared: rapid.SampledFrom(declarations).Draw(t, "declared")}}
	row.Shape.Names = rapid.SliceOfNDistinct(rapid.SampledFrom([]string{"a", "b", "c"}), 1, 3, rapid.ID).Draw(t, "names")
	for range row.Shape.Names {
		row.Values = append(row.Values, rapid.SampledFrom(values).Draw(t, "value"))
		if isDocument {
			row.Shape.Forms = append(row.Shape.Forms, rapid.SampledFrom([]string{"", numbersAsText}).Draw(t, "form"))
		}
	}
	return row
}

func TestANewShapeChangesTheColumnsAsItsFullExaminationWould(t *testing.T) {
	t.Parallel()

	policies := []Policy{
		{}, {InfersStructs: true}, {Drop: Reject}, {Type: Reject, InfersStructs: true}, {Widen: Reject}, {Widen: Ignore}, {Add: Reject},
		{MaxColumns: 2}, {Exclude: []string{"b"}},
	}

	rapid.Check(t, func(t *rapid.T) {
		isDocument := rapid.Bool().Draw(t, "documents")
		var all []connectors.Row
		for range 12 {
			all = append(all, anyUntypedRow(t, isDocument))
		}

		for _, policy := range policies {
			short, full := New(schema.Schema{}, policy), New(schema.Schema{}, policy)
			for i, row := range all {
				needs, wantReason := full.needs(row, false)
				wantTakes := len(needs) == 0 && wantReason == "" && !full.HasSurplus(row)
				full.apply(needs)

				takes, _ := short.Takes(row, false)
				_, reason := short.Observe(row, false)
				if takes != wantTakes || reason != wantReason || !reflect.DeepEqual(short.Schema, full.Schema) {
					t.Fatalf("row %d under %+v: %v, %q, %v; want %v, %q, %v", i, policy, takes, reason, short.Schema, wantTakes, wantReason, full.Schema)
				}
				short.Sealed()
				full.Sealed()
			}
		}
	})
}

func TestANewShapeOfKnownFieldsTakesOnlyItsPlan(t *testing.T) {
	names, values := []string{"a", "b", "c"}, []connectors.Value{connectors.Float(1.5), connectors.Text("x"), connectors.JSON(`{"a":1}`)}
	c := New(schema.Schema{}, Policy{InfersStructs: true})
	observe := func() { c.Observe(connectors.Row{Shape: &connectors.Shape{Names: names}, Values: values}, false) }
	observe()

	values[0] = connectors.Int(schema.Long, 12)
	if allocations := testing.AllocsPerRun(1000, observe); allocations > 3 || !c.ObservedJSONFits() {
		t.Errorf("the row takes %v allocations, and its JSON is known to fit: %v", allocations, c.ObservedJSONFits())
	}
}
