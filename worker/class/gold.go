package class

import (
	"fmt"
	"time"

	"sluice.io/sluice/connectors/config"
)

// GoldPaceText returns sentences about a running gold table, whose cost limit has imposed a pause after its last commit. A directory has
// none.
func GoldPaceText(g *config.Gold, bill Bill, pause time.Duration) []string {
	if !Costs(g.LakeURL) {
		return nil
	}

	lines := []string{fmt.Sprintf("The table makes about %d writes and %d reads a day.", bill.WritesADay, bill.ReadsADay)}
	switch {
	case g.CommitCostLimit == 0:
		lines = append(lines, "It has no cost limit. To pay less for a busy table, set commit.cost.limit.")
	case pause > g.Interval:
		lines = append(lines, fmt.Sprintf("While it is busy, it commits about every %s, because commit.cost.limit is %d writes a day.",
			timeText(pause), g.CommitCostLimit))
	}

	if g.CommitCostLimit > 0 && bill.WritesADay > g.CommitCostLimit+g.CommitCostLimit/10 {
		lines = append(lines, goldExcess(g))
	}
	return append(lines, priceNote(g.LakeURL, g.CommitCostLimit)...)
}

// goldExcess explains a rate of writes above the limit.
func goldExcess(g *config.Gold) string {
	text := fmt.Sprintf("The recent rate is above the limit of %d, which does not delay a start, an erasure, maintenance or publishing.",
		g.CommitCostLimit)
	if !g.CommitCostGiven {
		text += " The default limit also never delays the table by more than 15 seconds."
	}
	return text
}
