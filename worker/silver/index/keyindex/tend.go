package keyindex

import (
	"context"
	"maps"
	"math"
	"slices"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/index/runs"
)

// Tend takes up the results of background jobs, starts those that are due, replaces lost runs and keeps the memory within its limit. It
// waits for jobs only if they have fallen behind. The Index must be at the table's version. After an error it must be reset.
func (k *Index) Tend(ctx context.Context) error {
	if k.listsOnlyFiles() {
		return nil
	}
	defer k.Use(ctx)()

	k.lake.err = nil
	k.lake.forgetLookups()
	if k.mayStart() {
		k.retryAt = time.Time{}
	}
	if err := k.settle(ctx, k.harvest()); err != nil {
		return err
	}

	k.giveUpMemory()
	if err := k.coverIfDue(ctx); err != nil {
		return err
	}
	if err := k.arrangeMemory(ctx); err != nil {
		return err
	}
	k.forgetChecked()

	// Each of these may close a run that lookups use, so they must be bound again below.
	changed := k.joinIfDue() || k.dirty || len(k.runs) > mostRuns
	if err := k.limitRuns(ctx); err != nil {
		return err
	}

	k.tryToPublish(ctx)
	if err := k.settle(ctx, changed); err != nil {
		return err
	}
	if !k.opt.Follower {
		k.downloadIfDue(k.lake.servingRuns(), math.MaxInt64)
		k.buildFiltersIfDue()
	}

	k.holdFilters()
	k.sweepIfDue()
	return nil
}

// settle makes lookups use the runs as they are, if they have changed, and reads what they do not cover any more.
func (k *Index) settle(ctx context.Context, changed bool) error {
	if k.dropUnusable() || changed {
		if !k.bind() {
			_, err := k.Follow(ctx, Since{Snapshot: k.opt.Table.Files().Snap, Away: true})
			return err
		}
	}
	return nil
}

// coverIfDue starts a run for the uncovered sources if they are many, and waits for it if they are too many.
func (k *Index) coverIfDue(ctx context.Context) error {
	for k.mayStart() {
		sources := k.worthCovering(k.uncovered())
		n := entriesOf(sources)
		if n > 0 && k.over() && k.evictable() {
			if err := k.evict(ctx); err != nil {
				return err
			}
		}

		// A run of only a few entries would free too little memory to be worth the wait, and each lookup would have to read it.
		freesMemory := k.over() && n > k.Threshold()/8
		urgent := n > k.mostUncovered() || freesMemory
		due := n >= k.coverFrom() && !k.opt.Follower // A follower gets the run from its owner.
		if !urgent && !due {
			return nil
		}

		j := k.running(coverTask)
		if j == nil {
			j = k.startCover(coverTask, firstGroup(sources), nil)
		}
		if !urgent {
			return nil
		}
		if err := k.await(ctx, j); err != nil {
			return err
		}
		if err := k.settle(ctx, k.harvest()); err != nil || j.output == nil {
			return err
		}
	}

	return nil
}

// worthCovering returns the sources without those files that have lost so many rows that compaction will soon replace them. The next owner
// may have to read these files, so their entries are limited too. If memory is short, every file needs its run.
func (k *Index) worthCovering(sources []source) []source {
	if k.opt.DeadShare == 0 || k.over() {
		return sources
	}

	room := k.mostUncovered()
	return slices.DeleteFunc(sources, func(s source) bool {
		ordinal, isFile := k.Rows.Ordinal(s.Name)
		if !isFile || s.Count > room {
			return false
		}

		deleted := s.Count - k.Rows.File(ordinal).Live()
		if float64(deleted) < k.opt.DeadShare*float64(s.Count) {
			return false
		}
		room -= s.Count
		return true
	})
}

// arrangeMemory loads everything into memory if it fits, and otherwise leaves there only what is uncovered.
func (k *Index) arrangeMemory(ctx context.Context) error {
	maps.DeleteFunc(k.lake.segments, func(id runs.SourceID, _ bool) bool { return id.NewestMs < k.Rows.Expired() })
	if allInMemory := !k.lake.attached; allInMemory && !k.opt.Follower && !k.over() {
		return nil
	}
	if !k.opt.Follower && !k.over() && k.fits() {
		return k.loadIfDue(ctx)
	}
	if k.evictable() {
		return k.evict(ctx)
	}
	return nil
}

// giveUpMemory frees what the Index can do without, above all if its limit has shrunk. It comes before anything for which the caller waits.
func (k *Index) giveUpMemory() {
	if !k.lake.attached { // All that a load was reading has left the table.
		k.cancelLoad()
	}
	if k.loading != nil && (k.over() || !k.fits()) {
		k.cancelLoad()
		k.evictedAt = k.opt.Now()
	}
	k.holdFilters()
}

// evictable reports whether memory has entries that runs have too.
func (k *Index) evictable() (found bool) {
	if len(k.runs) == 0 {
		return false
	}
	k.Rows.Ordinals(func(o uint32, f *index.File) { found = found || (!k.Cold(o) && k.covers(fileID(f))) })
	return found || k.evictableSegments()
}

func (k *Index) evictableSegments() bool {
	for _, g := range k.segments() {
		if id := segmentID(g); k.covers(id) && !k.lake.segments[id] && id.NewestMs >= k.Rows.Expired() {
			return true
		}
	}
	return false
}

