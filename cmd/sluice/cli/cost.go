package cli

import (
	"fmt"

	"sluice.io/sluice/cmd/sluice/live"
)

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
		text += fmt.Sprintf("\nthe rate is above commit.cost.limit=%d, which never delays a table for more than two turns", sum.CostLimit)
	}
	return text
}
