package sql

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/sql/expr"
	"sluice.io/sluice/internal/sys/effort"
)

// ErrMoved means that the versions of a table cannot be followed one by one, so the query must be computed again.
var ErrMoved = errors.New("the table can't be followed")

// scanFlow follows a scan. Deletion vectors have only positions, so it reads the values of deleted rows from their files. Once it has seen
// an update, it caches what it reads, because reading single rows from object storage in every step would be slow and expensive.
type scanFlow struct {
	*View
	n         *node
	snap      *delta.Snapshot  // the version whose rows have been emitted; nil if none have
	lanes     map[string]*lane // of the files that steps have changed, by path
	isCaching bool
}

// lane is what a scanFlow remembers of a file. All of it can be read again.
type lane struct {
	gone  *roaring64.Bitmap // the rows that the deletion vector deletes; nil if it has not been read
	cache rowCache
}

// step emits the rows that were deleted and added since the last version.
func (l *scanFlow) step(emit sink) error {
	next, last := l.next[l.n.table.index], l.snap
	l.snap = next
	if last == nil {
		return l.read(rows.Options{}, func(b *expr.Batch, _ *delta.Add, _ []int64) error { return emit(b, 1) })
	}

	changes, err := l.changesSince(last)
	if err == nil && len(changes) > 0 {
		err = l.follow(changes, emit)
	}
	if errors.Is(err, delta.ErrVersionNotFound) || errors.Is(err, objstore.ErrNotFound) {
		// Old files and versions may expire at any time. The cause is left out, since it would look like damage.
		return fmt.Errorf("%w: its changes since version %d are no longer stored", ErrMoved, last.Version)
	}
	return err
}

// follow emits the rows that some files have gained and lost. Equal rows cancel, such as those of an update of other columns.
func (l *scanFlow) follow(changes []*fileChange, emit sink) error {
	if err := l.findRows(changes); err != nil {
		return err
	}

	// Gains come first, because a row may have arrived in one file and left from another, into which it was compacted.
	both := func(emit sink) error {
		if err := l.emitGained(changes, emit); err != nil {
			return err
		}
		return l.emitLost(changes, emit)
	}

	gains := slices.ContainsFunc(changes, func(c *fileChange) bool { return !c.gained.IsEmpty() })
	loses := slices.ContainsFunc(changes, func(c *fileChange) bool { return !c.lost.IsEmpty() })
	if gains && loses && !l.snap.PropertyIs(lakeformat.PropAppend) {
		return l.emitNet(l.n.cols, both, emit)
	}
	return both(emit)
}

// findRows sets the positions that each file has gained and lost.
func (l *scanFlow) findRows(changes []*fileChange) error {
	var unread []*delta.Add
	for _, c := range changes {
		if c.before != nil && c.gone == nil {
			unread = append(unread, c.before)
		}
		if c.after != nil {
			unread = append(unread, c.after)
		}
	}

	read, err := rows.DeletedRowsOf(l.run.ctx, l.snap.Table(), unread)
	if err != nil {
		return err
	}
	vectors := map[*delta.Add]*roaring64.Bitmap{}
	for i, file := range unread {
		vectors[file] = cmp.Or(read[i], roaring64.New())
	}

	for _, c := range changes {
		c.size, err = l.rowsIn(cmp.Or(c.before, c.after))
		if err != nil {
			return err
		}

		all := span(0, c.size) // A file that is not in the table is like one whose rows are all deleted.
		c.goneBefore = cmp.Or(c.gone, vectors[c.before], all)
		c.gone = cmp.Or(vectors[c.after], all)
		c.lost = roaring64.AndNot(c.gone, c.goneBefore)
		c.gained = roaring64.New()
		if c.goneBefore.GetCardinality()+c.lost.GetCardinality() != c.gone.GetCardinality() {
			c.gained = roaring64.AndNot(c.goneBefore, c.gone)
		}
		l.changedRows += int64(c.lost.GetCardinality() + c.gained.GetCardinality())
	}

	return nil
}

