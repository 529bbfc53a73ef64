package export

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sort"
	"strconv"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
)

// This file removes old snapshots from an entry. They point to the Delta table's files, so each must go before Delta's retention deletes
// those. That limits how far back a stream can begin. In an attempt to publish, base is the entry's present metadata, and next is what is
// remembered if the commit succeeds.

const (
	// keepPublished is how long a replaced snapshot stays in the catalog, unless the entry's property maxAgeKey gives another time.
	keepPublished = 24 * time.Hour
	maxAgeKey     = "history.expire.max-snapshot-age-ms"
	// maxPublished limits the snapshots of an entry, each of which adds about 900 bytes to its metadata.
	maxPublished = 3000
	// A snapshot is due expiryMargin before its files may be deleted, and is removed within expirySlack after that.
	expiryMargin = 10 * time.Minute
	expirySlack  = 5 * time.Minute
	// keepAtLeast is how long snapshots stay whatever the table's limits are, and how long unused manifests stay.
	keepAtLeast = delta.MinVersionAge - expiryMargin
)

// Reach says how far back a stream can begin in a table that keeps its snapshots for less time than it should.
type Reach struct {
	// Kept is an estimate. It is zero if the table keeps enough.
	Kept, Wanted time.Duration
	Limit        Limit
}

// Limit is what shortens the history of an entry.
type Limit int

// A history is shortened by the number of versions that the Delta table keeps, by how long it keeps removed files, or by maxPublished.
const (
	ByVersions Limit = iota + 1
	ByRetention
	BySnapshots
)

// oldestVersion returns the oldest version of the Delta table whose files a published snapshot may need.
//
// That is the version which the snapshot shows. An intermediate snapshot shows none, and records the version that it follows.
func (s *snapshot) oldestVersion() int64 {
	version, _ := strconv.ParseInt(cmp.Or(s.Summary[versionKey], s.Summary[followsKey]), 10, 64) // Without it the snapshot is old.
	return version
}

// firstCommit returns the earliest time at which a commit may have removed a file of the snapshot's parent.
func (s *snapshot) firstCommit() time.Time {
	ms, _ := strconv.ParseInt(s.Summary[firstCommitKey], 10, 64) // Release 0.6 did not record it.
	return time.UnixMilli(cmp.Or(ms, s.TimestampMs))
}

// wantedAge returns how long the entry should keep a replaced snapshot.
func (r *remote) wantedAge() time.Duration {
	ms, err := strconv.ParseInt(r.Properties[maxAgeKey], 10, 64)
	if err != nil {
		return keepPublished
	}
	if ms < 0 {
		return keepPublished
	}
	return time.Duration(min(ms, (365*keepPublished).Milliseconds())) * time.Millisecond
}

// expire removes the snapshots that are old, or whose files may be deleted soon. history ends with the current snapshot, and its last
// elements are those that this attempt adds. What stays has no gaps, since streams follow the parents.
func (a *attempt) expire(ctx context.Context, history []snapshot, added int) error {
	// The table will probably commit as often until the next publication as it has since the last one.
	newest := a.next.newest
	if added > 0 && added < len(history) {
		newest += max(a.exporter.snapshot.Version-history[len(history)-added-1].oldestVersion(), 0)
	}

	// The new snapshots stay in any case, or the current one if none is new. Go back from there to the first that cannot stay. If that is B
	// in the history A B C D, then A goes too, whatever its age.
	certain := len(history) - max(added, 1)
	first := certain
	for ; first > 0 && len(history)-first < maxPublished; first-- {
		s, next := &history[first-1], &history[first]
		due, latest := a.expiryOf(s, next, newest)
		if next.ParentID != s.ID || !s.published() || !time.Now().Before(due) {
			break
		}
		if a.next.expireAt.IsZero() || latest.Before(a.next.expireAt) {
			a.next.expireAt = latest
		}
	}

	lost, err := a.countLost(ctx, history[first:certain])
	if err != nil {
		return err
	}
	first += lost
	for _, s := range history[:first] {
		a.removeSnapshot(s.ID)
	}
	// Whether engines may use vectorized reads depends on the encodings in the snapshots that remain.
	a.updates = append(a.updates, a.vectorizationUpdates(history[first:])...)

	if a.base.keepsOwnHistory() {
		// The catalog is Nessie, which refuses to remove snapshots, so no expiry is scheduled.
		a.next.expireAt = time.Time{}
	} else if isAppended(a.exporter.snapshot) {
		a.Reach = a.reachOf(history[first:])
	}

	if len(a.updates) > 0 {
		a.planSweep()
	}
	return nil
}

