package silver

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/cdf"
	"sluice.io/sluice/internal/lake/delta/survey"
	"sluice.io/sluice/internal/sys/memshare"
	"sluice.io/sluice/worker/silver/compact"
	"sluice.io/sluice/worker/silver/index/keyindex"
	"sluice.io/sluice/worker/silver/table"
	"sluice.io/sluice/worker/silver/table/mergestate"
	"sluice.io/sluice/worker/task/lease"
)

const (
	// State objects left by other owners are cleaned up after firstClean merges, and then every cleanEvery merges.
	firstClean, cleanEvery = 16, 512
	// scrubEvery is how often scrubRows rows of one file are compared with the index.
	scrubEvery, scrubRows = 10 * time.Minute, 256
	// confirmEvery is how often an idle table is checked for having been deleted or replaced.
	confirmEvery = time.Minute
)

// maintenanceState records when each maintenance task last ran.
type maintenanceState struct {
	checkpoint  int64 // version from which the next checkpoint is counted
	cleaned     int64 // merges at the last clean-up
	expired     int64 // expiry bound of the last pass
	inspected   bool
	rested      int64 // 1 + the last version that needed no maintenance
	scrubbedAt  time.Time
	confirmedAt time.Time
	expiry      expiryState
	sorts       sortState
	planner     compact.Planner
	job         *compaction // the running compaction, or nil
	widening    *widening   // the deferred widening that is under way, or nil
	awaited     int64       // the bytes of Options.Compactions that a due compaction lacks, or 0
	// awaitedBuffers is the same for Options.Rewrites.
	awaitedBuffers int64
	// surveyed knows which files engines misread, and isSurveying reports whether it has more footers to read.
	surveyed    survey.Files
	isSurveying bool
}

// compaction is a rewrite that spans several calls.
type compaction struct {
	*compact.Rewrite
	cancel context.CancelFunc
	memory compactionMemory
	// copying writes the files. If it is nil, the calls themselves write them in pieces.
	copying *background
	copied  bool // its files are written
}

// Idle should be called when there is nothing to merge. It ends snapshots that have waited long enough, commits pending progress, looks
// up unresolved values and does one step of maintenance. A table at rest costs one request a minute, which finds out whether it is still
// there.
func (m *Merger) Idle(ctx context.Context) error {
	if now := m.now(); m.confirmedAt.IsZero() {
		m.confirmedAt = now
	} else if now.Sub(m.confirmedAt) >= confirmEvery {
		m.confirmedAt = now
		if err := m.checkNotReplaced(ctx); err != nil {
			return err
		}
	}

	m.inspect(ctx)
	if err := m.reopenIfDue(ctx); err != nil {
		return err
	}
	if err := m.endWaiting(ctx); err != nil {
		return err
	}
	if err := m.Flush(ctx); err != nil {
		return err
	}
	if err := m.applyProperties(ctx); err != nil {
		return err
	}

	m.report()
	if err := m.resolveValues(ctx, true); err != nil {
		return err
	}
	if err := m.loadForRewrite(ctx); err != nil {
		return err
	}
	if m.options.Maintenance.Manual || !m.ready || m.Delta == nil {
		return nil
	}

	if m.rested == m.Snap.Version+1 && !m.expiryDue() && !m.sortDue() {
		if m.Runs.Active() {
			m.syncIndex(ctx, false)
		}
		return nil
	}

	did, err := m.Maintain(ctx)
	switch {
	case err != nil && ctx.Err() == nil:
		m.Log.Warn("table maintenance failed; retrying later", "error", err)
	case err == nil && !did && m.ready && !m.isPausedByOther() && m.awaited+m.awaitedBuffers == 0:
		m.rested = m.Snap.Version + 1
	}
	return nil
}

// loadForRewrite loads a table that is not ready, if a rewrite would otherwise wait for its next change. A compaction would meanwhile hold
// memory that other tables need. A widening counts as deferred until the version that has completed it is loaded.
func (m *Merger) loadForRewrite(ctx context.Context) error {
	if m.ready || m.Snap == nil || m.Broken != nil {
		return nil
	}
	if m.job == nil && m.widening == nil && !m.widensLater() && m.sorts.job == nil && !m.sortDue() {
		return nil
	}
	if err := m.load(ctx); err != nil {
		return err
	}
	return m.verifyRebuilt(ctx)
}

