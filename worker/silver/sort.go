package silver

import (
	"cmp"
	"context"
	"errors"
	"os"
	"slices"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat/sortorder"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/silver/compact"
	"sluice.io/sluice/worker/silver/compact/rowsort"
	"sluice.io/sluice/worker/silver/compact/sorting"
)

// A table with silver.sort.by is sorted by one job at a time, beside its merges and its ordinary compactions. Nothing about a job is
// stored: the tags of the files say what is sorted, so the next owner plans again from the log.
//
// The plan lists the files of each sorted run that the next job writes.

const (
	// A sort uses at least minSortMemory and at most maxSortMemory. More would not make it faster.
	minSortMemory, maxSortMemory = 2 << 20, 64 << 20
	// sortPoll is how often a due sort looks whether it can begin.
	sortPoll = time.Second
	// discardTimeout limits the deletion of an abandoned job's files, for which merges wait.
	discardTimeout = 5 * time.Second
	// The pause after a failed sort doubles from firstSortPause to lastSortPause.
	firstSortPause, lastSortPause = 5 * time.Second, time.Hour
)

// sortState is what a Merger knows about the sorting of its table.
type sortState struct {
	// order is that of the metadata orderOf.
	order   sorting.Order
	orderOf *delta.Metadata

	planner sorting.Planner
	plan    sorting.Plan
	planOf  *delta.Snapshot
	job     *sortJob // or nil
	// wakeAt is when there is something to do without a commit, or zero.
	wakeAt time.Time

	// failure is the error of the last job, which is tried again at retryAt, after a pause.
	failure error
	pause   time.Duration
	retryAt time.Time

	reporter notice.Reporter
	shown    notice.Synced
	// progress is the text of the notice about a long sort, or "".
	progress string
}

// sortJob is a sort that is running, or waiting for its commit.
type sortJob struct {
	sorting.Job
	*background
	inputs map[string]*delta.Add // by path
	began  time.Time
	// mayBeCommitted means that a commit with its files has succeeded, or has an unknown outcome.
	mayBeCommitted bool
}

// sortDue reports whether a table that was at rest has to look at its sorting again.
func (m *Merger) sortDue() bool { return !m.sorts.wakeAt.IsZero() && !m.now().Before(m.sorts.wakeAt) }

// advanceSort commits a finished sort, or begins one that is due. It never waits for one, and reports whether it has tried to commit.
func (m *Merger) advanceSort(ctx context.Context, catchingUp bool) (committed bool, err error) {
	s := &m.sorts
	if s.job != nil && s.job.await(ctx, 0) {
		return true, m.finishSort(ctx)
	}
	if err := m.planSort(); err != nil {
		return false, err
	}

	s.wakeAt = s.plan.NextAt
	if len(s.plan.Runs) == 0 {
		s.failure, s.pause = nil, 0
	} else if s.job == nil {
		m.startSort(ctx, catchingUp || (m.options.Behind != nil && m.options.Behind()))
	}

	m.reportSort()
	return false, nil
}

// planSort brings the plan up to date. A table is not sorted during a rebuild, which reads or replaces its files.
func (m *Merger) planSort() error {
	s := &m.sorts
	recorded := m.Snap.Metadata.Configuration[sortorder.Property]
	if recorded == "" || recorded != m.sortOrder().Stored.Encode() || m.rebuilding() || IsBeingRebuilt(m.Snap) {
		s.plan, s.planOf = sorting.Plan{}, nil
		return nil
	}
	if s.planOf == m.Snap && (s.plan.NextAt.IsZero() || m.now().Before(s.plan.NextAt)) {
		return nil
	}

	plan, err := s.planner.Plan(m.Snap, m.Config, m.now())
	if err != nil {
		return err
	}
	s.plan, s.planOf = plan, m.Snap
	return nil
}

