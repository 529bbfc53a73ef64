package packed

import (
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/testkit/expect"
)

// envelopeOf returns the change of an envelope that has its source in the place of a question mark.
func envelopeOf(outline string) connectors.Change {
	const source = `{"lsn":7}`
	value := []byte(strings.Replace(outline, "?", source, 1))
	raw := connectors.Raw{Complete: true, Source: text(value[strings.Index(outline, "?"):][:len(source)])}
	return connectors.Change{Kind: connectors.RowChange, Record: &connectors.Record{Value: value}, Raw: raw}
}

func TestStrippedRecordsComeBackWhateverTheirOpening(t *testing.T) {
	t.Parallel()

	outlines := []string{`{"source":?,"ts_ms":10}`, `{"source":?,"ts_ms":234}`, `{"source": ?,"ts_ms":10}`, `{"source":?}`, `{"1":?}`}
	for _, template := range outlines {
		var changes []connectors.Change
		for _, outline := range append([]string{template}, outlines...) {
			changes = append(changes, envelopeOf(outline))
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

func TestOnlyAnEnvelopeIsStrippedAndItKeepsOnlyItsTime(t *testing.T) {
	t.Parallel()

	changes := []connectors.Change{envelopeOf(`{"source":?,"ts_ms":1}`), envelopeOf(` {"source":?}`), envelopeOf(`{"source":?,"ts_ms":23}`)}
	schemas := &connectors.Schemas{Value: "a schema"}
	for i := range changes {
		changes[i].Record.Schemas = schemas
	}
	packer := Packer{Strip: true}
	packer.Add(changes)

	want := []string{string(changes[0].Record.Value), string(changes[1].Record.Value), "\x0023}"}
	for i, c := range packer.Take()[0].All() {
		expect.Equal(t, Stripped(c.Record), i == 2, i)
		expect.Equal(t, string(c.Record.Value), want[i], i)
	}
}

func TestEachRunOfAPartitionHasItsEnd(t *testing.T) {
	t.Parallel()

	for want, middle := range map[string]connectors.Record{
		"[{t 0 8}]":                 {Topic: "t", Offset: 5},
		"[{t 0 4} {t 1 6} {t 0 8}]": {Topic: "t", Partition: 1, Offset: 5},
		"[{t 0 4} {u 0 6} {t 0 8}]": {Topic: "u", Offset: 5},
	} {
		first, last := connectors.Record{Topic: "t", Offset: 3}, connectors.Record{Topic: "t", Offset: 7}
		pack := Of([]connectors.Change{{Record: &first}, {Record: &middle}, {Record: &last}})[0]
		expect.Prints(t, pack.Ends(), want)
		expect.Equal(t, pack.Part(nil).Ends(), nil)
	}
}
