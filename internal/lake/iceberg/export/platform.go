package export

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"sync"
	"time"

	"sluice.io/sluice/internal/lake/iceberg/avroread"
	"sluice.io/sluice/internal/lake/iceberg/foreign"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/sys/guard"
)

// The *platform* is whatever maintains the tables that a catalog stores. It compacts them, expires their snapshots, and removes unused
// files. This file finds out what it has left of an entry's copies.

const (
	// recheckAfter is how soon files are checked that were listed again. No requirement of a commit prevents their expiry at that moment.
	recheckAfter = time.Minute
	// parallelChecks is the number of files that are checked or deleted at once.
	parallelChecks = 16
)

// lastPublished returns the nearest snapshot of Sluice among the current one and its ancestors, or nil. isCompacted reports whether the
// last publication is followed by other snapshots, and all that remain of them are compactions.
func (r *remote) lastPublished() (last *snapshot, isCompacted bool) {
	sequence, _ := r.lastCopied()
	current := r.current()
	isCompacted = current != nil && !current.published()

	id := r.SnapshotID
	for _, s := range slices.Backward(r.Snapshots) {
		if s.ID != id {
			continue
		}
		if s.published() {
			return &s, isCompacted && s.Sequence == sequence
		}
		isCompacted = isCompacted && s.Sequence > sequence && s.Summary["operation"] == string(opReplace)
		id = s.ParentID
	}

	return nil, isCompacted
}

// advanceCopies is the part of advance for an entry with copies. A compaction stays until the table changes. The history then continues
// from Sluice's last snapshot.
func (a *attempt) advanceCopies(ctx context.Context, compatible bool, summary map[string]string) error {
	a.updates = append(a.updates, a.base.removalOf(lakeformat.EntryLocation)...) // This completes a handover.

	last, isCompacted := a.base.lastPublished()
	if isCompacted {
		a.foreign = false
	}

	schemaID := strconv.Itoa(a.exporter.metadata.SchemaID)
	content := digest(summary[lakeformat.EntryTable], summary[contentKey], summary[erasureKey], schemaID)
	_, copied := a.base.lastCopied()
	mayStay := isCompacted && compatible && content == copied
	if mayStay && a.shown.snapshotID == a.base.SnapshotID && !a.copies.isCheckDue { // An earlier attempt has checked its files.
		return a.leaveCompaction(ctx, last)
	}

	earlier, isWhole, err := a.findCopies(ctx, last)
	if err != nil {
		return err
	}
	if mayStay && isWhole {
		return a.leaveCompaction(ctx, last)
	}

	if !compatible || !last.isContinuedBy(summary) {
		earlier = nil
	}
	if err := a.follow(ctx, last, earlier, summary); err != nil {
		return err
	}
	if a.next.snapshotID != a.base.SnapshotID {
		a.updates = append(a.updates, settingOf(object{lakeformat.EntryCopied: fmt.Sprint(a.exporter.sequence(), " ", content)}))
	}

	a.undoesCompaction = isCompacted
	return nil
}

// planChecks records that the entry's files are as they should be, and decides when to check them again.
func (a *attempt) planChecks() {
	c := a.copies
	if c.isCheckDue {
		c.isCheckDue = false
		c.doubts = max(c.doubts-1, 0)
	}
	if a.undoesCompaction || a.foreign {
		c.doubts = 2
		a.sweepAt = time.Now().Add(recheckAfter)
	}
}

// leaveCompaction only expires the snapshots before Sluice's last one, which may be nil.
func (a *attempt) leaveCompaction(ctx context.Context, last *snapshot) error {
	a.next.snapshotID = a.base.SnapshotID
	if last == nil {
		return nil
	}

	i := slices.IndexFunc(a.base.Snapshots, func(s snapshot) bool { return s.ID == last.ID })
	return a.expire(ctx, a.base.Snapshots[:i+1], 0)
}

// findCopies tells the exporter which copies Sluice's last snapshot and the current one still have. It returns the inventory of the former,
// or nil if that has lost a file. isWhole reports whether the current snapshot is another writer's, and has lost none.
func (a *attempt) findCopies(ctx context.Context, last *snapshot) (earlier *inventory, isWhole bool, err error) {
	c, current := a.copies, a.base.current()
	if current == nil {
		return nil, false, nil
	}

	earlier, err = a.inventoryOf(ctx, last)
	if err != nil {
		return nil, false, err
	}
	ours, theirs := earlier.urls(), fileSet{}

	if !current.published() {
		err := foreign.AddFiles(ctx, theirs, current.ManifestList, c.read)
		if err != nil && !isLost(err) {
			return nil, false, err
		}
		isWhole = err == nil
	}

	all := maps.Clone(ours)
	maps.Copy(all, theirs)
	var lost []string
	if !current.published() || c.isCheckDue {
		lost, err = c.findLost(ctx, all, !current.published() || c.doubts > 0)
		if err != nil {
			return nil, false, err
		}
	}

	for _, url := range lost {
		delete(all, url)
		isWhole = isWhole && !theirs[url]
		if ours[url] {
			earlier = nil
		}
	}

	for url := range all {
		key, isInside := c.keyOf(url)
		if _, isOwn := c.generationOf(key); isInside && isOwn {
			a.exporter.copyNames.listed[path.Base(key)] = key
			a.exporter.copyNames.notePath(key)
		}
	}

	a.hasLostCopies = earlier == nil
	return earlier, isWhole, nil
}

// isLost reports whether an error means that a manifest will never be readable.
func isLost(err error) bool {
	return errors.Is(err, objstore.ErrNotFound) || errors.Is(err, errDamaged) || errors.Is(err, avroread.ErrDamaged)
}

// findLost returns those of some files in the location that are gone. Where listing is refused, it finds none unless askEach is set.
func (c *copies) findLost(ctx context.Context, urls fileSet, askEach bool) (lost []string, _ error) {
	stored, err := c.list(ctx)
	if err != nil && !errors.Is(err, objstore.ErrPermission) {
		return nil, err
	}
	if err != nil && !askEach {
		return nil, nil
	}

	unlisted := slices.DeleteFunc(sortedURLs(urls), func(url string) bool {
		key, isInside := c.keyOf(url)
		return stored[key] || !isInside
	})

	var mu sync.Mutex
	err = guard.UntilError(ctx, parallelChecks, unlisted, func(ctx context.Context, url string) error {
		found, err := c.has(ctx, url)
		if !found {
			mu.Lock()
			defer mu.Unlock()
			lost = append(lost, url)
		}
		return err
	})
	return lost, err
}

// list returns the keys of all objects in the location.
func (c *copies) list(ctx context.Context) (map[string]bool, error) {
	keys := map[string]bool{}
	for info, err := range c.List(ctx, "", "") {
		if err != nil {
			return nil, err
		}
		keys[info.Key] = true
	}
	return keys, nil
}
