package keyindex

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/internal/sys/resource"
	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/index/follow"
	"sluice.io/sluice/worker/silver/index/runs"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// Since says what the Index has already when it follows the table.
type Since struct {
	// Snapshot is a version whose deletion vectors it has, or nil if all must be read.
	Snapshot *delta.Snapshot
	// OtherState means that the state is not the one whose tombstones it has. Segments then names those of the segments that it has.
	OtherState bool
	Segments   []string
	// Away means that another node may have owned the table meanwhile.
	Away bool
	// Foreign means that any new file may duplicate keys, whatever its name.
	Foreign bool
}

// Changes is what Follow has found.
type Changes struct {
	// New and Gone count files. Read counts the rows that had to be read because no run had them.
	New, Gone int
	Read      int64
	// Newest is about the rows of the new files.
	Newest follow.Newest
}

// Build fills an Index that was just made or reset.
func (k *Index) Build(ctx context.Context) (*Changes, error) {
	return k.Follow(ctx, Since{OtherState: true, Away: true})
}

// Follow brings the Index to the table's current version and state, and replaces the runs that it has lost. After an error it must be
// reset.
func (k *Index) Follow(ctx context.Context, since Since) (*Changes, error) {
	defer k.Use(ctx)()

	c := &catchup{
		Index:       k,
		since:       since,
		snap:        k.opt.Table.Files().Snap,
		fresh:       map[uint32]bool{},
		suspects:    map[uint32]*roaring64.Bitmap{},
		former:      map[string]bool{},
		fromVersion: k.Rows.Version,
	}

	k.lake.err = nil
	if err := c.compareFiles(ctx); err != nil {
		return nil, fmt.Errorf("update the key index: %w", err)
	}
	if k.listsOnlyFiles() {
		return &c.Changes, nil
	}

	for {
		err := c.complete(ctx)
		if err == nil {
			err = c.findDuplicates(ctx)
		}
		if err == nil {
			return &c.Changes, nil
		}
		if !errors.Is(err, runs.ErrDamaged) || c.repairs == maxRepairs {
			return nil, fmt.Errorf("update the key index: %w", err)
		}

		c.repairs++
		k.lake.err = nil
	}
}

// maxRepairs limits how often one call of Follow starts over because it has found a damaged run.
const maxRepairs = 2 * mostRuns

// catchup is the state of one call of Follow.
type catchup struct {
	*Index
	Changes
	since Since
	snap  *delta.Snapshot
	// fresh has the new files, and missing those whose entries the Index lacks.
	fresh   map[uint32]bool
	missing []uint32
	// suspects has, by file, the rows that may duplicate keys; nil stands for all.
	suspects map[uint32]*roaring64.Bitmap
	// former has the paths of the files that the Index had, and the table has lost.
	former map[string]bool
	// names caches coveredNames.
	names map[string]bool
	// fromVersion is the version that the Index was at, or -1.
	fromVersion int64
	repairs     int
	// done and total count the rows to read, for reports.
	done  atomic.Int64
	total int64
}

// Staying returns the number of the rows of a version that are in files which the Index knows.
func (k *Index) Staying(snap *delta.Snapshot) (n int64) {
	for a := range snap.Files() {
		if o, ok := k.Rows.Ordinal(a.Path); ok {
			live, known := a.LiveRecords()
			if !known {
				live = k.Rows.File(o).Live()
			}
			n += live
		}
	}

	return n
}

