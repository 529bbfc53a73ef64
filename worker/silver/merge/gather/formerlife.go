package gather

import (
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lakeformat"
)

// HasKeyAmong reports whether the key of a change is one of some entries of silver.keys.former.
func HasKeyAmong(c *connectors.Change, entries []string) bool {
	return slices.ContainsFunc(entries, func(entry string) bool { return isKeyOfRow(entry, c.Key) })
}

// KeyEntry returns the entry of silver.keys.former for the key of an event.
func KeyEntry(key connectors.Row) string {
	if key.IsZero() {
		return config.NoKey
	}

	names := slices.DeleteFunc(slices.Sorted(slices.Values(key.Shape.Names)), func(name string) bool { return name == lakeformat.ColShard })
	return strings.Clone(strings.Join(names, "+"))
}
