package api

import (
	"testing"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestOnlyTheOddClockIsAProblem(t *testing.T) {
	t.Parallel()
	for _, ahead := range [][3]int64{{0, 45_000, 3}, {-45_000, 0, -45_003}, {0, -45_000, 3}} {
		problems := oddClocks([]cluster.Condition{
			{Node: "a", ClockAheadMs: ahead[0]}, {Node: "odd", ClockAheadMs: ahead[1]}, {Node: "b", ClockAheadMs: ahead[2]},
			{Node: "dead", Problem: "refused"},
		})
		expect.Equal(t, len(problems), 1)
		expect.Contains(t, problems[0], "the clock of node odd differs by 45s")
	}

	expect.Equal(t, len(oddClocks([]cluster.Condition{{}, {ClockAheadMs: 29_000}, {}})), 0)
}
