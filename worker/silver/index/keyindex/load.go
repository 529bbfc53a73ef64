package keyindex

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/index/runs"
	"sluice.io/sluice/worker/silver/merge/fold"
)

// Loading the entries of the cold files takes seconds for a large table, so a job does it while merges go on with the runs. The job fills
// tables of its own, from a copy of the list of files. The Index then removes the rows that were deleted meanwhile, adds the few entries
// that it has in memory, and takes those tables in place of its own.
//
// The job also loads the cold tombstones, unless the table has no key. Those depend on its pending events, so they are read afterwards.

const (
	// mostLoaded limits the entries that are loaded from runs into memory, since merges wait for one pass over them.
	mostLoaded = 1 << 24
	// reloadAfter is the time after an eviction during which nothing is loaded, in case the limit keeps changing.
	reloadAfter = time.Minute
	// emptyBytes is the memory of an index with a few entries in each shard.
	emptyBytes = 64 << 10
)

// AwaitedLoad is the number of entries up to which Tend waits for their loading, since that takes no longer than a request. Tests lower it.
var AwaitedLoad int64 = 1 << 16

// loading is a job that reads the rows of the cold files. Until it has ended, the Index uses only job and bytes.
type loading struct {
	job *job
	// bytes is the memory that its tables take when they are full.
	bytes int64

	serving []serving
	// files has the cold files as they were at the start, by ordinal. The others have no path.
	files []index.File
	// segments has the cold segments whose tombstones it loads, except those from before expired.
	segments map[runs.SourceID]bool
	expired  int64
	memoryTables
	// isSequenced reports whether silver.sequence.by orders the table.
	isSequenced bool
}

// memoryTables are the entries in memory, with what is needed to add rows to them.
type memoryTables struct {
	rows       *index.Index
	ended      *index.Past
	keyed      bool
	duplicates *[]fold.Hash
}

func (k *Index) memory() memoryTables {
	id := k.opt.Table.Identity()
	return memoryTables{rows: k.Rows, ended: k.Ended, keyed: id.Keyed(), duplicates: k.opt.Table.Duplicates()}
}

// enter adds the entry of a live row whose Source is the ordinal of its file.
func (m *memoryTables) enter(from *runs.Entry) {
	if from.Class >= runs.BareEnded {
		m.enterEnded(entryOf(from))
	} else {
		m.enterCurrent(entryOf(from))
	}
}

// enterEnded adds an ended version, and notes its key if that has the same version already.
func (m *memoryTables) enterEnded(e index.Entry) {
	spot := index.SpotOf(e)
	if m.keyed && m.ended.Began(e.Hash, spot) {
		*m.duplicates = append(*m.duplicates, e.Hash)
	}
	m.ended.Add(e.Hash, spot)
}

// enterCurrent adds a current row in place of its key's tombstone, and notes the key if it has a row already.
func (m *memoryTables) enterCurrent(e index.Entry) {
	if m.keyed {
		if old, ok, _ := m.rows.Table.Get(e.Hash); ok && old.Gone() {
			m.rows.FreeTombstone(old)
			m.rows.Table.Remove(old)
		} else if ok {
			*m.duplicates = append(*m.duplicates, e.Hash)
		}
	}
	m.rows.Insert(e)
}

// PutTombstone adds a tombstone to the index, unless memory has a row of the key or a tombstone that is at least as new.
func PutTombstone(x *index.Index, h fold.Hash, g index.Tombstone, isSequenced bool) {
	switch e, ok, _ := x.Table.Get(h); {
	case !ok:
		x.Insert(x.AddTombstone(h, g))
	case e.File == index.Dead && g.Supersedes(x.Tombstone(e), isSequenced):
		x.ReplaceTombstone(e, g)
	}
}

// fits reports whether all entries would leave a quarter of the memory free.
func (k *Index) fits() bool {
	rows, tombstones := k.Rows.LiveRows()+k.Ended.Len(), int64(k.Rows.Tombstones())
	return rows+tombstones <= mostLoaded && emptyBytes+rows*rowBytes+tombstones*tombstoneBytes <= k.limit()/4*3
}

