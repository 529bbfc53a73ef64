package publisher

import (
	"context"
	"maps"
	"math/rand/v2"
	"path"
	"strings"
	"sync"
	"time"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/middleware"
	"sluice.io/sluice/internal/lakeformat"
)

// Change names a table that has changed, or the directory of a sink that has written a state.
type Change struct {
	// Lake is the URL of the bucket.
	Lake string `json:"lake"`
	Path string `json:"path"`
}

// Cursor is a place in the Journal of one process.
type Cursor struct {
	Journal uint64 `json:"journal,string"`
	Number  uint64 `json:"number"`
}

// Report is a part of a Journal.
type Report struct {
	Changes []Change `json:"changes,omitempty"`
	// Incomplete reports whether other tables may have changed as well.
	Incomplete bool   `json:"incomplete,omitempty"`
	Next       Cursor `json:"next"`
}

// keepChanges is how long a Journal remembers a change at least.
const keepChanges = 10 * time.Minute

// Journal records which tables a node has changed, so that the leader need not poll the lake. It is safe for concurrent use.
type Journal struct {
	mu      sync.Mutex
	last    Cursor
	changes map[Change]uint64 // the number of the last change of each
	// The changes up to forgotten were removed at prunedAt. Those up to old are removed the next time.
	forgotten, old uint64
	prunedAt       time.Time
}

// NewJournal returns an empty Journal.
func NewJournal() *Journal {
	return &Journal{last: Cursor{Journal: rand.Uint64()}, changes: map[Change]uint64{}, prunedAt: time.Now()}
}

// After returns the changes that follow a cursor, which may be that of an earlier process.
func (j *Journal) After(c Cursor) Report {
	j.mu.Lock()
	defer j.mu.Unlock()
	r := Report{Next: j.last, Incomplete: c.Journal != j.last.Journal || c.Number < j.forgotten}
	for change, number := range j.changes {
		if number > c.Number || r.Incomplete {
			r.Changes = append(r.Changes, change)
		}
	}
	return r
}

// note records that an object was written or deleted, if that matters to publications.
func (j *Journal) note(b objstore.Bucket, r middleware.Request) {
	changed, _, matters := r.InLog()
	switch {
	case matters:
	case r.Op == middleware.Delete:
		changed, _, matters = strings.Cut(r.Key, "/"+lakeformat.PublishedFolder)
	default:
		changed, matters = path.Dir(r.Key), strings.HasPrefix(r.Key, lakeformat.States)
	}

	if !matters {
		return
	}
	j.mu.Lock()
	defer j.mu.Unlock()

	if time.Since(j.prunedAt) > keepChanges {
		maps.DeleteFunc(j.changes, func(_ Change, number uint64) bool { return number <= j.old })
		j.forgotten = j.old
		j.old = j.last.Number
		j.prunedAt = time.Now()
	}
	j.last.Number++
	j.changes[Change{b.URL(), changed}] = j.last.Number
}

// Watch returns a bucket whose changes the Journal records. A write that has failed is recorded too, since its outcome may be unknown.
func (j *Journal) Watch(b objstore.Bucket) objstore.Bucket {
	return middleware.Wrap(b, middleware.PutIfAbsent|middleware.Delete,
		func(ctx context.Context, r middleware.Request, next func() error) error {
			if r.Op != middleware.Delete || ctx.Value(meterKey{}) == nil { // The publisher knows what it deletes itself.
				defer j.note(b, r)
			}
			return next()
		})
}
