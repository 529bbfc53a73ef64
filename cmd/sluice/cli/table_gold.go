package cli

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/gold"
)

// verifyGold compares a gold table with its query. ours is false if the table is not a gold table.
func (a *app) verifyGold(ctx context.Context, s *delta.Snapshot) (ours bool, err error) {
	v, err := gold.Verify(ctx, s)
	if errors.Is(err, gold.ErrNoGold) {
		return false, nil
	}
	if err != nil {
		return true, err
	}

	if a.output == "json" {
		if err := a.json(v); err != nil {
			return true, err
		}
	} else {
		for _, path := range slices.Sorted(maps.Keys(v.Sources)) {
			fmt.Fprintf(a.Out, "%s: version %d\n", path, v.Sources[path])
		}
		fmt.Fprintf(a.Out, "the query returns %s rows: %s missing, %s extra\n", countText(v.Rows), countText(v.Missing),
			countText(v.Extra))
	}

	if v.Missing+v.Extra > 0 {
		return true, foundError{errors.New("the table differs from the result of its query")}
	}
	return true, nil
}
