package erase

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/dv"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/gold"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/compact"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/tableio"
)

const (
	logFolder = "_delta_log/"
	// underWay is the age below which a file that no version has may be about to be committed.
	underWay = 30 * time.Minute
	// tidyDelay is how long short queries may go on with the old files of a table that is tidied, which nobody has announced.
	tidyDelay = time.Second
	// maxUnchanged limits the number of commits that unchangedSince reads.
	maxUnchanged = 100
	// parallelDeletes is the number of objects that are deleted at once.
	parallelDeletes = 16
)

// objects returns what is in the folder of a table, except its log, what Sluice keeps there, the Iceberg metadata of other programs, and
// other tables below it. Tables that were built beside it count as its own.
func objects(ctx context.Context, t *delta.Table) ([]objstore.Info, error) {
	prefix := t.Path() + "/"
	var all []objstore.Info
	foreign := []string{prefix + lakeformat.Own}
	for info, err := range t.Bucket().List(ctx, prefix, "") {
		if err != nil {
			return nil, fmt.Errorf("list %s: %w", t.URL(), err)
		}

		rel := strings.TrimPrefix(info.Key, prefix)
		if strings.HasPrefix(rel, logFolder) && !strings.HasPrefix(rel, logFolder+"_sidecars/") {
			continue
		}
		if lakeformat.IsForeignIceberg(rel) {
			continue
		}
		if root, _, below := strings.Cut(rel, "/"+logFolder); below && !isBeside(root) && !slices.Contains(foreign, prefix+root+"/") {
			foreign = append(foreign, prefix+root+"/")
		}
		all = append(all, info)
	}

	return slices.DeleteFunc(all, func(info objstore.Info) bool {
		return slices.ContainsFunc(foreign, func(root string) bool { return strings.HasPrefix(info.Key, root) })
	}), nil
}

// uses is the set of objects that some versions of a table need.
type uses map[string]bool

// add adds a file and its deletion vector. What is outside of the bucket is not listed either.
func (u uses) add(t *delta.Table, path string, vector *dv.Descriptor) {
	if key, err := t.ObjectKey(path); err == nil {
		u[key] = true
	}
	if vector != nil && vector.StorageType != dv.StorageInline {
		if key, err := dv.Key(t.Bucket().URL(), t.Path(), *vector); err == nil {
			u[key] = true
		}
	}
}

// addLive adds a file of a version with its deletion vector, and the prefix of the Iceberg delete files for that vector.
func (u uses) addLive(t *delta.Table, f *delta.Add) {
	u.add(t, f.Path, f.DeletionVector)
	if f.DeletionVector != nil {
		u[t.Path()+"/"+lakeformat.DeletesPrefix(f.Path, f.DVID())] = true
	}
}

// usedSince returns the objects that a version and all later ones need.
func usedSince(ctx context.Context, s *delta.Snapshot) (uses, error) {
	t, used := s.Table(), uses{}
	for f := range s.Files() {
		used.addLive(t, f)
	}

	for e, err := range t.Commits(ctx, s.Version, -1) {
		if err != nil {
			return nil, err
		}
		for _, f := range e.Adds {
			used.addLive(t, f)
		}

		if e.Version > s.Version {
			for _, f := range e.CDC {
				used.add(t, f.Path, nil)
			}
		}
	}

	return used, nil
}

// deleteAll deletes objects. Their order is not kept.
func (j *job) deleteAll(ctx context.Context, all []objstore.Info) error {
	g, gctx := guard.WithContext(ctx)
	g.SetLimit(parallelDeletes)
	var done, total int64
	for _, info := range all {
		total += info.Size
	}

	for _, info := range all {
		if gctx.Err() != nil {
			break
		}
		g.Go(func() error { return j.lake.Delete(gctx, info.Key) })
		done += info.Size
		j.progress(done, total)
	}

	return errors.Join(g.Wait(), ctx.Err())
}

