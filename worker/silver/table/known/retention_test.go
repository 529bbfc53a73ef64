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
	for _, c := range []struct {
		at             connectors.Value
		expires, keeps bool
	}{
		{connectors.Int(schema.Timestamp, 9*day-1), true, false},
		{connectors.Int(schema.Timestamp, 9*day), false, true},
		{connectors.Int(schema.Timestamp, -1), true, false},
		{connectors.Int(schema.Date, 7), true, false},
		{connectors.Int(schema.Date, 8), false, true},
		{connectors.NullValue(), false, false},
	} {
		r := Retention{Column: "at", BeforeUs: 9 * day, enabled: true}
		for i, names := range [][]string{{"at", "n"}, {"n", "AT"}} {
			row := connectors.Row{Shape: &connectors.Shape{Names: names}, Values: make([]connectors.Value, 2)}
			row.Values[i] = c.at
			change := &connectors.Change{Record: &connectors.Record{TimestampMs: 9*day/1000 - int64(i)}, After: row}

			expect.Equal(t, r.ExpiresChange(change), c.expires, c)
			expect.Equal(t, r.KeepsChange(change), c.keeps, c)
			expect.Equal(t, r.LooksUnset(change), i == 0 && c.at.State == connectors.Present, c)
		}
	}

	for ms, want := range map[int64]bool{-1: false, 0: true, 1: false} {
		r := Retention{BeforeUs: 1000, enabled: true}
		expect.Equal(t, r.ExpiresChange(&connectors.Change{Record: &connectors.Record{TimestampMs: ms}}), want, ms)
	}
}
