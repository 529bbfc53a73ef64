package rows

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"sluice.io/sluice/connectors/columnar"
	"sluice.io/sluice/connectors/columnar/parquet"
	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/connectors/store"
)

// wholeFile is the size up to which a data file is read with a single request.
const wholeFile = 256 << 10

// objectReader reads an object of a bucket by ranges.
type objectReader struct {
	ctx    context.Context
	bucket store.Bucket
	key    string
	size   int64
}

// ReadAt implements io.ReaderAt.
func (o *objectReader) ReadAt(p []byte, off int64) (int, error) {
	n := min(int64(len(p)), o.size-off)
	if n <= 0 {
		return 0, io.EOF
	}
	b, err := o.bucket.ReadRange(o.ctx, o.key, off, n)
	if err != nil {
		return 0, err
	}
	k := copy(p, b)
	if k < len(p) {
		return k, io.EOF
	}
	return k, nil
}

// ReadRange implements parquet.RangeReader.
func (o *objectReader) ReadRange(off, n int64) ([]byte, error) {
	return o.bucket.ReadRange(o.ctx, o.key, off, n)
}

// localReader reads an object for which small reads are cheap. Reading small pieces into the same memory costs less
// than reading large ones into new memory.
type localReader struct {
	ctx  context.Context
	from store.IntoReader
	key  string
}

// ReadAt implements io.ReaderAt.
func (o *localReader) ReadAt(p []byte, off int64) (int, error) {
	return o.from.ReadInto(o.ctx, o.key, p, off)
}

// localBlock is the number of bytes of a column to read at once from such an object.
const localBlock = 256 << 10

// blockOf returns the number of bytes of a column to read at once; 0 leaves it to the Parquet reader.
func blockOf(t *delta.Table) int {
	if _, near := t.Bucket().(store.IntoReader); near {
		return localBlock
	}
	return 0
}

// OpenFile opens a data file of a table. ctx applies to all reads of the file.
func OpenFile(ctx context.Context, t *delta.Table, a *delta.Add) (*columnar.File, error) {
	key, err := t.ObjectKey(a.Path)
	if err != nil {
		return nil, err
	}
	return openObject(ctx, t, key, a.Size)
}

func openObject(ctx context.Context, t *delta.Table, key string, size int64) (*columnar.File, error) {
	var r io.ReaderAt = &objectReader{ctx, t.Bucket(), key, size}
	if near, ok := t.Bucket().(store.IntoReader); ok {
		r = &localReader{ctx, near, key}
	}
	if size <= wholeFile {
		b, err := t.Bucket().Get(ctx, key)
		if err != nil {
			return nil, fileError(t, key, err)
		}
		r, size = bytes.NewReader(b), int64(len(b))
	}
	f, err := columnar.OpenFile(ctx, r, size)
	if errors.Is(err, parquet.ErrCorrupt) || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		// The size in the log may be wrong.
		if st, serr := t.Bucket().Stat(ctx, key); serr == nil && st.Size != size {
			err = fmt.Errorf("%w: the file has %d bytes, the log says %d: %w", parquet.ErrCorrupt, st.Size, size, err)
		}
	}
	if err != nil {
		return nil, fileError(t, key, err)
	}
	return f, nil
}

// fileError adds the file and the table to an error.
func fileError(t *delta.Table, key string, err error) error {
	key = strings.TrimPrefix(key, t.Path()+"/")
	if errors.Is(err, parquet.ErrCorrupt) {
		c := &delta.CorruptError{Table: t.URL(), Version: -1, File: key, Offset: -1, Err: err}
		if at, ok := parquet.Place(err); ok {
			c.Offset = at
		}
		return c
	}
	if errors.Is(err, store.ErrNotFound) {
		return fmt.Errorf("table %s: data file %s, which the log refers to, is missing: %w", t.URL(), key, err)
	}
	return fmt.Errorf("table %s: data file %s: %w", t.URL(), key, err)
}

// atVersion adds the version of the table to the error for a corrupt file.
func atVersion(err error, version int64) error {
	var c *delta.CorruptError
	if errors.As(err, &c) && c.Version < 0 {
		c.Version = version
	}
	return err
}
