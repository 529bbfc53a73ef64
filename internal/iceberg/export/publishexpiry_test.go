package export

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors/delta"
)

// attemptWith returns an attempt for an entry that wants snapshots for some minutes, of a table that keeps its files within two limits.
func attemptWith(wanted, retention, versions int64) *attempt {
	limits := map[string]string{delta.PropVersionsRetention: fmt.Sprint(retention * 60_000), delta.PropVersionsMax: fmt.Sprint(versions)}
	return &attempt{
		exporter: &exporter{snapshot: &delta.Snapshot{Metadata: &delta.Metadata{Configuration: limits}}},
		base:     remote{Properties: map[string]string{maxAgeKey: fmt.Sprint(wanted * 60_000)}},
	}
}

// All times are minutes. The snapshot was replaced at 100, by commits that began at 90, and is 10 versions behind.
func TestTheEarliestLimitExpiresASnapshot(t *testing.T) {
	t.Parallel()
	replaced := &snapshot{Summary: map[string]string{versionKey: "5", followsKey: "2"}}
	next := &snapshot{TimestampMs: 100 * 60_000, Summary: map[string]string{firstCommitKey: fmt.Sprint(90 * 60_000)}}
	for name, c := range map[string]struct{ wanted, retention, versions, due, latest int64 }{
		"the wanted age":               {240, 900, 0, 340, 350},
		"a short wanted age":           {1, 900, 10, 101, 106},
		"a negative wanted age":        {-1, 9000, 0, 1540, 1600},
		"the retention":                {240, 60, 0, 140, 145},
		"a short retention":            {240, 1, 0, 110, 115},
		"the retention ends the slack": {240, 262, 0, 340, 347},
		"just enough versions":         {240, 900, 11, 340, 350},
		"too few versions":             {240, 900, 10, 110, 115},
	} {
		due, latest := attemptWith(c.wanted, c.retention, c.versions).expiryOf(replaced, next, 15)
		if due.Unix() != c.due*60 || latest.Unix() != c.latest*60 {
			t.Errorf("%s: it expires between %d and %d, want %d and %d", name, due.Unix()/60, latest.Unix()/60, c.due, c.latest)
		}
	}
}

// The table commits once a minute, and its entry wants 240 minutes.
func TestTheTightestLimitIsBlamedForAShortHistory(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		retention, versions int64
		snapshots, minutes  int
		limit               Limit
	}{
		{240, 0, 1, 0, 0},
		{900, 240, 1, 0, 0},
		{900, 239, 1, 229, ByVersions},
		{60, 90, 1, 50, ByRetention},
		{90, 60, 1, 50, ByVersions},
		{1, 1, 1, 20, ByRetention},
		{200, 150, maxPublished, 100, BySnapshots},
		{60, 150, maxPublished, 50, ByRetention},
	} {
		a := attemptWith(240, c.retention, c.versions)
		a.next.newest = 105
		kept := make([]snapshot, c.snapshots)

		synctest.Test(t, func(t *testing.T) {
			kept[0] = snapshot{TimestampMs: time.Now().Add(-100 * time.Minute).UnixMilli(), Summary: map[string]string{followsKey: "5"}}
			if got := a.reachOf(kept); got.Kept != time.Duration(c.minutes)*time.Minute || got.Limit != c.limit {
				t.Errorf("%+v: the reach is %+v", c, got)
			}
		})
	}
}
