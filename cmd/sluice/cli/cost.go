package cli

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"sluice.io/sluice/cmd/sluice/live"
)

// paceLines prints what a connector costs, how often it commits, and how far its catalog is behind.
func paceLines(tasks []live.Task, width int) (out []string) {
	if text := costText(tasks); text != "" {
		out = append(out, text)
	}

	var pace string
	var catalogDelay time.Duration
	for _, t := range tasks {
		if f := t.Figures; f != nil {
			pace = cmp.Or(pace, f.Pace)
			catalogDelay = max(catalogDelay, time.Duration(f.CatalogDelayMs)*time.Millisecond)
		}
	}

	for sentence := range strings.Lines(pace) {
		out = append(out, live.Wrap("pace: "+strings.TrimSpace(sentence), "  ", width)...)
	}
	if catalogDelay > 0 {
		rounded := max(catalogDelay.Round(time.Second), time.Second)
		out = append(out, fmt.Sprintf("pace: Recent commits have waited up to %v for the catalog.", rounded))
	}
	return out
}

// costText returns what a connector costs in an object store, or "" for a disk. It mentions a burst or an excess of more than a tenth.
func costText(tasks []live.Task) string {
	var sum live.Figures
	for _, t := range tasks {
		if f := t.Figures; f != nil {
			sum.WritesADay += f.WritesADay
			sum.DollarsADay += f.DollarsADay
			sum.BurstADay += f.BurstADay
			sum.CostLimit = max(sum.CostLimit, f.CostLimit)
		}
	}

	if sum.DollarsADay == 0 {
		return ""
	}

	text := fmt.Sprintf("object storage requests at the rate of the last ten minutes: %s writes a day, %.2f dollars a day in total, "+
		"with old deletion vectors", countText(sum.WritesADay), sum.DollarsADay)
	if sum.BurstADay > sum.WritesADay/10 {
		text += fmt.Sprintf("\n%s of these writes are a burst, such as a start, a move, a rebuild or a backlog", countText(sum.BurstADay))
	}
	if sum.CostLimit > 0 && sum.WritesADay > sum.CostLimit+sum.CostLimit/10 {
		text += fmt.Sprintf("\nthe rate is above the current limit of %s writes a day, since commit.cost.limit never delays a table for more "+
			"than two commit intervals", countText(sum.CostLimit))
	}
	return text
}
