package compact

import (
	"fmt"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"sluice.io/sluice/internal/lake/columnar"
)

// Layout says which rows of a rewrite go to which new file. The zero value joins all rows of a partition. In every layout the rows of a
// new file keep their order, and a file ends at the limits of the Job.
type Layout struct {
	// Apart gives each old file a new one of its own, so that no range of keys grows. Only tiny files are joined.
	Apart bool

	// pieceBytes, if not 0, makes Apart cut a file of at least twice this size into equal pieces of at least this size.
	pieceBytes int64
	// split, if not nil, has the files that the rewrite leaves alone. The rows outside axis.denseRange get a second file.
	split *axis
}

// pass is one reading of an old file. A file whose rows go to two new files is read twice, so that only one is open at a time.
type pass struct {
	*source
	// skip holds the rows that the pass leaves out, or is nil.
	skip *roaring64.Bitmap
	// fileRows, if not 0, makes the pass begin a new file. It is the number of rows after which that file and the following ones end.
	fileRows int64
}

// joined returns the passes that copy the live rows of files to one file.
func joined(files []*source) []pass {
	passes := make([]pass, len(files))
	for i, f := range files {
		passes[i] = pass{source: f, skip: f.Deleted}
		passes[0].fileRows += f.Live()
	}
	return passes
}

// passes returns the passes of a layout that does not depend on the keys of the rows.
func (l *Layout) passes(from []source) []pass {
	var apart []pass
	var together []*source
	for i := range from {
		f := &from[i]
		if !l.Apart || f.Size <= tinyBytes {
			together = append(together, f)
			continue
		}

		pieces := int64(1)
		if l.pieceBytes > 0 {
			liveBytes := f.Size * f.Live() / max(f.Rows, 1)
			pieces = max(1, liveBytes/l.pieceBytes)
		}
		apart = append(apart, pass{source: f, skip: f.Deleted, fileRows: (f.Live() + pieces - 1) / pieces})
	}

	return append(apart, joined(together)...)
}

// survey finds out where on an axis the rows of the old files lie.
type survey struct {
	axis   *axis
	cells  [][]int32 // for each file that has been read, the cell of each row
	rowsIn []int64   // the number of live rows in each cell
}

func newSurvey(a *axis) *survey {
	if a == nil {
		return nil
	}
	return &survey{axis: a, rowsIn: make([]int64, a.cells())}
}

// surveyNext reads the key column of the next old file. After the last one it ends the survey and sets the passes.
func (w *Rewrite) surveyNext() error {
	s := w.survey
	f := &w.from[len(s.cells)]
	src, err := w.Keys.Files.Open(w.ctx, f.Path)
	if err != nil {
		return err
	}

	keyType := w.as.Fields[w.as.Index(s.axis.column)].Type
	cells := make([]int32, 0, f.Rows)
	for b, err := range src.Read(w.ctx, columnar.ReadOptions{Columns: []string{s.axis.column}, Target: &w.as}) {
		if err != nil {
			return fmt.Errorf("read %s: %w", f.Path, err)
		}

		keys := b.Record.Column(0)
		for i := range keys.Len() {
			cell := s.axis.cell(columnar.ValueAt(keys, keyType, i))
			cells = append(cells, int32(cell))
			if !f.Gone(b.FirstRow + int64(i)) {
				s.rowsIn[cell]++
			}
		}
	}

	s.cells = append(s.cells, cells)
	if len(s.cells) == len(w.from) {
		w.passes, w.survey = s.passes(w.from), nil
	}
	return nil
}

// passes returns the passes that copy the rows in the dense range to one file, and all others to a second one.
func (s *survey) passes(from []source) []pass {
	dense := s.axis.denseRange(s.rowsIn)
	inside := s.selecting(from, dense.contains)
	outside := s.selecting(from, func(cell int) bool { return !dense.contains(cell) })
	return append(inside, outside...)
}

// selecting returns the passes that copy the live rows in some cells to one file.
func (s *survey) selecting(from []source, wanted func(cell int) bool) (passes []pass) {
	for i := range from {
		f := &from[i]
		skip := roaring64.New()
		for row, cell := range s.cells[i] {
			if !wanted(int(cell)) {
				skip.Add(uint64(row))
			}
		}

		if f.Deleted != nil {
			skip.Or(f.Deleted)
		}
		if rows := int64(len(s.cells[i])) - int64(skip.GetCardinality()); rows > 0 {
			passes = append(passes, pass{source: f, skip: skip})
			passes[0].fileRows += rows
		}
	}

	return passes
}
