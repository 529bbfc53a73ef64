package silver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/worker/silver/fold"
	"sluice.io/sluice/worker/silver/follow"
	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/state"
	"sluice.io/sluice/worker/silver/table"
)

// Kept holds the key index of a table while no Merger has it. Open takes the index from there and brings it up to date, which costs as
// much as the changes since; Close puts it back. The zero value is empty. It is not safe for concurrent use.
type Kept struct {
	// File is where the index of a large table is saved, for the next process; empty: nowhere.
	File string

	table *delta.Table // nil if the index comes from File
	born  table.Birth
	index *index.Index // nil if there is none in memory
	ended *index.Past
	basis basis
	saved savedIndex

	scrubbedAt time.Time
	expired    int64
}

// basis is what an index was made from, as of a commit. Its exported fields are saved.
type basis struct {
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
	snap     *delta.Snapshot // nil if the index comes from a file
}

// Bytes returns the memory that the index takes.
func (k *Kept) Bytes() int64 {
	if k.index == nil {
		return 0
	}
	return k.index.MemoryBytes() + k.ended.MemoryBytes()
}

// Release drops the index, and leaves File as it is.
func (k *Kept) Release() {
	if k.index != nil {
		index.Release(k.index, k.ended)
	}
	k.table, k.born, k.index, k.ended, k.basis = nil, table.Birth{}, nil, nil, basis{}
}

// Warm brings the index in o.Kept to the newest version of the table, or builds it. It writes nothing to the lake, so it may run while
// another node merges.
func Warm(ctx context.Context, o Options) error {
	k := o.Kept
	if k.table != nil && k.index != nil {
		k.index.WithSpill(spillOf(&o, k.index.Whole(), o.Config.SilverSCDType == 2))
		k.ended.WithSpill(spillOf(&o, true, o.Config.SilverSCDType == 2))
		s, err := k.table.Snapshot(ctx)
		if err == nil && s.Version == k.basis.Version && !k.index.Over() && !k.ended.Over() {
			return nil
		}
		if err != nil && !replaced(err) {
			return err
		}
	}
	o.follows = true
	m, err := Open(ctx, o)
	if err != nil {
		return err
	}
	defer m.keep()
	if keep := m.Config.SilverTombstoneRetention.Milliseconds(); m.Expiry() > k.expired+keep/16 {
		k.expired = m.Expiry()
		m.Index.Expire(k.expired)
	}
	if m.now().Sub(k.scrubbedAt) < scrubEvery {
		return nil
	}
	k.scrubbedAt = m.now()
	return m.Scrub(ctx, scrubRows)
}

// replaced reports whether err means that the table at a path is not the one that was opened.
func replaced(err error) bool {
	return errors.Is(err, ErrReplaced) || errors.Is(err, delta.ErrReplaced) || errors.Is(err, delta.ErrNotTable)
}

// identity returns what the hashes of the rows of a version depend on.
func (m *Merger) identity(snap *delta.Snapshot) string {
	id := fmt.Sprintf("%s %q %t", snap.Metadata.ID, m.Keys, m.History())
	if !m.Keyed() {
		return fmt.Sprintf("%s %q %v %x", id, m.Inserted, m.State.Topics, fold.Sum([]byte(snap.Metadata.SchemaString)))
	}
	for _, key := range m.Keys {
		if i := m.Columns.BySource(key); i >= 0 {
			id += " " + m.Columns.Source[i].Type.String()
		}
	}
	return id
}

// noteBasis records that the index describes m.Snap. Whoever changes the index clears m.basis first.
//
// Merges that have written nothing are repeated by the next Merger, so what they did to the state is left out: before is the basis that
// has the state without them, or nil.
func (m *Merger) noteBasis(before *basis) {
	if m.opt.Kept == nil || !m.Loaded || m.Snap == nil {
		return
	}
	b := basis{Version: m.Snap.Version, Checksum: m.Snap.Checksum(), Identity: m.identity(m.Snap), snap: m.Snap, State: m.StateNumber,
		Twice: slices.Clone(m.Twice)}
	switch {
	case !m.done.Waits() && !m.Unsaved:
		b.lineages = m.State.Lineages.Clone()
		for _, g := range m.State.Segments {
			b.Segments = append(b.Segments, g.Name)
		}
	case before != nil:
		b.State, b.Segments, b.lineages = before.State, before.Segments, before.lineages
	default:
		return
	}
	m.basis = &b
}