// Maintain does at most one bounded piece of maintenance, such as a compaction step, a checkpoint or expiring state, and reports whether it
// did. Call it between merges; it cannot conflict with them.
func (m *Merger) Maintain(ctx context.Context) (bool, error) {
	return m.maintain(ctx, false, m.options.Maintenance.PieceTime)
}

// maintain implements Maintain. If the table is catching up, it starts only urgent compactions. patience is how long it may wait for work
// in the background.
func (m *Merger) maintain(ctx context.Context, catchingUp bool, patience time.Duration) (bool, error) {
	if !m.ready || m.Delta == nil || m.isPausedByOther() {
		return false, nil
	}

	if !m.inspected {
		m.inspected, m.checkpoint = true, m.Snap.Version-m.Snap.Version%m.options.Maintenance.Checkpoint
		m.cleaned = m.stats.Merges + firstClean - cleanEvery
		if err := m.deferForRescued(ctx); err != nil || !m.ready {
			m.inspected = false
			return true, err
		}
	}

	mayDelete := lease.Held(ctx)
	if mayDelete {
		if did, err := m.Store.Retire(ctx, m.StateNumber); did {
			return true, err
		}
	}

	// Checkpoints precede compaction, or the next owner of a table with much to compact would have ever more commits to read.
	if m.Snap.Version-m.checkpoint >= m.options.Maintenance.Checkpoint {
		m.checkpoint = m.Snap.Version
		if _, err := m.Delta.Checkpoint(ctx, m.Snap, delta.CheckpointOptions{Brief: true}); err != nil {
			return true, fmt.Errorf("checkpoint %s: %w", m.options.Path, err)
		}
		if s := m.Delta.Cached(); s != nil && s.Version == m.Snap.Version {
			m.Snap = s // without the tombstones that the checkpoint left out
		}
		return true, nil
	}

	if err := m.maintainIndex(ctx); err != nil {
		return true, fmt.Errorf("maintain the key index of %s: %w", m.options.Path, err)
	}
	if completed, err := m.advanceWidening(ctx); err != nil {
		return true, fmt.Errorf("widen the columns of %s: %w", m.options.Path, err)
	} else if completed {
		return true, nil
	}

	m.dropOutdatedSort()
	if m.job == nil && m.sorts.job == nil && m.expiryDue() { // a compaction would have to start over
		if did, err := m.expireRows(ctx); err != nil {
			return true, fmt.Errorf("delete the expired rows of %s: %w", m.options.Path, err)
		} else if did {
			return true, nil
		}
	}

	if did, err := m.advanceSort(ctx, catchingUp); err != nil {
		return true, fmt.Errorf("sort %s: %w", m.options.Path, err)
	} else if did {
		return true, nil
	}

	if did, err := m.compact(ctx, catchingUp, patience); err != nil {
		return true, fmt.Errorf("compact %s: %w", m.options.Path, err)
	} else if did {
		return true, nil
	}

	if keep := m.Config.SilverTombstoneRetention.Milliseconds(); m.Expiry() > m.expired+keep/16 {
		m.expired = m.Expiry()
		if n := m.expire(); n > 0 {
			m.Log.Info("dropped tombstones that no late event can reach", "keys", n)
			return true, nil
		}
	}

	if now := m.now(); m.scrubbedAt.IsZero() {
		m.scrubbedAt = now
	} else if now.Sub(m.scrubbedAt) >= scrubEvery {
		m.scrubbedAt = now
		// The next Merge repairs or reports a mismatch. It is not a failure of maintenance.
		if err := m.Scrub(ctx, scrubRows); err != nil && !errors.Is(err, ErrIndex) {
			return true, fmt.Errorf("compare the key index of %s with the table: %w", m.options.Path, err)
		}
		return true, nil
	}

	if mayDelete && m.stats.Merges-m.cleaned >= cleanEvery && m.StateNumber >= 0 {
		m.cleaned = m.stats.Merges
		if err := m.Store.Clean(ctx, m.StateNumber); err != nil {
			return true, fmt.Errorf("clean up the merge states of %s: %w", m.options.Path, err)
		}
		return true, nil
	}

	if w := m.widening; w != nil && w.pass != nil {
		w.pass.await(ctx, patience)
	}
	if job := m.sorts.job; job != nil && m.options.Maintenance.Manual {
		job.await(ctx, patience)
	}
	return m.widening != nil || m.sorts.job != nil, nil
}

