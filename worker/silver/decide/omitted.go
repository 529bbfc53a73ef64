package decide

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/columnar"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/fold"
	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/record"
)

// Some changes omit columns: PostgreSQL omits unchanged large values, and read models of events omit nearly everything. Such a change is
// combined with earlier changes in the merge and with the stored row. Only columns that some change omits are read, once for all keys.

// partialRow is a new row that still needs columns from the stored row it replaces.
type partialRow struct {
	group int32
	entry index.Entry
	img   *fold.Image
}

// combine merges the changes of a key whose newest change omits columns. If their order or their omissions need a
// replay, it does nothing and returns false.
func (w *Work) combine(gi int32, entry index.Entry, has bool) bool {
	g := &w.Groups[gi]
	if g.flags&hasHint != 0 || g.flags&hasDelete != 0 && w.Table.Soft() {
		return false
	}
	order := w.inOrder(g)
	for k, i := range order {
		if k > 0 && samePosition(&w.Events[order[k-1]].Stamp, &w.Events[i].Stamp) {
			return false
		}
	}
	if has && w.judge(entry, w.Events[order[0]].Stamp) != index.Newer {
		return false
	}
	live := has && entry.File != index.Dead
	var floor fold.Stamp // no older event may supply the omitted values
	if has && !live {
		floor = w.Table.Index.Grave(entry).Stamp
	}
	first := 0
	for k, i := range slices.Backward(order) {
		e := &w.Events[i]
		if e.Op == connectors.Delete {
			first, live, floor = k+1, false, e.Stamp
			break
		}
		if e.Op == connectors.Insert || w.Whole(e) {
			first, live = k, false
			for _, j := range order[:k] {
				if w.Events[j].Op == connectors.Delete {
					floor = w.Events[j].Stamp
				}
			}
			break
		}
	}
	var img *fold.Image
	for _, i := range order[first:] {
		e := &w.Events[i]
		next := w.Image(e.Change, e.Change.After, e.Change.Key)
		next.Stamp = e.Stamp
		if slices.ContainsFunc(next.Vals, func(v connectors.Value) bool { return v.State == connectors.Present && fold.Gaps(&v) }) {
			return false
		}
		next.Inherit(img)
		img = next
	}
	w.Counts.Stale += first
	if live {
		w.partialRows = append(w.partialRows, partialRow{gi, entry, img})
		return true
	}
	w.Counts.Unfilled += img.BlankSince(floor)
	w.UpsertImage(g.h, img, entry, has)
	return true
}

// samePosition reports whether two events may be repeats of each other, or are ordered only by arrival.
func samePosition(a, b *fold.Stamp) bool {
	return fold.Compare(*a, *b) == 0 || a.Pos != "" && a.Pos == b.Pos && a.Epoch == b.Epoch
}

// mendBytes is the default for known.Table.MendBytes.
const mendBytes = 256 << 20

// fillOmitted completes the partial rows from the stored rows.
func (w *Work) fillOmitted(ctx context.Context) error {
	if len(w.partialRows) == 0 {
		return nil
	}
	missing := make([]bool, len(w.Table.Columns.Source))
	byFile := map[uint32][]*partialRow{}
	for i := range w.partialRows {
		l := &w.partialRows[i]
		for c := range l.img.Vals {
			missing[c] = missing[c] || fold.Unknown(&l.img.Vals[c])
		}
		byFile[l.entry.File] = append(byFile[l.entry.File], l)
	}
	r := w.partReader(missing)
	left := cmp.Or(w.Table.MendBytes, mendBytes)
	for _, file := range slices.Sorted(maps.Keys(byFile)) {
		lacks := byFile[file]
		slices.SortFunc(lacks, func(a, b *partialRow) int { return int(a.entry.Position() - b.entry.Position()) })
		for f := w.Table.Index.File(file); len(lacks) > 0; {
			if left <= 0 && len(w.Truncates)+len(w.sweeps) == 0 {
				w.Partial = true
				return nil
			}
			each := max(1, 8*f.Size/max(1, f.Rows)) // estimated size of a row in memory
			n := int(min(int64(len(lacks)), max(16, left/each)))
			read, err := w.fillFromFile(ctx, r, f, lacks[:n])
			if err != nil {
				return err
			}
			left, lacks = left-read, lacks[n:]
		}
	}
	return nil
}

