package cli

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/notice/phrase"
)

// noticeCause matches the reason for a table's health if that is a notice. Its groups are the connector and the kind.
var noticeCause = regexp.MustCompile(`^connector (.+?), ` + phrase.WhichWrites + ` .+?, ` + phrase.HasTheNotice + ` ([a-z0-9-]+)`)

// queryWarnings returns a line for each reason not to trust some tables. The notices of one kind and connector share a line, which has
// their title instead of their texts, since it follows every query.
func queryWarnings(tables []lakeTable) string {
	var lines []string
	for _, t := range tables {
		for reason := range strings.SplitSeq(t.HealthReason, phrase.InputMayAlso) {
			reason = strings.Trim(oneLine(reason), ";: ")
			if m := noticeCause.FindStringSubmatch(reason); m != nil {
				connector, kind := m[1], m[2]
				reason = fmt.Sprintf("connector %s has the notice %s (%s); `%s` shows the fix", connector, kind, notice.Title(kind),
					notice.Command("sluice", "connector", "notices", connector))
			}

			line := "warning: the result may be stale or wrong, since " + reason + "\n"
			if reason != "" && !slices.Contains(lines, line) {
				lines = append(lines, line)
			}
		}
	}

	return strings.Join(lines, "")
}
