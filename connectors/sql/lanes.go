package sql

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/connectors/delta/rows"
	"sluice.io/sluice/internal/effort"
	"sluice.io/sluice/internal/spill"
)

// ErrMoved means that the versions of a table cannot be followed one by one, so the query must be computed again.
var ErrMoved = errors.New("the table can't be followed")

// scanFlow follows a scan. It remembers the rows that the scan has returned, because deletion vectors have only positions and
// no values.
type scanFlow struct {
	*View
	n       *node
	version int64
	id      string           // of the table
	files   map[string]*lane // by path
	rows    *spill.Arena     // rows with their lengths, and pages
}

// lane has the remembered rows of a file.
type lane struct {
	pages []spill.Ref       // each has the Refs of the rows at pageRows positions; 0 stands for none
	gone  *roaring64.Bitmap // rows that the file's deletion vector deletes; nil if there are none
	dv    string            // its id
}

const pageRows, refBytes = 64, 4

// step emits the rows that were deleted and added since the last version. Equal rows cancel, so a compaction ends here.
func (l *scanFlow) step(emit sink) error {
	next := l.next[l.n.table.index]
	paths, err := touched(l.run.ctx, l, next)
	if err != nil {
		return err
	}
	net := l.space.NewIndex()
	defer net.Clear()

	var changed, load []*delta.Add
	for _, path := range paths {
		if f, exists := next.File(path); exists && (l.files[path] == nil || l.files[path].dv != f.DVID()) {
			changed = append(changed, f)
		}
	}

	vectors, err := rows.DeletedRowsOf(l.run.ctx, next.Table(), changed)
	if err != nil {
		return err
	}

	for _, path := range paths {
		old := l.files[path]
		f, exists := next.File(path)
		if exists && old != nil && old.dv == f.DVID() {
			continue
		}

		var gone *roaring64.Bitmap
		if exists {
			gone, vectors = vectors[0], vectors[1:]
		}
		if old != nil && exists && l.forgetDeleted(old, gone, net) {
			old.gone, old.dv = gone, f.DVID()
			continue
		}

		if old != nil {
			if err := l.forgetAll(old, net); err != nil {
				return err
			}
			delete(l.files, path)
		}

		if exists {
			l.files[path], load = &lane{gone: gone, dv: f.DVID()}, append(load, f)
		}
	}

	if err := l.load(next, load, net, emit); err != nil {
		return err
	}
	l.version, l.id = next.Version, next.Metadata.ID
	return l.drain(net, l.n.cols, emit)
}

// touched returns the paths of the files in all commits since the version of the lanes.
func touched(ctx context.Context, l *scanFlow, next *delta.Snapshot) ([]string, error) {
	var out []string
	if l.files == nil {
		l.files = map[string]*lane{}
		for f := range next.Files() {
			out = append(out, f.Path)
		}
		return out, nil
	}

	if l.id != next.Metadata.ID || l.version > next.Version {
		return nil, fmt.Errorf("%w: it was replaced or restored to an earlier version", ErrMoved)
	}
	if l.version == next.Version {
		return nil, nil
	}

	seen := map[string]bool{}
	for c, err := range next.Table().Commits(ctx, l.version+1, next.Version) {
		switch {
		case errors.Is(err, delta.ErrVersionNotFound):
			return nil, fmt.Errorf("%w: %w", ErrMoved, err)
		case err != nil:
			return nil, err
		case c.Metadata != nil:
			return nil, fmt.Errorf("%w: version %d changes its columns or properties", ErrMoved, c.Version)
		}

		for _, a := range c.Adds {
			seen[a.Path] = true
		}
		for _, a := range c.Removes {
			seen[a.Path] = true
		}
	}

	for p := range seen {
		out = append(out, p)
	}
	slices.Sort(out)
	return out, nil
}

// slot returns the place of the Ref for a position, or nil if its page has no rows.
func (l *scanFlow) slot(f *lane, at int64) []byte {
	if page := at / pageRows; page < int64(len(f.pages)) && f.pages[page] != 0 {
		return l.rows.At(f.pages[page])[at%pageRows*refBytes:]
	}
	return nil
}

