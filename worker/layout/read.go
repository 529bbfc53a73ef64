package layout

import (
	"context"
	"maps"
	"slices"
	"sync"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/worker/silver/lifecycle"
)

// TablesAtOnce limits the tables that are read or changed at the same time, and so the memory of their snapshots (D9).
const TablesAtOnce = 16

// Read reads some tables side by side, and passes each to visit, which gets nil for one that is absent. It returns the errors of
// the tables that could not be read or visited, by path.
func Read(ctx context.Context, lake objstore.Bucket, paths []string, visit func(string, *delta.Snapshot) error) map[string]error {
	errs := guard.Each(paths, TablesAtOnce, func(path string) error {
		table, err := In(ctx, lake)(path)
		if err != nil {
			return err
		}
		return visit(path, table)
	})

	unread := map[string]error{}
	for i, err := range errs {
		if err != nil {
			unread[paths[i]] = err
		}
	}
	return unread
}

// ReadAll is like Read, but fails if a table is unread. It visits one table at a time, and passes nil for a damaged one too.
func ReadAll(ctx context.Context, lake objstore.Bucket, paths []string, visit func(string, *delta.Snapshot)) error {
	var mu sync.Mutex
	unread := Read(ctx, lake, paths, func(path string, table *delta.Snapshot) error {
		mu.Lock()
		defer mu.Unlock()
		visit(path, table)
		return nil
	})

	for _, path := range slices.Sorted(maps.Keys(unread)) {
		if !lifecycle.IsDamage(unread[path]) {
			return unread[path]
		}
		visit(path, nil)
	}
	return nil
}
