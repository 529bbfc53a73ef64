package packed

import (
	"slices"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestALongArrayBetweenOtherColumnsIsCountedAndReadTwice(t *testing.T) {
	t.Parallel()

	array := connectors.Nested(schema.Array, slices.Repeat([]connectors.Value{connectors.Int(schema.Integer, 1)}, manyParts))
	row := connectors.Row{
		Shape:  &connectors.Shape{Names: []string{"first", "array", "last"}},
		Values: []connectors.Value{connectors.Text("a"), array, connectors.Text("z")},
	}

	for _, isUnpacked := range []bool{false, true} {
		packer := Packer{Unpacked: isUnpacked}
		packer.Add([]connectors.Change{{Record: &connectors.Record{}, After: row}})
		expect.Equal(t, packer.Bytes() >= manyParts*valueBytes, true, isUnpacked)

		pack := packer.Take()[0]
		for _, c := range []*connectors.Change{pack.At(0).Unpack(new(Slot)), pack.At(0).Unpack(new(Slot))} {
			expect.Equal(t, slices.EqualFunc(c.After.Values, row.Values, connectors.Value.Equal), true, c.After.Values[2])
		}
		for template := range pack.Templates() {
			expect.Equal(t, len(template.After.Values[1].Kids()), 0)
		}
	}
}
