package apitypes

import (
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestAnAccountExplainsTheRowsOfBothTables(t *testing.T) {
	t.Parallel()

	a := RebuildAccount{
		Copied:       1,
		FromBronze:   2,
		Filtered:     4,
		RepeatedKey:  8,
		Expired:      16,
		OnlyInBronze: 32,
		NewRetention: 64,
		MissingFiles: 128,
	}
	a.Added = 10

	for totals, want := range map[[2]int64]bool{{255, 13}: true, {255, 12}: false, {255, 14}: false, {254, 13}: false, {256, 13}: false} {
		a.Before, a.After = totals[0], totals[1]
		expect.Equal(t, a.AddsUp(), want, totals)
	}
}

func TestAStoredReceiptNamesTheFateOfAllRows(t *testing.T) {
	t.Parallel()

	const stored = `{"rows":{"copied":1,"from_bronze":2,"filtered":3,"repeated_key":4,"expired":5,"only_in_bronze":6,"new_retention":7,` +
		`"missing_files":8,"added":9}}`

	expect.Prints(t, RebuildReceiptIn(map[string]string{"sluice.rebuild1.receipt": stored}).Rows,
		"1 copied; 2 replaced from bronze; 3 left out by silver.filter; 4 left out for a repeated key; 5 already expired under the old "+
			"retention; 6 left out by a setting such as a filter, or as dead letters, but still in bronze; "+
			"7 dropped by the new retention; 8 lost with "+
			"missing files; 9 added from new records or dead letters")
	expect.Prints(t, RebuildAccount{}, "0 copied")
	expect.Equal(t, RebuildReceiptIn(nil), nil)
}
