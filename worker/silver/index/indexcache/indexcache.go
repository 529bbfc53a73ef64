// Package indexcache lets the key index of a silver table outlive its Merger. An index that is taken up again is checked, and brought to
// the table's version at a cost that follows the changes since (D8).
package indexcache

import (
	"context"
	"fmt"
	"slices"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/silver/index/keyindex"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/table"
	"sluice.io/sluice/worker/silver/table/known"
)

// Index holds the key index of a table while no Merger has it. The zero value is empty. It is not safe for concurrent use.
type Index struct {
	// Progress, if not nil, is called during long work on the index, with the share of the rows that a build has read, or 0. It may be
	// called concurrently.
	Progress func(share float64)
	// Table is the table as it was open, or nil.
	Table *delta.Table
	Born  table.Birth

	keys  *keyindex.Index // nil if there is none
	basis *Basis          // nil if only the runs of keys are of use

	scrubbedAt time.Time
	expired    int64
}

// Basis is what an index was made from, as of a commit.
type Basis struct {
	// Version and Checksum identify the commit, and Identity is what the hashes of the rows depend on.
	Version  int64
	Checksum uint64
	Identity string
	// State is the number of the valid state. The index has its tombstones, which include those of Segments.
	State    int64
	Segments []string
	Twice    []fold.Hash

	// lineages are those of the state, advanced by the rows that were merged after it was written.
	lineages *fold.Lineages
	snap     *delta.Snapshot
}

// Bytes returns the memory that the index takes.
func (k *Index) Bytes() int64 {
	if k.keys == nil {
		return 0
	}
	return k.keys.MemoryBytes()
}

// DiskBytes returns the size of the index's local files.
func (k *Index) DiskBytes() int64 {
	if k.keys == nil {
		return 0
	}
	return k.keys.DiskBytes()
}

// LargeFrom is the number of keys from which it is worth taking a table to a node that has its index. Tests lower it.
var LargeFrom = 100_000

// Large reports whether there is an index with many keys.
func (k *Index) Large() bool {
	return k.basis != nil && k.keys.Rows.Len()+int(k.keys.Ended.Len()) >= LargeFrom
}

// Release drops the index, and its local copies of runs.
func (k *Index) Release() {
	if k.keys != nil {
		k.keys.Close()
	}
	k.Table = nil
	k.Born = table.Birth{}
	k.keys = nil
	k.basis = nil
}

// Report calls Progress. k may be nil.
func (k *Index) Report(share float64) {
	if k != nil && k.Progress != nil {
		k.Progress(share)
	}
}

// Current reports whether the index describes the newest version of its table, has its runs on the local disk, and is within the
// memory limit.
func (k *Index) Current(ctx context.Context, limit func() int64) (bool, error) {
	if k.Table == nil || k.basis == nil {
		return false, nil
	}
	s, err := k.Table.Snapshot(ctx)
	return err == nil && s.Version == k.basis.Version && k.keys.Ready(limit), err
}

// Tend does for an index that is only followed what an owner's maintenance does: it drops old tombstones, and reports whether it is time to
// compare a sample with the table.
func (k *Index) Tend(m *known.Table, now time.Time, scrubEvery time.Duration) (scrub bool) {
	if keep := m.Config.SilverTombstoneRetention.Milliseconds(); m.Expiry() > k.expired+keep/16 {
		k.expired = m.Expiry()
		m.Index.Expire(m.TombstoneExpiry())
	}
	scrub = now.Sub(k.scrubbedAt) >= scrubEvery
	if scrub {
		k.scrubbedAt = now
	}
	return scrub
}

// identity returns what the hashes of the rows of a version depend on.
func identity(m *known.Table, snap *delta.Snapshot) string {
	id := fmt.Sprintf("%s %q %t", snap.Metadata.ID, m.Keys, m.History())
	if !m.Keyed() {
		id += snap.Metadata.Configuration[lakeformat.PropRules]
		return fmt.Sprintf("%s %q %v %x", id, m.Inserted, m.State.Topics, fold.Sum([]byte(snap.Metadata.SchemaString)))
	}

	for _, key := range m.Keys {
		if i := m.Columns.BySource(key); i >= 0 {
			id += " " + m.Columns.Source[i].Type.String()
		}
	}

	return id
}

// BasisOf returns the basis of an index that describes m.Snap, or nil if there is none.
//
// lazy reports whether there are merges that have written nothing. The next Merger repeats them, so what they did to the state is left
// out: before is a basis that has the state without them, or nil.
func BasisOf(m *known.Table, lazy bool, before *Basis) *Basis {
	if !m.Loaded || m.Snap == nil || (lazy && before == nil) {
		return nil
	}

	b := &Basis{
		Version:  m.Snap.Version,
		Checksum: m.Snap.Checksum(),
		Identity: identity(m, m.Snap),
		snap:     m.Snap,
		Twice:    slices.Clone(m.Twice),
	}

	if lazy {
		b.State = before.State
		b.Segments = before.Segments
		b.lineages = before.lineages
		return b
	}

	b.State, b.lineages = m.StateNumber, m.State.Lineages.Clone()
	for _, g := range m.State.Segments {
		b.Segments = append(b.Segments, g.Name)
	}
	return b
}

// Take takes the index away from m, and releases it if k is nil. A nil basis means that it may be wrong, so that only its runs are kept.
func (k *Index) Take(m *known.Table, b *Basis) {
	keys := m.Runs
	m.SetIndex(keyindex.New(keys.Options()))
	if k == nil || (k.keys != nil && b == nil) { // In the second case, m has not come as far as Resume.
		keys.Close()
		return
	}

	k.Release()
	keys.Stop()
	k.keys, k.basis = keys, b
	if b == nil {
		keys.Reset()
	} else {
		k.Table, k.Born = m.Delta, m.Born
	}
}
