package packed

import (
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestStrippedRecordsComeBackWhateverTheirOpening(t *testing.T) {
	t.Parallel()

	const source = `{"lsn":7}`
	outlines := []string{`{"source":?,"ts_ms":10}`, `{"source":?,"ts_ms":234}`, `{"source": ?,"ts_ms":10}`, `{"source":?}`, `{"1":?}`}
	for _, template := range outlines {
		var changes []connectors.Change
		for _, outline := range append([]string{template}, outlines...) {
			value := []byte(strings.Replace(outline, "?", source, 1))
			raw := connectors.Raw{Complete: true, Source: text(value[strings.Index(outline, "?"):][:len(source)])}
			changes = append(changes, connectors.Change{Kind: connectors.RowChange, Record: &connectors.Record{Value: value}, Raw: raw})
		}

		packer := Packer{Strip: true}
		packer.Add(changes)

		for i, c := range packer.Take()[0].All() {
			expect.Equal(t, Stripped(c.Record), i > 0)
			if i == 0 {
				continue
			}

			expect.Equal(t, Restore(c.Record, &changes[i]), changes[i].Record, template)
			if outlines[i-1] == template {
				expect.Equal(t, c.Record.Value[0], gapOpening, template)
			}
		}
	}
}

func TestTimesOfAPackAndItsPart(t *testing.T) {
	t.Parallel()

	times := []int64{5, 5, 0, 9, 9, 9, 5}
	var changes []connectors.Change
	for _, ms := range times {
		changes = append(changes, connectors.Change{Record: &connectors.Record{TimestampMs: ms}})
	}

	whole := Of(changes)[0]
	for pack, want := range map[*Pack][]int64{whole: times, whole.Part([]int{1, 3, 5}): {5, 9, 9}, nil: nil} {
		var got []int64
		for ms, n := range pack.Times() {
			got = append(got, slices.Repeat([]int64{ms}, n)...)
		}
		expect.Equal(t, got, want)
	}
}
