package js

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestASlotKnowsRowsWithOptionalMembersAndWhiteSpace(t *testing.T) {
	texts := []string{`{"a":1,"b":2,"c":3}`, `{"a":4,"c":5}`, `{"a":6}`, `{"a": 7, "b": 8}`, "{\n \"b\" : 9\n}", `{}`}
	var r Reader
	var slot Slot
	for _, text := range slices.Repeat(texts, 2) {
		r.PlainRow(text, 0, &slot)
	}

	// Without Recycle, the values fill several slabs, and some rows move while they grow.
	texts = slices.Repeat(texts, 50)
	rows := make([]connectors.Row, len(texts))
	for i, text := range texts {
		if end := r.ReadKnownRow(text, 0, &slot, &rows[i]); end != len(text) {
			t.Fatalf("%s ends at %d", text, end)
		}
	}

	for i, text := range texts {
		if want, _ := r.PlainRow(text, 0, new(Slot)); rows[i].Shape != want.Shape || !slices.Equal(rows[i].Values, want.Values) {
			t.Fatalf("%s is read as %v, want %v", text, rows[i], want)
		}
	}
}

func TestASlotStaysSmallAndKeepsLearning(t *testing.T) {
	var r Reader
	var slot Slot
	for i := range 9000 {
		text := fmt.Sprintf(`{"a%d":1,"b%d":2}`, i%40, i)
		r.PlainRow(text, 0, &slot)
		r.PlainRow(text, 0, &slot)

		end := r.ReadKnownRow(text, 0, &slot, new(connectors.Row))
		if end != len(text) || len(slot.gaps) > maxSlotBytes/gapBytes {
			t.Fatalf("%s ends at %d, and the slot has %d gaps", text, end, len(slot.gaps))
		}
	}
}

func TestASlotDoesNotChangeWhatARowMeans(t *testing.T) {
	const unsent, decimal = `"__debezium_unavailable_value"`, `{"scale":1,"value":"Dw=="}`
	texts := []string{
		`{"a":null}`, `{"a":false} `, `{"a":1,"a":2}`, `{"a":"\ud800"}`, `{"a":"\ud800","b":1,"c":2}`, `{"a":` + unsent + `,"b":1}`,
		`{"a":` + decimal + `,"c":1}`, `{"a":1]`, `{"a":`, `{"a":x}`,
	}

	meaning := func(text string, earlier ...string) []any {
		r := Reader{Placeholder: expect.Must(NewPlaceholder("")), Detect: true, Decimals: true}
		var slot Slot
		for _, other := range earlier {
			r.PlainRow(other, 0, &slot)
		}

		r.Err, r.Found, r.VarDecimals = nil, 0, 0
		got, end := r.PlainRow(text, 0, &slot)
		return []any{got.Values, got.Rescued(), end, r.Err, r.Found, r.VarDecimals}
	}

	for _, text := range texts {
		for _, earlier := range texts {
			expect.Equal(t, meaning(text, earlier, earlier), meaning(text), text, earlier)
		}
		expect.Equal(t, meaning(text, slices.Repeat(texts, 2)...), meaning(text), text)
	}

	expect.Equal[any](t, meaning(`{"a":` + decimal + `}`)[0], []connectors.Value{connectors.Text("1.5")})
	expect.Contains(t, fmt.Sprint(meaning("{"+strings.Repeat(`"a":1,`, maxColumns)+`"a":1}`)), "more than 20000 fields")
}

func TestKnownGapsInAnyOrderAreReadAsTheParserReadsThem(t *testing.T) {
	names := rapid.SampledFrom([]string{`"a":`, `"a": `, `"\u0061":`, `"b":`, ` "c" :`, `"d":`, `"e":`, `"f":`, `"":`})
	values := rapid.SampledFrom([]string{`1`, `null`, `"\ud800"`, `{"a": 1}`, ` 2.5 `, `true`, ``})
	member := rapid.Custom(func(t *rapid.T) string { return names.Draw(t, "name") + values.Draw(t, "value") })

	rapid.Check(t, func(t *rapid.T) {
		var r Reader
		var slot Slot
		var got, want []connectors.Row
		for range 40 {
			members := strings.Join(rapid.SliceOfN(member, 0, 5).Draw(t, "members"), ",")
			if end := r.ReadKnownRow(","+members+"}", 0, &slot, new(connectors.Row)); end >= 0 {
				t.Fatalf(",%s} is read as an object", members)
			}

			text := "{" + members + rapid.SampledFrom([]string{"}", " }", "},", ""}).Draw(t, "end")
			row, end := r.PlainRow(text, 0, &slot)
			parsed, parsedEnd := new(Reader).parseRow(text, 0, new(Slot))
			if end != parsedEnd {
				t.Fatalf("%s ends at %d, want %d", text, end, parsedEnd)
			}
			got, want = append(got, row), append(want, parsed)
		}

		describe := func(row connectors.Row) string { return fmt.Sprint(row.Shape, row.Values, row.Rescued()) }
		for i := range got {
			if describe(got[i]) != describe(want[i]) {
				t.Fatalf("row %d is %s, want %s", i, describe(got[i]), describe(want[i]))
			}
		}
	})
}