// expiryOf returns from when on a snapshot is removed, and by when that must have happened. newest is the table's newest version.
//
// The time counts from when next replaced s. A snapshot that was replaced at 12:00 is due at 12:00 on the next day by default. But if the
// Delta table keeps removed files for only two hours, it is due at 13:50, expiryMargin before they may be deleted.
func (a *attempt) expiryOf(s, next *snapshot, newest int64) (due, latest time.Time) {
	limit := a.exporter.snapshot.FileRetention()
	filesStay := max(limit.MaxAge-expiryMargin, keepAtLeast)
	if limit.Max > 0 && newest-s.oldestVersion() >= limit.Max {
		filesStay = keepAtLeast
	}
	unsafe := next.firstCommit().Add(filesStay)

	// An idle table commits only to expire snapshots, so it collects those of an hour.
	wanted := a.base.wantedAge()
	old := time.UnixMilli(next.TimestampMs).Add(wanted)
	due = slices.MinFunc([]time.Time{old, unsafe}, time.Time.Compare)
	latest = slices.MinFunc([]time.Time{old.Add(max(wanted/24, expirySlack)), unsafe.Add(expirySlack)}, time.Time.Compare)
	return due, latest
}

// countLost returns how many of some snapshots have lost files. An erasure of bronze deletes manifest lists up to some version, and a full
// disk makes versions expire early, so these are always the oldest ones.
func (a *attempt) countLost(ctx context.Context, snapshots []snapshot) (lost int, err error) {
	isWhole := func(i int) bool {
		s := &snapshots[i]
		found, problem := a.target().has(ctx, s.ManifestList)
		if found && s.oldestVersion() < a.next.newest { // The files of a version expire with the commit that follows it.
			found, problem = a.exists(ctx, a.commitKey(s.oldestVersion()+1))
		}
		err = cmp.Or(err, problem)
		return found
	}

	// Usually the oldest snapshot is whole, which saves the requests of a binary search.
	if len(snapshots) > 0 && !isWhole(0) {
		lost = sort.Search(len(snapshots), isWhole)
	}
	return lost, err
}

func (a *attempt) commitKey(version int64) string {
	return fmt.Sprintf("%s/_delta_log/%020d.json", a.Path, version)
}

// reachOf estimates how long snapshots stay if the table goes on committing as it has since the first of those that are kept.
func (a *attempt) reachOf(kept []snapshot) Reach {
	wanted := a.base.wantedAge()
	reach := Reach{Kept: wanted, Wanted: wanted}
	shorten := func(d time.Duration, limit Limit) {
		if d < reach.Kept {
			reach.Kept, reach.Limit = d, limit
		}
	}

	limit := a.exporter.snapshot.FileRetention()
	if limit.MaxAge < wanted {
		shorten(max(limit.MaxAge-expiryMargin, keepAtLeast), ByRetention)
	}

	span := time.Since(time.UnixMilli(kept[0].TimestampMs))
	if commits := a.next.newest - kept[0].oldestVersion(); limit.Max > 0 && commits > 0 {
		shorten(max(limit.KeptFor(span/time.Duration(commits))-expiryMargin, keepAtLeast), ByVersions)
	}
	if len(kept) >= maxPublished {
		shorten(span, BySnapshots)
	}

	if reach.Limit == 0 || (reach.Limit == ByVersions && reach.Kept+expiryMargin >= wanted) {
		return Reach{}
	}
	return reach
}

