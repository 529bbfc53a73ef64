package class

import (
	"context"
	"maps"
	"sync"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
)

const (
	// reuseFor is how long after its opening a table is reused. Opening it again reveals damage in the older part of its log, and is cheaper
	// than catching up with a busy table after a long pause.
	reuseFor = time.Minute
	// maxRecentWeight limits the memory of all tables together. A table weighs as much as its files and tombstones, plus baseWeight.
	maxRecentWeight = 1 << 15
	baseWeight      = 128
)

// RecentTables keeps the tables that a node has just read outside of its tasks, so that the next question about one of them costs only
// its new commits. The zero value is ready to use, and a nil pointer keeps nothing. It is safe for concurrent use.
type RecentTables struct {
	mu     sync.Mutex
	tables map[tableKey]recentTable
}

type tableKey struct {
	lake objstore.Bucket
	path string
}

type recentTable struct {
	*delta.Table
	expires time.Time
}

// Open is like delta.Open. It always asks the store for the newest version, and notices if the table was deleted or replaced.
func (r *RecentTables) Open(ctx context.Context, lake objstore.Bucket, path string) (*delta.Table, error) {
	if r == nil {
		return delta.Open(ctx, lake, path)
	}

	key := tableKey{lake, path}
	if known := r.find(key); known != nil {
		_, err := known.Confirm(ctx)
		if err == nil {
			return known, nil
		}
		if ctx.Err() != nil { // the next caller continues from the commits that were read
			return nil, err
		}
		r.forget(key)
	}

	table, err := delta.Open(ctx, lake, path)
	if err != nil {
		return nil, err
	}
	r.keep(key, table)
	return table, nil
}

// Has reports whether a table is kept.
func (r *RecentTables) Has(lake objstore.Bucket, path string) bool {
	return r != nil && r.find(tableKey{lake, path}) != nil
}

// find returns a table, or nil. It also forgets all tables that have expired.
func (r *RecentTables) find(key tableKey) *delta.Table {
	r.mu.Lock()
	defer r.mu.Unlock()

	now := time.Now()
	maps.DeleteFunc(r.tables, func(_ tableKey, t recentTable) bool { return now.After(t.expires) })
	return r.tables[key].Table
}

func (r *RecentTables) forget(key tableKey) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.tables, key)
}

// keep adds a table if there is room for it. It evicts no other, since a list of too many tables would then find none of them again.
func (r *RecentTables) keep(key tableKey, table *delta.Table) {
	r.mu.Lock()
	defer r.mu.Unlock()

	total := weightOf(table)
	for _, other := range r.tables {
		total += weightOf(other.Table)
	}
	if total > maxRecentWeight {
		return
	}

	if r.tables == nil {
		r.tables = map[tableKey]recentTable{}
	}
	r.tables[key] = recentTable{table, time.Now().Add(reuseFor)}
}

func weightOf(table *delta.Table) int {
	s := table.Cached()
	return baseWeight + s.NumFiles() + s.NumTombstones()
}
