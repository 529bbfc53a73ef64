package known

import (
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestARowExpiresOnlyBeforeTheLimit(t *testing.T) {
	t.Parallel()

	const day = 86_400_000_000
	const limit = 20_000 * day
	for _, c := range []struct {
		at             connectors.Value
		expires, keeps bool
	}{
		{connectors.Int(schema.Timestamp, limit-1), true, false},
		{connectors.Int(schema.Timestamp, limit), false, true},
		{connectors.Int(schema.Timestamp, -1), false, true}, // The time of the record counts.
		{connectors.Int(schema.Date, 19_998), true, false},
		{connectors.Int(schema.Date, 19_999), false, true},
		{connectors.NullValue(), false, false},
	} {
		r := Retention{Column: "at", BeforeUs: limit, enabled: true}
		for i, names := range [][]string{{"at", "n"}, {"n", "AT"}} {
			row := connectors.Row{Shape: &connectors.Shape{Names: names}, Values: make([]connectors.Value, 2)}
			row.Values[i] = c.at
			change := &connectors.Change{Record: &connectors.Record{TimestampMs: limit / 1000}, After: row}

			expect.Equal(t, r.ExpiresChange(change), c.expires, c)
			expect.Equal(t, r.KeepsChange(change), c.keeps, c)
		}
	}

	for ms, want := range map[int64]bool{-1: false, 0: true, 1: false} {
		r := Retention{BeforeUs: 1000, enabled: true}
		expect.Equal(t, r.ExpiresChange(&connectors.Change{Record: &connectors.Record{TimestampMs: ms}}), want, ms)
	}
}