// loadIfDue starts loading the cold entries, or completes that.
func (k *Index) loadIfDue(ctx context.Context) error {
	if k.loading == nil {
		// A join closes its inputs when it ends, so none may be running. Later ones leave the inputs of the load alone.
		runsStay := k.Local() && k.running(joinTask) == nil
		if !runsStay || !k.mayStart() || k.opt.Now().Sub(k.evictedAt) < reloadAfter {
			return nil
		}
		if entries := k.startLoad(); entries > AwaitedLoad {
			return nil
		}
		if err := k.await(ctx, k.loading.job); err != nil {
			return err
		}
	}

	done := k.loading
	if !done.job.ended() {
		return nil
	}

	k.loading = nil
	k.harvest()
	if done.job.err == nil {
		if err := k.takeLoaded(ctx, done); err != nil {
			return err
		}
	}
	return k.settle(ctx, true)
}

// startLoad starts the job, and returns the number of entries that it reads.
func (k *Index) startLoad() int64 {
	l := &loading{job: &job{task: loadTask}, expired: k.Rows.Expired(), isSequenced: k.opt.Table.Sequenced()}
	cold, tombstones := k.lake.Count()
	if k.lake.keyed {
		l.segments = maps.Clone(k.lake.segments)
	} else {
		tombstones = 0
	}

	l.bytes = cold*rowBytes + tombstones*tombstoneBytes
	l.memoryTables = memoryTables{rows: index.New(-1), ended: index.NewPast(), keyed: k.lake.keyed, duplicates: new([]fold.Hash)}
	for _, s := range k.lake.serving {
		l.serving = append(l.serving, serving{s.run, slices.Clone(s.ordinals)})
	}

	for _, r := range k.runs {
		if slices.ContainsFunc(l.serving, func(s serving) bool { return s.run == r.Run }) {
			l.job.inputs = append(l.job.inputs, r)
		}
	}

	k.Rows.Ordinals(func(o uint32, f *index.File) {
		l.files = append(l.files, make([]index.File, int(o)+1-len(l.files))...)
		if k.Cold(o) {
			l.files[o] = *f
		}
	})

	history, others := k.opt.Table.History(), k.Rows.Table.Len()+int(tombstones)
	k.loading = l
	k.start(l.job, func(ctx context.Context, _ runs.Folder) error { return l.fill(ctx, history, int(cold), others) })
	return cold + tombstones
}

func (k *Index) cancelLoad() {
	if k.loading != nil {
		k.cancelJob(k.loading.job)
		k.loading = nil
	}
}

// fill reads the live rows, whose number is cold. others is the number of tombstones, and of the entries that the Index has in memory.
func (l *loading) fill(ctx context.Context, history bool, cold, others int) error {
	ended := 0
	if history {
		err := l.eachEntry(ctx, func(e *runs.Entry) error {
			if e.Class >= runs.BareEnded {
				ended++
			}
			return nil
		})
		if err != nil {
			return err
		}
	}

	// The entries come in the order of their slots, which would crowd one end of a table that has to grow. The extra room is for the rows
	// that arrive meanwhile, so that merges need not wait for that growth either.
	current := cold - ended
	l.rows.Reserve(current + current/32 + others)
	if ended > 0 {
		l.ended.Reserve(ended + ended/32)
	}
	return l.eachEntry(ctx, l.add)
}

// add enters a row or a tombstone.
func (l *loading) add(e *runs.Entry) error {
	if !e.Class.Tombstone() {
		l.enter(e)
		return nil
	}
	g, err := decodeTombstone(e.Tombstone)
	if err == nil {
		PutTombstone(l.rows, e.Hash, g, l.isSequenced)
	}
	return err
}

// eachEntry calls f with the entries to load, resolved and in order, until it fails.
func (l *loading) eachEntry(ctx context.Context, f func(*runs.Entry) error) error {
	cursors := make([]runs.Cursor, len(l.serving))
	for i := range cursors {
		cursors[i].Reset(ctx, l.serving[i].run)
		cursors[i].Dense = true
	}
	deleted := make([]rowSet, len(l.files))
	for o := range l.files {
		deleted[o] = rowSetOf(l.files[o].Deleted)
	}

	const checkEvery = 1 << 14 // A merge waits for the job when it cancels it.
	passed := 0
	var failed error
	err := runs.Walk(cursors, &runs.Key{}, false, func(i int, e *runs.Entry) bool {
		e.Source = l.serving[i].ordinals[e.Source]
		isLiveRow := e.Source < coldSegment && !deleted[e.Source].has(int64(e.Row))
		isTombstone := e.Source == coldSegment && l.keyed && tombstoneTime(e.Tombstone) >= l.expired
		if isLiveRow || isTombstone {
			failed = f(e)
		}
		passed++
		return failed == nil && (passed%checkEvery != 0 || ctx.Err() == nil)
	})
	return cmp.Or(err, failed, ctx.Err())
}

