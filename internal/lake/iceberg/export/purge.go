package export

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"path"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/iceberg/catalog"
	"sluice.io/sluice/internal/lake/iceberg/foreign"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/sys/guard"
)

// This file deletes the copies that an entry no longer uses: by sweeps in the course of time, and at once for an erasure.

// maxRetired limits the removed snapshots that wait for a sweep.
const maxRetired = 2 * maxPublished

// RemainsError means that copies of erased rows may remain, which Sluice cannot delete.
type RemainsError struct {
	Location string
	Cause    error
}

// Error implements error.
func (e *RemainsError) Error() string {
	return fmt.Sprintf("copies may remain in %s: %v", e.Location, e.Cause)
}

// Unwrap returns the cause.
func (e *RemainsError) Unwrap() error { return e.Cause }

// retire notes a snapshot that is being removed, so that its files are found without a listing.
func (a *attempt) retire(id int64) {
	if s := a.base.snapshot(id); a.copies != nil && s != nil && len(a.copies.retired) < maxRetired {
		a.copies.retired[s.ManifestList] = true
	}
}

// sweepCopies deletes the files that have been unused since an earlier sweep, so that running queries can finish. Of other writers' files,
// it deletes only those of snapshots that Sluice has removed, since the rest may be about to be committed.
func (a *attempt) sweepCopies(ctx context.Context) error {
	c := a.copies
	stored, err := c.list(ctx)
	if err != nil && !errors.Is(err, objstore.ErrPermission) {
		return err
	}

	maps.DeleteFunc(stored, func(key string, _ bool) bool {
		_, isOwn := c.generationOf(key)
		return !isOwn
	})
	if err := c.noteCandidates(ctx, stored); err != nil {
		return err
	}

	// A file that leaves the history never returns. So if it is not newer than Sluice's oldest snapshot, the later ones need not be read.
	horizon := int64(math.MaxInt64)
	var deciding []snapshot
	for _, s := range a.base.Snapshots {
		generation, isOwn := c.generationOf(s.ManifestList)
		if isOwn {
			horizon = min(horizon, generation)
		}
		if !isOwn || generation == horizon || s.ID == a.base.SnapshotID {
			deciding = append(deciding, s)
		}
	}

	used, err := c.usedBy(ctx, deciding)
	if err != nil {
		clear(c.unusedSince) // The times of files that are in use must not count later.
		return err
	}

	present, _ := a.base.lastCopied()
	maps.DeleteFunc(c.unusedSince, func(key string, _ time.Time) bool {
		generation, isOwn := c.generationOf(key)
		return used[key] || (isOwn && (generation > horizon || generation >= present))
	})

	err = c.deleteUnused(ctx, keepAtLeast)
	if errors.Is(err, objstore.ErrPermission) { // They are left to the platform.
		clear(c.unusedSince)
		return nil
	}
	return err
}

// noteCandidates adds some keys and the files of removed snapshots to unusedSince, from which the caller removes those in use. stored has
// at least all of Sluice's files, or is nil if listing is refused.
func (c *copies) noteCandidates(ctx context.Context, stored map[string]bool) error {
	urls := fileSet{}
	for list := range c.retired {
		key, _ := c.keyOf(list)
		if _, isOwn := c.generationOf(key); isOwn && stored[key] {
			continue
		}
		if err := foreign.AddFiles(ctx, urls, list, c.read); err != nil && !isLost(err) {
			return err
		}
	}

	clear(c.retired)

	for key := range stored {
		urls[c.url(key)] = true
	}

	for url := range urls {
		if key, isInside := c.keyOf(url); isInside {
			c.unusedSince[key] = cmp.Or(c.unusedSince[key], time.Now())
		} else if !strings.HasSuffix(url, "/") { // Some engines mark directories with empty objects.
			c.outside = url
		}
	}

	return nil
}

// usedBy returns the keys of all files of some snapshots.
func (c *copies) usedBy(ctx context.Context, snapshots []snapshot) (map[string]bool, error) {
	urls := fileSet{}
	for _, s := range snapshots {
		if err := foreign.AddFiles(ctx, urls, s.ManifestList, c.read); err != nil {
			return nil, fmt.Errorf("read the snapshot %d in %s: %w", s.ID, c.root, err)
		}
	}

	keys := map[string]bool{}
	for url := range urls {
		if key, isInside := c.keyOf(url); isInside {
			keys[key] = true
		}
	}
	return keys, nil
}