// dropOldFiles deletes the files that an append-only table no longer has. Its log stays: the statistics have no values of rows, and
// readers that are behind need it.
//
// Anybody may be appending, so a young file that no version has had is deleted only if it is obsolete. Such a
// file cannot be committed any more: the progress is past the record, and the files that a compaction has read it from are gone.
func (j *job) dropOldFiles(ctx context.Context, t *delta.Table, e *bronze.Eraser) (deleted int, err error) {
	before, err := t.Snapshot(ctx)
	if err != nil {
		return 0, err
	}
	all, err := objects(ctx, t)
	if err != nil {
		return 0, err
	}

	used, err := usedSince(ctx, before)
	if err != nil {
		return 0, err
	}

	removed := uses{}
	for r := range before.Tombstones() {
		removed.add(t, r.Path, nil)
	}
	old, err := j.withdrawPublished(ctx, t, before.Version)
	if err != nil {
		return 0, err
	}

	// Later snapshots may reuse these manifests. Like the log they have no values of rows, and the publisher deletes the unused ones.
	old = slices.DeleteFunc(old, func(info objstore.Info) bool { return lakeformat.IsPublishedManifest(info.Key) })

	for _, info := range all {
		if used[lakeformat.IcebergPrefix(info.Key)] { // A published snapshot may refer to this delete file.
			continue
		}

		rel := strings.TrimPrefix(info.Key, t.Path()+"/")
		gone := strings.HasPrefix(rel, lakeformat.IcebergFolder)
		if !gone && !used[info.Key] && strings.HasSuffix(rel, ".parquet") && !strings.HasPrefix(rel, logFolder) {
			gone = removed[info.Key] || time.Since(info.ModTime) > underWay
			if !gone {
				gone, err = e.Obsolete(ctx, before, &delta.Add{Path: rows.EncodePath(rel), Size: info.Size})
				if err != nil && !errors.Is(err, objstore.ErrNotFound) {
					return 0, err
				}
			}
		}

		if gone {
			old = append(old, info)
		}
	}

	late := &lateRecords{Eraser: j.Eraser, erasure: j.id, erased: e, known: newKnownFiles(before.Version, used)}
	j.scheduleRechecks(t.URL()+" "+j.id, t, late.recheck)
	return len(old), j.deleteAll(ctx, old)
}

// dropHistory makes the newest version of a silver or gold table its first one: it deletes the files that only earlier versions need, and
// the log before it, whose statistics have values of rows.
func (j *job) dropHistory(ctx context.Context, t *delta.Table, c *Cleaned) error {
	j.step("deleting the old versions of %s", t.Path())
	all, err := objects(ctx, t)
	if err != nil {
		return err
	}

	stored, err := lifecycle.Recover(ctx, j.lake, t.Path())
	if err != nil {
		return err
	}
	if stored.Dir != "" { // this rebuild began after bronze was cleaned
		all = slices.DeleteFunc(all, func(info objstore.Info) bool { return strings.HasPrefix(info.Key, t.Path()+"/"+stored.Dir+"/") })
	}

	// A listed file is either in a version from first on when the owner has restarted, or it never will be.
	first, err := fence(ctx, t, j.id)
	if err != nil {
		return err
	}

	fenced := time.Now()
	if _, err := t.Checkpoint(ctx, first, delta.CheckpointOptions{NoTombstones: true}); err != nil {
		return err
	}
	if err := j.restartWriters(ctx, t); err != nil {
		return err
	}

	j.Crash("erase-fenced")
	published, err := j.withdrawPublished(ctx, t, first.Version)
	if err != nil {
		return err
	}

	all = slices.DeleteFunc(all, func(info objstore.Info) bool {
		return strings.HasPrefix(info.Key, t.Path()+"/"+lakeformat.PublishedFolder)
	})
	all = append(all, published...)
	pause := delta.DropDelay
	if j.order.Found == nil {
		pause = tidyDelay
	}
	if !delay.Sleep(ctx, pause-time.Since(fenced)) {
		return ctx.Err()
	}

	all, err = withLateExports(ctx, first, all)
	if err != nil {
		return err
	}

	all, err = withLateCopies(ctx, first, all)
	if err != nil {
		return err
	}
	used, err := usedSince(ctx, first)
	if err != nil {
		return err
	}

	// The new run may have written a checkpoint already, under the same name as the old one.
	used[t.Path()+"/"+lakeformat.GoldCheckpoint] = true
	if err := gold.DeleteStaleCheckpoint(ctx, t); err != nil {
		return err
	}

	// An export of a later version may already refer to a delete file that was listed.
	all = slices.DeleteFunc(all, func(info objstore.Info) bool { return used[info.Key] || used[lakeformat.IcebergPrefix(info.Key)] })
	if err := j.deleteAll(ctx, all); err != nil {
		return err
	}
	c.FilesDeleted, c.FirstVersion = len(all), first.Version
	return j.dropLog(ctx, first, used)
}

