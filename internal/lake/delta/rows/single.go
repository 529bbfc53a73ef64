package rows

import (
	"context"
	"iter"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
)

// Single is a file to read on its own: a change file, or a part of a data file.
type Single struct {
	// File has path, size and partition values. Its deletion vector is ignored.
	File *delta.Add
	// Drop excludes rows, and Only excludes all others. nil: no effect.
	Drop, Only *roaring64.Bitmap
	// Extra are columns that the file has in addition to the table's, found by name.
	Extra []schema.Field
}

// ReadSingle reads a file as rows of a snapshot's table, followed by the columns of Extra. It ignores Files and Where
// of the options. Columns may name those of Extra.
func ReadSingle(ctx context.Context, s *delta.Snapshot, f Single, o Options) iter.Seq2[Batch, error] {
	return func(yield func(Batch, error) bool) {
		sc := s.Schema()
		sc.Fields = append(sc.Fields[:len(sc.Fields):len(sc.Fields)], f.Extra...)
		l, err := newLayout(sc, s.Metadata)
		if err != nil {
			yield(Batch{}, err)
			return
		}

		o.Where = nil
		o.Files = nil
		o.Parallel = 1
		o.IncludeDeleted = true
		r, err := newScanner(s.Table(), l, o)
		if err != nil {
			yield(Batch{}, err)
			return
		}

		parts, err := partitionValues(f.File, l, o.Zone)
		if err != nil {
			yield(Batch{}, err)
			return
		}
		op := r.open(ctx, wantedFile{add: f.File, parts: parts})
		op.deleted = f.Drop

		if f.Only != nil && op.err == nil {
			not := roaring64.New()
			not.AddRange(0, uint64(op.file.NumRows()))
			not.AndNot(f.Only)
			if f.Drop != nil {
				not.Or(f.Drop)
			}
			op.deleted = not
		}

		r.decode(ctx, op, nil, func(i item) bool { return yield(i.batch, i.err) && i.err == nil })
	}
}

// WriteRaw streams records to a file in the table's folder, with the given fields. It does not compare anything with
// the table's schema, since it is for files other than data files; use WriteFile for those.
func WriteRaw(ctx context.Context, s *delta.Snapshot, name string, fields schema.Schema, recs iter.Seq2[arrow.Record, error],
	o WriteOptions) (size int64, stats columnar.FileStats, err error) {
	w, err := writerOptions(s, fields, o)
	if err != nil {
		return 0, stats, err
	}
	return writeObject(ctx, s, name, fields, recs, nil, w)
}

// FileSchema returns the table's own fields, with their metadata, for columns of a file.
func FileSchema(s *delta.Snapshot, sc schema.Schema) (schema.Schema, error) {
	return tableFields(s, sc, false)
}