// evict makes everything cold that is covered.
func (k *Index) evict(ctx context.Context) error {
	if !k.lake.attached && !k.opt.Follower {
		k.evictedAt = k.opt.Now()
		k.opt.Log.Info("the key index has outgrown its memory; looking keys up in its runs", "memory", k.MemoryBytes(), "limit", k.limit())
	}
	k.Rows.Ordinals(func(o uint32, f *index.File) {
		if k.covers(fileID(f)) {
			k.lake.files[o] = true
		}
	})

	k.retainRows(func(e *index.Entry) bool { return !k.Cold(e.File) })
	if k.evictableSegments() { // A tombstone in memory does not know its segment, so all go, and the uncovered ones are read again.
		k.dropTombstones()
		if err := k.enterTombstones(ctx, k.segments(), k.covers); err != nil {
			return err
		}
	}

	return k.settle(ctx, true)
}

// sweepIfDue starts deleting the objects of runs that were replaced or never finished.
func (k *Index) sweepIfDue() {
	now := k.opt.Now()
	due := !k.sweepAt.IsZero() && !now.Before(k.sweepAt)
	allListed := !k.dirty && len(k.jobs) == 0 // Otherwise the sweep could take a new run for garbage.
	if k.opt.Follower || !due || !allListed {
		return
	}

	k.sweepAt = time.Time{}
	j := &job{task: sweepTask}
	k.start(j, func(ctx context.Context, folder runs.Folder) error {
		spared, err := folder.Vacuum(ctx, now)
		j.again = err != nil || spared > 0
		return err
	})
}

// deleteReplaced starts deleting the runs that one manifest has and its successor lacks. It leaves failures to the sweep.
func (k *Index) deleteReplaced(before, after *runs.Manifest) {
	replaced := slices.DeleteFunc(slices.Clone(before.Runs), func(d runs.Descriptor) bool { return after.Lists(d.ID) })
	if len(replaced) == 0 {
		return
	}

	log := k.opt.Log
	k.start(&job{task: sweepTask}, func(ctx context.Context, folder runs.Folder) error {
		if err := folder.Delete(ctx, replaced); err != nil && ctx.Err() == nil {
			log.Debug("replaced runs of the key index could not be deleted", "error", err)
		}
		return nil
	})
}

// Ready reports whether a follower's Index has nothing left to do for its version, with the given limit of its memory, which may be nil.
func (k *Index) Ready(limit func() int64) bool {
	return k.Local() && (limit == nil || k.MemoryBytes() <= max(limit(), k.leastBytes))
}

// Rest does what a follower has to do besides Follow, and waits for its jobs. It downloads runs for about as long as patience. After an
// error the Index must be reset.
func (k *Index) Rest(ctx context.Context, patience time.Duration) error {
	defer k.Use(ctx)()

	for downloaded := false; ; {
		if err := k.Tend(ctx); err != nil {
			return err
		}
		if len(k.jobs) == 0 && !downloaded {
			downloaded = true
			k.downloadIfDue(k.lake.servingRuns(), patience)
		}
		if len(k.jobs) == 0 {
			break
		}
		if err := k.await(ctx, k.jobs[0]); err != nil {
			return err
		}
	}

	k.leastBytes = 0
	if k.over() {
		k.leastBytes = k.MemoryBytes()
	}
	return nil
}

// Finish waits for the run that is being written for new files, if there is one, and lists it for the next owner. Only Stop or Close may
// follow if it returns false.
func (k *Index) Finish(ctx context.Context) bool {
	if j := k.running(coverTask); j != nil && k.await(ctx, j) != nil {
		return true
	}
	if !k.harvest() && !k.dirty {
		return true
	}
	k.tryToPublish(ctx)
	return k.bind()
}

// Output is a file that a compaction has written.
type Output struct {
	Add  delta.Add
	Rows int64
}

// Expect covers the files of a compaction before it commits, if they are large, so that neither this owner nor the next has to wait for
// that afterwards. It waits for at most patience, and reports whether the compaction may commit. Call it until it does, and Unexpect when
// the compaction has ended. After an error the Index must be reset.
func (k *Index) Expect(ctx context.Context, files []Output, patience time.Duration) (ready bool, err error) {
	if k.listsOnlyFiles() {
		return true, nil
	}
	defer k.Use(ctx)()

	if k.expected == nil {
		var sources []source
		k.expected = map[runs.SourceID]bool{}
		for _, f := range files {
			id := runs.SourceID{Name: f.Add.Path, Size: f.Add.Size, Count: f.Rows}
			sources = append(sources, source{SourceID: id, add: &f.Add})
			k.expected[id] = true
		}

		if entriesOf(sources) >= k.Threshold() && k.mayStart() {
			k.startCover(expectTask, sources, nil)
		}
	}

	j := k.running(expectTask)
	if j == nil {
		return true, nil
	}
	waiting, cancel := context.WithTimeout(ctx, patience)
	defer cancel()

	if !j.ended() && k.await(waiting, j) != nil {
		return false, nil
	}
	return true, k.Tend(ctx)
}

// Unexpect ends what Expect has begun.
func (k *Index) Unexpect() {
	if j := k.running(expectTask); j != nil {
		k.cancelJob(j)
	}
	k.expected = nil
}