// fillFromFile completes partial rows from one file and returns the number of bytes read.
func (w *Work) fillFromFile(ctx context.Context, r *partReader, f *index.File, lacks []*partialRow) (read int64, err error) {
	rows := make([]int64, len(lacks))
	for i, l := range lacks {
		rows[i] = l.entry.Position()
	}
	rec, err := w.Table.Files().ReadRows(ctx, f.Path, r.names, r.sch, rows)
	if err != nil {
		return 0, err
	}
	for i, l := range lacks {
		row, err := r.at(rec, i)
		if err != nil {
			return read, fmt.Errorf("row %d of %s: %w", rows[i], f.Path, err)
		}
		read += row.Bytes()
		w.fillRow(l, row)
	}
	return read, nil
}

// fillRow completes a partial row from the row it replaces, and adds it to the commit.
func (w *Work) fillRow(l *partialRow, row *fold.Image) {
	g := &w.Groups[l.group]
	floor := fold.Stamp{}
	if row.Deleted {
		floor = row.Stamp
	} else {
		l.img.Inherit(row)
		l.img.Origin = row.Origin
		l.img.Tidy()
	}
	w.Counts.Unfilled += l.img.BlankSince(floor)
	w.UpsertImage(g.h, l.img, l.entry, true)
}

// partReader reads a subset of the columns of stored rows as images.
type partReader struct {
	columns *evolve.Columns
	sch     schema.Schema
	names   []string
	cols    []int // source column index of each leading element of names
	// Indexes of Sluice's own columns in names, or -1.
	seq, rescued, carried, deleted int
	img                            fold.Image // reused for each row
}

func (w *Work) partReader(columns []bool) *partReader {
	r := &partReader{columns: w.Table.Columns, sch: w.Table.Columns.Schema}
	r.img.Vals = make([]connectors.Value, len(columns))
	for i, ok := range columns {
		if ok {
			r.names, r.cols = append(r.names, r.sch.Fields[w.Table.Columns.Source[i].At].Name), append(r.cols, i)
		}
	}
	own := func(name string) int {
		if r.sch.Index(name) < 0 {
			return -1
		}
		r.names = append(r.names, name)
		return len(r.names) - 1
	}
	r.seq, r.rescued, r.carried, r.deleted = own(evolve.ColSequence), own(evolve.ColRescued), own(evolve.ColCarried), own(evolve.ColDeleted)
	return r
}

// at returns the image of a row, valid until the next call. Columns that were not read are absent.
func (r *partReader) at(rec arrow.Record, row int) (*fold.Image, error) {
	img := &r.img
	clear(img.From)
	*img = fold.Image{Vals: img.Vals, From: img.From}
	for k, c := range r.cols {
		img.Vals[c] = columnar.ValueAt(rec.Column(k), r.sch.Fields[r.columns.Source[c].At].Type, row)
	}
	text := func(col int) string {
		if col < 0 || rec.Column(col).IsNull(row) {
			return ""
		}
		return columnar.ValueAt(rec.Column(col), r.sch.Fields[r.sch.Index(r.names[col])].Type, row).Str
	}
	var err error
	if img.Stamp, err = fold.Parse(text(r.seq)); err != nil {
		return nil, fmt.Errorf("%s: %w", evolve.ColSequence, err)
	}
	if r.deleted >= 0 {
		img.Deleted = columnar.ValueAt(rec.Column(r.deleted), schema.Of(schema.Boolean), row).Int == 1
	}
	for name, raw := range evolve.ParseRescue(text(r.rescued)) {
		if i := r.columns.Named(name); i >= 0 {
			img.SetRescue(i, raw)
		}
	}
	if t := text(r.carried); t != "" {
		return img, record.ReadCarried(r.columns, img, t)
	}
	return img, nil
}
