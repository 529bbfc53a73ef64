package compact

import (
	"context"
	"fmt"
	"iter"
	"math"
	"slices"
	"strings"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/index/follow"
	"sluice.io/sluice/worker/silver/table"
	"sluice.io/sluice/worker/silver/table/record"
)

// Job describes which files to rewrite and how.
type Job struct {
	// Keys is the table version at the start of the job, with its index.
	Keys *follow.Keys
	// Kind and Input name the new files (table.Files.Name).
	Kind  string
	Input []byte
	// Files are the index ordinals of the files to rewrite.
	Files []uint32
	// Deleted overrides, by file, the table's set of deleted rows, which are not copied.
	Deleted map[uint32]*roaring64.Bitmap
	// To is the schema of the new files. Grown holds the previous types of the widened columns.
	To    schema.Schema
	Grown map[string]schema.Type
	// Renamed holds the previous names of columns, by their names in To.
	Renamed map[string]string
	Fills   []Fill
	// Operation, if set, names a commit that changes what readers see. Otherwise the commit only rearranges rows.
	Operation string
	// TargetRows and TargetBytes bound a new file.
	TargetRows, TargetBytes int64
	// Layout says which rows go to which new file.
	Layout Layout
}

// Rewrite copies the live rows of files to new files, in order and in steps. The table may change between steps; the Rewrite
// keeps reading the version it started from.
type Rewrite struct {
	Job
	Moved *Moved

	ctx  context.Context // for the open files
	keys *record.KeyReader
	as   schema.Schema // To, with the column types of the old files
	from []source
	live int64 // rows to write
	at   int   // index in passes of the file being read
	next func() (columnar.Batch, error, bool)
	stop func()
	out  *table.Writer
	rows int64 // rows written to out

	passes   []pass
	survey   *survey // if not nil, it must end before the first pass
	fileRows int64   // the number of rows after which out ends
}

// source is a file as it was when the rewrite began.
type source struct {
	index.File // Deleted are the rows that are left out
	ordinal    uint32
	part       delta.Partition
}

// New begins a rewrite, which reads and writes with ctx.
func New(ctx context.Context, j Job) *Rewrite {
	w := &Rewrite{Job: j, ctx: ctx, as: j.To, keys: record.NewKeyReader(j.To, j.Keys.Identity).Whole(), Moved: &Moved{from: map[uint32]bool{}}}
	// Columns that grow are read as what they were and converted here.
	if len(j.Grown)+len(j.Renamed) > 0 {
		w.as = narrowed(j.To, j.Grown)
		for i := range w.as.Fields {
			if name, ok := j.Renamed[w.as.Fields[i].Name]; ok {
				w.as.Fields[i].Name = name
			}
		}
	}

	for _, o := range j.Files {
		s := source{*j.Keys.Index.File(o), o, delta.Partition{}}
		s.part = j.Keys.Files.PartitionOf(s.Path)
		if d, ok := j.Deleted[o]; ok {
			s.Deleted = d
		}
		w.from = append(w.from, s)
		w.Moved.from[o] = true
		w.live += s.Live()
	}

	slices.SortStableFunc(w.from, func(a, b source) int { return strings.Compare(a.part.Key(), b.part.Key()) })
	w.passes, w.survey = j.Layout.passes(w.from), newSurvey(j.Layout.split)
	if !j.Keys.Identity.Unindexed {
		w.Moved.moves = make([]index.Move, 0, w.live)
	}
	return w
}

// All runs the rewrite to completion. An error aborts it.
func (w *Rewrite) All(ctx context.Context) error {
	_, err := w.Step(ctx, math.MaxInt64, func() bool { return false })
	return err
}

// Step copies roughly the given number of input bytes, stopping early if enough returns true, but always making progress. done
// reports whether the rewrite is complete. An error aborts the rewrite.
func (w *Rewrite) Step(ctx context.Context, bytes int64, enough func() bool) (done bool, err error) {
	defer func() {
		if err != nil {
			w.Abort()
		}
	}()

	for some := false; bytes > 0 && !(some && enough()); {
		if err := ctx.Err(); err != nil {
			return false, err
		}

		if w.survey != nil {
			if err := w.surveyNext(); err != nil {
				return false, err
			}
			some = true
			continue
		}

		if w.next == nil {
			if w.at == len(w.passes) {
				return true, w.finish()
			}
			if rows := w.passes[w.at].fileRows; rows > 0 {
				if err := w.finish(); err != nil {
					return false, err
				}
				w.fileRows = min(rows, w.TargetRows)
			}

			src, err := w.Keys.Files.Open(w.ctx, w.passes[w.at].Path)
			if err != nil {
				return false, err
			}
			w.next, w.stop = iter.Pull2(src.Read(w.ctx, columnar.ReadOptions{Target: new(withRowIDs(w.as, w.Keys.Files.Snap))}))
		}

		f := &w.passes[w.at]
		b, err, ok := w.next()
		if !ok {
			w.stop()
			w.next = nil
			w.at++
			continue
		}

		if err != nil {
			return false, fmt.Errorf("read %s: %w", f.Path, err)
		}
		if err := w.add(b, f); err != nil {
			return false, err
		}
		bytes -= f.Size * b.Record.NumRows() / max(f.Rows, 1)
		some = true
	}

	return false, nil
}

