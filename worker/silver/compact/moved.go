package compact

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/dv"
	"sluice.io/sluice/worker/silver/index"
)

// Moved holds the new locations of the rows of rewritten files.
type Moved struct {
	Files []File

	from map[uint32]bool
	// moves are those of current rows, and ended those of the ended versions in a history. Until Place, their File is an index into Files.
	moves, ended []index.Move
}

// File is a new file.
type File struct {
	Add  delta.Add
	Rows int64
	// Dead holds the rows deleted while the file was being written, or is nil.
	Dead *roaring64.Bitmap
}

// gone reports whether no row of the file is left.
func (f *File) gone() bool { return f.Dead != nil && int64(f.Dead.GetCardinality()) >= f.Rows }

// From reports whether the rows of a file were moved. A nil Moved has moved none.
func (r *Moved) From(file uint32) bool { return r != nil && r.from[file] }

// follow marks the rows deleted since the rewrite began as deleted in the new files. It returns false if an input file was
// removed or had rows restored, which invalidates the rewrite.
func (w *Rewrite) follow() bool {
	died := map[uint32]*roaring64.Bitmap{}
	for i := range w.from {
		was := &w.from[i]
		is := w.Keys.Index.Known(was.ordinal)
		if is == nil || is.Path != was.Path {
			return false
		}
		if was.Deleted == is.Deleted {
			continue
		}
		if is.Deleted == nil {
			return false
		}

		d := is.Deleted.Clone()
		if was.Deleted != nil {
			if was.Deleted.AndCardinality(is.Deleted) != was.Deleted.GetCardinality() {
				return false // rows came back
			}
			d.AndNot(was.Deleted)
		}

		if !d.IsEmpty() {
			died[was.ordinal] = d
		}
	}

	if len(died) == 0 {
		return true
	}
	if w.Keys.Identity.Unindexed { // the new places of the rows were not recorded
		return false
	}

	gone := func(m index.Move) bool {
		d := died[m.Was.File]
		if d == nil || !d.Contains(uint64(m.Was.Position())) {
			return false
		}

		f := &w.Moved.Files[m.File]
		if f.Dead == nil {
			f.Dead = roaring64.New()
		}
		f.Dead.Add(uint64(m.Row))
		return true
	}

	w.Moved.moves = slices.DeleteFunc(w.Moved.moves, gone)
	w.Moved.ended = slices.DeleteFunc(w.Moved.ended, gone)
	return true
}

// Commit returns the commit that replaces the old files with the new ones, or nil if another writer changed the old files
// meanwhile. onto must be the version of the index. Rows deleted since the rewrite began stay deleted.
func (w *Rewrite) Commit(ctx context.Context, onto *delta.Snapshot, reason string) (*delta.Commit, error) {
	if !w.follow() {
		return nil, nil
	}

	c := onto.Table().NewCommit(onto)
	for i := range w.from {
		a, ok := onto.File(w.from[i].Path)
		if !ok {
			return nil, fmt.Errorf("the index points to %s, which version %d does not have", w.from[i].Path, onto.Version) // D8
		}
		c.Remove(a)
	}

	var vectors []*roaring64.Bitmap
	for i := range w.Moved.Files {
		if f := &w.Moved.Files[i]; f.Dead != nil && !f.gone() {
			vectors = append(vectors, f.Dead.Clone())
		}
	}

	var descs []dv.Descriptor
	if len(vectors) > 0 {
		var err error
		descs, _, err = dv.Write(ctx, onto.Table().Bucket(), onto.Table().Path(), vectors)
		if err != nil {
			return nil, err
		}
	}

	for i := range w.Moved.Files {
		f := &w.Moved.Files[i]
		if f.gone() {
			continue
		}

		add := f.Add
		if f.Dead != nil {
			add.DeletionVector, add.Stats = &descs[0], delta.WideBounds(add.Stats)
			descs = descs[1:]
		}
		c.Append(add)
	}

	if w.Operation == "" {
		c.Rearrange()
	}
	c.Info(delta.CommitInfo{
		Operation:           cmp.Or(w.Operation, "OPTIMIZE"),
		OperationParameters: map[string]string{"reason": reason},
		OperationMetrics:    map[string]string{"numRemovedFiles": fmt.Sprint(len(w.from)), "numAddedFiles": fmt.Sprint(len(w.Moved.Files))},
	})
	return c, nil
}

// Place points the index to the new files. It returns false if a row was missing from the index, which then cannot be trusted.
// On a nil Moved it does nothing. It may be called only once.
func (r *Moved) Place(x *index.Index, past *index.Past) bool {
	if r == nil {
		return true
	}
	ordinals := make([]uint32, len(r.Files))
	for i := range r.Files {
		if f := &r.Files[i]; !f.gone() {
			ordinals[i] = x.AddFile(index.File{Path: f.Add.Path, Rows: f.Rows, Size: f.Add.Size, Deleted: f.Dead})
		}
	}

	for _, moves := range [][]index.Move{r.moves, r.ended} {
		for i := range moves {
			moves[i].File = ordinals[moves[i].File]
		}
	}
	foundCurrent := x.MoveAll(r.moves)
	foundEnded := past.MoveAll(r.ended)
	return foundCurrent && foundEnded
}
