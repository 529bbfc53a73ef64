package silver

import (
	"context"
	"fmt"
	"unsafe"

	"sluice.io/sluice/worker/silver/table/record"
)

// A suspended Merger has no key index and no buffers. It keeps everything else: the version, the progress, the state, the tombstone
// records that wait for a row, the notices, the audit and the statistics. So it drops only what the table's files and runs can restore,
// and it can still answer questions about the table without a request. Whatever needs the index loads it again.

// ErrSuspended is the ErrNoPlace of a suspended Merger.
var ErrSuspended = fmt.Errorf("%w until the table is open again", ErrNoPlace)

// mostSuspendedRows is the size from which a table takes too long to open again, because its deletion vectors must be read.
const mostSuspendedRows = 1 << 25

// suspension is what a suspended Merger remembers of its key index.
type suspension struct {
	rows, tombstones int64
	expiredMs        int64
	// outdated is set once a load has begun. If that fails, the rest of the Merger may not describe one version any more.
	outdated bool
}

// Suspend frees the key index and the buffers, and reports whether it has done so. It refuses while there is unfinished work that needs
// the index. It sends no requests.
func (m *Merger) Suspend() bool {
	if !m.maySuspend() {
		return false
	}

	stats := m.Stats()
	m.suspended = &suspension{rows: stats.Rows, tombstones: stats.Tombstones, expiredMs: m.Index.Expired()}
	m.awaitsLoad = true
	m.stats.Suspensions++
	m.ready = false
	m.basis = nil
	m.Runs.Suspend()
	m.SetIndex(m.Runs)
	m.RowSizes, m.Shapes, m.KeyPlans = nil, nil, nil
	m.ReleaseBuffers()
	return true
}

func (m *Merger) maySuspend() bool {
	snap, final := m.Final()
	if !m.ready || !final || snap == nil || m.Broken != nil {
		return false
	}
	stored := !m.progress.Waits() && !m.Unsaved
	rewriting := m.job != nil || m.widening != nil || m.sorts.job != nil
	working := rewriting || m.recalls.search != nil || len(m.Twice) > 0 || m.Runs.Working() || m.watcher.NeedsIndex()
	return stored && !working && m.TableKeys().Rows() <= mostSuspendedRows
}

// Suspended reports whether the Merger has no key index because of Suspend.
func (m *Merger) Suspended() bool { return m.suspended != nil }

// Reopen loads the key index of a suspended Merger. Only Find needs that, since the other methods do it themselves.
func (m *Merger) Reopen(ctx context.Context) error {
	if !m.Suspended() && !m.halfOpen() {
		return nil
	}
	if err := m.load(ctx); err != nil {
		return fmt.Errorf("open silver table %s: %w", m.options.Path, err)
	}
	return nil
}

// halfOpen reports whether FitIndex has failed, or the load that ended a suspension. An idle table has no next merge to repair that.
func (m *Merger) halfOpen() bool { return m.awaitsLoad && !m.Suspended() }

// knowsVersion reports whether the columns, the state and the progress are those of m.Snap. Unlike m.ready, it does not imply an index.
func (m *Merger) knowsVersion() bool { return m.ready || (m.Suspended() && !m.suspended.outdated) }

// reopenIfDue ends a suspension if Idle has work.
func (m *Merger) reopenIfDue(ctx context.Context) error {
	if m.AtRest() && !m.Unsaved && !m.expiryDue() && !m.sortDue() {
		return nil
	}
	end, err := m.awaitOpening(ctx)
	if err != nil {
		return err
	}
	defer end()
	return m.Reopen(ctx)
}

// awaitOpening calls Options.AwaitOpening if the Merger is suspended, so that tables take turns when many are due at once (D9).
func (m *Merger) awaitOpening(ctx context.Context) (end func(), err error) {
	if !m.Suspended() || m.options.AwaitOpening == nil {
		return func() {}, nil
	}
	return m.options.AwaitOpening(ctx)
}

// restoreIndex is catchUp for a suspended Merger.
func (m *Merger) restoreIndex(ctx context.Context) error {
	if m.Current().Version != m.Snap.Version {
		m.stats.Foreign++
		return m.buildIndex(ctx)
	}

	expiredMs := m.suspended.expiredMs
	m.Loaded = false // until all is done
	m.resetIndex()
	if _, err := m.Runs.Build(ctx); err != nil {
		return err
	}
	m.Index.Expire(expiredMs)
	m.Loaded = true
	return nil
}

// FitIndex moves entries of the key index to its runs if it exceeds Options.IndexMemory. Merges do that themselves. After a
// failure, Idle builds the index again.
func (m *Merger) FitIndex(ctx context.Context) {
	if m.ready {
		m.syncIndex(ctx, false)
		m.awaitsLoad = !m.ready
	}
}

// BufferBytes returns the size of the buffers that are kept for the next merge.
func (m *Merger) BufferBytes() int64 {
	s := &m.scratch
	bytes := m.Writer.Bytes() + capacityBytes(s.events) + capacityBytes(s.groups) +
		capacityBytes(s.slots) + capacityBytes(s.winners) + capacityBytes(s.dels)
	for _, hashes := range m.NarrowHashes {
		bytes += capacityBytes(hashes)
	}
	return bytes
}

func capacityBytes[T any](s []T) int64 {
	var element T
	return int64(cap(s)) * int64(unsafe.Sizeof(element))
}

// ReleaseBuffers frees those buffers.
func (m *Merger) ReleaseBuffers() {
	m.scratch = scratch{}
	m.NarrowHashes = nil
	m.Writer = &record.Writer{Now: m.now}
}