// A source lags if it has at least minLag records waiting, and lagMerges times as many as the last merge took. A busy table that keeps
// up also has records waiting, but only about as many as it merges at a time.
const minLag, lagMerges = 100_000, 4

// catchingUp reports whether many more merges are likely to follow the one of these batches at once. Options.Behind cannot tell, because
// the source is held back until the table has merged what it has been given.
func (m *Merger) catchingUp(batches []Batch) bool {
	var changes, snapshotRows, lag int64
	for _, b := range batches {
		changes += int64(b.Pack.Len())
		lag = max(lag, b.Lag)
		for ref := range b.Pack.Refs() {
			if ref.Template().Snapshot != connectors.NotSnapshot {
				snapshotRows++
			}
		}
	}

	if 2*snapshotRows > changes {
		return true
	}
	if m.followsBacklog { // The last merges of a backlog replace as many rows as its first.
		return lag >= max(minLag, changes)
	}
	return lag >= max(minLag, lagMerges*changes)
}

// compact does one step of the running compaction, starting one if it is due.
func (m *Merger) compact(ctx context.Context, catchingUp bool, patience time.Duration) (bool, error) {
	if j := m.job; j != nil && (j.Keys.Index != m.Index || j.To.String() != m.Snap.Schema().String()) {
		m.dropJob() // the index was rebuilt, or a column was added, or dropped and added again
	}

	if m.job == nil {
		m.isSurveying = false
		plan, memory, err := m.admitCompaction(ctx, catchingUp || (m.options.Behind != nil && m.options.Behind()))
		if err != nil {
			return false, err
		}
		if len(plan.Files) == 0 {
			return m.isSurveying, nil
		}

		job := m.rewriteJob("compact", plan.Files, m.Snap.Schema())
		job.Layout = plan.Layout
		m.stats.Compactions++
		if m.copyOnWrite() { // a merge may replace any file, so a compaction that spans merges would never finish
			defer memory.Release()
			return true, m.runJob(ctx, "compact", job)
		}

		// The job outlives this call.
		jctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
		m.job = &compaction{Rewrite: compact.New(jctx, job), cancel: cancel, memory: memory}
		m.copyInBackground(ctx, m.job)
	}

	j := m.job
	defer context.AfterFunc(ctx, j.cancel)()

	done, err := m.advanceJob(ctx, j, patience)
	if err != nil {
		m.dropJob()
	}
	if err != nil || !done {
		return true, err
	}

	m.job = nil
	j.memory.Release()
	defer j.cancel()
	defer m.Runs.Unexpect()

	return true, m.commitRewrite(ctx, "compact", j.Rewrite)
}

// A compaction gets a goroutine if its files have more than one in inlineShare of Maintenance.PieceBytes. Less takes only milliseconds.
const inlineShare = 16

// copyInBackground lets a goroutine write the files of a compaction, if that is worthwhile and the node has memory for it (D9). The
// Rewrite reads only the version that it began with, so merges continue meanwhile.
func (m *Merger) copyInBackground(ctx context.Context, j *compaction) {
	var bytes int64
	for _, o := range j.Files {
		bytes += m.Index.File(o).Size
	}
	if m.options.Maintenance.Manual || bytes <= m.options.Maintenance.PieceBytes/inlineShare {
		return
	}

	if m.sorts.job != nil { // Otherwise the merges would have to write the files for as long as the sort runs.
		bytes = min(bytes, m.besideSort())
	}
	memory, free := m.options.Compactions.TryReserve(bytes)
	if !free {
		return
	}

	j.copying = startBackground(ctx, func(ctx context.Context) error {
		defer memory.Release()
		return j.All(ctx)
	})
}

