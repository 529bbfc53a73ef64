package silver

import (
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/silver/table/progress"
)

// Merged returns the last version of a bronze table that is merged into s, or -1.
func Merged(s *delta.Snapshot, connector, bronze string) int64 {
	return progress.Of(s, connector).At(bronze)
}

// Follows reports whether what Merged returns for a bronze table is about the one with an id, and not an earlier one at its path.
func Follows(s *delta.Snapshot, bronze, id string) bool {
	return progress.Of(s, "").Follows(bronze, id)
}
