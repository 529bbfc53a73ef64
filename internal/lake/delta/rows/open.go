package rows

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/cache"
	"sluice.io/sluice/internal/lake/objstore/middleware"
	"sluice.io/sluice/internal/lake/parquet"
)

// wholeFile is the size up to which a data file is read with a single request.
const wholeFile = 256 << 10

// objectReader reads an object of a bucket by ranges.
type objectReader struct {
	ctx    context.Context
	object *cache.Object
}

var _ parquet.RemoteReader = (*objectReader)(nil)

// Remote implements parquet.RemoteReader.
func (o *objectReader) Remote() bool { return objstore.Remote(o.object.Bucket) }

// ReadAt implements io.ReaderAt.
func (o *objectReader) ReadAt(p []byte, off int64) (int, error) {
	n := min(int64(len(p)), o.object.Version.Size-off)
	if n <= 0 {
		return 0, io.EOF
	}
	b, err := o.object.ReadRanges(o.ctx, cache.Range{Offset: off, Length: n})
	if err != nil {
		return 0, err
	}

	k := copy(p, b[0])
	if k < len(p) {
		return k, io.EOF
	}
	return k, nil
}

// ReadRange implements parquet.RangeReader. The bytes belong to the caller, so they are not cached.
func (o *objectReader) ReadRange(off, n int64) ([]byte, error) {
	return o.object.Bucket.ReadRange(o.ctx, o.object.Key, off, n)
}

// ReadRanges implements parquet.RangesReader.
func (o *objectReader) ReadRanges(ranges []parquet.Range) ([][]byte, error) {
	all := make([]cache.Range, len(ranges))
	for i, r := range ranges {
		all[i] = r
	}
	return o.object.ReadRanges(o.ctx, all...)
}

// localReader reads an object for which small reads are cheap. Reading small pieces into the same memory costs less
// than reading large ones into new memory.
type localReader struct {
	ctx  context.Context
	from middleware.Wrapper
	key  string
}

// ReadAt implements io.ReaderAt.
func (o *localReader) ReadAt(p []byte, off int64) (int, error) {
	n, err := o.from.ReadLocal(o.ctx, o.key, p, off)
	if err == nil && n < len(p) {
		return n, io.EOF
	}
	return n, err
}

// localBlock is the number of bytes of a column to read at once from such an object.
const localBlock = 256 << 10

// blockOf returns the number of bytes of a column to read at once; 0 leaves it to the Parquet reader.
func blockOf(t *delta.Table) int {
	if Near(t) {
		return localBlock
	}
	return 0
}

// OpenFile opens a data file of a table. ctx applies to all reads of the file.
func OpenFile(ctx context.Context, t *delta.Table, a *delta.Add) (*columnar.File, error) {
	return openFile(ctx, t, a, false)
}

// openFile is OpenFile, through a localReader if near is set. That suits only callers which read in small blocks, since it does not use
// the index of pages: a merge would read much of a column to find a few rows.
func openFile(ctx context.Context, t *delta.Table, a *delta.Add, near bool) (*columnar.File, error) {
	key, err := t.ObjectKey(a.Path)
	if err != nil {
		return nil, err
	}
	if newest := t.Cached(); newest == nil || !hasFile(newest, a) { // it may have been deleted for an erasure
		cache.Forget(t.Bucket(), key)
	}
	f, err := openObject(ctx, t, key, cache.Version{Size: a.Size, Modified: a.ModificationTime}, near)
	return f, noteMissing(ctx, t, a, err)
}

func hasFile(s *delta.Snapshot, a *delta.Add) bool {
	_, ok := s.File(a.Path)
	return ok
}

// openObject opens a Parquet file. A table that is deleted and created again may use a name again, so the version belongs to it.
func openObject(ctx context.Context, t *delta.Table, key string, version cache.Version, near bool) (*columnar.File, error) {
	object, size := &cache.Object{Bucket: t.Bucket(), Key: key, Version: version}, version.Size
	var r io.ReaderAt = &objectReader{ctx, object}
	if near {
		r = &localReader{ctx, middleware.Wrapper{Bucket: t.Bucket()}, key}
	}

	if size <= wholeFile {
		b, err := object.Get(ctx)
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

// fileError adds the file and the table to an error. If the file seems damaged, the next reader asks the store again.
func fileError(t *delta.Table, key string, err error) error {
	key = strings.TrimPrefix(key, t.Path()+"/")
	if errors.Is(err, parquet.ErrCorrupt) {
		cache.Forget(t.Bucket(), joinKey(t.Path(), key))
		c := &delta.CorruptError{Table: t.URL(), Version: -1, File: key, Offset: -1, Err: err}
		if at, ok := parquet.Place(err); ok {
			c.Offset = at
		}
		return c
	}

	if errors.Is(err, objstore.ErrNotFound) {
		return fmt.Errorf("table %s: data file %s, which the log refers to, is missing: %w", t.URL(), key, err)
	}
	return fmt.Errorf("table %s: data file %s: %w", t.URL(), key, err)
}

// atVersion adds the version of the table to the error for a corrupt file.
func atVersion(err error, version int64) error {
	if c, ok := errors.AsType[*delta.CorruptError](err); ok && c.Version < 0 {
		c.Version = version
	}
	return err
}