// removeSnapshot takes one update for each snapshot, because Iceberg accepts no more than that before version 1.9.
func (a *attempt) removeSnapshot(id int64) {
	// The snapshots of the writer from which Sluice has taken over the entry are kept.
	if a.base.keepsOwnHistory() || a.isKept(id) {
		return
	}

	a.retire(id)
	a.update("remove-snapshots", object{"snapshot-ids": []int64{id}})
	// A tag disappears with its snapshot, so its name is remembered in order to report that.
	for name, r := range a.base.Refs {
		if r.SnapshotID == id && name != "main" {
			a.doomedTags = append(a.doomedTags, name)
		}
	}
}

// spareRemainingTags forgets the tags that a failed commit has not removed. The others are gone although its answer was lost.
func (a *attempt) spareRemainingTags() {
	a.doomedTags = slices.DeleteFunc(a.doomedTags, func(name string) bool {
		_, remains := a.base.Refs[name]
		return remains
	})
}

func (a *attempt) planSweep() {
	if a.sweepAt.IsZero() {
		a.sweepAt = time.Now().Add(keepAtLeast + expirySlack)
	}
}

// sweep deletes the manifests that the entry does not use, if that is due. Young ones stay, since a commit with them may be on its way.
func (a *attempt) sweep(ctx context.Context) {
	if !a.swept { // An earlier publisher may have left files.
		a.swept = true
		a.planSweep()
	}
	if a.sweepAt.IsZero() || time.Now().Before(a.sweepAt) {
		return
	}

	a.sweepAt = time.Time{}
	if a.copies != nil {
		a.copies.isCheckDue = true
		err := a.sweepCopies(ctx)
		isDone := err == nil && len(a.copies.unusedSince) == 0 && a.copies.doubts <= 1
		if !isDone {
			a.planSweep()
		}
		return
	}

	used, err := a.usedManifests(ctx)
	if err != nil {
		a.planSweep()
		return
	}

	for info, err := range a.to.Lake.List(ctx, a.exporter.key(lakeformat.PublishedPrefix(a.entryID()))+"/", "") {
		if err != nil {
			a.planSweep()
			return
		}
		if used[info.Key] || used[lakeformat.IcebergPrefix(info.Key)] {
			continue
		}
		if time.Since(info.ModTime) < keepAtLeast || a.to.Lake.Delete(ctx, info.Key) != nil {
			a.planSweep()
		}
	}
}

// usedManifests returns the keys of the manifests and delete files that the entry uses, or their prefixes. A snapshot has only its own
// and those of its parent, so it is enough to read the lists of the snapshots whose parents are gone.
func (a *attempt) usedManifests(ctx context.Context) (map[string]bool, error) {
	used, covered := map[string]bool{}, map[int64]bool{}
	for _, s := range a.base.Snapshots {
		used[lakeformat.IcebergPrefix(a.keyOf(s.ManifestList))] = true
		if !s.published() || !a.isInTable(s.ManifestList) {
			continue
		}
		if covered[s.ParentID] {
			covered[s.ID] = true
			continue
		}

		manifests, err := a.readList(ctx, s.ManifestList)
		if errors.Is(err, objstore.ErrNotFound) || errors.Is(err, errDamaged) {
			continue
		}
		if err != nil {
			return nil, err
		}

		for _, m := range manifests {
			used[a.keyOf(m.url)] = true
		}
		covered[s.ID], err = a.addDeleteFiles(ctx, used, &s)
		if err != nil {
			return nil, err
		}
	}

	return used, nil
}

// addDeleteFiles adds the keys of a snapshot's delete files, and reports whether it has found all of them.
func (a *attempt) addDeleteFiles(ctx context.Context, keys map[string]bool, s *snapshot) (bool, error) {
	found, err := a.inventoryOf(ctx, s)
	if found == nil {
		return false, err
	}

	for _, e := range found.entries {
		if e.content == deletes {
			keys[a.keyOf(e.url)] = true
		}
	}
	return true, nil
}
