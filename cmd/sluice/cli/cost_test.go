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

func TestCostTextNamesABurstAndAnExcess(t *testing.T) {
	for _, c := range []struct {
		burst, limit        int64
		hasBurst, hasExcess bool
	}{{0, 0, false, false}, {5, 190, false, false}, {30, 200, true, false}, {30, 150, true, true}} {
		node := live.Task{Figures: &live.Figures{WritesADay: 100, DollarsADay: 1, BurstADay: c.burst, CostLimit: c.limit}}
		got := costText([]live.Task{node, node})
		if strings.Contains(got, "60 of these writes are a burst") != c.hasBurst || strings.Contains(got, "commit.cost.limit") != c.hasExcess {
			t.Errorf("%+v: %s", c, got)
		}
	}
}

func TestThePaceIsPrintedOnceForAllNodes(t *testing.T) {
	node := live.Task{Figures: &live.Figures{Pace: "Fast.\nCheap."}}
	got := strings.Join(paceLines([]live.Task{{}, node, node, {Figures: &live.Figures{CatalogDelayMs: 4200}}}, 0), "|")
	if want := "pace: Fast.|pace: Cheap.|pace: Recent commits have waited up to 4s for the catalog."; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
