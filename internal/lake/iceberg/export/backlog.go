package export

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync/atomic"
	"time"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/sys/guard"
)

const (
	parallelCopies = 4
	// copyBuffer is how much of a file is read at once.
	copyBuffer = 4 << 20
)

// ErrCopying means that a table can be published only after a Backlog has run.
var ErrCopying = errors.New("its files are being copied to the catalog's storage")

// errSourceGone means that the lake no longer has a file that was to be copied.
var errSourceGone = errors.New("the file is no longer in the lake")

// Backlog has data files that must be copied before their table can be published.
type Backlog struct {
	from      objstore.Bucket
	to        target
	transfers []*transfer
	reason    error // what Publish reports until Run has returned
	hasRun    atomic.Bool
}

// transfer is the copying of one file.
type transfer struct {
	from, to string // keys
	size     int64

	sent   atomic.Int64
	isDone atomic.Bool
	// checkedAt is when the copy was last known to exist, or its source to be gone.
	checkedAt time.Time
}

// Progress says how much of a Backlog has been copied.
type Progress struct {
	Files, TotalFiles int
	Bytes, TotalBytes int64
}

// IsFirst reports whether the entry's history begins with these files, as in a first copy.
func (b *Backlog) IsFirst() bool { return errors.Is(b.reason, errCopyingAlone) }

// Progress may be called while Run is running.
func (b *Backlog) Progress() Progress {
	p := Progress{TotalFiles: len(b.transfers)}
	for _, t := range b.transfers {
		p.TotalBytes += t.size
		p.Bytes += t.sent.Load()
		if t.isDone.Load() {
			p.Files++
		}
	}
	return p
}

// Run copies the files that the catalog's storage does not have yet, except those that have left the lake meanwhile. It must be called
// exactly once, and may run beside Publish.
func (b *Backlog) Run(ctx context.Context) error {
	defer b.hasRun.Store(true)

	// No snapshot lists these files yet, so the platform may remove the first ones during a long copy. The second pass finds that out.
	for range 2 {
		err := guard.UntilError(ctx, parallelCopies, b.transfers, func(ctx context.Context, t *transfer) error {
			if err := b.copy(ctx, t); !errors.Is(err, errSourceGone) {
				return err
			}
			t.checkedAt = time.Now()
			return nil
		})
		if err != nil {
			return err
		}
	}

	return nil
}

// copy copies a file unless an earlier attempt has done so.
func (b *Backlog) copy(ctx context.Context, t *transfer) error {
	info, err := b.to.Stat(ctx, t.to)
	isMissing := errors.Is(deniedAsMissing(err), objstore.ErrNotFound) // If access is really denied, the upload reports it.
	if isMissing || (err == nil && info.Size != t.size) {
		t.isDone.Store(false)
		t.checkedAt = time.Time{}
		err = b.to.stream(ctx, t.to, func(w io.Writer) error { return b.send(ctx, t, w) })
	}

	if err != nil {
		return fmt.Errorf("copy %s to %s: %w", t.from, b.to.root, err)
	}

	t.sent.Store(t.size)
	t.isDone.Store(true)
	t.checkedAt = time.Now()
	return nil
}

func (b *Backlog) send(ctx context.Context, t *transfer, w io.Writer) error {
	for offset := int64(0); offset < t.size; offset += copyBuffer {
		piece, err := b.from.ReadRange(ctx, t.from, offset, min(copyBuffer, t.size-offset))
		if errors.Is(err, objstore.ErrNotFound) {
			return errSourceGone
		}
		if err != nil {
			return err
		}

		if _, err := w.Write(piece); err != nil {
			return err
		}
		t.sent.Store(offset + int64(len(piece)))
	}

	return nil
}
