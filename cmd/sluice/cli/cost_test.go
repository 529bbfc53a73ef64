package cli

import (
	"strings"
	"testing"

	"sluice.io/sluice/cmd/sluice/live"
)

// TestCostText checks that the requests of all nodes are added up, and that nothing is printed for disks.
func TestCostText(t *testing.T) {
	tasks := []live.Task{{}, {Figures: &live.Figures{WritesADay: 100_000, DollarsADay: 0.5}},
		{Figures: &live.Figures{WritesADay: 50_000, DollarsADay: 0.25}}}
	if got := costText(tasks); !strings.Contains(got, countText(150_000)+" writes a day") || !strings.Contains(got, "0.75 dollars") {
		t.Error(got)
	}
	if got := costText([]live.Task{{Figures: &live.Figures{WritesADay: 400_000}}}); got != "" {
		t.Error(got)
	}
}
