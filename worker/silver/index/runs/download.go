package runs

import (
	"context"
	"errors"
	"math"
	"sync/atomic"

	"sluice.io/sluice/internal/sys/guard"
)

const (
	// PartBytes is about the size of a full part, which is in memory while it is downloaded.
	PartBytes = 8 << 20
	// mostDownloads limits the parts that are downloaded at once. One connection to S3 delivers about 80 MB a second.
	mostDownloads = 8
	// leastPieceBytes is the size of the requests of a download that has no memory to spare.
	leastPieceBytes = 1 << 20
)

// Local reports whether the whole run is on the local disk.
func (r *Run) Local() bool { return r.missing.Load() == 0 }

// MissingBytes returns the size of the parts that are not on the local disk.
func (r *Run) MissingBytes() int64 { return r.missing.Load() }

// LocalBytes returns the size of the parts that are on the local disk, and of their filters.
func (r *Run) LocalBytes() (n int64) {
	for i := range r.parts {
		p := &r.parts[i]
		if p.local.Load() {
			n += p.size
		}
		if s := p.storedFilter.Load(); s != nil {
			n += s.length
		}
	}

	return n
}

// Download copies runs to the local disk in their order, with as many parts at once as fit in memory. If not even one fits, it is fetched
// in pieces, since many tables may be downloading (D9). Blocks are checked when they are read. It skips runs that are closed meanwhile.
//
// next is called after each part, possibly concurrently. Once it returns false, no further part is begun.
func Download(ctx context.Context, list []*Run, memory int64, next func() bool) error {
	g, gctx := guard.WithContext(ctx)
	g.SetLimit(int(min(max(memory/PartBytes, 1), mostDownloads)))
	pieceBytes := int64(math.MaxInt64)
	if memory < PartBytes {
		pieceBytes = max(memory, leastPieceBytes)
	}

	var enough atomic.Bool
	for _, r := range list {
		for i := range r.parts {
			p := &r.parts[i]
			if p.local.Load() {
				continue
			}

			g.Go(func() error {
				if enough.Load() {
					return nil
				}
				if err := r.downloadPart(gctx, p, pieceBytes); err != nil && !errors.Is(err, ErrClosed) {
					return err
				}
				if !next() {
					enough.Store(true)
				}
				return nil
			})
		}
	}

	return g.Wait()
}

// Download copies the run to the local disk, one part at a time, and calls progress after each.
func (r *Run) Download(ctx context.Context, progress func()) error {
	for i := range r.parts {
		if err := r.downloadPart(ctx, &r.parts[i], r.parts[i].size); err != nil {
			return err
		}
		progress()
	}
	return nil
}

// downloadPart copies a part, unless it is local. A merge, a join and the download in the background may all want it at once. One of them
// fetches it, and the others wait. They try again themselves if that fails, since the cause may be only its context.
func (r *Run) downloadPart(ctx context.Context, p *part, pieceBytes int64) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	select {
	case p.downloading <- struct{}{}:
		defer func() { <-p.downloading }()
	case <-ctx.Done():
		return ctx.Err()
	}

	if p.local.Load() {
		return nil
	}

	file, err := r.local()
	if err != nil {
		return err
	}
	if err := r.folder.checkSpace(); err != nil {
		return err
	}

	for offset := int64(0); offset < p.size; offset += pieceBytes {
		data, err := r.fetch(ctx, p, Extent{Offset: offset, Length: min(pieceBytes, p.size-offset)})
		if err != nil {
			return err
		}
		if _, err := file.WriteAt(data, p.base+offset); err != nil {
			return r.folder.diskError(err)
		}
	}

	p.local.Store(true)
	r.missing.Add(-p.size)
	return nil
}
