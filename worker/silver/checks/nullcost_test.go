package checks

import (
	"fmt"
	"slices"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/packed"
	"sluice.io/sluice/worker/silver/merge/decide"
	"sluice.io/sluice/worker/silver/table/known"
)

// Unpacking an array allocates, so allocations show how often a row is unpacked.
func TestTheSearchForNullsUnpacksEachRowOnce(t *testing.T) {
	const events, texts = 200, 100
	shape, key := &connectors.Shape{Names: []string{"id", "list"}}, &connectors.Shape{Names: []string{"id"}}
	for i := range texts {
		shape.Names = append(shape.Names, fmt.Sprint("t", i))
	}

	var changes []connectors.Change
	source, id := &connectors.Source{Connector: "postgresql", Table: "t"}, connectors.Int(schema.Long, 1)
	for i := range events {
		values := slices.Repeat([]connectors.Value{connectors.Text("x")}, len(shape.Names))
		values[0], values[1] = id, connectors.Nested(schema.Array, []connectors.Value{id})
		values[2+i%texts] = connectors.NullValue()

		c := connectors.Change{Op: connectors.Update, Source: source, Record: &connectors.Record{Topic: "t", Offset: int64(i)}}
		c.Key, c.After = connectors.Row{Shape: key, Values: values[:1]}, connectors.Row{Shape: shape, Values: values}
		changes = append(changes, c)
	}

	// Only the first of these vectors is directly followed by NULL.
	changes[0].Op = connectors.Insert
	changes[6].After.Values[shape.Index("t7")] = connectors.Text("[1.5]")
	changes[6].After.Values[shape.Index("t8")] = connectors.Text("[1.5]")

	wt := watcherWith(t, "")
	wt.table.KeyPlans = map[*connectors.Shape]*known.KeyPlan{}
	w := workOn(wt)
	w.AddPack(packed.Of(changes)[0])
	w.Groups = make([]decide.Group, 1)
	for i := range w.Events {
		w.Events[i].Next = int32(i + 1)
	}
	w.Events[events-1].Next = -1

	if allocations := testing.AllocsPerRun(1, func() { expect.NoError(t, wt.findNulled(t.Context(), w, true)) }); allocations > 3*events {
		t.Errorf("%d events take %v allocations", events, allocations)
	}
	for _, name := range shape.Names {
		_, isNoted := w.State.Findings.Get(kindNulled, name)
		expect.Equal(t, isNoted, name == "t7", name)
	}
}
