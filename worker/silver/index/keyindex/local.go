package keyindex

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/worker/silver/index/runs"
)

// This file manages what the node has of the runs: their local copies, and their filters.

const (
	// A lookup in a run that is not local takes two requests. These are the bytes that can be downloaded at the same cost.
	remoteLookupBytes, diskLookupBytes = 1 << 20, 4 << 10
	// filterShare is the part of the limit, as a divisor, that filters may take. Lookups read the others from the local disk.
	filterShare = 4
)

// Local reports whether lookups need no requests.
func (k *Index) Local() bool {
	return !slices.ContainsFunc(k.lake.serving, func(s serving) bool { return !s.run.Local() })
}

func (k *Index) remote() bool { return objstore.Remote(k.opt.Folder.Bucket) }

// servingRuns returns the runs that lookups need, the smallest first.
func (l *lake) servingRuns() (list []*runs.Run) {
	for _, s := range slices.Backward(l.serving) {
		list = append(list, s.run)
	}
	return list
}

// downloadMemory returns the memory for a download, which borrows what the entries do not use yet.
func (k *Index) downloadMemory() int64 { return k.limit() - k.MemoryBytes() }

// downloadFor copies those runs to the local disk in which a number of lookups would cost more than that.
func (k *Index) downloadFor(ctx context.Context, lookups int) {
	worth := int64(lookups) * diskLookupBytes
	if k.remote() {
		worth = int64(lookups) * remoteLookupBytes
	}
	list := slices.DeleteFunc(k.lake.servingRuns(), func(r *runs.Run) bool { return r.Local() || r.MissingBytes() > worth })
	if len(list) > 0 {
		k.lake.download(ctx, list, k.downloadMemory())
	}
}

// download copies runs to the local disk. If that has no room, they are read block by block.
func (l *lake) download(ctx context.Context, list []*runs.Run, memory int64) {
	err := runs.Download(ctx, list, memory, func() bool {
		l.progress(0)
		return true
	})
	if !errors.Is(err, runs.ErrDisk) {
		l.fail(err)
	}
}

// downloadEarly starts the download of the runs of the missing files, so that it overlaps with the rest of a takeover. On a disk, the
// lookups of the first merge are cheaper than that.
func (c *catchup) downloadEarly() {
	if c.opt.Follower || !c.remote() {
		return
	}
	var list []*runs.Run
	for _, o := range c.missing {
		if r := c.covered[fileID(c.Rows.File(o))].run; r != nil && !slices.Contains(list, r.Run) {
			list = append(list, r.Run)
		}
	}

	slices.SortFunc(list, func(a, b *runs.Run) int { return cmp.Compare(a.Entries, b.Entries) })
	c.downloadIfDue(list, math.MaxInt64)
}

// downloadIfDue starts copying runs to the local disk. The job begins no further part once it has taken some time.
func (k *Index) downloadIfDue(list []*runs.Run, most time.Duration) {
	list = slices.DeleteFunc(list, (*runs.Run).Local)
	if len(list) == 0 || k.running(downloadTask) != nil || !k.mayStart() {
		return
	}

	memory, began := k.downloadMemory(), time.Now()
	j := &job{task: downloadTask}
	k.start(j, func(ctx context.Context, _ runs.Folder) error {
		return runs.Download(ctx, list, memory, func() bool {
			j.moves.Add(1)
			return time.Since(began) < most
		})
	})
}

// needsFilters reports whether merges will go on reading runs. Otherwise their entries are about to be loaded.
func (k *Index) needsFilters() bool { return len(k.lake.serving) > 0 && !k.opt.Follower && !k.fits() }

// buildFiltersIfDue starts writing the filters of the runs that were downloaded.
func (k *Index) buildFiltersIfDue() {
	if !k.needsFilters() || k.running(filterTask) != nil || !k.mayStart() {
		return
	}
	list := slices.DeleteFunc(k.lake.servingRuns(), func(r *runs.Run) bool { return !r.Local() || r.HasFilters() })
	if len(list) == 0 {
		return
	}

	k.start(&job{task: filterTask}, func(ctx context.Context, _ runs.Folder) error {
		for _, r := range list {
			if err := r.BuildFilters(ctx); err != nil && !errors.Is(err, runs.ErrClosed) {
				return err
			}
		}
		return nil
	})
}

// holdFilters keeps filters in memory as far as the limit allows at the moment.
func (k *Index) holdFilters() {
	if k.needsFilters() {
		k.holdFiltersIn(k.limit() / filterShare)
	} else {
		k.holdFiltersIn(0)
	}
}

// holdFiltersIn keeps the filters that fit in room, and releases all others. Small runs come first, since a byte of their filters answers
// more lookups.
func (k *Index) holdFiltersIn(room int64) {
	k.filterBytes = 0
	serving := k.lake.servingRuns()
	for _, r := range k.runs {
		if !slices.Contains(serving, r.Run) {
			r.HoldFilters(0)
		}
	}

	for _, r := range serving {
		k.filterBytes += r.HoldFilters(room - k.filterBytes)
	}
}
