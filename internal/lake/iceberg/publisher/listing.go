package publisher

import (
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
)

// discover names a new table without listing the lake, if that is possible, and reports whether it has done so.
func (w *worker) discover(changed string) bool {
	if w.isResuming {
		w.unnamed[changed] = true
		return false
	}
	if lakeformat.IsOffsets(changed) { // It may be older than the table in whose directory it is.
		return false
	}

	for dir := changed; dir != "." && dir != "/"; dir = path.Dir(dir) {
		if _, known := w.names[dir]; known || dir+"/" == lakeformat.Own { // A table in another one's directory is a rebuild or a preview.
			return false
		}
	}

	name := lakeformat.CatalogNameOf(changed)
	for _, taken := range w.names {
		if taken == name {
			w.doubted = true
			return false
		}
	}
	w.names[changed] = name
	return true
}

func (w *worker) listingDue() bool {
	age := time.Since(w.listedAt)
	return !w.isListing && (age >= listEvery || (w.doubted && age >= listAfterDoubt))
}

// listNow opens the lake and lists it, and reports whether that has succeeded.
func (w *worker) listNow(ctx context.Context) bool {
	found, err := w.findTables(ctx)
	if ctx.Err() != nil {
		return false
	}
	if err != nil {
		w.noteOutage(err)
		return false
	}

	w.noteOutage(nil)
	w.addNames(found)
	return true
}

// listBeside lists the open lake while its known tables are published, since that takes a minute if there are hundreds.
func (w *worker) listBeside(ctx context.Context) {
	w.isListing = true
	w.doubted = false

	var found map[lakeformat.CatalogName]string
	find := func() (err error) {
		found, err = w.findTables(ctx)
		return err
	}

	w.beside(find, func(err error) {
		w.isListing = false
		if err != nil {
			w.doubted = true
			w.listedAt = time.Now()
			w.Log.Warn("the catalog may lack new tables; trying again", "error", err)
			return
		}
		w.addNames(found)
	})
}

// findTables opens the lake unless it is open, and returns the paths of its tables.
func (w *worker) findTables(ctx context.Context) (map[lakeformat.CatalogName]string, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	if err := w.open(ctx); err != nil {
		return nil, err
	}
	paths, err := delta.FindOutermost(ctx, w.to.Lake)
	if err != nil {
		return nil, fmt.Errorf("find the tables of %s: %w", w.to.Lake.URL(), err)
	}

	return lakeformat.AssignCatalogNames(paths, func(path string) (int64, error) {
		t, err := w.to.Open(ctx, path)
		if err != nil {
			return 0, err
		}
		return t.Cached().Metadata.CreatedTime, nil
	})
}

// addNames takes the result of a listing. A table that is gone keeps its name until its entry has been emptied.
func (w *worker) addNames(found map[lakeformat.CatalogName]string) {
	if w.names == nil {
		w.names = map[string]lakeformat.CatalogName{}
	}
	for name, path := range found {
		w.names[path] = name
	}

	w.isResuming = false
	for _, path := range slices.Sorted(maps.Keys(w.unnamed)) { // The listing may have passed a table before it was created.
		w.discover(path)
	}
	clear(w.unnamed)

	w.listedAt = time.Now()
	w.route()
}
