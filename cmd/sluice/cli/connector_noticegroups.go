package cli

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"sluice.io/sluice/cmd/sluice/live"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/notice"
)

// groupedNoticeLines prints open notices for a terminal, with up to limit of each kind under one title. It returns the lines about those
// that need attention, and about the others.
func groupedNoticeLines(connector string, notices []apitypes.Notice, width, limit int) (urgent, information []string) {
	due, notices := foldSnapshots(connector, noticeHeading(apitypes.Notice{Kind: kindSnapshotDue}), notices, width)

	for _, group := range groupBy(notices, noticeHeading) {
		lines := []string{"", noticeHeading(group[0])}
		for _, alike := range groupBy(group[:min(len(group), limit)], textForAnyTable) {
			lines = append(lines, alikeNoticeLines(alike, width)...)
		}
		if len(group) > limit {
			list := notice.Command("sluice", "connector", "notices", connector)
			lines = append(lines, fmt.Sprintf("  and %d more; `%s` lists them", len(group)-limit, list))
		}

		if group[0].Information {
			information = append(information, lines...)
		} else {
			urgent = append(urgent, lines...)
		}
	}

	return append(urgent, due...), information
}

// noticeHeading returns the title of a notice with its kind, which --dismiss and the manual use.
func noticeHeading(n apitypes.Notice) string {
	title := cmp.Or(n.Title, notice.Title(n.Kind))
	if n.Information {
		return fmt.Sprintf("%s (notice %s, for information)", title, n.Kind)
	}
	return fmt.Sprintf("%s (notice %s)", title, n.Kind)
}

// namedEvent matches the mention of an event, whose ID consists of its topic, partition and offset.
var namedEvent = regexp.MustCompile(`\bevent \S+-\d+-\d+\b`)

// textForAnyTable returns the text of a notice with placeholders for its table, its column and the events that it names.
func textForAnyTable(n apitypes.Notice) string {
	words := strings.Split(namedEvent.ReplaceAllString(n.Text, "event <event>"), " ")
	for i, word := range words {
		switch name := strings.Trim(word, "`\"(),.:;"); {
		case name == "":
		case name == n.Subject && i > 0 && words[i-1] == "column":
			words[i] = strings.Replace(word, name, "<column>", 1)
		case name == n.Table:
			words[i] = strings.Replace(word, name, "<table>", 1)
		}
	}

	return strings.Join(words, " ")
}

// alikeNoticeLines prints the text that some notices share, and a line for each of them. A repair follows the notices that it ends, and
// is not wrapped, so that it can be pasted.
func alikeNoticeLines(alike []apitypes.Notice, width int) []string {
	text := alike[0].Text
	if slices.ContainsFunc(alike, func(n apitypes.Notice) bool { return n.Text != text }) {
		text = textForAnyTable(alike[0])
	}
	out := live.Wrap("  "+text, "  ", width)

	var withoutRepair []string // They come last, so that they do not seem to share the repair of another notice.
	for _, group := range groupBy(alike, func(n apitypes.Notice) string { return n.Repair }) {
		var lines []string
		for _, n := range group {
			var about strings.Builder
			about.WriteString(cmp.Or(strings.TrimSpace(n.Table+" "+n.Subject), "the connector"))
			if n.Text != text {
				for _, event := range namedEvent.FindAllString(n.Text, -1) {
					about.WriteString(", " + event)
				}
			}
			lines = append(lines, live.Wrap("  - "+about.String()+" ("+noticeTimes(n)+")", "    ", width)...)
		}

		if group[0].Repair == "" {
			withoutRepair = lines
			continue
		}
		repair := "    repair: " + strings.ReplaceAll(group[0].Repair, "\n", "\n            ")
		out = slices.Concat(out, lines, strings.Split(repair, "\n"))
	}

	return append(out, withoutRepair...)
}
