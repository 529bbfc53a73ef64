package rebuild

import (
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestAnAccountExplainsTheRowsOfBothTables(t *testing.T) {
	t.Parallel()

	a := Account{Copied: 1, FromBronze: 2, Filtered: 4, RepeatedKey: 8, Expired: 16, OnlyInBronze: 32, NewRetention: 64, MissingFiles: 128}
	a.Added = 10

	for totals, want := range map[[2]int64]bool{{255, 13}: true, {255, 12}: false, {255, 14}: false, {254, 13}: false, {256, 13}: false} {
		a.Before, a.After = totals[0], totals[1]
		expect.Equal(t, a.AddsUp(), want, totals)
	}
}
