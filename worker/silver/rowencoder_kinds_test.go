package silver_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/objstore/mem"
)

// An encoder remembers which kinds of values fit each shape. Two bytes of choices select an event, in which one member may be unusual.
func FuzzWhatARowEncoderHasLearnt(f *testing.F) {
	settings := []string{
		"",
		asStructs,
		"silver.columns.exclude=tags silver.columns.mask=page silver.columns.mask.salt=0123456789abcdef",
		"silver.retention.ms=1000000 silver.retention.column=at",
		"silver.columns.types=at:timestamp,id:integer",
		"schema.evolution.type=reject",
		"silver.columns.max=6",
	}

	for i := range settings {
		choices := make([]byte, 600)
		random := rand.New(rand.NewPCG(1, uint64(i)))
		for k := range choices {
			choices[k] = byte(random.Uint32())
		}
		f.Add(uint8(i), choices)
	}

	f.Fuzz(func(t *testing.T, setting uint8, choices []byte) {
		x := newSink(t, append(strings.Fields(settings[int(setting)%len(settings)]), appendFormat)...)
		lake := mem.New("other")
		c := x.contribute(lake, 0)
		write := func(records [][]connectors.Change) {
			c.must(c.commit(c.encode(records)))
			x.merge(slices.Concat(records...)...)
		}
		write(c.decode(changedView(255, 0)))

		_, err := c.merger.Refresh(t.Context())
		c.must(err)
		layout := c.merger.Layout("t")
		experienced := layout.NewRowEncoder(0)

		var ordinary [][]connectors.Change
		seen := map[*connectors.Shape]bool{}
		hasExtraSample := false
		for i := 1; i < len(choices); i += 2 {
			value := changedView(choices[i-1], choices[i])
			changes := c.decode(value)[0]

			// A new encoder passes its first row on as a sample, and examines the second.
			fresh := layout.NewRowEncoder(0)
			_, err := fresh.Add(changes)
			c.must(err)
			isUnusual, err := fresh.Add(changes)
			c.must(err)

			needsMerge, err := experienced.Add(changes)
			c.must(err)
			shape := changes[0].After.Shape
			if needsMerge && !isUnusual && seen[shape] && !hasExtraSample { // The first row with converted values is a sample too.
				hasExtraSample = true
			} else if needsMerge != (isUnusual || !seen[shape]) {
				t.Fatalf("%s needs a merge: %t, but is unusual: %t", value, needsMerge, isUnusual)
			}

			if !isUnusual {
				seen[shape] = true
				ordinary = append(ordinary, changes)
			}
		}

		write(ordinary)
		if got, want := canonicalRows(t, lake, "silver/t"), canonicalRows(t, x.b, "silver/t"); !slices.Equal(got, want) {
			t.Errorf("the encoder has stored\n%s\nand the merge\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
		}
	})
}

// changedView returns an event in which a member has another value or is missing, unless the member's number is too high.
func changedView(member, value byte) string {
	names := []string{"id", "page", "at", "sum", "paid", "tags", "later"}
	values := []string{"1", `"/"`, `"2999-01-01T10:00:00Z"`, "1.5", "true", "[1]", "null"}
	others := []string{"", "null", "2", "9007199254740993", "2.5", "false", `"text"`, `"2001-01-01T00:00:00Z"`, "{}", `{"a":1}`, `["a"]`}

	var members []string
	for i, name := range names {
		if i == int(member%8) {
			values[i] = others[int(value)%len(others)]
		}
		if values[i] != "" {
			members = append(members, fmt.Sprintf("%q:%s", name, values[i]))
		}
	}

	return "{" + strings.Join(members, ",") + "}"
}
