package sinktask

import (
	"context"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/worker/silver/index/indexcache"
)

// These methods show what a Runner has in memory. The tests of package worker use them, since they need a whole runtime.

// ColdVersions returns the number of bronze versions that were read from files rather than from memory.
func (r *Runner) ColdVersions() int64 { return r.Statistics.Cold.Load() }

// WantsHot reports whether some table task takes changes from memory.
func (r *Runner) WantsHot() bool {
	r.ChangeCaches.mu.Lock()
	defer r.ChangeCaches.mu.Unlock()
	for _, f := range r.ChangeCaches.byKey {
		if f.Wanted() {
			return true
		}
	}
	return false
}

// CountHot returns the number of changes in the change caches that match.
func (r *Runner) CountHot(match func(*connectors.Change) bool) (n int) {
	r.ChangeCaches.mu.Lock()
	defer r.ChangeCaches.mu.Unlock()

	for _, f := range r.ChangeCaches.byKey {
		f.mu.Lock()
		for _, v := range f.versions {
			for _, p := range v.Packs {
				for _, c := range p.All() {
					if match(c) {
						n++
					}
				}
			}
		}
		f.mu.Unlock()
	}

	return n
}

// IndexIsBusy reports whether a background job has a key index of a task.
func (r *Runner) IndexIsBusy(id cluster.TaskID) bool { return r.Indexes.isBusy(id) }

// BorrowIndex takes the key index of a table as a background job does, until giveBack is called. It returns nil if a run has the index.
func (r *Runner) BorrowIndex(ctx context.Context, id cluster.TaskID, lake, path string) (_ *indexcache.Index, giveBack func(), _ error) {
	x, err := r.Indexes.Take(ctx, IndexKey{id, lake, path}, false, func() {})
	if x == nil {
		return nil, nil, err
	}
	return x.Index, func() { r.Indexes.Give(x) }, nil
}
