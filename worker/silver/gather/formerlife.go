package gather

import (
	"slices"

	"sluice.io/sluice/connectors"
)

// HasKeyAmong reports whether the key of a change is one of some entries of silver.keys.former.
func HasKeyAmong(c *connectors.Change, entries []string) bool {
	return slices.ContainsFunc(entries, func(entry string) bool { return isKeyOfRow(entry, c.Key) })
}
