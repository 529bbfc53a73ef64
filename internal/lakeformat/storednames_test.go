package lakeformat

import (
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

// Tables have this mark and such values, so they must not change.
func TestStoredTimeOfDay(t *testing.T) {
	expect.Equal(t, ColumnTimeOfDay, "sluice.time-of-day")
	expect.Equal(t, FormatTimeOfDay(3_723_500_000), "01:02:03.5")
}