// rowCopies is the number of copies of a row that a compaction holds while it reads, encodes and compresses it.
const rowCopies = 6

// planCompaction returns the compaction that is due, with the memory for its large rows (D9). The plan is empty while other tables use that
// memory. It does not wait, since they may in turn wait for the merges of this table.
func (m *Merger) planCompaction(ctx context.Context, behind bool) (compact.Plan, memshare.Grant, error) {
	if m.awaited > 0 { // The pool refuses even an empty request while a widening waits for it.
		probe, free := m.options.Compactions.TryReserve(m.awaited)
		probe.Release()
		if !free {
			return compact.Plan{}, memshare.Grant{}, nil
		}
	}

	m.awaited = 0
	plan, err := m.dueCompaction(ctx, behind)
	if err != nil {
		return plan, memshare.Grant{}, err
	}
	if m.options.Compactions == nil {
		return plan, memshare.Grant{}, nil
	}

	largest, err := m.largestRow(ctx, plan.Files)
	if err != nil || largest < table.LargeRow {
		return plan, memshare.Grant{}, err
	}

	memory, free := m.options.Compactions.TryReserve(rowCopies * largest)
	if !free {
		m.awaited = rowCopies * largest
		m.planner = compact.Planner{} // it would not propose the same files again
		return compact.Plan{}, memshare.Grant{}, nil
	}

	return plan, memory, nil
}

// dueCompaction returns the planner's next compaction, or else one that replaces files which engines misread.
func (m *Merger) dueCompaction(ctx context.Context, behind bool) (compact.Plan, error) {
	plan := m.planner.Plan(&m.options.Maintenance, m.TableKeys(), behind, m.leftToSorting(behind))
	if len(plan.Files) > 0 || behind || m.options.Maintenance.SmallFiles < 0 {
		return plan, nil
	}

	misread, searching, err := m.surveyed.Misread(ctx, m.Snap)
	m.isSurveying = searching
	if len(misread) == 0 {
		return plan, err
	}

	// A compaction holds an entry for each row, so it takes one file, whose range of keys then also stays as it is.
	plan.Layout = compact.Layout{Apart: true}
	plan.Files = slices.DeleteFunc(m.IndexedFiles(), func(ordinal uint32) bool { return m.Index.File(ordinal).Path != misread[0].Path })
	return plan, nil
}

// largestRow returns the estimated size of the largest row in some files.
func (m *Merger) largestRow(ctx context.Context, files []uint32) (bytes int64, err error) {
	paths := make([]string, len(files))
	for i, ordinal := range files {
		paths[i] = m.Index.File(ordinal).Path
	}

	if err := m.LoadRowSizes(ctx, paths); err != nil {
		return 0, err
	}
	for _, path := range paths {
		bytes = max(bytes, m.RowSizes[path].Largest())
	}
	return bytes, nil
}

// advanceJob spends one piece of time on a compaction, and reports whether it is ready to commit. That takes its files, and a run of the
// key index for them if they are large.
func (m *Merger) advanceJob(ctx context.Context, j *compaction, patience time.Duration) (ready bool, err error) {
	began := m.now()
	if !j.copied {
		j.copied, err = m.copyPiece(ctx, j, patience)
		if err != nil || !j.copied {
			return false, err
		}
	}

	var files []keyindex.Output
	for _, f := range j.Moved.Files {
		files = append(files, keyindex.Output{Add: f.Add, Rows: f.Rows})
	}
	ready, err = m.Runs.Expect(ctx, files, patience-m.now().Sub(began))
	return ready, m.indexFailed(err)
}