func (c *copies) deleteUnused(ctx context.Context, minAge time.Duration) error {
	keys := slices.DeleteFunc(sortedURLs(c.unusedSince), func(key string) bool { return time.Since(c.unusedSince[key]) < minAge })
	if err := guard.UntilError(ctx, parallelChecks, keys, c.Delete); err != nil {
		return err
	}

	for _, key := range keys {
		delete(c.unusedSince, key)
	}
	return nil
}

// Purge removes the snapshots from before the version first of a Delta table from an entry with copies, and deletes all files that the
// others do not use. Unless the entry is empty, Publish must have just brought it up to that version. Neither Publish nor the table's
// Backlog may be running. The error is a *RemainsError if another call would not help.
func Purge(ctx context.Context, to Destination, p *Publication, first int64) error {
	to.Root = strings.TrimSuffix(to.Root, "/")
	a := &attempt{Publication: p, to: to}
	if err := a.load(ctx); err != nil {
		return err
	}

	if !a.hasCopies() || !a.isMarked() {
		if p.CopiesAt == "" {
			return nil
		}
		return &RemainsError{p.CopiesAt, fmt.Errorf("the entry %s was dropped or replaced", p.Name)}
	}

	switch err := a.openCopies(ctx); {
	case errors.Is(err, catalog.ErrUnsupported) && p.CopiesAt == "" && a.base.LastSequence == 0: // Nothing was ever copied.
		return nil
	case errors.Is(err, catalog.ErrUnsupported):
		return &RemainsError{a.base.root(), err}
	case err != nil:
		return err
	}

	kept, err := a.removeSnapshotsBefore(ctx, first)
	if catalog.RefusesUpdate(err) {
		return &RemainsError{a.base.root(), fmt.Errorf("%w: %w", ErrSnapshotsKept, err)}
	}
	if err != nil {
		return err
	}

	c := a.copies
	err = a.purgeFiles(ctx, kept)
	c.hasFailed = err != nil
	return err
}

// removeSnapshotsBefore commits the removal of the snapshots that may have files from before a version, and returns the others.
func (a *attempt) removeSnapshotsBefore(ctx context.Context, first int64) (kept []snapshot, _ error) {
	current := a.base.current()
	if current != nil && (current.ID != a.shown.snapshotID || a.shown.version < first) {
		return nil, fmt.Errorf("%s does not show version %d of %s yet", a.Name, first, a.Path)
	}
	if !a.to.Leads() {
		return nil, ErrNotLeader
	}

	// The last publication has the files of the version that is shown, even if its own version is older.
	sequence, _ := a.base.lastCopied()
	ancestor := a.base.SnapshotID
	for _, s := range slices.Backward(a.base.Snapshots) {
		isClean := s.ID == a.base.SnapshotID || s.Sequence >= sequence || (s.published() && s.oldestVersion() >= first)
		if s.ID == ancestor && isClean {
			kept = append(kept, s)
			ancestor = s.ParentID
		} else {
			a.removeSnapshot(s.ID)
		}
	}

	if len(a.updates) == 0 {
		return kept, nil
	}
	return kept, a.to.Catalog.Commit(ctx, a.change())
}

