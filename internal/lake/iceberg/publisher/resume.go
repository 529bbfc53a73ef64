package publisher

import (
	"cmp"
	"context"
	"encoding/json"
	"time"

	"sluice.io/sluice/internal/lake/iceberg/catalog"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/sys/guard"
)

const (
	// A lake with fewer written tables than minResumed is listed within seconds.
	minResumed    = 32
	resumeTimeout = 30 * time.Second
)

// resume lets a new worker begin with the tables that already have entries, while it lists a large lake. It reports whether there are any.
// The others must wait, since only the listing shows which table gets a contested name, and which tables belong to a state.
func (w *worker) resume(ctx context.Context) bool {
	if w.Written == nil || w.outage.failures > 0 {
		return false
	}
	paths := w.Written(w.destination.Lake)
	if len(paths) < minResumed {
		return false
	}

	names := w.namesWithEntries(ctx, paths)
	if len(names) == 0 {
		return false
	}

	w.names = names
	w.isResuming = true
	w.route()
	w.listBeside(ctx)
	return true
}

// namesWithEntries returns the names of those tables that are certain to have an entry, by path. Publishing the others reports the errors.
func (w *worker) namesWithEntries(ctx context.Context, paths []string) map[string]lakeformat.CatalogName {
	ctx, cancel := context.WithTimeout(ctx, resumeTimeout)
	defer cancel()
	if w.open(ctx) != nil {
		return nil
	}

	targetOf := w.Router()
	hasEntry := make([]bool, len(paths))
	g, ctx := guard.WithContext(ctx)
	g.SetLimit(parallelGroups)

	for i, path := range paths {
		if t := targetOf(w.destination.Lake, path, lakeformat.CatalogNameOf(path)); t.Destination == w.destination && !t.InStates {
			g.Go(func() error {
				hasEntry[i] = w.shows(ctx, t.Name, path)
				return nil
			})
		}
	}

	if g.Wait() != nil {
		return nil
	}

	names := map[string]lakeformat.CatalogName{}
	for i, path := range paths {
		if hasEntry[i] {
			names[path] = lakeformat.CatalogNameOf(path)
		}
	}
	return names
}

// shows reports whether an entry can be loaded, and is marked as that of the table at a path.
func (w *worker) shows(ctx context.Context, name catalog.Identifier, path string) bool {
	entry, err := w.to.Catalog.Load(ctx, name)
	if err != nil {
		return false
	}

	var m struct{ Properties map[string]string }
	if entry == nil || json.Unmarshal(entry.Metadata, &m) != nil {
		return false
	}
	return cmp.Or(m.Properties[catalog.CopyProperty], m.Properties[catalog.LocationProperty]) == w.to.Root+"/"+path
}
