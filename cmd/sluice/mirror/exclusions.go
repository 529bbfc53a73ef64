package mirror

import (
	"regexp"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/notice/phrase"
)

var aboutUnmatched = regexp.MustCompile(`^(.*) in (\S+\.list) ` + phrase.MatchesNo + ` (?:column|table|collection|schema|database)`)

// WithoutKeptExclusions removes the warnings about entries of the source's lists that an earlier start already had. The check before a
// start cannot read the source's progress, which shows that they are former names. The running source reports those that never matched.
func (d *Database) WithoutKeptExclusions(found []capture.Finding) []capture.Finding {
	return slices.DeleteFunc(found, func(f capture.Finding) bool {
		parts := aboutUnmatched.FindStringSubmatch(f.Text)
		if parts == nil {
			return false
		}
		entry, kept := parts[1], strings.Split(d.storedSource[parts[2]], ",")
		return slices.ContainsFunc(kept, func(k string) bool { return strings.TrimSpace(k) == entry })
	})
}