// compareFiles gives the Index the files and deletion vectors of the table, and removes the entries of the rows that it has lost.
func (c *catchup) compareFiles(ctx context.Context) error {
	var changed []*delta.Add
	for a := range c.snap.Files() {
		if _, known := c.Rows.Ordinal(a.Path); !known || !sameVector(c.since.Snapshot, a) {
			changed = append(changed, a)
		}
	}

	vectors, err := rows.DeletedRowsOf(ctx, c.snap.Table(), changed)
	if err != nil {
		return err
	}

	// cleared has the files that lose all their entries in memory, and thinned reports whether any other loses some.
	cleared, thinned := map[uint32]bool{}, false
	var gone []uint32
	c.Rows.Ordinals(func(o uint32, f *index.File) {
		if a, ok := c.snap.File(f.Path); !ok || a.Path != f.Path {
			gone = append(gone, o)
			c.former[f.Path] = true
			if !c.Cold(o) {
				cleared[o] = true
			}
		}
	})

	for i, a := range changed {
		o, known := c.Rows.Ordinal(a.Path)
		if !known {
			if err := c.addFile(ctx, a, vectors[i]); err != nil {
				return err
			}
			continue
		}

		f := c.Rows.File(o)
		restored, lost := without(f.Deleted, vectors[i]), without(vectors[i], f.Deleted)
		f.Deleted = vectors[i]
		thinned = thinned || (!c.Cold(o) && !lost.IsEmpty())

		if !restored.IsEmpty() { // A run has these rows, since it keeps deleted ones. Memory does not, so it reads the whole file again.
			c.suspects[o] = restored
			if !c.Cold(o) {
				cleared[o] = true
				c.missing = append(c.missing, o)
			}
		}
	}

	if thinned || len(cleared) > 0 {
		c.retainRows(func(e *index.Entry) bool { return !cleared[e.File] && !c.Rows.File(e.File).Gone(e.Position()) })
	}
	for _, o := range gone {
		c.Rows.DropFile(o)
	}
	c.Gone, c.Rows.Version = len(gone), c.snap.Version
	return nil
}

func (c *catchup) addFile(ctx context.Context, a *delta.Add, deleted *roaring64.Bitmap) error {
	n, err := c.opt.Table.Files().Records(ctx, a)
	if err != nil {
		return err
	}
	o := c.Rows.AddFile(index.File{Path: a.Path, Size: a.Size, Rows: n, Deleted: deleted})
	c.fresh[o] = true
	c.missing = append(c.missing, o)
	c.New++
	return nil
}

// retainRows removes the rows and ended versions in memory that keep rejects.
func (k *Index) retainRows(keep func(*index.Entry) bool) {
	k.Rows.Retain(func(e *index.Entry) bool { return e.Gone() || keep(e) })
	k.Ended.Retain(keep)
}

// sameVector reports whether a file had the same deletion vector in from, which may be nil.
func sameVector(from *delta.Snapshot, a *delta.Add) bool {
	if from == nil {
		return false
	}
	was, ok := from.File(a.Path)
	if !ok || was.DeletionVector == nil || a.DeletionVector == nil {
		return ok && was.DeletionVector == a.DeletionVector
	}
	return was.DeletionVector.UniqueID() == a.DeletionVector.UniqueID()
}

// without returns the rows of a that are not in b. Both may be nil, and the result must not be changed.
func without(a, b *roaring64.Bitmap) *roaring64.Bitmap {
	switch {
	case a == nil:
		return roaring64.New()
	case b == nil:
		return a
	}
	return roaring64.AndNot(a, b)
}

