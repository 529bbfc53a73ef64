package packed

import (
	"fmt"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/testkit/expect"
)

// withOptionalFields returns envelopes of which each two in succession have a new shape.
func withOptionalFields(n int) (changes []connectors.Change) {
	for i := range n / 2 {
		row := connectors.Row{Shape: &connectors.Shape{}}
		for field := range 1 + i%20 {
			row.Shape.Names = append(row.Shape.Names, fmt.Sprint("f", i+field))
			row.Values = append(row.Values, connectors.Text(fmt.Sprint("v", i)))
		}

		for range 2 {
			c := envelopeOf(`{"source":?,"ts_ms":10}`)
			c.After = row
			changes = append(changes, c)
		}
	}

	return changes
}

func TestANewShapeTakesOneAllocation(t *testing.T) {
	changes := withOptionalFields(2000)
	if allocations := testing.AllocsPerRun(3, func() { Of(changes) }); allocations > 1300 {
		t.Errorf("1,000 shapes take %v allocations", allocations)
	}
}

func TestEachShapeHasASampleWithItsWholeRecord(t *testing.T) {
	t.Parallel()

	changes, packer := withOptionalFields(50), Packer{Strip: true}
	packer.Add(changes)
	pack := packer.Take()[0]
	for i, c := range pack.All() {
		after, _ := pack.At(i).Shapes()
		expect.Equal(t, after, changes[i].After.Shape, i)
		expect.Equal(t, c.After, changes[i].After, i)
		expect.Equal(t, Stripped(c.Record), i%2 == 1, i)
		if Stripped(c.Record) {
			expect.Equal(t, Restore(c.Record, &changes[i]), changes[i].Record, i)
		}
	}

	for c := range pack.Samples() {
		expect.Equal(t, c.After, changes[0].After)
		expect.Equal(t, c.Record, changes[0].Record)
		changes = changes[2:]
	}
	expect.Equal(t, len(changes), 0)
}