// copyPiece writes a piece of a compaction's files, or waits for the goroutine that writes them, and reports whether they are complete.
func (m *Merger) copyPiece(ctx context.Context, j *compaction, patience time.Duration) (copied bool, err error) {
	if j.copying == nil {
		began := m.now()
		return j.Step(ctx, m.options.Maintenance.PieceBytes, func() bool { return m.now().Sub(began) >= m.options.Maintenance.PieceTime })
	}
	if !j.copying.await(ctx, patience) {
		return false, ctx.Err()
	}
	return true, j.copying.err
}

// dropJob aborts the running compaction.
func (m *Merger) dropJob() {
	if m.job != nil {
		m.job.cancel()
		m.job.copying.stop()
		m.job.Abort()
		m.job.memory.Release()
		m.job = nil
		m.Runs.Unexpect()
	}
}

// rewriteJob describes a rewrite of files to the schema to, which keeps the files apart.
func (m *Merger) rewriteJob(reason string, files []uint32, to schema.Schema) compact.Job {
	input := []byte(reason)
	for _, o := range files {
		input = append(input, m.Index.File(o).Path...)
	}

	keys := m.TableKeys()
	keys.Identity.Topics = slices.Clone(keys.Identity.Topics) // merges may change them while the job runs
	return compact.Job{
		Keys:        keys,
		Kind:        compact.RewriteKind,
		Input:       input,
		Files:       files,
		To:          to,
		Layout:      compact.Layout{Apart: true},
		TargetRows:  m.options.Maintenance.TargetRows,
		TargetBytes: m.options.Maintenance.TargetBytes,
	}
}

// runJob rewrites files in one step and commits the result.
func (m *Merger) runJob(ctx context.Context, reason string, job compact.Job) error {
	w := compact.New(ctx, job)
	if err := w.All(ctx); err != nil {
		return err
	}
	return m.commitRewrite(ctx, reason, w)
}

// commitRewrite commits a finished rewrite and updates the index.
func (m *Merger) commitRewrite(ctx context.Context, reason string, w *compact.Rewrite) error {
	c, err := w.Commit(ctx, m.Snap, reason)
	if err != nil || c == nil {
		return err // nil if another writer changed the files; try again later
	}
	if !m.Snap.Schema().Equal(w.To) {
		c.SetMetadata(m.metadataWith(w.To))
	}
	if err := cdf.Complete(ctx, c); err != nil {
		return err
	}

	outcome := m.commit(ctx, c)
	if outcome.Kind != delta.Committed {
		m.ready = false
		if outcome.Kind == delta.Unknown || !errors.Is(outcome.Err, delta.ErrConflict) {
			m.Loaded = m.Loaded && outcome.Kind != delta.Unknown
			return outcome.Err
		}
		return nil // another writer changed the files; try again later
	}

	var written []string
	for i := range w.Moved.Files {
		written = append(written, w.Moved.Files[i].Add.Path)
	}
	m.Owner.RowCache.NoteCompaction(outcome.Snapshot, written)

	if !m.isNextVersion(outcome.Snapshot) {
		m.ready, m.Loaded = false, m.Loaded && m.isShared() // a shared table's index has only files, so it catches up cheaply
		return nil
	}

	before := m.basis
	m.basis = nil
	reread := slices.ContainsFunc(w.Files, m.Runs.Cold)
	if !reread {
		m.Loaded = w.Moved.Place(m.Index, m.Ended) && m.Loaded
		for _, o := range w.Files {
			m.Index.DropFile(o)
		}
	}

	m.Snap, m.Index.Version = outcome.Snapshot, outcome.Snapshot.Version
	m.ready = m.ready && m.Loaded
	m.syncIndex(ctx, reread)
	return m.checkCount(before)
}

// endWaiting ends the snapshots that have waited long enough or have their answer, by running an empty merge.
func (m *Merger) endWaiting(ctx context.Context) error {
	now := m.now().UnixMilli()
	if !m.ready && len(m.State.Sweeps) == 0 {
		return nil
	}
	if m.ready && !slices.ContainsFunc(m.State.Waits, func(x mergestate.Wait) bool { return m.Due(&x, now) }) {
		if answered, err := m.sweepAnswered(ctx); !answered {
			return err
		}
	}

	_, err := m.Merge(ctx, nil)
	return err
}
