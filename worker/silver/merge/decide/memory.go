package decide

import (
	"cmp"
	"context"
	"slices"
	"unsafe"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/sys/memshare"
	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/table"
)

// A small event may need a large stored row, so the size of the events does not limit the memory of a merge. A commit therefore reads only
// the rows that fit into its budget, and leaves the other keys to the next commit (D9).

const (
	// defaultMendBytes is the budget of a commit if memory is plentiful.
	defaultMendBytes = 256 << 20
	// unreserved is the size of the rows up to which a merge does not wait for those of other tables.
	unreserved = 256 << 10
	// concurrentReads is the number of row groups that are read at a time.
	concurrentReads = 8
)

// rowMemory counts the rows that a commit holds besides its events.
type rowMemory struct {
	combined int64 // bytes of the images that were made from events
	stored   int64 // estimated bytes of the stored rows
	grant    memshare.Grant
}

// storedKey is a key that has a row in the table.
type storedKey struct {
	group int32
	entry index.Entry
}

func (k storedKey) location() (file uint32, row int64) { return k.entry.File, k.entry.Position() }

func (k storedKey) compare(o storedKey) int {
	return cmp.Or(cmp.Compare(k.entry.File, o.entry.File), cmp.Compare(k.entry.Position(), o.entry.Position()))
}

// Release returns the memory that Decide has reserved for stored rows. The caller has finished with the decisions.
func (w *Work) Release() {
	w.Table.LentBytes = 0
	w.memory.grant.Release()
}

// budget returns how many bytes of rows a commit may hold. It is half of the pool, since the rows are also written to a file.
func (w *Work) budget() int64 {
	return cmp.Or(w.Table.MendBytes, min(w.Table.RowMemory.Size()/2, defaultMendBytes), defaultMendBytes)
}

// divisible reports whether the keys of the merge may go into different commits.
func (w *Work) divisible() bool { return len(w.Truncates)+len(w.sweeps) == 0 }

// imageBytes returns the size of an image without the contents of its values.
func (w *Work) imageBytes() int64 {
	return int64(len(w.Table.Columns.Source)) * int64(unsafe.Sizeof(connectors.Value{}))
}

// admit returns how many of the first keys this commit may read, which is at least one, and waits until their rows fit into memory. Each
// key takes extra bytes besides its row. The keys must be sorted.
func (w *Work) admit(ctx context.Context, keys []storedKey, extra int64) (n int, err error) {
	if len(keys) == 0 {
		return 0, nil
	}
	if err := w.loadRowSizes(ctx, keys); err != nil {
		return 0, err
	}

	for _, k := range keys {
		size := w.rowSizes(k).Of(k.entry.Position()) + extra
		if n > 0 && w.memory.stored+size > w.budget() && w.divisible() {
			break
		}
		w.memory.stored += size
		n++
	}

	if w.memory.stored <= unreserved {
		return n, nil
	}

	w.Release()
	w.memory.grant, err = w.Table.RowMemory.Reserve(ctx, 2*w.memory.stored)
	if err != nil {
		return 0, err
	}

	// While the rows are read, the half for writing them is not in use, and neither are most of their extra bytes.
	reserved := min(2*w.memory.stored, w.Table.RowMemory.Size())
	inUse := w.memory.stored - int64(n)*extra
	w.Table.LentBytes = max(reserved-inUse, 0)
	return n, nil
}

func (w *Work) rowSizes(k storedKey) table.RowSizes {
	return w.Table.RowSizes[w.Table.Index.File(k.entry.File).Path]
}

// loadRowSizes makes sure that the table knows the sizes for the files of some sorted keys.
func (w *Work) loadRowSizes(ctx context.Context, keys []storedKey) error {
	var paths []string
	for i, k := range keys {
		if i == 0 || k.entry.File != keys[i-1].entry.File {
			paths = append(paths, w.Table.Index.File(k.entry.File).Path)
		}
	}
	return w.Table.LoadRowSizes(ctx, paths)
}

// firstGroups returns how many of some sorted keys are in the first concurrentReads row groups.
func (w *Work) firstGroups(keys []storedKey) int {
	groups, last := 0, -1
	for i, k := range keys {
		group := w.rowSizes(k).Group(k.entry.Position())
		if group != last || k.entry.File != keys[i-1].entry.File {
			groups++
		}
		if groups > concurrentReads {
			return i
		}
		last = group
	}

	return len(keys)
}

// independent reports whether a group has undecided events that can be replayed without those of other keys.
func (w *Work) independent(g *Group) bool {
	return g.head >= 0 && g.flags&hasKeyChange == 0 && !w.Table.Settled[g.hash] && !w.isPending(g.hash)
}

// limitReplay reserves memory for replaying some independent keys. If they do not all fit, it makes the commit partial, and only the keys
// that fit keep their events.
func (w *Work) limitReplay(ctx context.Context, keys []storedKey) error {
	slices.SortFunc(keys, storedKey.compare)
	n, err := w.admit(ctx, keys, 3*w.imageBytes()) // the stored row, the event and the result
	if err != nil || n == len(keys) {
		return err
	}
	admitted := make([]Group, n)
	for i := range admitted {
		admitted[i] = w.Groups[keys[i].group]
	}

	w.Partial = true
	w.deferEvents()
	if w.Table.Settled == nil {
		w.Table.Settled = map[fold.Hash]bool{}
	}

	for i, g := range admitted {
		w.Groups[keys[i].group] = g
		w.Table.Settled[g.hash] = true // If the commit fails, the table is loaded again, which clears this.
	}
	return nil
}

// limitCurrent applies limitReplay to the replayed keys of a table of current rows.
func (w *Work) limitCurrent(ctx context.Context) error {
	if len(w.Replayed) == 0 {
		return nil
	}

	needed := w.oldKeys()
	var keys []storedKey
	for i := range w.Replayed {
		c := &w.Replayed[i]
		if c.has && c.entry.File != index.Dead && len(c.More) == 0 && !needed[c.h] && w.independent(&w.Groups[c.group]) {
			keys = append(keys, storedKey{c.group, c.entry})
		}
	}

	if err := w.limitReplay(ctx, keys); err != nil || !w.Partial {
		return err
	}
	all := w.Replayed
	w.Replayed = nil
	w.Healed = 0

	for _, c := range all {
		g := &w.Groups[c.group]
		g.replayed = -1
		if g.head >= 0 {
			*w.markReplayed(c.h) = c
		}
	}

	return nil
}

// oldKeys returns the keys that rows leave in this merge. Their stored rows must stay until the new keys have taken their values.
func (w *Work) oldKeys() map[fold.Hash]bool {
	keys := map[fold.Hash]bool{}
	for groupIndex := range w.Groups {
		g := &w.Groups[groupIndex]
		for i := g.head; i >= 0 && g.flags&hasKeyChange != 0; i = w.Events[i].Next {
			keys[w.OldKey(&w.Events[i])] = true
		}
	}
	return keys
}

// limitHistory drops the events that earlier commits of the merge have decided, and applies limitReplay to the rest of a history.
func (w *Work) limitHistory(ctx context.Context) error {
	keys := make([]storedKey, 0, len(w.Groups))
	for groupIndex := range w.Groups {
		w.prefetchAhead(groupIndex)
		g := &w.Groups[groupIndex]
		if w.Table.Settled[g.hash] {
			g.head, g.count = -1, 0
		}
		if !w.independent(g) {
			continue
		}
		if entry, found, _ := w.Table.Index.Get(g.hash); found && entry.File != index.Dead {
			keys = append(keys, storedKey{int32(groupIndex), entry})
		}
	}

	return w.limitReplay(ctx, keys)
}
