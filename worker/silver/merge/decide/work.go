package decide

import (
	"context"
	"slices"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/merge/keyless"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// Decide determines which rows to add and remove.
func (w *Work) Decide(ctx context.Context) error {
	table := w.Table

	// The order matters. Which snapshot ends take effect is settled first, because groupByKey drops the events that they supersede.
	// Truncated rows are found before any key is decided, because lookUp must treat them as absent.
	w.endSnapshots()
	if err := w.guardSweeps(ctx); err != nil {
		return err
	}

	w.groupByKey()
	if err := w.prefetch(ctx); err != nil {
		return err
	}
	if err := w.findTruncated(ctx); err != nil {
		return err
	}

	// If the truncates alone fill this commit, the events wait for the next one.
	if w.Partial {
		w.deferEvents()
	} else if table.Keyed() && !table.History() {
		if err := w.sweepGhosts(ctx); err != nil {
			return err
		}
	}

	if err := w.decideEvents(ctx); err != nil {
		return err
	}

	// Lookups return no errors, so one that failed has looked like a missing key. Nothing that was decided can be trusted then (D8).
	if err := table.Index.Err(); err != nil {
		table.Loaded = table.Loaded && table.Runs.HasCold() // A failed lookup in a run on disk leaves the index intact.
		return err
	}
	return nil
}

// decideEvents decides the grouped events in the way that the kind of table requires.
func (w *Work) decideEvents(ctx context.Context) error {
	if !w.Table.Keyed() {
		return w.decideKeyless(ctx)
	}

	w.replayDuplicateKeys() // This comes first, so that no key is decided twice.
	if w.Table.History() {
		return w.replayHistory(ctx)
	}

	if err := w.decideGroups(ctx); err != nil {
		return err
	}
	return w.replayCurrent(ctx)
}

// prefetch looks up all keys of the merge together if a part of the key index is on disk, which saves a read for each key.
func (w *Work) prefetch(ctx context.Context) error {
	table := w.Table
	if !table.Runs.HasCold() {
		return nil
	}

	hashes := make([]fold.Hash, len(w.Groups))
	for i := range w.Groups {
		hashes[i] = w.Groups[i].hash
	}

	duplicateKeys := table.Twice[:min(len(table.Twice), duplicateKeysPerMerge)]
	return table.Runs.Prefetch(ctx, append(hashes, duplicateKeys...))
}

// Group is the linked list of one key's events.
type Group struct {
	hash       fold.Hash
	head, tail int32
	beforeTail int32 // the last event but one, or the only one
	count      int32
	flags      uint8
	firstOp    connectors.Op // that of head
	replayed   int32         // index into Work.Replayed or, in a history, Work.hist; -1 if not replayed
}

// Head returns the index of the group's first event, or -1, and whether more follow it.
func (g *Group) Head() (first int32, several bool) { return g.head, g.count > 1 }

// group returns the index of a key's group, creating it if needed.
func (w *Work) group(h fold.Hash) int32 {
	mask := uint64(len(w.Slots) - 1)
	for i := h.Lo & mask; ; i = (i + 1) & mask {
		g := w.Slots[i]
		if g == 0 {
			if (len(w.Groups)+1)*2 > len(w.Slots) {
				w.rehash()
				return w.group(h)
			}
			w.Groups = append(w.Groups, Group{hash: h, head: -1, tail: -1, replayed: -1})
			w.Slots[i] = int32(len(w.Groups))
			return int32(len(w.Groups)) - 1
		}

		if w.Groups[g-1].hash == h {
			return g - 1
		}
	}
}

// rehash doubles the hash table of the groups.
func (w *Work) rehash() {
	n := max(64, len(w.Slots)*2)
	w.Slots = make([]int32, n)
	mask := uint64(n - 1)
	for g := range w.Groups {
		i := w.Groups[g].hash.Lo & mask
		for w.Slots[i] != 0 {
			i = (i + 1) & mask
		}
		w.Slots[i] = int32(g) + 1
	}
}

// groupByKey groups the events by key, except those that a truncate supersedes.
//
// The groups are in the order of their last events, which usually win: events of the keys a b c a give the groups b c a. Deciding, writing
// and indexing the rows then read the events and their packs from front to back, which is much faster than jumping between them.
func (w *Work) groupByKey() {
	n := 64
	for n < 2*len(w.Events)+2 {
		n *= 2
	}
	// Merges reuse the slots, but small ones should not pay for clearing those of a large one.
	if len(w.Slots) < n || len(w.Slots) > 4*n {
		w.Slots = make([]int32, n)
	} else {
		clear(w.Slots)
	}

	w.applyTruncates()
	w.detectLateSnapshots()

	marked := len(w.Groups) // These keys are marked for replay, and Replayed refers to their places.
	for i := len(w.Events) - 1; i >= 0; i-- {
		if i%FetchAhead == 0 {
			w.prefetchGroups(w.Events[max(0, i-FetchAhead):i])
		}

		e := &w.Events[i]
		e.Next = -1
		if e.Drop {
			w.Counts.Stale++
			continue
		}

		groupIndex := w.group(e.Hash)
		w.prepend(&w.Groups[groupIndex], int32(i))
	}

	w.reverseGroups(marked)
}

// prepend makes an event the first of its group.
func (w *Work) prepend(group *Group, event int32) {
	e := &w.Events[event]
	if group.head < 0 {
		group.tail = event
	} else if !hasLowerPosition(&e.Stamp, &w.Events[group.head].Stamp) {
		group.flags |= needsSorting
	}

	if group.firstOp == connectors.Insert && e.Op != connectors.Delete {
		group.flags |= insertsOverRow
	}

	if group.count < 2 {
		group.beforeTail = event
	}
	e.Next = group.head
	group.head = event
	group.firstOp = e.Op
	group.count++

	if e.Op == connectors.Insert {
		group.flags |= hasInsert
	} else if e.Op == connectors.Delete {
		group.flags |= hasDelete
	} else if e.Op == connectors.Read {
		group.flags |= hasRead
	}

	if e.Prototype().HasHint() {
		group.flags |= hasKeyChange
	}
	if e.Stamp.Pos == "" {
		group.flags |= hasUnpositioned
		w.hasUnpositionedRead = w.hasUnpositionedRead || e.Op == connectors.Read
	}
}

// hasLowerPosition reports whether the positions of two stamps are enough to show that a is older. If not, fold.Compare must decide.
func hasLowerPosition(a, b *fold.Stamp) bool {
	return a.Epoch == b.Epoch && a.Pos != "" && a.Pos < b.Pos
}

// reverseGroups reverses the order of the groups from an index on, and adjusts the hash table.
func (w *Work) reverseGroups(from int) {
	slices.Reverse(w.Groups[from:])
	end := int32(from+len(w.Groups)) + 1
	for i, slot := range w.Slots {
		if slot > int32(from) {
			slot = end - slot
		}
		w.Slots[i] = slot
	}
}

// lookUp returns the stored row or tombstone of a key, unless this merge truncates it. duplicated reports whether the index has further
// entries for the key.
func (w *Work) lookUp(hash fold.Hash) (entry index.Entry, found, duplicated bool) {
	entry, found, duplicated = w.Table.Index.Get(hash)
	if found && entry.File != index.Dead && w.truncatedRows != nil && w.isTruncated(entry) {
		return index.Entry{}, false, false
	}
	return entry, found, duplicated
}

// The flags of a Group say which kinds of events it contains.
const (
	hasInsert = 1 << iota
	hasKeyChange
	hasUnpositioned // an event without position
	hasDelete
	needsSorting   // an event whose position is not higher than that of the one before it
	insertsOverRow // an insert that has arrived directly after an event other than a delete
	hasRead
	isReused // the events are those of a new row, so the stored row or tombstone does not count
)

// findGroup returns the index of a key's group, or -1.
func (w *Work) findGroup(h fold.Hash) int32 {
	mask := uint64(len(w.Slots) - 1)
	for i := h.Lo & mask; w.Slots[i] != 0; i = (i + 1) & mask {
		if w.Groups[w.Slots[i]-1].hash == h {
			return w.Slots[i] - 1
		}
	}
	return -1
}

// EventsOf returns the indexes of a key's events in stamp order, without those that a truncate supersedes. The result is valid until the
// next call.
func (w *Work) EventsOf(h fold.Hash) []int32 {
	groupIndex := w.findGroup(h)
	if groupIndex < 0 {
		return nil
	}
	return w.inOrder(&w.Groups[groupIndex])
}

// Work holds the decisions of one merge. It is applied if the commit succeeds, and discarded otherwise.
type Work struct {
	gather.Gatherer
	grouping
	ghosts
	keyWork
	historyWork
	truncateWork
	decisions
	// Progress holds the newest version of each bronze table that the merge includes, by path.
	Progress map[string]int64
	// Gone holds the stored rows to remove.
	Gone rowSet
}

// grouping is a hash table of the events' keys.
type grouping struct {
	Groups []Group
	Slots  []int32 // indexes into Groups plus 1, so that 0 is a free slot; at most half are used, so that every probe ends
	order  []int32 // buffer for inOrder
	// Listed counts the events that inOrder has returned, which shows whether a key with many events is examined again and again.
	Listed int
	// hasUnpositionedRead reports whether a snapshot's row has no position.
	hasUnpositionedRead bool
}

// ghosts tracks the removal of ghost rows. A ghost row is older than a complete snapshot of the source that does not contain it, so it was
// deleted although no delete event arrived. Removing such rows is called a sweep.
type ghosts struct {
	Ended  bool              // a snapshot end has stopped waiting
	sweeps []gather.Truncate // the snapshot ends that take effect in a table of current rows
	// lateSnapshots is set if snapshots may have been read later than their position indicates.
	lateSnapshots bool
	// elsewhere counts the ghost rows stored for a possible key change.
	elsewhere int
}

// keyWork holds the keys that need more than an index lookup.
type keyWork struct {
	Replayed    []currentKey
	partialRows []partialRow
	memory      rowMemory
	decoded     map[fold.Hash][]mergestate.Event // cache of pending
	Healed      int                              // number of keys replayed because the table had them twice
}

// historyWork holds the replayed keys of a history and the versions to remove.
type historyWork struct {
	historyKeys []historyKey
	goneRefs    []rowRef
}

// truncateWork holds the rows that this merge's truncates end.
type truncateWork struct {
	truncatedRows    rowSet
	TruncatedEntries []index.Entry
	TruncatedFiles   []string // files whose truncated rows are all in this commit
	// Partial is set if this commit holds only part of the merge. The next attempt does the rest.
	Partial bool
	// truncated is used for keyless tables.
	truncated keyless.Truncated
}

// decisions holds what the merge writes.
type decisions struct {
	Winners  []Winner
	Dels     []Deletion
	NewTombs []mergestate.Tomb // the tombstones of the deleted keys
}

// rowSet is a set of stored rows, by file ordinal.
type rowSet map[uint32]*roaring64.Bitmap

func (s rowSet) add(file uint32, row int64) {
	b := s[file]
	if b == nil {
		b = roaring64.New()
		s[file] = b
	}
	b.Add(uint64(row))
}
