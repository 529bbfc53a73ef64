package rows

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"golang.org/x/sync/errgroup"

	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/connectors/delta/dv"
	"sluice.io/sluice/connectors/store"
	"sluice.io/sluice/internal/guard"
)

// DeletedRows returns the rows that a file's deletion vector deletes, or nil if there is none.
func DeletedRows(ctx context.Context, t *delta.Table, a *delta.Add) (*roaring64.Bitmap, error) {
	return deletedRows(ctx, t, t.Bucket(), a)
}

// vectorReaders is the number of files of deletion vectors that are read concurrently.
const vectorReaders = 16

// DeletedRowsOf returns DeletedRows for each of the files. Vectors that are stored in one file are read together.
func DeletedRowsOf(ctx context.Context, t *delta.Table, adds []*delta.Add) ([]*roaring64.Bitmap, error) {
	byFile := map[string][]int{}
	for i, a := range adds {
		if a.DeletionVector != nil {
			key, _ := dv.Key(t.Bucket().URL(), t.Path(), *a.DeletionVector) // empty if it is inline, or wrong, which reading it reports
			byFile[key] = append(byFile[key], i)
		}
	}
	out := make([]*roaring64.Bitmap, len(adds))
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(vectorReaders)
	for key, members := range byFile {
		read := func() (err error) {
			from := &span{Bucket: t.Bucket(), offset: -1}
			var end int64
			for _, i := range members {
				if d := adds[i].DeletionVector; key != "" && d.Offset != nil {
					if from.offset < 0 || int64(*d.Offset) < from.offset {
						from.offset = int64(*d.Offset)
					}
					end = max(end, int64(*d.Offset)+int64(d.SizeInBytes)+8)
				}
			}
			if from.offset >= 0 && end-from.offset <= 64<<20 {
				from.data, _ = t.Bucket().ReadRange(ctx, key, from.offset, end-from.offset)
			}
			for _, i := range members {
				if out[i], err = deletedRows(ctx, t, from, adds[i]); err != nil {
					return err
				}
			}
			return nil
		}
		g.Go(func() error { return guard.Do(read) })
	}
	return out, g.Wait()
}

// span is a bucket of which a part of one object has been read.
type span struct {
	store.Bucket
	offset int64
	data   []byte
}

// ReadRange implements store.Bucket.
func (s *span) ReadRange(ctx context.Context, key string, offset, length int64) ([]byte, error) {
	if at := offset - s.offset; at >= 0 && length > 0 && at+length <= int64(len(s.data)) {
		return s.data[at : at+length], nil
	}
	return s.Bucket.ReadRange(ctx, key, offset, length)
}

func deletedRows(ctx context.Context, t *delta.Table, from store.Bucket, a *delta.Add) (*roaring64.Bitmap, error) {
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
		return nil, fmt.Errorf("table %s: file %s: %w", t.URL(), a.Path, err)
	}
	return v, nil
}