// withLateExports adds the Iceberg files that were written after the listing and may show a version before first. The catalog exports
// earlier versions until it sees the fence, and their manifests contain values of rows as the bounds of columns.
func withLateExports(ctx context.Context, first *delta.Snapshot, listed []objstore.Info) ([]objstore.Info, error) {
	t := first.Table()
	known := keySet(listed)
	prefix := t.Path() + "/"
	for info, err := range t.Bucket().List(ctx, prefix+lakeformat.IcebergFolder, "") {
		if err != nil {
			return nil, fmt.Errorf("list the Iceberg files of %s: %w", t.URL(), err)
		}
		name := strings.TrimPrefix(info.Key, prefix)
		version, hasVersion := lakeformat.ExportedVersion(name)
		isOld := hasVersion && version < first.Version
		if !known[info.Key] && (isOld || strings.HasPrefix(name, lakeformat.DeletesFolder)) {
			listed = append(listed, info)
		}
	}

	return listed, nil
}

// withLateCopies adds the files that the owner has finished between the listing and its restart, from versions before first. It compacts
// and widens in the background, so it may still have been reading the erased rows.
func withLateCopies(ctx context.Context, first *delta.Snapshot, listed []objstore.Info) ([]objstore.Info, error) {
	copies, err := compact.CopiedBefore(ctx, first)
	if err != nil {
		return nil, err
	}
	known := keySet(listed)
	return append(listed, slices.DeleteFunc(copies, func(info objstore.Info) bool { return known[info.Key] })...), nil
}

func keySet(listed []objstore.Info) map[string]bool {
	set := map[string]bool{}
	for _, info := range listed {
		set[info.Key] = true
	}
	return set
}

// fence commits a change of the table's metadata, with which all commits conflict that were begun before.
func fence(ctx context.Context, t *delta.Table, id string) (*delta.Snapshot, error) {
	return tableio.Update(ctx, t, func(s *delta.Snapshot, c *delta.Commit) (bool, error) {
		first, err := unchangedSince(ctx, s)
		if err != nil {
			return false, err
		}

		m := s.Metadata.Clone()
		m.Configuration[delta.PropErasedVersions] = delta.ErasedVersions{First: first, Successor: s.Version + 1}.String()
		m.Configuration[delta.PropHistoryDropped] = "after version " + strconv.FormatInt(s.Version, 10)

		c.SetMetadata(m)
		c.Info(delta.CommitInfo{Operation: "ERASE", OperationParameters: map[string]string{"erasure": id}})
		return true, nil
	})
}

// unchangedSince returns the earliest version since which nothing but erasures has changed the rows of a table. A state that lists such a
// version stays readable, which matters if no newer state follows, for example because the source is paused.
func unchangedSince(ctx context.Context, s *delta.Snapshot) (int64, error) {
	previous := s.ErasedVersions()
	oldest := max(0, s.Version-maxUnchanged)
	for version := s.Version; version > oldest; version-- {
		for e, err := range s.Table().Commits(ctx, version, version) {
			switch {
			case errors.Is(err, delta.ErrVersionNotFound):
				return version, nil
			case err != nil:
				return 0, fmt.Errorf("read the last commits of %s: %w", s.Table().URL(), err)
			case changesRows(e) && !admin.ErasesRows(e):
				return version, nil
			case version == previous.Successor && e.Metadata != nil: // The previous erasure has deleted the log before this version.
				return previous.First, nil
			}
		}
	}

	return oldest, nil
}

func changesRows(e delta.CommitEntry) bool {
	return slices.ContainsFunc(e.Adds, func(f *delta.Add) bool { return f.DataChange }) ||
		slices.ContainsFunc(e.Removes, func(f *delta.Remove) bool { return f.DataChange })
}