// complete makes the entries of all files and segments available, from runs if possible and otherwise in memory.
func (c *catchup) complete(ctx context.Context) error {
	l := c.lake
	lost := c.dropUnusable()

	// A small table has no manifest, so it is requested only if it is likely to have news.
	mayBeReplaced := lost || (c.since.Away && len(c.runs) > 0)
	if mayBeReplaced || entriesOf(c.uncovered()) >= c.Threshold() {
		m, err := c.readManifest(ctx)
		if err != nil {
			return err
		}
		c.adopt(m)
	}

	for _, o := range slices.Sorted(maps.Keys(l.files)) { // A cold file that has lost its run must be read again.
		if !c.covers(fileID(c.Rows.File(o))) {
			delete(l.files, o)
			c.missing = append(c.missing, o)
		}
	}

	c.downloadEarly()
	reload := c.mustReloadTombstones()
	var segments []mergestate.Segment
	for _, g := range c.segments() {
		if isNew := c.since.OtherState && !slices.Contains(c.since.Segments, g.Name); reload || isNew {
			segments = append(segments, g)
		}
	}

	if err := c.noteSuspects(ctx); err != nil {
		return err
	}
	if err := c.coverIfMany(ctx, segments); err != nil {
		return err
	}
	if err := c.enterFiles(ctx); err != nil {
		return err
	}

	if reload {
		c.dropTombstones()
	}
	if reload || c.since.OtherState {
		if err := c.enterTombstones(ctx, segments, c.covers); err != nil {
			return err
		}
	}

	c.since.OtherState = false
	if !c.bind() {
		return errUncovered
	}
	return nil
}

// mustReloadTombstones reports whether all tombstones must be entered again, instead of only those of the new segments.
func (c *catchup) mustReloadTombstones() bool {
	for segment := range c.lake.segments {
		if !c.covers(segment) { // The state may have combined it into another, so it cannot be read by itself.
			return true
		}
	}
	// Without a key, a removal may have found its row in another state, which changes tombstones that are in memory.
	id := c.opt.Table.Identity()
	hasNone := len(c.since.Segments) == 0 && c.Rows.Tombstones() == 0
	return c.since.OtherState && (!id.Keyed() || hasNone)
}

// errUncovered makes Follow start over.
var errUncovered = fmt.Errorf("%w: it was replaced by one that lacks some of its files", runs.ErrDamaged)

func (k *Index) fileSource(snap *delta.Snapshot, ordinal uint32) source {
	f := k.Rows.File(ordinal)
	a, _ := snap.File(f.Path)
	return source{SourceID: fileID(f), add: a}
}

func segmentSource(g mergestate.Segment) source { return source{SourceID: segmentID(g), segment: g} }

// uncovered returns the files and segments of the table that no run has.
func (k *Index) uncovered() (list []source) {
	snap := k.opt.Table.Files().Snap
	k.Rows.Ordinals(func(o uint32, f *index.File) {
		if !k.covers(fileID(f)) {
			list = append(list, k.fileSource(snap, o))
		}
	})

	for _, g := range k.segments() {
		if !k.covers(segmentID(g)) {
			list = append(list, segmentSource(g))
		}
	}

	return list
}

// coverIfMany writes runs for the missing files and for some segments, if they are too many to read into memory.
func (c *catchup) coverIfMany(ctx context.Context, segments []mergestate.Segment) error {
	var sources []source
	for _, o := range c.missing {
		sources = append(sources, c.fileSource(c.snap, o))
	}
	for _, g := range segments {
		sources = append(sources, segmentSource(g))
	}

	sources = slices.DeleteFunc(sources, func(s source) bool { return c.covers(s.SourceID) })
	c.total = entriesOf(sources)
	c.done.Store(0)
	c.Read += c.total
	if c.total <= c.mostUncovered() {
		return nil
	}

	for len(sources) > 0 {
		group := firstGroup(sources)
		sources = sources[len(group):]
		j := c.startCover(coverTask, group, c.count)
		if err := c.await(ctx, j); err != nil {
			return err
		}

		c.harvest()
		if errors.Is(j.err, runs.ErrDisk) {
			return nil // The entries go to memory, beyond its limit.
		} else if j.output == nil {
			return j.err
		}

		if err := c.limitRuns(ctx); err != nil {
			return err
		}
		c.tryToPublish(ctx)
	}

	return nil
}

// count reports the progress of reading, once for every countEvery rows, however small the files are.
func (c *catchup) count(rows int64) {
	if done := c.done.Add(rows); done/countEvery > (done-rows)/countEvery {
		c.opt.Progress(min(float64(done)/float64(c.total), 1))
	}
}

