package sql

import "sluice.io/sluice/internal/sql/vec"

const (
	groupCacheBytes = 8 << 20
	// minRowsPerKey is how often the keys of a groupCache must recur for it to save time.
	minRowsPerKey = 4
)

// groupCache remembers the groups of recent keys during one step. Comparing columns is much faster than encoding the key of each row, and
// searching an index for it.
type groupCache struct {
	keys   *vec.Groups
	groups []int32 // by the number that keys has given
	rows   int
}

// groupsOf returns the groups of n rows. It calls find for the rows whose keys it does not know.
func (c *groupCache) groupsOf(keys []*vec.Vec, n int, find func(row int) int32) []int32 {
	isFull := c.keys != nil && c.keys.Bytes() > groupCacheBytes
	if isFull && c.rows < minRowsPerKey*len(c.groups) {
		groups := make([]int32, n)
		for row := range groups {
			groups[row] = find(row)
		}
		return groups
	}

	if c.keys == nil || isFull {
		*c = groupCache{keys: vec.NewGroups(keys)}
	}
	c.rows += n

	groups := c.keys.Of(keys, n)
	for row, number := range groups {
		if int(number) == len(c.groups) {
			c.groups = append(c.groups, find(row))
		}
		groups[row] = c.groups[number]
	}
	return groups
}
