package keyindex

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/internal/sys/resource"
	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/index/runs"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/table"
	"sluice.io/sluice/worker/silver/table/mergestate"
	"sluice.io/sluice/worker/silver/table/record"
)

const (
	// pieceEntries is the number of entries that a reader sorts in memory, where they take 5 MB.
	pieceEntries = 1 << 16
	// mostReaders limits the files that are read at once.
	mostReaders = 4
	// groupEntries is about the most entries that are read for one run, and so the most work that an interruption loses.
	groupEntries = 1 << 22
)

// source is a file or a segment that can be read.
type source struct {
	runs.SourceID
	add     *delta.Add // nil for a segment
	segment mergestate.Segment
}

func entriesOf(sources []source) (n int64) {
	for i := range sources {
		n += sources[i].Count
	}
	return n
}

// firstGroup returns as many of the sources as one run should cover.
func firstGroup(sources []source) []source {
	n := 0
	for entries := int64(0); n < len(sources) && entries < groupEntries; n++ {
		entries += sources[n].Count
	}
	return sources[:n]
}

// reader reads the entries of sources. It does not change, so it can be used in the background.
type reader struct {
	files    *table.Files
	identity record.Identity
	store    *mergestate.Store
	// counted is called with numbers of rows that were read.
	counted func(rows int64)
}

func (k *Index) reader(counted func(rows int64)) *reader {
	_, store := k.opt.Table.MergeState()
	id := k.opt.Table.Identity()
	id.Topics = slices.Clone(id.Topics)
	return &reader{files: k.opt.Table.Files(), identity: id, store: store, counted: counted}
}

// countEvery is the number of rows after which reader.counted is called.
const countEvery = 1 << 14

// read calls add with all entries of a source, and returns its description.
func (r *reader) read(ctx context.Context, s *source, number uint32, add func(*runs.Entry) error) (runs.Source, error) {
	if s.add == nil {
		return runs.Source{SourceID: s.SourceID}, r.readSegment(ctx, s.segment, number, add)
	}
	if s.Count > index.MaxRows {
		return runs.Source{}, fmt.Errorf("%s has %d rows, the index can hold %d per file", s.Name, s.Count, index.MaxRows)
	}

	var newest newestRows
	var e runs.Entry
	rows := int64(0)
	err := r.files.AllKeys(ctx, record.NewKeyReader(r.files.Snap.Schema(), r.identity), s.add, func(k *record.Key) error {
		newest.see(&k.Stamp, k.Row, false)
		if k.Ended {
			newest.see(&k.End, k.Row, true)
		}

		rows++
		if rows%countEvery == 0 {
			r.counted(countEvery)
		}
		e = rowEntry(k, number)
		return add(&e)
	})

	r.counted(rows % countEvery)
	if err == nil && rows != s.Count {
		err = fmt.Errorf("%s has %d rows, but the table's log says %d", s.Name, rows, s.Count)
	}
	return runs.Source{SourceID: s.SourceID, Newest: newest.positions()}, err
}

func (r *reader) readSegment(ctx context.Context, g mergestate.Segment, number uint32, add func(*runs.Entry) error) error {
	return r.store.Tombs(ctx, &mergestate.State{Segments: []mergestate.Segment{g}}, func(tombs []mergestate.Tomb) (err error) {
		var entries []runs.Entry
		for i := 0; err == nil && i < len(tombs); i++ {
			entries, err = appendTombstone(entries[:0], &tombs[i], r.identity.Keyed(), number)
			for n := 0; err == nil && n < len(entries); n++ {
				err = add(&entries[n])
			}
		}
		r.counted(int64(len(tombs)))
		return err
	})
}

// cover writes a local run of some sources, with bounded memory.
func (r *reader) cover(ctx context.Context, folder runs.Folder, sources []source) (*runs.Run, error) {
	c := &covering{reader: r, folder: folder, sources: sources, described: make([]runs.Source, len(sources))}
	defer func() {
		for _, p := range c.pieces {
			p.Close()
		}
	}()

	g, gctx := guard.WithContext(ctx)
	for range min(len(sources), resource.Cores(), mostReaders) {
		g.Go(func() error { return c.work(gctx) })
	}
	if err := g.Wait(); err != nil {
		return nil, err
	}
	return folder.Concat(ctx, c.pieces, c.described)
}

// covering is the state of one call of cover.
type covering struct {
	*reader
	folder    runs.Folder
	sources   []source
	described []runs.Source
	taken     atomic.Int64 // sources

	mu     sync.Mutex
	pieces []*runs.Run
}

// work reads sources into sorted pieces until none is left.
func (c *covering) work(ctx context.Context) error {
	entries := make([]runs.Entry, 0, min(entriesOf(c.sources), pieceEntries))
	flush := func() error {
		piece, err := c.folder.Sort(entries)
		if err != nil {
			return err
		}
		entries = entries[:0]
		c.mu.Lock()
		defer c.mu.Unlock()
		c.pieces = append(c.pieces, piece)
		return ctx.Err()
	}

	add := func(e *runs.Entry) error {
		entries = append(entries, *e)
		if len(entries) < pieceEntries {
			return nil
		}
		return flush()
	}

	for i := c.taken.Add(1) - 1; i < int64(len(c.sources)); i = c.taken.Add(1) - 1 {
		var err error
		c.described[i], err = c.read(ctx, &c.sources[i], uint32(i), add)
		if err != nil {
			return err
		}
	}

	if len(entries) == 0 {
		return nil
	}
	return flush()
}

// newestRows finds the newest position of each Kafka partition in a file.
type newestRows struct {
	byPartition map[uint32]*newestRow
	last        *newestRow
}

type newestRow struct {
	stamp fold.Stamp
	row   int64
	ended bool
}

func (x *newestRows) see(st *fold.Stamp, row int64, ended bool) {
	if st.Pos == "" {
		return
	}

	if partition := st.Part & fold.PartitionMask; x.last == nil || x.last.stamp.Part&fold.PartitionMask != partition {
		if x.byPartition == nil {
			x.byPartition = map[uint32]*newestRow{}
		}
		if x.byPartition[partition] == nil {
			x.byPartition[partition] = &newestRow{}
		}
		x.last = x.byPartition[partition]
	}

	if was := &x.last.stamp; was.Epoch < st.Epoch || (was.Epoch == st.Epoch && was.Pos < st.Pos) {
		*x.last = newestRow{*st, row, ended}
		x.last.stamp.Pos = strings.Clone(st.Pos) // It may be in a buffer of the reader.
	}
}

func (x *newestRows) positions() (list []runs.Position) {
	for _, partition := range slices.Sorted(maps.Keys(x.byPartition)) {
		r := x.byPartition[partition]
		list = append(list, runs.Position{Sequence: r.stamp.Append(nil), Row: r.row, Ended: r.ended})
	}
	return list
}