// add writes the live rows of a batch.
func (w *Rewrite) add(b columnar.Batch, f *pass) error {
	rec, kept, err := liveRows(b, f.skip)
	if err != nil || len(kept) == 0 {
		return err
	}
	if w.out != nil && !w.out.Partition.Equal(f.part) {
		if err := w.finish(); err != nil {
			return err
		}
	}

	files := w.Keys.Files
	if w.out == nil {
		name := files.Name(w.Kind, w.Input, len(w.Moved.Files)+1)
		w.out, err = files.Create(w.ctx, name, withRowIDs(w.To, files.Snap), f.part, w.fileRows)
		if err != nil {
			return err
		}
	}

	read, hasRowIDs := rec, int(rec.NumCols()) > len(w.as.Fields)
	if hasRowIDs {
		rec = withoutRowIDs(rec, len(w.as.Fields))
	}

	if len(w.Grown)+len(w.Renamed) > 0 {
		rec, err = grow(rec, w.as, w.To, files.Snap.Metadata.PartitionColumns)
		if err != nil {
			return err
		}
	}

	if err := w.note(rec, kept, f.ordinal); err != nil {
		return err
	}
	rec, err = fill(rec, w.To, w.Fills)
	if err != nil {
		return err
	}

	rec, err = unrescue(rec, w.To, files.Snap.Metadata.PartitionColumns)
	if err != nil {
		return err
	}
	if from, ok := files.Snap.File(f.Path); ok && hasRowIDs {
		rec = moveRowIDs(rec, read, from, kept)
	}
	if err := w.out.Append(rec); err != nil {
		return err
	}

	w.rows += int64(len(kept))
	if w.rows >= w.fileRows || w.out.Size() >= w.TargetBytes {
		return w.finish()
	}
	return nil
}

// note records the new locations of the rows of rec; were holds their positions in the old file. No index lookup is needed:
// rows keep their order, and the hashes are computed from rec.
func (w *Rewrite) note(rec arrow.Record, were []int64, file uint32) error {
	if w.Keys.Identity.Unindexed {
		return nil
	}

	for i, old := range were {
		k, err := w.keys.Key(columnar.Batch{Record: rec}, i)
		if err != nil {
			return err
		}

		m := index.Move{File: uint32(len(w.Moved.Files)), Row: uint32(w.rows) + uint32(i)}
		switch {
		case k.Ended:
			m.Was = index.SpotAt(k.Stamp, file, old).Entry(k.Hash)
		case w.Keys.Identity.Keyed():
			m.Was = index.Entry{Hash: k.Hash, File: file, Row: uint32(old)}
		default: // Many rows may have the hash, so the mark is needed to find the entry.
			m.Was = index.At(k.Hash, k.Stamp, file, old, false)
		}

		if k.Ended {
			w.Moved.ended = append(w.Moved.ended, m)
		} else {
			w.Moved.moves = append(w.Moved.moves, m)
		}
	}

	return nil
}

// finish completes and stores the current output file.
func (w *Rewrite) finish() error {
	if w.out == nil {
		return nil
	}

	add, put, err := w.out.Finish()
	if err != nil {
		return err
	}
	w.Moved.Files = append(w.Moved.Files, File{Add: add, Rows: w.rows})
	w.out, w.rows = nil, 0
	return put(w.ctx)
}

// Abort abandons the rewrite. Files already finished belong to no table version, so vacuum deletes them.
func (w *Rewrite) Abort() {
	if w.next != nil {
		w.stop()
		w.next = nil
	}
	if w.out != nil {
		w.out.Abort()
		w.out = nil
	}
}

// liveRows returns b without its deleted rows. kept holds the file positions of the remaining rows.
func liveRows(b columnar.Batch, gone *roaring64.Bitmap) (rec arrow.Record, kept []int64, err error) {
	n := b.Record.NumRows()
	kept = make([]int64, 0, n)
	idx := make([]int32, 0, n)
	for i := range n {
		if gone == nil || !gone.Contains(uint64(b.FirstRow+i)) {
			kept = append(kept, b.FirstRow+i)
			idx = append(idx, int32(i))
		}
	}

	if int64(len(kept)) == n || len(kept) == 0 {
		return b.Record, kept, nil
	}
	rec, err = columnar.SelectRows(b.Record, idx)
	return rec, kept, err
}