// enterFiles makes the missing files cold if they are covered, and reads the others into memory.
func (c *catchup) enterFiles(ctx context.Context) error {
	var toRead []uint32
	live := int64(0)
	for _, o := range c.missing {
		f := c.Rows.File(o)
		if p := c.covered[fileID(f)]; p.run != nil {
			c.lake.files[o] = true
			c.observe(o, &p.run.Sources[p.source])
		} else {
			toRead = append(toRead, o)
			live += f.Live()
		}
	}

	c.missing = nil
	if len(toRead) == 0 {
		return nil
	}
	if c.Rows.Table.Len() == 0 && !c.opt.Table.History() {
		c.Rows.Reserve(int(live))
	}

	r, memory := c.reader(c.count), c.memory()
	var mu sync.Mutex // guards the entries in memory and c.Newest
	g, gctx := guard.WithContext(ctx)
	g.SetLimit(c.readersFor(toRead))

	for _, o := range toRead {
		s, file := c.fileSource(c.snap, o), *c.Rows.File(o)
		g.Go(func() error {
			batch := make([]runs.Entry, 0, min(file.Rows, enterBatch))
			flush := func() {
				mu.Lock()
				defer mu.Unlock()
				for i := range batch {
					memory.enter(&batch[i])
				}
				batch = batch[:0]
			}

			described, err := r.read(gctx, &s, o, func(e *runs.Entry) error {
				if !file.Gone(int64(e.Row)) {
					batch = append(batch, *e)
				}
				if len(batch) == enterBatch {
					flush()
				}
				return nil
			})

			flush()
			mu.Lock()
			defer mu.Unlock()

			c.observe(o, &described)
			return err
		})
	}

	return g.Wait()
}

// A table has up to some dozen small files that no run covers. On object storage, reading one mostly means waiting, so many are read at
// once. Larger files need too much memory for that.
const smallFileReaders, smallFileBytes = 32, 16 << 20

// readersFor returns how many of some files may be read at once.
func (c *catchup) readersFor(files []uint32) int {
	readers := max(2, resource.Cores())
	if !c.remote() {
		return readers
	}
	bytes := int64(1)
	for _, o := range files {
		bytes += c.Rows.File(o).Size
	}
	return max(readers, int(min(smallFileReaders, smallFileBytes*int64(len(files))/bytes)))
}

// enterBatch is the number of entries that a reader puts into memory at once.
const enterBatch = 1 << 12

// observe adds the positions of a new file to Newest.
func (c *catchup) observe(file uint32, s *runs.Source) {
	for _, p := range s.Newest {
		if stamp, err := fold.Parse(string(p.Sequence)); err == nil && c.fresh[file] {
			c.Newest.Add(stamp, file, p.Row, p.Ended)
		}
	}
}

// dropTombstones forgets all tombstones. enterTombstones must follow for all segments.
func (k *Index) dropTombstones() {
	clear(k.lake.segments)
	k.lake.attach(false)
	if k.Rows.Tombstones() > 0 {
		k.Rows.Retain(func(e *index.Entry) bool { return !e.Gone() })
	}
}

// enterTombstones makes those of some segments cold that cold accepts. It reads the others into memory, with the tombstones of the state
// object. bind must follow.
func (k *Index) enterTombstones(ctx context.Context, segments []mergestate.Segment, cold func(runs.SourceID) bool) error {
	st, _ := k.opt.Table.MergeState()
	toRead := *st
	toRead.Segments = nil
	for _, g := range segments {
		if cold(segmentID(g)) {
			k.lake.segments[segmentID(g)] = true
		} else {
			toRead.Segments = append(toRead.Segments, g)
		}
	}
	defer k.lake.attach(k.lake.attached)

	k.lake.attach(false) // Loading must not wait for lookups in runs, and need not, since the lake hides what is superseded.
	return k.opt.Table.LoadTombs(ctx, k.Rows, &toRead)
}
