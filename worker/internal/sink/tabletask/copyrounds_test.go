package tabletask

import (
	"testing"

	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/internal/sink/storedrows"
	"sluice.io/sluice/worker/internal/taskkit/rebuildlog"
)

func TestCatchingUpEnds(t *testing.T) {
	// Each list has the work of the rounds, of which the last one stops the writers.
	for name, rounds := range map[string][]int64{
		"an idle topic":          {1e7, 0},
		"a faster copy":          {1e7, 5e5, 25e3},
		"a burst":                {1e4, 1e6, 2e6, 1e5, 5e3},
		"writers that keep pace": {1e6, 1e6, 99e4, 1e6, 2e6},
	} {
		var state rowCopy
		for i := 1; i < len(rounds); i++ {
			if got := state.isTimeToSwitch(rounds[i-1], rounds[i]); got != (i == len(rounds)-1) {
				t.Errorf("%s: round %d is the last one: %t", name, i+1, got)
			}
		}
	}
}

func TestARoundStoresBothOfItsVersions(t *testing.T) {
	c := rowCopy{round: storedrows.Round{Since: &delta.Snapshot{Version: 3}, Until: &delta.Snapshot{Version: 8}}}
	stored := map[string]int64{}
	for _, batch := range c.roundBatches() {
		stored[batch.Feed] = batch.Version
	}

	expect.Equal(t, stored[rebuildlog.SinceFeed], 3)
	expect.Equal(t, stored[rebuildlog.UntilFeed], 8)
}
