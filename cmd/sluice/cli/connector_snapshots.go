package cli

import (
	"slices"
	"strings"

	"sluice.io/sluice/cmd/sluice/live"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/notice"
)

const kindSnapshotDue = "snapshot-due"

// foldSnapshots prints one line for each table whose snapshot is due, and returns the notices that those lines do not cover. Tables that
// wait for the same reason are followed by it once.
func foldSnapshots(connector, heading string, notices []apitypes.Notice, width int) (out []string, others []apitypes.Notice) {
	due := filter(notices, func(n apitypes.Notice) bool { return n.Kind == kindSnapshotDue && n.AwaitsSnapshot != "" })
	for _, group := range groupBy(due, textForSeveral) {
		out = append(out, "", heading)

		var repairs []string
		for _, n := range group {
			out = append(out, "  "+dueTableLine(n.AwaitsSnapshot, notices))
			if n.Repair != "" && !slices.Contains(repairs, n.Repair) {
				repairs = append(repairs, n.Repair)
			}
		}

		text := group[0].Text
		if len(group) > 1 {
			text = textForSeveral(group[0])
		}
		out = append(out, live.Wrap("  "+text, "  ", width)...)
		if len(repairs) > 0 {
			out = append(append(out, "  repair:"), indented(indented(repairs))...)
		}
	}

	if len(due) > 0 {
		out = append(out, "", "`"+notice.Command("sluice", "connector", "notices", connector, "--all")+"` lists each notice of these tables")
	}
	return out, filter(notices, func(n apitypes.Notice) bool { return n.AwaitsSnapshot == "" })
}

// textForSeveral returns the text of a notice without the name of its table.
func textForSeveral(n apitypes.Notice) string {
	if rest, ok := strings.CutPrefix(n.Text, n.AwaitsSnapshot); ok {
		return "Each of these tables" + rest
	}
	return strings.Replace(n.Text, n.AwaitsSnapshot, "each of these tables", 1)
}

// dueTableLine returns the name of a table with the kinds of its other notices.
func dueTableLine(table string, notices []apitypes.Notice) string {
	var kinds []string
	for _, n := range notices {
		if n.AwaitsSnapshot == table && n.Kind != kindSnapshotDue && !slices.Contains(kinds, n.Kind) {
			kinds = append(kinds, n.Kind)
		}
	}

	if len(kinds) == 0 {
		return table
	}
	return table + " (" + strings.Join(kinds, ", ") + ")"
}