// rowsIn returns the number of rows in a file, including deleted ones.
func (l *scanFlow) rowsIn(file *delta.Add) (uint64, error) {
	if n, ok := file.NumRecords(); ok {
		return uint64(n), nil
	}
	opened, err := rows.OpenFile(l.run.ctx, l.snap.Table(), file)
	if err != nil {
		return 0, err
	}
	return uint64(opened.NumRows()), nil
}

func (l *scanFlow) emitGained(changes []*fileChange, emit sink) error {
	var wanted selection
	for _, c := range changes {
		switch {
		case c.gained.IsEmpty():
		case c.before == nil && c.stays && l.isCaching:
			c.cache.cover(l.space, span(0, c.size))
			wanted.add(c.after, c.gained, &c.cache)
		default:
			c.cache.clear() // It would lack rows that were restored.
			wanted.add(c.after, c.gained, nil)
		}
	}

	return l.readSelection(wanted, func(b *expr.Batch) error { return emit(b, 1) })
}

func (l *scanFlow) emitLost(changes []*fileChange, emit sink) error {
	var toCache, uncached selection
	for _, c := range changes {
		switch missing := c.cache.missing(c.lost); {
		case missing.IsEmpty():
		case c.stays && c.gained.IsEmpty() && l.isCaching:
			blocks := c.cache.blocksFor(missing, c.size)
			c.cache.cover(l.space, blocks)
			toCache.add(c.before, roaring64.AndNot(blocks, c.goneBefore), &c.cache)
		default:
			uncached.add(c.before, missing, nil)
		}
	}

	retract := func(b *expr.Batch) error { return emit(b, -1) }
	if err := l.readSelection(uncached, retract); err != nil {
		return err
	}
	if err := l.readSelection(toCache, func(*expr.Batch) error { return nil }); err != nil {
		return err
	}

	var cached []heldRows
	for _, c := range changes {
		cached = append(cached, c.cache.rowsAt(c.lost))
		if !c.stays {
			defer c.cache.clear()
		}
	}
	return l.decoded(l.n.cols, cached...)(false, retract)
}

// selection contains positions to read in some files, and the caches that some of these rows go to.
type selection struct {
	files     []*delta.Add
	positions map[*delta.Add]*roaring64.Bitmap
	caches    map[*delta.Add]*rowCache
}

func (s *selection) add(file *delta.Add, positions *roaring64.Bitmap, cache *rowCache) {
	if s.files == nil {
		s.positions = map[*delta.Add]*roaring64.Bitmap{}
		s.caches = map[*delta.Add]*rowCache{}
	}

	s.files = append(s.files, file)
	s.positions[file] = positions
	if cache != nil {
		s.caches[file] = cache
	}
}

func (l *scanFlow) readSelection(s selection, each func(*expr.Batch) error) error {
	if s.files == nil {
		return nil
	}

	var pages pageWriter
	defer pages.flush()

	o := rows.Options{Files: s.files, Only: s.positions, Positions: len(s.caches) > 0}
	return l.read(o, func(b *expr.Batch, file *delta.Add, positions []int64) error {
		if cache := s.caches[file]; cache != nil {
			pages.add(cache, b, l.n.cols, positions)
		}
		return each(b)
	})
}

// read calls each with the rows that satisfy the conditions of the scan, among those that o selects.
func (l *scanFlow) read(o rows.Options, each func(b *expr.Batch, file *delta.Add, positions []int64) error) error {
	where, rest := l.n.pushed()
	o.Where = where
	o.Columns = l.n.read()
	o.Parallel = l.opts.Parallel
	o.Reuse = true
	o.BatchRows = max(l.run.step(), leastScanRows)

	for read, err := range rows.Scan(l.run.ctx, l.snap, o) {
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
		if o.Positions {
			for i, from := range keep {
				read.Positions[i] = read.Positions[from]
			}
		}

		err = l.check()
		if err == nil && b.N > 0 {
			err = each(b, read.File, read.Positions)
		}
		if err != nil {
			return err
		}
	}

	return l.check()
}
