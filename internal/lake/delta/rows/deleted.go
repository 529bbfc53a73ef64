package rows

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/dv"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/cache"
	"sluice.io/sluice/internal/sys/guard"
)

// DeletedRows returns the rows that a file's deletion vector deletes, or nil if there is none.
func DeletedRows(ctx context.Context, t *delta.Table, a *delta.Add) (*roaring64.Bitmap, error) {
	out := make([]*roaring64.Bitmap, 1)
	key, _ := vectorAt(t, a)
	err := readVectors(ctx, t, key, []*delta.Add{a}, []int{0}, out)
	return out[0], err
}

// vectorFiles is the number of files of deletion vectors that are read concurrently.
const vectorFiles = 16

// DeletedRowsOf returns DeletedRows for each of the files. Vectors that are stored in one file are read together.
func DeletedRowsOf(ctx context.Context, t *delta.Table, adds []*delta.Add) ([]*roaring64.Bitmap, error) {
	byFile := map[string][]int{}
	for i, a := range adds {
		if a.DeletionVector != nil {
			key, _ := vectorAt(t, a)
			byFile[key] = append(byFile[key], i)
		}
	}

	out := make([]*roaring64.Bitmap, len(adds))
	g, ctx := guard.WithContext(ctx)
	g.SetLimit(vectorFiles)
	for key, members := range byFile {
		g.Go(func() error { return readVectors(ctx, t, key, adds, members, out) })
	}
	return out, g.Wait()
}

// vectorAt returns the place of a file's deletion vector, with its length and checksum. The key is empty unless the vector is at a known
// offset of a file that is named by a UUID, and so never replaced.
func vectorAt(t *delta.Table, a *delta.Add) (key string, at cache.Range) {
	d := a.DeletionVector
	if d == nil || d.StorageType != dv.StorageUUID || d.Offset == nil || *d.Offset < 0 || d.SizeInBytes < 0 || d.SizeInBytes > dv.MaxSize {
		return "", at
	}
	key, _ = dv.Key(t.Bucket().URL(), t.Path(), *d) // reading the vector reports the error
	return key, cache.Range{Offset: int64(*d.Offset), Length: int64(d.SizeInBytes) + 8}
}

// readVectors sets out[i] to the vector of adds[i], for the members, whose vectors all have this key.
func readVectors(ctx context.Context, t *delta.Table, key string, adds []*delta.Add, members []int, out []*roaring64.Bitmap) error {
	frames := make([]frame, len(members))
	if key != "" {
		ranges := make([]cache.Range, len(members))
		for k, i := range members {
			_, ranges[k] = vectorAt(t, adds[i])
		}

		data, err := (&cache.Object{Bucket: t.Bucket(), Key: key}).ReadRanges(ctx, ranges...)
		for k := range frames {
			if err == nil {
				frames[k].data = data[k]
			} else if len(members) == 1 || !errors.Is(err, io.ErrUnexpectedEOF) { // else each is read alone, to find which is cut off
				frames[k].err = err
			}
		}
	}

	for k, i := range members {
		frames[k].Bucket = t.Bucket()
		var err error
		out[i], err = deletedRows(ctx, t, &frames[k], adds[i])
		if err != nil {
			cache.Forget(t.Bucket(), key)
			return err
		}
	}

	return nil
}

// frame is a bucket for reading one vector, which has the answer of the store already if data or err is set.
type frame struct {
	objstore.Bucket
	data []byte
	err  error
}

// ReadRange implements objstore.Bucket.
func (f *frame) ReadRange(ctx context.Context, key string, offset, length int64) ([]byte, error) {
	if f.data != nil || f.err != nil {
		return f.data, f.err
	}
	return f.Bucket.ReadRange(ctx, key, offset, length)
}

// vectorReader returns the DeletedRows of a file.
type vectorReader func() (*roaring64.Bitmap, error)

// withDeleted calls read and returns the result of vector, which it calls meanwhile if the store is remote. vector may be nil.
func withDeleted(t *delta.Table, vector vectorReader, read func() error) (gone *roaring64.Bitmap, err error) {
	if vector == nil || !objstore.Remote(t.Bucket()) {
		if err := read(); err != nil || vector == nil {
			return nil, err
		}
		return vector()
	}

	g := guard.New()
	g.Go(func() (err error) { gone, err = vector(); return err })
	err = cmp.Or(guard.Do(read), g.Wait())
	return gone, err
}

// vectorReaders returns a vectorReader for each file that has a deletion vector, and nil for the others. The first call of any of them
// reads the vectors of all.
func vectorReaders(ctx context.Context, t *delta.Table, adds ...*delta.Add) []vectorReader {
	var gone []*roaring64.Bitmap
	var err error
	first, done := make(chan struct{}, 1), make(chan struct{})
	all := func() ([]*roaring64.Bitmap, error) {
		select {
		case first <- struct{}{}:
			defer close(done)
			gone, err = DeletedRowsOf(ctx, t, adds)
		case <-done:
		}
		return gone, err
	}

	out := make([]vectorReader, len(adds))
	for i, a := range adds {
		if a.DeletionVector != nil {
			out[i] = func() (*roaring64.Bitmap, error) {
				if len(adds) > 1 {
					if gone, err := all(); err == nil { // otherwise each file finds its own error
						return gone[i], nil
					}
				}
				return DeletedRows(ctx, t, a)
			}
		}
	}

	return out
}

// deletedRows reads the deletion vector of a file from a bucket.
func deletedRows(ctx context.Context, t *delta.Table, from objstore.Bucket, a *delta.Add) (*roaring64.Bitmap, error) {
	if a.DeletionVector == nil {
		return nil, nil
	}

	v, err := dv.Read(ctx, from, t.Path(), *a.DeletionVector)
	if err != nil {
		if errors.Is(err, dv.ErrCorrupt) {
			c := &delta.CorruptError{Table: t.URL(), Version: -1, File: a.Path, Offset: -1, Err: err}
			if key, kerr := dv.Key(t.Bucket().URL(), t.Path(), *a.DeletionVector); kerr == nil {
				c.File, c.Err = strings.TrimPrefix(key, t.Path()+"/"), fmt.Errorf("for data file %s: %w", a.Path, err)
				if a.DeletionVector.Offset != nil {
					c.Offset = int64(*a.DeletionVector.Offset)
				}
			}
			return nil, c
		}

		return nil, fmt.Errorf("table %s: file %s: %w", t.URL(), a.Path, noteMissing(ctx, t, a, err))
	}

	return v, nil
}
