package silver_test

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/testkit/expect"
)

// A merge remembers which kinds of values fit a shape. It learns nothing if each row has its own copy of the shape, and must store the same
// in both cases. Two bytes of choices select a change.
func FuzzWhatAMergeHasLearnt(f *testing.F) {
	settings := []string{
		"",
		asStructs,
		"silver.scd.type=2",
		"silver.partition.by=page",
		"silver.ignore.null.updates=true",
		"silver.columns.exclude=tags",
		"silver.columns.max=4",
		"schema.evolution.type=reject",
	}

	for i := range 3 * len(settings) {
		choices := make([]byte, 400)
		random := rand.New(rand.NewPCG(2, uint64(i)))
		for k := range choices {
			choices[k] = byte(random.Uint32())
		}
		f.Add(uint8(i), choices)
	}

	f.Fuzz(func(t *testing.T, setting uint8, choices []byte) {
		store := func(changes []connectors.Change) []string {
			table := newSink(t, strings.Fields(settings[int(setting)%len(settings)])...)
			table.merge(changedRow(1, 255, 0))
			// A change of the columns makes a merge examine its rows again, so there must also be merges without one.
			for batch := range slices.Chunk(changes, 40) {
				table.merge(batch...)
			}

			stored := canonicalRows(t, table.b, "silver/t")
			for _, letter := range table.letters {
				stored = append(stored, letter.Record.EventID()+": "+letter.Reason)
			}
			return stored
		}

		var alike, distinct []connectors.Change
		for i := 1; i < len(choices); i += 2 {
			change := changedRow(int64(i+1), choices[i-1], choices[i])
			distinct = append(distinct, change)
			change.After.Shape = distinct[0].After.Shape
			alike = append(alike, change)
		}

		expect.Equal(t, store(alike), store(distinct))
	})
}

// changedRow returns the insert or the update of a key, in which a column may have an unusual value.
func changedRow(offset int64, column, value byte) connectors.Change {
	op := []connectors.Op{connectors.Insert, connectors.Update}[offset/2%2]
	c := rec(op, offset, offset/4, "count", long(offset), "page", connectors.Text("/"), "tags", connectors.JSON("[1]"),
		"later", connectors.NullValue())
	c.Source = nil // The columns of a database have no limit.

	others := []connectors.Value{
		{}, connectors.NullValue(), connectors.NullValue(), connectors.UnavailableValue(), long(2), connectors.Int(schema.Boolean, 1),
		connectors.Text(""), connectors.Text("text"), connectors.JSON(`{"a":1}`), connectors.JSON(`["a"]`),
	}

	switch at := int(column % 12); {
	case column == 255:
	case at == 0:
		c.After.Rescue(connectors.Rescued{Column: 1, Text: "infinity"})
	case at < len(c.After.Values):
		c.After.Values[at] = others[int(value)%len(others)]
	}
	return c
}
