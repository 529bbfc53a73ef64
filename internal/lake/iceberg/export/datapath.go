package export

import (
	"context"
	"slices"
	"time"

	"sluice.io/sluice/internal/lake/iceberg/catalog"
	"sluice.io/sluice/internal/lakeformat"
)

// retryDataPath is how often a catalog is asked again whether it vends credentials, or accepts a data path that it has refused. Its
// administrator may have changed that.
const retryDataPath = 15 * time.Minute

// setDataPath points the entry's data path to the Delta table if it needs one, and otherwise removes it. That is a commit of its own,
// because some catalogs refuse it, and the table must be published all the same.
//
// The entry is the table in the catalog, and its data path is the property write.data.path. A catalog that vends credentials gives engines
// temporary access to the directories that an entry names.
func (a *attempt) setDataPath(ctx context.Context) error {
	updates, err := a.dataPathUpdates(ctx)
	if err != nil {
		return err
	}
	if len(updates) == 0 {
		a.DataPathErr = nil
		return nil
	}
	if a.DataPathErr != nil && time.Since(a.dataPathRefusedAt) < retryDataPath {
		return nil
	}

	err = a.commitAlone(ctx, updates...)
	if catalog.RefusesProperty(err) {
		a.DataPathErr = err
		a.dataPathRefusedAt = time.Now()
		return nil
	}

	a.DataPathErr = nil
	return err
}

// dataPathUpdates returns the updates that the entry's data path needs, which are usually none.
func (a *attempt) dataPathUpdates(ctx context.Context) ([]object, error) {
	if a.hasCopies() {
		return nil, nil
	}

	directory := a.to.Root + "/" + a.Path
	// a.base is the entry's present metadata. The entry is ours if it names this Delta table, or is about to be taken over from the Iceberg
	// sink (silver.continue).
	isOurs := a.base.Properties[catalog.LocationProperty] == directory || a.takesOver()
	if !isOurs || a.base.Location == "" { // An entry that has lost its metadata first needs a location.
		return nil, nil
	}

	isNeeded, err := a.needsDataPath(ctx)
	if err != nil {
		return nil, err
	}

	switch {
	case !isNeeded:
		return a.base.removalOf(catalog.DataPathProperty), nil
	case a.base.Properties[catalog.DataPathProperty] != directory:
		return []object{settingOf(object{catalog.DataPathProperty: directory})}, nil
	}
	return nil, nil
}

// needsDataPath reports whether the entry's data path must be the Delta table. That is a risk, because Presto's remove_orphan_files would
// delete the Delta log there. But without it, vended credentials do not cover the files, and other engines write their copies of rows in
// the entry's location, where an erasure finds them only if Sluice has chosen it.
func (a *attempt) needsDataPath(ctx context.Context) (bool, error) {
	// This asks whether an erasure would recognize a file that another engine writes in the entry's location.
	if !lakeformat.IsForeignCopy(a.keyOf(a.base.Location)+"/data/", a.Path) {
		return true, nil
	}
	if time.Since(a.vendingAskedAt) < retryDataPath {
		return a.mayVend, nil
	}

	mayVend, err := a.to.Catalog.MayVend(ctx, a.Name)
	if err != nil {
		return false, err
	}
	a.mayVend = mayVend
	a.vendingAskedAt = time.Now()
	return mayVend, nil
}

// settingOf returns the update that sets some properties.
func settingOf(properties object) object {
	return object{"action": "set-properties", "updates": properties}
}

// removalOf returns the update that removes some properties, or none if the entry has none of them.
func (r *remote) removalOf(names ...string) []object {
	names = slices.DeleteFunc(names, func(name string) bool { return r.Properties[name] == "" })
	if len(names) == 0 {
		return nil
	}
	return []object{{"action": "remove-properties", "removals": names}}
}

// commitAlone commits some updates by themselves, and loads the entry again.
func (a *attempt) commitAlone(ctx context.Context, updates ...object) error {
	err := a.to.Catalog.Commit(ctx, catalog.Change{
		Name:         a.Name,
		Base:         a.entry,
		Requirements: []object{{"type": "assert-table-uuid", "uuid": a.base.UUID}},
		Updates:      updates,
	})
	if err != nil {
		return err
	}
	return a.load(ctx)
}