// takeLoaded puts the tables of a finished load in place of those of the Index. Files and segments that have become cold since its start
// stay cold, until the next load. bind must follow.
func (k *Index) takeLoaded(ctx context.Context, l *loading) error {
	k.dropOutdated(l)
	*k.opt.Table.Duplicates() = append(*k.opt.Table.Duplicates(), *l.duplicates...)
	stillCold := maps.Clone(k.lake.segments)
	maps.DeleteFunc(stillCold, func(id runs.SourceID, _ bool) bool { return l.segments[id] })
	var hot []tombstone
	if l.keyed {
		hot = tombstonesOf(k.Rows)
	}
	k.dropTombstones() // Those in memory may be hidden by other entries, so all are entered again.

	// Merges and compactions hold pointers to Rows and Ended, so these stay, and only their content is exchanged.
	if l.rows.Table.Len() > k.Rows.Table.Len() {
		k.Rows.SwapEntries(l.rows)
	}
	if l.ended.Len() > k.Ended.Len() {
		*k.Ended, *l.ended = *l.ended, *k.Ended
	}

	memory := k.memory()
	k.Rows.Reserve(k.Rows.Table.Len() + l.rows.Table.Len() + len(hot))
	l.rows.Table.All(func(e *index.Entry) bool {
		if e.Gone() {
			PutTombstone(k.Rows, e.Hash, *l.rows.Tombstone(*e), l.isSequenced)
		} else {
			memory.enterCurrent(*e)
		}
		return true
	})

	if l.ended.Len() > 0 {
		k.Ended.Reserve(int(l.ended.Len()))
		l.ended.Retain(func(e *index.Entry) bool {
			memory.enterEnded(*e)
			return true
		})
	}

	if !l.keyed {
		return k.enterTombstones(ctx, k.segments(), func(runs.SourceID) bool { return false })
	}
	for _, t := range hot {
		PutTombstone(k.Rows, t.hash, t.tomb, l.isSequenced)
	}
	k.lake.segments = stillCold
	return nil
}

type tombstone struct {
	hash fold.Hash
	tomb index.Tombstone
}

// tombstonesOf returns the tombstones that x has in memory.
func tombstonesOf(x *index.Index) (list []tombstone) {
	x.Table.All(func(e *index.Entry) bool {
		if e.Gone() {
			list = append(list, tombstone{e.Hash, *x.Tombstone(*e)})
		}
		return true
	})
	return list
}

// dropOutdated removes the entries of a load that have become wrong since its start. The files that it has completely are no longer cold.
func (k *Index) dropOutdated(l *loading) {
	useless, deleted := make([]bool, len(l.files)), make([]rowSet, len(l.files))
	changed := false
	for o := range l.files {
		then, now := &l.files[o], k.Rows.Known(uint32(o))
		if then.Path == "" {
			continue
		}

		// The ordinal may belong to another file by now, and another writer may have restored rows that the load has skipped.
		sameFile := now != nil && fileID(now) == fileID(then) && k.Cold(uint32(o))
		if !sameFile || !without(then.Deleted, now.Deleted).IsEmpty() {
			useless[o], changed = true, true
			continue
		}
		deleted[o] = rowSetOf(without(now.Deleted, then.Deleted))
		changed = changed || deleted[o] != nil
		delete(k.lake.files, uint32(o))
	}

	if changed {
		keep := func(e *index.Entry) bool { return e.Gone() || (!useless[e.File] && !deleted[e.File].has(e.Position())) }
		l.rows.Retain(keep)
		l.ended.Retain(keep)
	}
}

// rowSet has a bit for each row of a file. Random lookups in it are many times faster than in a deletion vector.
type rowSet []uint64

// rowSetOf returns the rows of b, which may be nil. It returns nil if there are none.
func rowSetOf(b *roaring64.Bitmap) rowSet {
	if b == nil || b.IsEmpty() {
		return nil
	}
	s := make(rowSet, min(b.Maximum(), index.MaxRows)/64+1)
	for it := b.Iterator(); it.HasNext(); {
		if row := it.Next(); row <= index.MaxRows {
			s[row/64] |= 1 << (row % 64)
		}
	}

	return s
}

func (s rowSet) has(row int64) bool { return row/64 < int64(len(s)) && s[row/64]&(1<<(row%64)) != 0 }