func (l *scanFlow) remember(f *lane, at int64, row []byte) {
	if l.slot(f, at) == nil {
		page := int(at / pageRows)
		f.pages = append(f.pages, make([]spill.Ref, max(0, page+1-len(f.pages)))...)
		f.pages[page] = l.rows.New(pageRows * refBytes)
	}

	var length [binary.MaxVarintLen64]byte
	n := binary.PutUvarint(length[:], uint64(len(row)))
	ref := l.rows.New(n + len(row))
	copy(l.rows.At(ref), length[:n])
	copy(l.rows.At(ref)[n:], row)
	binary.LittleEndian.PutUint32(l.slot(f, at), uint32(ref))
}

// forget moves the row at a position to net as a deleted one, if the scan has returned it.
func (l *scanFlow) forget(f *lane, at int64, net *spill.Index) {
	slot := l.slot(f, at)
	if slot == nil || binary.LittleEndian.Uint32(slot) == 0 {
		return
	}
	ref := spill.Ref(binary.LittleEndian.Uint32(slot))
	length, n := binary.Uvarint(l.rows.At(ref))
	net.Add(l.rows.At(ref)[n:][:length], nil, -1)
	l.rows.Free(ref, n+int(length))
	clear(slot[:refBytes])
}

// forgetDeleted forgets the rows that a newer deletion vector adds. It reports false, and does nothing, if rows were restored.
func (l *scanFlow) forgetDeleted(f *lane, gone *roaring64.Bitmap, net *spill.Index) bool {
	if gone == nil {
		return f.gone == nil
	}
	fresh := gone

	if f.gone != nil {
		fresh = roaring64.AndNot(gone, f.gone)
		if fresh.GetCardinality()+f.gone.GetCardinality() != gone.GetCardinality() {
			return false
		}
	}

	for it := fresh.Iterator(); it.HasNext(); {
		l.forget(f, int64(it.Next()), net)
	}
	return true
}

func (l *scanFlow) forgetAll(f *lane, net *spill.Index) error {
	for page, ref := range f.pages {
		if ref == 0 {
			continue
		}
		for i := range int64(pageRows) {
			l.forget(f, int64(page)*pageRows+i, net)
		}

		l.rows.Free(ref, pageRows*refBytes)
		if err := l.check(); err != nil {
			return err
		}
	}

	return nil
}

// load reads and remembers the rows of new files. They go to emit at once if nothing is deleted, and otherwise to net.
func (l *scanFlow) load(s *delta.Snapshot, files []*delta.Add, net *spill.Index, emit sink) error {
	if len(files) == 0 {
		return nil
	}

	where, rest := l.n.pushed()
	o := rows.Options{
		Where:     where,
		Columns:   l.n.read(),
		Parallel:  l.opts.Parallel,
		Positions: true,
		Files:     files,
		Reuse:     true,
		BatchRows: max(l.run.step(), leastScanRows),
	}

	direct := net.Empty()
	var row []byte
	for read, err := range rows.Scan(l.run.ctx, s, o) {
		if err != nil {
			return err
		}
		effort.Read(l.run.ctx, read.Record.NumRows())
		b := l.run.scanBatch(l.n, read.Record)
		keep, err := l.run.filtered(b, rest)
		if err != nil {
			return err
		}

		b = l.run.narrow(l.n, b)
		if keep != nil {
			b = b.Take(keep)
		}

		f := l.files[read.File.Path]
		for i := range b.N {
			at := read.Positions[i]
			if keep != nil {
				at = read.Positions[keep[i]]
			}
			row = appendRow(row[:0], b, l.n.cols, i)
			l.remember(f, at, row)
			if !direct {
				net.Add(row, nil, 1)
			}
		}

		if err = l.check(); err == nil && direct && b.N > 0 {
			err = emit(b, 1)
		}
		if err != nil {
			return err
		}
	}

	return l.check()
}
