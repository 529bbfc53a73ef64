package bronze

import (
	"context"
	"time"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/sys/guard"
)

// maxRemoteUploads is the number of chunks that an Appender uploads to object storage at once. More would only wait for their commits.
const maxRemoteUploads = 3

// setUploadLimits decides how many chunks the Appender may upload at once. A disk is fast enough for one at a time. A direct source waits
// for its commits anyway, and an Output expects one chunk after the other.
func (a *Appender) setUploadLimits() {
	a.maxUploads = 1
	if a.opts.Bucket != nil && objstore.Remote(a.opts.Bucket) && !a.isDirect() && a.opts.Output == nil {
		a.maxUploads = maxRemoteUploads
	}

	// Further uploads must leave memory for the other Appenders of the node while this lake is down (D9).
	twoLargeChunks := a.opts.MaxBytes + (a.opts.MaxBytes+1)/2
	a.maxInFlight = max(twoLargeChunks, min(int64(a.maxUploads)*a.opts.MaxBytes, a.opts.Memory.Limit()/2))
}

// upload is a chunk that a goroutine encodes and uploads. That owns the chunk and err until done is closed.
type upload struct {
	chunk *chunk
	done  chan struct{}
	err   error
	// isReady reports that the flusher has seen the upload succeed.
	isReady bool
}

// cutAndUpload cuts a chunk, starts its upload, and appends that to the earlier ones. It does nothing if there are no rows.
func (a *Appender) cutAndUpload(ctx context.Context, earlier []*upload) []*upload {
	c := a.cut()
	if c == nil {
		return earlier
	}

	// After a reseek, a chunk can have the name of a dropped one (D4), but other bytes. The older file must not arrive last.
	c.name = c.fileName(a.opts.Connector+a.opts.Process+a.opts.Writer, a.opts.Topic)
	for _, other := range earlier {
		if other.chunk.name == c.name {
			<-other.done
		}
	}

	u := &upload{chunk: c, done: make(chan struct{})}
	go func() {
		defer close(u.done)
		u.err = guard.Do(func() error { return a.upload(ctx, c) })
	}()
	return append(earlier, u)
}

// shouldCut reports whether to cut the next chunk now. Without uploads, it waits for that until ctx ends. Beside other uploads, only a full
// chunk is cut, so a slow lake gets larger commits and not more of them.
func (a *Appender) shouldCut(ctx context.Context, uploads []*upload) bool {
	if len(uploads) == 0 {
		return a.waitForCut(ctx)
	}

	firstRowAt := a.firstRowAt.Load()
	chunkIsFull := firstRowAt != 0 && a.bufferedBytes.Load() >= a.opts.MaxBytes
	if !chunkIsFull || len(uploads) >= a.maxUploads {
		return false
	}

	a.opts.Due(time.Unix(0, firstRowAt)) // The schedule learns of each chunk in this way.
	return true
}
