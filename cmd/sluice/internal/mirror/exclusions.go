package mirror

import (
	"slices"
	"strings"

	"sluice.io/sluice/internal/capture"
)

// WithoutKeptExclusions removes the warnings about entries of column.exclude.list that an earlier start already had. The check before a
// start cannot read the source's progress, which shows that they are former names. The running source reports those that never matched.
func (d *Database) WithoutKeptExclusions(found []capture.Finding) []capture.Finding {
	const key = "column.exclude.list"
	kept := strings.Split(d.storedSource[key], ",")
	return slices.DeleteFunc(found, func(f capture.Finding) bool {
		entry, _, unmatched := strings.Cut(f.Text, " in "+key+" matches no column")
		return unmatched && slices.ContainsFunc(kept, func(k string) bool { return strings.TrimSpace(k) == entry })
	})
}
