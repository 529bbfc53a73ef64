// Package vacuum deletes the files of a Delta table that no version within the retention needs.
//
// Make returns a Plan that lists the files, and Execute examines the table again and deletes them; a dry run is the
// first step alone. A file is deleted only if all of this is true: it is in the table's folder but not in a hidden one;
// it does not belong to another table below that folder; neither a live file nor a tombstone within the retention
// refers to it, as data or as deletion vector; and it is older than the retention, which protects the files of commits
// that are in progress or whose outcome is unknown (D3). Files for readers of Iceberg are deleted once they are as old and unused,
// unless another program has written them.
//
// Expire applies a limit on the number or age of versions instead, and deletes the log together with the files.
package vacuum

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/dv"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/sys/guard"
)

// DefaultRetention is how long removed files stay if the table does not set delta.deletedFileRetentionDuration.
const DefaultRetention = 7 * 24 * time.Hour

// ErrRetention means that the requested retention is shorter than the table's.
var ErrRetention = errors.New(
	"the retention is shorter than the table's delta.deletedFileRetentionDuration: active readers and writers may lose their files")

// Options select what to delete.
type Options struct {
	// Retention protects younger files. 0: the table's retention.
	Retention time.Duration
	// Least is the minimum age of a file that no version has had, since somebody may be about to commit it. For files
	// that the table has removed only the retention counts.
	Least time.Duration
	// Unsafe allows a Retention shorter than the table's.
	Unsafe bool
	// Protect protects further files by key, such as those of our own commits with unknown outcome.
	Protect func(key string) bool
	// Now is the clock; nil: time.Now.
	Now func() time.Time
	// Progress is called after each piece of work; total is 0 while it is not known.
	Progress func(done, total int)
}

// Plan lists what Execute would delete.
type Plan struct {
	Retention time.Duration   // as used
	Files     []objstore.Info // to delete, in the order of their keys
	Bytes     int64
	Scanned   int // number of files examined
	Young     int // unused files that are too young
}

// Make plans a vacuum of the table of s. s must be the newest snapshot; Execute checks again.
func Make(ctx context.Context, s *delta.Snapshot, o Options) (*Plan, error) {
	t := s.Table()
	fail := func(err error) (*Plan, error) { return nil, fmt.Errorf("vacuum %s: %w", t.URL(), err) }
	// An unknown writer feature may protect files in ways that we do not know (vacuumProtocolCheck).
	if err := s.CheckMaintainable(); err != nil {
		return fail(err)
	}
	own := DefaultRetention

	if v, ok := s.Property(delta.PropDeletedFileRetention); ok {
		d, err := delta.ParseInterval(v)
		if err != nil {
			return fail(err)
		}
		own = d
	}

	retention := o.Retention
	if retention <= 0 {
		retention = own
	}
	if retention < own && !o.Unsafe {
		return fail(fmt.Errorf("%w (%s, the table's is %s)", ErrRetention, retention, own))
	}

	// A short versions.retention.ms is about versions, and must not endanger the output of a slow compaction.
	if _, ok := s.Property(delta.PropVersionsRetention); ok && o.Retention <= 0 {
		o.Least = max(o.Least, DefaultRetention)
	}
	now := time.Now
	if o.Now != nil {
		now = o.Now
	}

	cutoff, young := now().Add(-retention), now().Add(-max(retention, o.Least))
	used, err := references(s, cutoff)
	if err != nil {
		return fail(err)
	}

	p := &Plan{Retention: retention}
	prefix := ""
	if t.Path() != "" {
		prefix = t.Path() + "/"
	}

	var foreign []string
	var iceberg []objstore.Info
	for info, err := range t.Bucket().List(ctx, prefix, "") {
		if err != nil {
			return fail(err)
		}

		rel := strings.TrimPrefix(info.Key, prefix)
		if i := strings.Index("/"+rel, "/_delta_log/"); i > 0 {
			// There is another table below this one.
			if root := rel[:i]; len(foreign) == 0 || foreign[len(foreign)-1] != root {
				foreign = append(foreign, root)
			}
			continue
		}

		if strings.HasPrefix(rel, lakeformat.IcebergFolder) {
			iceberg = append(iceberg, info)
		}
		if hidden(rel) || lakeformat.IsForeignIceberg(rel) {
			continue
		}

		p.Scanned++
		if o.Progress != nil && p.Scanned%1000 == 0 {
			o.Progress(p.Scanned, 0)
		}

		switch {
		case used[info.Key] || (o.Protect != nil && o.Protect(info.Key)):
		case info.ModTime.After(young):
			p.Young++
		default:
			p.Files = append(p.Files, info)
		}
	}

	iceberg, err = unusedForIceberg(ctx, s, prefix, iceberg)
	if err != nil {
		return fail(err)
	}

	p.Files = append(p.Files, slices.DeleteFunc(iceberg, func(f objstore.Info) bool { return f.ModTime.After(young) })...)
	slices.SortFunc(p.Files, func(a, b objstore.Info) int { return strings.Compare(a.Key, b.Key) })
	kept := p.Files[:0]
	for _, f := range p.Files {
		if below(foreign, strings.TrimPrefix(f.Key, prefix)) {
			continue
		}
		kept = append(kept, f)
		p.Bytes += f.Size
	}

	p.Files = kept
	return p, nil
}