// startSort begins the planned job, or else notes when to try again.
func (m *Merger) startSort(ctx context.Context, behind bool) {
	s := &m.sorts
	s.wakeAt = m.now().Add(max(sortPoll, s.retryAt.Sub(m.now())))
	// A sort waits while changes are unmerged, a compaction is running (m.job), or the files are due to be rewritten for a wider type.
	if behind || m.job != nil || m.widensLater() || m.now().Before(s.retryAt) {
		return
	}

	// A sort takes most of the node's memory for compactions, so it runs one at a time (D9), and its other cores stay free for new rows.
	share := m.options.Compactions.Size() - m.besideSort()
	memory, free := m.options.Compactions.TryReserve(share)
	if !free {
		return
	}

	m.stats.Compactions++
	job := &sortJob{inputs: map[string]*delta.Add{}, began: m.now()}
	job.Job = sorting.Job{
		Files:    *m.Files(),
		Order:    m.sortOrder(),
		Runs:     s.plan.Runs,
		Memory:   min(max(cmp.Or(share, maxSortMemory), minSortMemory), maxSortMemory),
		Dir:      cmp.Or(m.options.DataDir, os.TempDir()),
		FreeDisk: m.options.RowCache.GiveWay,
		Attempt:  job.began.UnixNano(),
	}

	for _, f := range slices.Concat(job.Runs...) {
		job.inputs[f.Path] = f
	}

	job.background = startBackground(ctx, func(ctx context.Context) error {
		defer memory.Release()
		return job.Run(ctx)
	})
	s.job = job
	// The table no longer counts as needing no maintenance, so the job is looked at even without a new version.
	m.rested = 0
}

// besideSort returns the part of Options.Compactions that a sort leaves to ordinary compactions.
func (m *Merger) besideSort() int64 { return m.options.Compactions.Size() / 4 }

// canCommitSort reports whether the table still has the rows that a job has read. An erasure, for example, ends that.
// A file's DVID changes when rows are deleted from it. The new files must also still fit the table's columns.
func (m *Merger) canCommitSort(job *sortJob) bool {
	for path, was := range job.inputs {
		if now, exists := m.Snap.File(path); !exists || now.DVID() != was.DVID() {
			return false
		}
	}
	return m.takesFilesOf(job.Files.Snap) && !m.widensLater()
}

// finishSort commits a job that has ended. The job stays until its files have left the table, so a commit that loses a race is repeated.
func (m *Merger) finishSort(ctx context.Context) error {
	s := &m.sorts
	err := s.job.err
	if err == nil {
		// The sorted files are committed as the result of a compaction, which knows its inputs by their numbers (ordinals) in the index.
		inputs := slices.DeleteFunc(m.IndexedFiles(), func(ordinal uint32) bool { return s.job.inputs[m.Index.File(ordinal).Path] == nil })
		rewrite := compact.New(ctx, m.rewriteJob("sort", inputs, m.Snap.Schema()))
		rewrite.Moved.Files = s.job.Written
		commits := m.commits
		err = m.commitRewrite(ctx, "sort", rewrite)
		if err == nil {
			s.job.mayBeCommitted = s.job.mayBeCommitted || m.commits > commits
		} else {
			s.job.mayBeCommitted = true
		}
	}

	s.failure = err
	if err == nil {
		s.pause = 0
		return nil
	}

	if errors.Is(err, rowsort.ErrNoRoom) {
		s.planner.Shrink()
		s.planOf = nil
	}
	m.dropSort()
	s.pause = min(max(2*s.pause, firstSortPause), lastSortPause)
	s.retryAt = m.now().Add(s.pause)
	s.wakeAt = s.retryAt
	return err
}

// dropOutdatedSort ends a job that has been committed, or that cannot be any more. It must precede advanceSort.
func (m *Merger) dropOutdatedSort() {
	if m.sorts.job != nil && !m.canCommitSort(m.sorts.job) {
		m.dropSort()
	}
}

// dropSort ends the job, if there is one. It deletes the job's files, since they may have erased rows, unless a commit with them may
// have succeeded (D3).
func (m *Merger) dropSort() {
	job := m.sorts.job
	if job == nil {
		return
	}

	job.stop()
	m.sorts.job = nil
	if job.mayBeCommitted {
		return
	}

	ctx, cancel := context.WithTimeout(context.Background(), discardTimeout)
	defer cancel()
	if err := job.Discard(ctx); err != nil {
		m.Log.Warn("cannot delete the files of an abandoned sort; vacuum deletes them later", "error", err)
	}
}

// leftToSorting returns a function that reports whether ordinary compaction must leave a file alone. Files that wait for their sort are
// joined only if that may take long, because the table is behind or its sorts fail.
func (m *Merger) leftToSorting(behind bool) func(path string) bool {
	s := &m.sorts
	isSoon := !behind && s.failure == nil
	return func(path string) bool {
		return s.plan.Sorted[path] || (isSoon && s.plan.Waiting[path]) || (s.job != nil && s.job.inputs[path] != nil)
	}
}
