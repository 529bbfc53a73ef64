package table

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"github.com/apache/arrow/go/v17/arrow"
	"github.com/zeebo/xxh3"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/worker/silver/table/record"
	"sluice.io/sluice/worker/silver/table/rowcache"
)

// Files reads and writes the data files of a silver table as one version describes them.
type Files struct {
	Snap *delta.Snapshot
	// Connector, Epoch and Writer identify the writer, so that different owners of the table use different file names (D4).
	Connector string
	Epoch     uint64
	Writer    string
	// Spares supplies reusable write buffers.
	Spares *columnar.Spares
	// StreamFrom is the size in bytes above which a file is streamed to the store instead of buffered in memory.
	StreamFrom int
	// RowGroupBytes limits a row group, which stays in memory until it is complete. Zero selects the default.
	RowGroupBytes int64
	// Parallel is the number of columns that are encoded concurrently. Zero means one.
	Parallel int
	// RowCache has local copies of some files. It may be nil.
	RowCache *rowcache.Table
}

// Mapping returns how the table's columns are named in its files.
func (f *Files) Mapping() columnar.Mapping {
	mode, err := rows.MappingOf(f.Snap.Metadata)
	if err != nil { // such a table is refused when it is opened
		return columnar.MapNone
	}
	return mode
}

// Open opens a data file of the table. ctx applies to all later reads of the file.
func (f *Files) Open(ctx context.Context, path string) (*File, error) {
	a, ok := f.Snap.File(path)
	if !ok {
		return nil, fmt.Errorf("version %d of %s does not have the file %s", f.Snap.Version, f.Snap.Table().URL(), path)
	}
	return f.open(ctx, a)
}

func (f *Files) open(ctx context.Context, a *delta.Add) (*File, error) {
	file, err := rows.OpenFile(ctx, f.Snap.Table(), a)
	if err != nil {
		return nil, err
	}
	return newFile(file, a.PartitionValues, f.Mapping()), nil
}

// ReadRows reads the rows of a file at the ascending positions at. cols selects columns of sch, which may have more columns
// than the table; nil selects all.
func (f *Files) ReadRows(ctx context.Context, path string, cols []string, sch schema.Schema, at []int64) (arrow.Record, error) {
	file, err := f.Open(ctx, path)
	if err != nil {
		return nil, err
	}
	rec, err := file.ReadRowsAt(ctx, columnar.ReadOptions{Columns: cols, Target: &sch}, at)
	if err != nil {
		return nil, fmt.Errorf("read rows of %s: %w", path, err)
	}
	return rec, nil
}

// Deleted returns the rows that the deletion vector of a file deletes, nil for none.
func (f *Files) Deleted(ctx context.Context, a *delta.Add) (*roaring64.Bitmap, error) {
	return rows.DeletedRows(ctx, f.Snap.Table(), a)
}

var errNoStats = errors.New("the log does not say how many rows the file has")

// Records returns the number of rows in a file, including deleted ones. If the log lacks the count, it opens the file.
func (f *Files) Records(ctx context.Context, a *delta.Add) (int64, error) {
	if n, ok := a.NumRecords(); ok {
		return n, nil
	}
	file, err := f.Open(ctx, a.Path)
	if err != nil {
		return 0, fmt.Errorf("%w: %w", errNoStats, err)
	}
	return file.NumRows(), nil
}

// Keys calls do, in order, with the key of each row of a file that want accepts. A nil want accepts all rows. The key is valid
// only during the call.
func (f *Files) Keys(ctx context.Context, r *record.KeyReader, path string, want func(row int64) bool, do func(*record.Key) error) error {
	file, err := f.Open(ctx, path)
	if err != nil {
		return err
	}
	return eachKey(ctx, file, r, path, want, do)
}

// AllKeys is like Keys for all rows of a file, which need not be committed yet.
func (f *Files) AllKeys(ctx context.Context, r *record.KeyReader, a *delta.Add, do func(*record.Key) error) error {
	file, err := f.open(ctx, a)
	if err != nil {
		return err
	}
	return eachKey(ctx, file, r, a.Path, nil, do)
}

func eachKey(ctx context.Context, file *File, r *record.KeyReader, path string, want func(int64) bool, do func(*record.Key) error) error {
	for b, err := range file.Read(ctx, columnar.ReadOptions{Columns: r.Columns, Target: &r.Schema}) {
		if err != nil {
			return fmt.Errorf("read %s: %w", path, err)
		}

		for i := range int(b.Record.NumRows()) {
			if want != nil && !want(b.FirstRow+int64(i)) {
				continue
			}

			k, err := r.Key(b, i)
			if err != nil {
				return fmt.Errorf("%s: %w", path, err)
			}
			if err := do(k); err != nil {
				return err
			}
		}
	}

	return nil
}

// KeysAt is like Keys, but reads only the rows at the ascending positions at.
func (f *Files) KeysAt(ctx context.Context, r *record.KeyReader, path string, at []int64, do func(*record.Key) error) error {
	rec, err := f.ReadRows(ctx, path, r.Columns, r.Schema, at)
	if err != nil {
		return err
	}
	defer rec.Release()

	for i, row := range at {
		k, err := r.Key(columnar.Batch{Record: rec}, i)
		if err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		k.Row = row
		if err := do(k); err != nil {
			return err
		}
	}

	return nil
}

// Name derives the name of a data file from the input, the base version and the owner (D4). A retry of the same work writes the
// same bytes under the same name.
func (f *Files) Name(kind string, input []byte, n int) string {
	h := xxh3.New()
	_, _ = h.WriteString(f.Connector)
	_, _ = h.WriteString(f.Writer)
	_, _ = h.Write(input)
	var b [24]byte
	binary.LittleEndian.PutUint64(b[:], uint64(f.Snap.Version))
	binary.LittleEndian.PutUint64(b[8:], f.Epoch)
	binary.LittleEndian.PutUint64(b[16:], uint64(n))
	_, _ = h.Write(b[:])
	s := h.Sum128()
	return fmt.Sprintf("%s-%020d-%016x%016x.parquet", kind, f.Snap.Version+1, s.Hi, s.Lo)
}