func below(roots []string, rel string) bool {
	return slices.ContainsFunc(roots, func(root string) bool { return strings.HasPrefix(rel, root) })
}

// hidden reports whether vacuum must ignore a path: a file or folder whose name begins with _ or ., except change data
// files, the folders of a partition column with such a name, and those in which the table was rebuilt.
func hidden(rel string) bool {
	for seg := range strings.SplitSeq(rel, "/") {
		if !strings.HasPrefix(seg, "_") && !strings.HasPrefix(seg, ".") {
			continue
		}
		isPartition := strings.HasPrefix(seg, "_") && strings.Contains(seg, "=")
		if seg == "_change_data" || isPartition || strings.HasPrefix(seg, lakeformat.HiddenRebuild) {
			continue
		}
		return true
	}

	return false
}

// references returns the keys that the table needs: data and vectors of live files, and those of tombstones after
// cutoff.
func references(s *delta.Snapshot, cutoff time.Time) (map[string]bool, error) {
	t := s.Table()
	used := make(map[string]bool, s.NumFiles())
	for a := range s.Files() {
		if err := addKeys(used, t, a.Path, a.DeletionVector); err != nil {
			return nil, err
		}
	}

	for r := range s.Tombstones() {
		if time.UnixMilli(r.DeletionTimestamp).Before(cutoff) {
			continue
		}
		if err := addKeys(used, t, r.Path, r.DeletionVector); err != nil {
			return nil, err
		}
	}
	return used, nil
}

// addKeys adds the keys of a file of the log and of its deletion vector, which may be nil.
func addKeys(keys map[string]bool, t *delta.Table, path string, d *dv.Descriptor) error {
	key, err := t.ObjectKey(path)
	if err == nil {
		keys[key] = true
	} else if !absolute(path) { // files outside of the bucket are not ours to delete
		return err
	}

	if d == nil || d.StorageType == dv.StorageInline {
		return nil
	}

	key, err = dv.Key(t.Bucket().URL(), t.Path(), *d)
	if err != nil && d.StorageType == dv.StoragePath {
		return nil
	}
	if err != nil {
		return err
	}
	keys[key] = true
	return nil
}

func absolute(path string) bool { return strings.HasPrefix(path, "/") || strings.Contains(path, ":/") }

// Result is the result of Execute.
type Result struct {
	Deleted int
	Bytes   int64
	Kept    int // planned, but needed again since then
}

// parallel is the number of concurrent deletes.
const parallel = 8

// Execute deletes the files of a plan, except those that the table needs again. It continues after an error and returns
// all errors.
func Execute(ctx context.Context, t *delta.Table, p *Plan, o Options) (Result, error) {
	s, err := t.Snapshot(ctx)
	if err != nil {
		return Result{}, fmt.Errorf("vacuum %s: %w", t.URL(), err)
	}
	now := time.Now
	if o.Now != nil {
		now = o.Now
	}

	used, err := references(s, now().Add(-p.Retention))
	if err != nil {
		return Result{}, fmt.Errorf("vacuum %s: %w", t.URL(), err)
	}

	var (
		mu   sync.Mutex
		res  Result
		errs []error
		wg   sync.WaitGroup
		work = make(chan objstore.Info)
	)

	for range parallel {
		wg.Go(func() {
			for f := range work {
				err := guard.Do(func() error { return t.Bucket().Delete(ctx, f.Key) })
				mu.Lock()
				if err != nil {
					errs = append(errs, err)
				} else {
					res.Deleted++
					res.Bytes += f.Size
				}

				if o.Progress != nil {
					o.Progress(res.Deleted+res.Kept+len(errs), len(p.Files))
				}
				mu.Unlock()
			}
		})
	}

	for _, f := range p.Files {
		if used[f.Key] || (o.Protect != nil && o.Protect(f.Key)) {
			mu.Lock()
			res.Kept++
			mu.Unlock()
			continue
		}

		if ctx.Err() != nil {
			break
		}
		work <- f
	}

	close(work)
	wg.Wait()
	errs = append(errs, ctx.Err())
	if err := errors.Join(errs...); err != nil {
		return res, fmt.Errorf("vacuum %s: %w", t.URL(), err)
	}
	return res, nil
}