// keep leaves the index in Options.Kept, unless it may be wrong.
func (m *Merger) keep() {
	m.leaveIndex()
	m.ready, m.Loaded, m.State = false, false, state.New()
}

func (m *Merger) leaveIndex() {
	m.dropJob()
	if k := m.opt.Kept; k != nil && m.basis != nil && cmp.Or(m.Index.Err(), m.Ended.Err()) == nil {
		k.table, k.born, k.index, k.ended, k.basis = m.Delta, m.Born, m.Index, m.Ended, *m.basis
	} else if m.Index != nil {
		index.Release(m.Index, m.Ended)
	}
	m.Index, m.Ended, m.basis = index.New(-1), index.NewPast(index.Spill{}), nil
}

// An index is built again if the table has buildFactor times as many rows as the kept one still locates. Tests raise it.
var buildFactor int64 = 2

// resume takes the index from Options.Kept and brings it to the current version, whose state is loaded. It reports false if there is
// none that fits (D8).
func (m *Merger) resume(ctx context.Context) (bool, error) {
	k, snap, start := m.opt.Kept, m.Current(), m.now()
	if k == nil || m.Snap != nil && m.basis == nil {
		return false, nil
	}
	if m.basis != nil { // its own index is sound, as after a commit of unknown outcome
		m.lateDeletes = nil
		m.leaveIndex()
	}
	if k.index == nil {
		if err := k.read(ctx, snap, m.identity(snap), m.spill(), func() { m.opt.Progress(0) }); err != nil {
			if ctx.Err() != nil {
				return false, ctx.Err()
			}
			m.Log.Warn("the saved key index cannot be used; building another", "file", k.File, "error", err)
			k.remove()
		}
	}
	if k.index == nil || k.basis.Identity != m.identity(snap) {
		k.Release()
		return false, nil
	}
	keys := &follow.Keys{Files: m.Files(), Identity: m.Identity(), Index: k.index, Past: k.ended}
	c, err := keys.Begin(ctx, k.basis.snap)
	if err != nil {
		return false, err
	}
	if all, _ := snap.NumRecords(); c.Staying()*buildFactor <= all { // also after a rebuild, whose tombstones are others
		k.Release()
		return false, nil
	}
	from := k.basis
	m.Index, m.Ended, k.index, k.ended = k.index, k.ended, nil, nil
	m.Index.WithSpill(m.spill())
	m.Ended.WithSpill(m.spill())
	if err := m.advanceIndex(ctx, c, &from); err != nil {
		return false, err
	}
	if !keys.Agrees() {
		m.Log.Warn("the kept key index does not agree with the table; building another", "version", snap.Version, "kept", from.Version)
		k.remove()
		return false, nil
	}
	m.Twice = slices.DeleteFunc(slices.Concat(from.Twice, keys.Twice), func(h fold.Hash) bool {
		_, _, more := m.Index.Get(h)
		return !more && !m.History() // the other owner has healed it
	})
	if !m.opt.follows {
		m.Log.Info("key index resumed", "version", snap.Version, "from", from.Version, "saved", from.snap == nil, "rows", keys.Rows(),
			"took", m.now().Sub(start).Round(time.Millisecond), "reading the log took", m.LogTook.Round(time.Millisecond))
	}
	return true, nil
}

// advanceIndex brings rows, tombstones and lineages from a basis to the current version.
func (m *Merger) advanceIndex(ctx context.Context, c *follow.Catchup, from *basis) error {
	if err := c.Enter(ctx); err != nil {
		return err
	}
	var err error
	switch {
	case m.StateNumber == from.State:
		m.State.Lineages = from.lineages.Clone()
	case m.Keyed():
		fresh := *m.State
		fresh.Segments = slices.DeleteFunc(slices.Clone(fresh.Segments), func(g state.Segment) bool {
			return slices.Contains(from.Segments, g.Name)
		})
		err = m.loadTombs(ctx, m.Index, &fresh, c.Supersede)
	default: // a removal may have found its row since
		m.Index.RemoveIf((*index.Entry).Gone)
		err = m.loadTombs(ctx, m.Index, m.State, nil)
	}
	if err == nil {
		err = c.End(ctx)
	}
	if err == nil && !m.Sequenced() {
		err = c.Observe(ctx, &c.Newest, m.State.Lineages)
	}
	if err == nil {
		_, err = m.Index.Shrink()
	}
	return cmp.Or(err, m.Ended.Shrink(), m.Index.Err(), m.Ended.Err())
}
