package cli

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"sluice.io/sluice/cmd/sluice/live"
	"sluice.io/sluice/internal/cluster"
)

// shorteningChanges says for some causes how the property must change. For the cost limit, only the pace knows what helps.
var shorteningChanges = map[string]string{"memory": "raise", "interval": "lower"}

// waitLines prints the tables for which records are waiting, by reason and the oldest first. It lists up to limit tables for each reason.
func waitLines(waits []cluster.Wait, now time.Time, width, limit int) (out []string) {
	waits = slices.SortedStableFunc(slices.Values(waits), func(a, b cluster.Wait) int { return cmp.Compare(a.SinceMs, b.SinceMs) })
	for _, group := range groupBy(waits, func(w cluster.Wait) string { return w.Text() }) {
		out = append(out, "")
		out = append(out, live.Wrap(group[0].Text()+":", "  ", width)...)

		var rows [][]string
		for _, w := range group[:min(len(group), limit)] {
			rows = append(rows, []string{w.Table, waitTimes(w, now)})
		}

		out = append(out, indented(aligned(rows))...)
		if len(group) > limit {
			out = append(out, fmt.Sprintf("  and %d more", len(group)-limit))
		}
		if change, ok := shorteningChanges[group[0].Cause]; ok {
			out = append(out, "  to shorten the wait, "+change+" "+group[0].Property)
		}
	}

	return out
}

// waitTimes describes the times of a wait that are known.
func waitTimes(w cluster.Wait, now time.Time) string {
	text := "has waited " + max(now.Sub(time.UnixMilli(w.SinceMs)), 0).Round(time.Second).String()
	if w.Behind {
		text += " (behind)"
	}

	if left := time.UnixMilli(w.UntilMs).Sub(now).Round(time.Second); left > 0 {
		text += ", about " + left.String() + " to go"
	} else if w.UntilMs != 0 {
		text += ", due now"
	}

	if w.IntervalMs > 0 {
		text += "; commits every " + max((time.Duration(w.IntervalMs)*time.Millisecond).Round(time.Second), time.Second).String()
	}
	return text
}

// groupBy returns the items with equal keys, in the order of each key's first item.
func groupBy[T any, K comparable](items []T, keyOf func(T) K) (groups [][]T) {
	index := map[K]int{}
	for _, item := range items {
		key := keyOf(item)
		if _, exists := index[key]; !exists {
			index[key] = len(groups)
			groups = append(groups, nil)
		}
		groups[index[key]] = append(groups[index[key]], item)
	}

	return groups
}