// purgeFiles deletes all files with values of rows, except those of some snapshots.
func (a *attempt) purgeFiles(ctx context.Context, kept []snapshot) error {
	c := a.copies
	stored, refusal := c.list(ctx)
	if refusal != nil && !errors.Is(refusal, objstore.ErrPermission) {
		return refusal
	}

	used, err := c.usedBy(ctx, kept)
	if err != nil {
		return err
	}
	if err := a.addAwaitedCopies(ctx, used); err != nil {
		return err
	}

	isShared, err := a.sharesLocation(ctx)
	if err != nil {
		return err
	}

	// The listing may have the files of a commit that is newer than the snapshots.
	sequence := a.base.LastSequence
	if err := a.load(ctx); err != nil {
		return err
	}
	if a.copies == nil || a.base.LastSequence != sequence {
		return fmt.Errorf("%s was changed while its unused files were being listed", a.Name)
	}

	others := maps.Clone(stored)
	maps.DeleteFunc(stored, func(key string, _ bool) bool {
		_, isOwn := c.generationOf(key)
		return !isOwn && (isShared || !a.mayPurge(key))
	})

	if err := c.noteCandidates(ctx, stored); err != nil {
		return err
	}
	maps.DeleteFunc(c.unusedSince, func(key string, _ time.Time) bool { return used[key] })
	maps.DeleteFunc(others, func(key string, _ bool) bool {
		return used[key] || !c.unusedSince[key].IsZero() || path.Ext(key) != ".parquet"
	})

	clear(c.transfers)
	err = c.deleteUnused(ctx, 0)
	switch dataPath := a.base.Properties[catalog.DataPathProperty]; {
	case errors.Is(err, objstore.ErrPermission):
		return &RemainsError{c.root, fmt.Errorf("the storage does not allow deleting: %w", err)}
	case err != nil:
		return err
	case refusal != nil:
		return &RemainsError{c.root, fmt.Errorf("the storage does not allow listing: %w", refusal)}
	case dataPath != "" && !isWithin(dataPath, c.root):
		return &RemainsError{dataPath, errWrittenElsewhere}
	case c.outside != "":
		directory, _ := path.Split(c.outside)
		return &RemainsError{withoutPartitions(directory), errWrittenElsewhere}
	case len(others) > 0:
		return &RemainsError{c.root, errors.New("it has Parquet files that may belong to another table, so Sluice does not delete them")}
	}

	return nil
}

// sharesLocation reports whether the oldest metadata in the location is that of another table. Some catalogs derive locations from names,
// so a table that was renamed to make way for Sluice's still has its files there.
func (a *attempt) sharesLocation(ctx context.Context) (bool, error) {
	var oldest objstore.Info
	for info, err := range a.copies.List(ctx, "metadata/", "") {
		if errors.Is(err, objstore.ErrPermission) { // Without a listing, only the files of the entry's snapshots are deleted.
			return false, nil
		}
		if err != nil {
			return false, err
		}
		if strings.HasSuffix(info.Key, ".metadata.json") && (oldest.Key == "" || info.ModTime.Before(oldest.ModTime)) {
			oldest = info
		}
	}

	if oldest.Key == "" {
		return false, nil
	}

	text, err := a.copies.Get(ctx, oldest.Key)
	if err != nil {
		return false, err
	}

	var first remote
	_ = json.Unmarshal(text, &first) // Compressed metadata proves nothing.
	return first.UUID != "" && first.UUID != a.base.UUID, nil
}

var errWrittenElsewhere = errors.New("the table has had files there, and Sluice deletes nothing outside of its location")

// withoutPartitions shortens the URL of a directory so that it has no values of rows.
func withoutPartitions(directory string) string {
	directory, _, _ = strings.Cut(directory, "=")
	directory, _ = path.Split(directory)
	return directory
}

// mayPurge reports whether an object is one that only snapshots refer to. The catalog's own files are not, nor those of a table below.
func (a *attempt) mayPurge(key string) bool {
	if strings.HasPrefix(key, "data/") {
		return true
	}
	if !strings.HasPrefix(key, "metadata/") {
		return false
	}

	switch path.Ext(key) {
	case ".avro":
		return true
	case ".stats", ".puffin", ".parquet": // The metadata names the statistics that are in use.
		return !bytes.Contains(a.entry.Metadata, []byte(path.Base(key)))
	}
	return false
}

// addAwaitedCopies adds the keys that the table's present files get in the next publication, so that an interrupted copy can resume.
func (a *attempt) addAwaitedCopies(ctx context.Context, keys map[string]bool) error {
	newest, err := a.newestSnapshot(ctx)
	if errors.Is(err, delta.ErrNotTable) {
		return nil
	}
	if err != nil {
		return err
	}

	names := a.newCopyNames()
	for f := range newest.Files() {
		keys[names.keyOf(copyName(f))] = true
	}
	return nil
}
