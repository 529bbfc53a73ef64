package tabletask

import (
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/sink/sinktest"
)

func TestADayWithoutRecordsCostsAlmostNothing(t *testing.T) {
	// The manual allows 50, of which some are left for the vacuum of bronze.
	const mostWrites = 40

	for name, c := range map[string]struct{ settings, records, want string }{
		"empty":                        {oneTable, "", "2"},
		"quiet":                        {oneTable, "a1", "1 2"},
		"empty with many tables":       {manyTables, "", "2"},
		"quiet with many tables":       {manyTables, "a1", "1 2"},
		"empty without bronze":         {sinktest.NoBronze, "", "2"},
		"quiet without bronze":         {sinktest.NoBronze, "a1", "1 2"},
		"quiet with a misspelt column": {"silver.columns.exclude=none", "a1", "1 2"},
	} {
		simulateCase(t, name, c.settings+sinktest.Billed+"topics=t commit.interval.ms=20000", func(t *testing.T, r *rig) {
			if c.records != "" {
				r.send("t", 0, c.records)
			}
			for range 2 { // The second run leaves quiet tables closed.
				r.start("")
				sinktest.Pass(10 * time.Minute)
			}

			r.owner.Requests.TakeRequests()
			sinktest.Pass(24 * time.Hour)
			charged := r.owner.Requests.Requests(storetest.Write | storetest.List)
			t.Logf("%d writes and listings", len(charged))
			expect.Equal(t, len(charged) <= mostWrites, true, charged[:min(len(charged), mostWrites)])

			r.send("t", 0, "a2")
			sinktest.Pass(11 * time.Second)
			r.WantRows("s/a", c.want)
		})
	}
}
