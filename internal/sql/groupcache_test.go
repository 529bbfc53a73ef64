package sql

import (
	"testing"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/vec"
)

// The cache is emptied when it is full of keys that recur, and is bypassed if they do not.
func TestGroupsStayRightWhenTheCacheIsFull(t *testing.T) {
	t.Parallel()
	for _, rowsPerKey := range []int{1, minRowsPerKey + 2} {
		var cache groupCache
		keys := vec.New(schema.Of(schema.Long), batchRows)
		for first := 0; first < 200_000*rowsPerKey; first += batchRows {
			for row := range keys.Ints {
				keys.Ints[row] = int64((first + row) / rowsPerKey)
			}

			find := func(row int) int32 { return 7 * int32(keys.Ints[row]) }
			for row, group := range cache.groupsOf([]*vec.Vec{keys}, batchRows, find) {
				if group != find(row) {
					t.Fatalf("row %d is in group %d instead of %d", first+row, group, find(row))
				}
			}
		}
	}
}
