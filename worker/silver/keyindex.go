package silver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"sluice.io/sluice/worker/silver/index/indexcache"
	"sluice.io/sluice/worker/silver/index/keyindex"
	"sluice.io/sluice/worker/silver/index/runs"
)

// ErrIndex reports that the key index disagrees with the table even after a rebuild. The Merger then stops merging (D8). Opening a new
// Merger builds a new index.
var ErrIndex = errors.New("the key index does not agree with the silver table")

// newIndex returns an empty key index.
func (m *Merger) newIndex() *keyindex.Index {
	return keyindex.New(keyindex.Options{
		Table:      indexcache.Indexed{Table: &m.Table},
		Limit:      indexLimit(&m.options),
		Follower:   m.follows,
		Folder:     runs.Folder{Bucket: m.options.Bucket, Table: m.options.Path, Dir: m.options.DataDir},
		CatchingUp: func() bool { return m.inBacklog },
		DeadShare:  m.options.Maintenance.DeadShare,
		Progress:   m.reportBuild,
		Log:        m.Log,
		Now:        m.now,
	})
}

// indexLimit returns the function that limits the memory of the key index, or nil.
func indexLimit(o *Options) func() int64 {
	if o.DataDir == "" {
		return nil
	}
	return o.IndexMemory
}

// resetIndex empties the key index.
func (m *Merger) resetIndex() {
	m.dropJob()
	m.suspended = nil
	m.Runs.Reset()
	m.SetIndex(m.Runs)
}

// buildIndex builds the index of the current version and state from the runs in the lake, and from the files that they do not cover.
func (m *Merger) buildIndex(ctx context.Context) error {
	start, loaded := time.Now(), m.Loaded
	m.Twice, m.lateDeletes, m.basis = nil, nil, nil
	m.Loaded = false // until all is done
	m.resetIndex()
	found, err := m.Runs.Build(ctx)
	if err != nil {
		return err
	}

	k := m.TableKeys()
	if !m.Sequenced() { // otherwise rows do not store log positions
		if err := k.Observe(ctx, &found.Newest, m.State.Lineages); err != nil {
			return err
		}
	}

	m.Loaded = loaded
	m.stats.Rebuilds++
	level := m.foreignLevel()
	if m.follows && time.Since(start) < 5*time.Second { // a small table is built again after each compaction
		level = slog.LevelDebug
	}

	m.Log.Log(ctx, level, "key index built", "version", m.Index.Version, "rows", k.Rows(), "tombstones", m.Index.Tombstones(),
		"files", m.Current().NumFiles(), "keys read", found.Read, "keys twice", len(m.Twice),
		"bytes", m.Runs.MemoryBytes(), "in runs", m.Index.LakeBytes(),
		"took", time.Since(start).Round(time.Millisecond), "reading the log took", m.LogTook.Round(time.Millisecond))
	return nil
}

func (m *Merger) reportBuild(share float64) {
	m.kept.Report(share)
	if m.options.Building != nil {
		m.options.Building()
	}
}

// catchUp applies other writers' commits to the index, up to the current version (D8).
func (m *Merger) catchUp(ctx context.Context) error {
	if m.Suspended() {
		return m.restoreIndex(ctx)
	}
	snap := m.Current()
	if m.Index.Version == snap.Version {
		return nil
	}

	start := time.Now()
	m.Loaded, m.basis = false, nil // until all is done
	k, twice := m.TableKeys(), len(m.Twice)
	did, err := m.Runs.Follow(ctx, keyindex.Since{Foreign: true})
	if err != nil {
		return err
	}

	m.stats.Foreign++
	m.Log.Log(ctx, m.foreignLevel(), "caught up with changes by other writers", "version", snap.Version, "new files", did.New,
		"gone files", did.Gone, "keys twice", len(m.Twice)-twice, "took", time.Since(start).Round(time.Millisecond))

	if !k.Agrees() {
		n, _ := snap.NumRecords()
		m.Log.Error("the key index does not agree with the table: rebuilding it", "rows", n, "index", k.Rows(), "version", snap.Version)
		m.stats.Mismatches++
		if err := m.buildIndex(ctx); err != nil {
			return err
		}
	}

	m.Loaded = true
	return nil
}

