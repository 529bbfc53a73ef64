package silver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"sluice.io/sluice/worker/silver/follow"
	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/internal/kept"
)

// ErrIndex reports that the key index disagrees with the table even after a rebuild. The Merger then stops merging (D8). Opening a new
// Merger builds a new index.
var ErrIndex = errors.New("the key index does not agree with the silver table")

// buildIndex builds the index of the current version, with the tombstones of the state.
func (m *Merger) buildIndex(ctx context.Context) error {
	start := time.Now()
	m.Twice, m.lateDeletes, m.basis = nil, nil, nil
	k, newest, err := follow.Build(follow.WithProgress(ctx, m.reportBuild), m.Files(), m.Identity(), m.spill())
	if err != nil {
		return err
	}
	m.Twice = k.Twice
	if err := kept.LoadTombs(ctx, &m.Table, k.Index); err != nil {
		return err
	}
	if !m.Sequenced() { // otherwise rows do not store log positions
		if err := k.Observe(ctx, newest, m.State.Lineages); err != nil {
			return err
		}
	}
	m.Index, m.Ended = k.Index, k.Past
	m.stats.Rebuilds++
	level := slog.LevelInfo
	if m.follows && time.Since(start) < 5*time.Second { // a small table is built again after each compaction
		level = slog.LevelDebug
	}
	m.Log.Log(ctx, level, "key index built", "version", m.Index.Version, "rows", k.Rows(), "tombstones", m.Index.Tombstones(),
		"files", m.Current().NumFiles(), "keys twice", len(m.Twice),
		"bytes", m.Index.MemoryBytes()+m.Ended.MemoryBytes(), "on disk", m.Index.Spilled()+m.Ended.Spilled(),
		"took", time.Since(start).Round(time.Millisecond), "reading the log took", m.LogTook.Round(time.Millisecond))
	return nil
}

func (m *Merger) reportBuild(share float64) {
	m.kept.Report(share)
	if m.opt.Building != nil {
		m.opt.Building()
	}
}

// catchUp applies other writers' commits to the index, up to the current version (D8).
func (m *Merger) catchUp(ctx context.Context) error {
	snap := m.Current()
	if m.Index.Version == snap.Version {
		return nil
	}
	start := time.Now()
	m.Loaded, m.basis = false, nil // until all is done
	k := m.TableKeys()
	did, err := k.Follow(ctx)
	if err != nil {
		return err
	}
	m.Twice = append(m.Twice, k.Twice...)
	m.stats.Foreign++
	m.Log.Info("caught up with changes by other writers", "version", snap.Version, "new files", did.New, "gone files", did.Gone,
		"keys twice", len(k.Twice), "took", time.Since(start).Round(time.Millisecond))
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
// kept.BasisOf.
func (m *Merger) checkCount(before *kept.Basis) error {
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
	m.stats.Scrubs++
	why, err := m.TableKeys().Compare(ctx, rows)
	if err != nil || why == "" {
		return err
	}
	return m.mismatch(why)
}

// mismatch invalidates an index that was found to be wrong, and returns an ErrIndex.
func (m *Merger) mismatch(why string) error {
	m.ready, m.Loaded, m.basis = false, false, nil
	m.kept.Remove()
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

// spill returns the settings for moving the key index to disk. Keyless tables and histories need whole entries. A history splits the
// memory between its two indexes.
func (m *Merger) spill() index.Spill { return spillOf(&m.opt, !m.Keyed() || m.History(), m.History()) }

func spillOf(o *Options, whole, history bool) index.Spill {
	s := index.Spill{Dir: o.DataDir, Limit: o.IndexMemory, Whole: whole}
	if limit := o.IndexMemory; history && limit != nil {
		s.Limit = func() int64 { return limit() / 2 }
	}
	return s
}

// shrink moves the index to disk if it exceeds its memory limit. If the index cannot be read or written, the next merge rebuilds it.
func (m *Merger) shrink() {
	if m.Index.Spilled() == 0 {
		m.Index.WithSpill(m.spill())
	}
	if m.Ended.Spilled() == 0 {
		m.Ended.WithSpill(m.spill())
	}
	over := cmp.Or(m.Index.Err(), m.Ended.Err()) == nil && (m.Index.Over() || m.Ended.Over())
	if over {
		start, before := m.now(), m.Index.MemoryBytes()+m.Ended.MemoryBytes()
		_, err := m.Index.Shrink()
		if err == nil {
			err = m.Ended.Shrink()
		}
		if err != nil {
			m.Log.Warn("the key index stays in memory, beyond its share", "memory", before, "error", err)
		} else {
			m.Log.Info("moved the key index from memory to disk", "memory", before, "now", m.Index.MemoryBytes()+m.Ended.MemoryBytes(),
				"disk", m.Index.Spilled()+m.Ended.Spilled(), "took", m.now().Sub(start).Round(time.Millisecond))
		}
	}
	m.checkIndexFiles()
}

// checkIndexFiles makes the next merge rebuild the index if its part on disk has failed.
func (m *Merger) checkIndexFiles() {
	if err := cmp.Or(m.Index.Err(), m.Ended.Err()); err != nil {
		m.Log.Error("the key index could not be kept on disk; rebuilding it", "error", err)
		m.ready, m.Loaded = false, false
	}
}
