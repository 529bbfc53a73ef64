package publisher

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
)

const (
	// A table stays open for keepOpen after its last use. minOpen tables may be open whatever their size.
	keepOpen = maxWait + 10*time.Minute
	minOpen  = 64
	// These are estimates of the memory that an open table takes.
	tableBytes, fileBytes, tombstoneBytes = 64 << 10, 1 << 10, 256
)

// openTables keeps Delta tables open between their publications, since opening one takes a listing and up to a hundred reads. It is safe
// for concurrent use, and the zero value is empty.
type openTables struct {
	mu     sync.Mutex
	byPath map[string]openTable
}

type openTable struct {
	*delta.Table
	usedAt time.Time
	bytes  int64
}

// get returns the table at a path, or an error that wraps delta.ErrNotTable.
func (o *openTables) get(ctx context.Context, lake objstore.Bucket, path string) (t *delta.Table, err error) {
	o.mu.Lock()
	t = o.byPath[path].Table
	o.mu.Unlock()

	if t != nil && !t.Replaced() {
		t.Doubt()
	} else if t, err = delta.Open(ctx, lake, path); err != nil {
		return nil, err
	}

	bytes := tableBytes
	if s := t.Cached(); s != nil {
		bytes += s.NumFiles()*fileBytes + s.NumTombstones()*tombstoneBytes
	}

	o.mu.Lock()
	defer o.mu.Unlock()
	if o.byPath == nil {
		o.byPath = map[string]openTable{}
	}
	o.byPath[path] = openTable{t, time.Now(), int64(bytes)}
	return t, nil
}

// prune closes idle tables, and then the largest ones until the rest fit a limit. Tables are published in turn, so closing the least
// recently used one would always close the next that is needed.
func (o *openTables) prune(limit int64) {
	o.mu.Lock()
	defer o.mu.Unlock()

	maps.DeleteFunc(o.byPath, func(_ string, t openTable) bool { return time.Since(t.usedAt) > keepOpen })
	var total int64
	for i, t := range slices.SortedFunc(maps.Values(o.byPath), func(a, b openTable) int { return cmp.Compare(a.bytes, b.bytes) }) {
		total += t.bytes
		if total > limit && i >= minOpen {
			delete(o.byPath, t.Path())
		}
	}
}