// checkCount compares the row counts of the index and the table. If they differ, the index is not used again (D8). before is as for
// indexcache.BasisOf.
func (m *Merger) checkCount(before *indexcache.Basis) error {
	if !m.Loaded {
		return nil
	}
	k := m.TableKeys()
	if k.Agrees() {
		m.noteBasis(before)
		return nil
	}

	n, _ := m.Snap.NumRecords()
	if err := m.mismatch(fmt.Sprintf("the table has %d rows, the index %d", n, k.Rows())); m.Broken != nil {
		return err
	}
	return nil
}

// Scrub compares a sample of the index with the table (follow.Keys.Compare). The first mismatch is logged as an error and makes the next
// Merge rebuild the index. The second stops the Merger permanently (ErrIndex).
func (m *Merger) Scrub(ctx context.Context, rows int) error {
	if !m.ready || m.Delta == nil {
		return nil
	}
	defer m.Runs.Use(ctx)()

	why, err := m.TableKeys().Compare(ctx, rows)
	if failed := m.Index.Err(); failed != nil {
		if err := m.maintainIndex(ctx); err != nil || !errors.Is(failed, runs.ErrDamaged) {
			return cmp.Or(err, failed)
		}
		return m.Scrub(ctx, rows) // without the damaged run
	}

	if err != nil || why == "" {
		return err
	}
	return m.mismatch(why)
}

// mismatch invalidates an index that was found to be wrong, and returns an ErrIndex.
func (m *Merger) mismatch(why string) error {
	m.ready, m.Loaded, m.basis = false, false, nil
	m.Runs.Distrust()
	m.stats.Mismatches++
	err := fmt.Errorf("%w: %s, version %d", ErrIndex, why, m.Snap.Version)

	if m.stats.Mismatches > 1 {
		m.Broken = err
		m.Log.Error("the key index does not agree with the table again: nothing is merged until it is reopened",
			"difference", why, "version", m.Snap.Version)
		return err
	}

	m.Log.Error("the key index does not agree with the table: it is rebuilt before anything is merged",
		"difference", why, "version", m.Snap.Version)
	return err
}

// scrubFresh is the number of rows that verifyRebuilt compares.
const scrubFresh = 4096

// verifyRebuilt checks an index that was rebuilt after a mismatch.
func (m *Merger) verifyRebuilt(ctx context.Context) error {
	if m.stats.Mismatches == 0 || m.Verified == m.stats.Mismatches || m.Snap == nil {
		return nil
	}
	if err := m.Scrub(ctx, scrubFresh); err != nil {
		return err
	}
	m.Verified = m.stats.Mismatches
	return nil
}

// maintainIndex runs the background work of the key index (keyindex.Index.Tend). If that fails, the next merge builds the index again.
func (m *Merger) maintainIndex(ctx context.Context) error {
	if !m.ready || m.Snap == nil {
		return nil
	}
	return m.indexFailed(m.Runs.Tend(ctx))
}

// indexFailed gives the index up if err, which it returns, has interrupted a change of it.
func (m *Merger) indexFailed(err error) error {
	if err != nil {
		m.ready, m.Loaded, m.basis = false, false, nil
	}
	return err
}

// syncIndex is maintainIndex for callers whose own work has succeeded, so it only logs a failure. reread means that a commit of this Merger
// has rewritten cold files, whose replacements the index lacks.
func (m *Merger) syncIndex(ctx context.Context, reread bool) {
	var err error
	if reread && m.Loaded {
		_, err = m.Runs.Follow(ctx, keyindex.Since{Snapshot: m.Snap})
	}
	if m.indexFailed(err) == nil {
		err = m.maintainIndex(ctx)
	}
	if err != nil && ctx.Err() == nil {
		m.Log.Warn("the key index could not be updated; building it again", "error", err)
	}
}

// maxLostRuns limits how often one Merge starts over because a run of the key index is missing or damaged.
const maxLostRuns = 64

// hasLostRun reports whether a lookup has failed in a way that maintainIndex repairs.
func (m *Merger) hasLostRun() bool { return errors.Is(m.Index.Err(), runs.ErrDamaged) }
