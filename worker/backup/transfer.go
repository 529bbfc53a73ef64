package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/sys/delay"
)

const (
	// pieceSize is how much of a large object is read at a time.
	pieceSize = 8 << 20
	// writeAttempts limits the tries of a write. Stores repeat only reads by themselves.
	writeAttempts = 3
)

// retryWrite repeats a write that has failed for a reason that may pass.
func retryWrite(ctx context.Context, write func() error) error {
	for attempt := 1; ; attempt++ {
		err := write()
		final := err == nil || errors.Is(err, objstore.ErrPermission) || errors.Is(err, objstore.ErrNotFound)
		if final || attempt == writeAttempts || !delay.Sleep(ctx, time.Duration(attempt)*time.Second) {
			return err
		}
	}
}

func put(ctx context.Context, b objstore.Bucket, key string, data []byte) error {
	if err := retryWrite(ctx, func() error { return b.Put(ctx, key, data) }); err != nil {
		return fmt.Errorf("%s: %w", b.URL(), err)
	}
	return nil
}

// create streams an object. The object does not exist if write fails.
func create(ctx context.Context, b objstore.Bucket, key string, write func(io.Writer) error) error {
	return retryWrite(ctx, func() error {
		ctx, discard := context.WithCancel(ctx)
		defer discard()

		w, err := b.Create(ctx, key)
		if err != nil {
			return err
		}
		if err := write(w); err != nil {
			discard()
			_ = w.Close() // it only reports the cancellation
			return err
		}

		return w.Close()
	})
}

// copyObject copies an object of a known size. The error wraps objstore.ErrNotFound if it has been deleted.
func copyObject(ctx context.Context, from, to objstore.Bucket, key string, size int64) error {
	if size > pieceSize {
		return create(ctx, to, key, func(w io.Writer) error {
			_, err := io.Copy(w, &objectReader{ctx: ctx, bucket: from, key: key, size: size})
			return err
		})
	}

	data, err := from.Get(ctx, key)
	if err != nil {
		return err
	}
	if int64(len(data)) != size {
		return fmt.Errorf("%w: %s has %d bytes instead of %d", errChanged, key, len(data), size)
	}
	return put(ctx, to, key, data)
}

// objectReader reads an object in pieces.
type objectReader struct {
	ctx          context.Context
	bucket       objstore.Bucket
	key          string
	size, offset int64
	piece        []byte
}

// position returns the offset of the next byte that Read returns.
func (r *objectReader) position() int64 { return r.offset - int64(len(r.piece)) }

// Read implements io.Reader.
func (r *objectReader) Read(p []byte) (int, error) {
	if len(r.piece) == 0 {
		if r.offset == r.size {
			return 0, io.EOF
		}
		piece, err := r.bucket.ReadRange(r.ctx, r.key, r.offset, min(pieceSize, r.size-r.offset))
		if err != nil {
			return 0, err
		}
		r.piece = piece
		r.offset += int64(len(piece))
	}

	n := copy(p, r.piece)
	r.piece = r.piece[n:]
	return n, nil
}
