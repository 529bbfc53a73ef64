package blob

import (
	"bytes"
	"context"
	"io"
	"time"

	"sluice.io/sluice/internal/sys/memshare"
)

const (
	// partSize is the size of the parts in which a large object is uploaded.
	partSize = 8 << 20
	// maxParts is the number of parts of one object that are in memory at most.
	maxParts = 5
	// cleanupTime is how long the requests that clean up after a cancelled write may take.
	cleanupTime = 5 * time.Second
)

// reserveParts takes memory for up to most parts from the share of uploads, and returns how many parts the caller may hold.
func reserveParts(most int) (parts int, release func()) {
	return memshare.ReserveUploads(most, partSize)
}

// part is a piece of an object that is being uploaded.
type part struct {
	*io.SectionReader
	// buffer holds the bytes of a part that was read from a stream.
	buffer []byte
}

// last reports whether the object ends with this part.
func (p part) last() bool { return p.Size() < partSize }

// nextPart returns the next partSize bytes of r, or its rest. It copies nothing if r is in memory, and otherwise reuses buffer, which may
// be nil.
func nextPart(r io.Reader, buffer []byte) (part, error) {
	if all, ok := r.(*bytes.Reader); ok {
		offset, size := all.Size()-int64(all.Len()), int64(min(all.Len(), partSize))
		_, err := all.Seek(size, io.SeekCurrent)
		return part{SectionReader: io.NewSectionReader(all, offset, size)}, err
	}

	// Most streams are small, and many may be open at once, so the buffer grows with the data.
	const small = 256 << 10
	if buffer == nil {
		buffer = make([]byte, small)
	}

	filled := 0
	for filled < partSize {
		if filled == len(buffer) {
			size := min(2*filled, partSize)
			buffer = append(make([]byte, 0, size), buffer...)[:size]
		}

		n, err := r.Read(buffer[filled:])
		filled += n
		if err == io.EOF {
			break
		}
		if err != nil {
			return part{}, err
		}
	}

	return part{io.NewSectionReader(bytes.NewReader(buffer), 0, int64(filled)), buffer}, nil
}

// withCleanupTime returns a context that ends cleanupTime after ctx does.
func withCleanupTime(ctx context.Context) (context.Context, context.CancelFunc) {
	longer, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() {
		select {
		case <-longer.Done():
		case <-time.After(cleanupTime):
			cancel()
		}
	})

	return longer, func() {
		stop()
		cancel()
	}
}
