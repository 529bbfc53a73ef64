// Package slowclient disconnects a client that reads the answer to a query too slowly, since the query occupies memory and one of a few
// slots.
package slowclient

import (
	"io"
	"time"
)

const (
	// Grace is how far a client may fall behind one that reads slowest bytes a second.
	Grace   = 20 * time.Second
	slowest = 64 << 10
)

// Limit tracks one client. The zero value is ready to use.
//
// A client can catch up, but it cannot get ahead: the buffers of a connection take megabytes that nobody has read.
type Limit struct{ behind time.Duration }

// Write writes p to w, and fails if the client falls too far behind. setDeadline sets the write deadline of w.
func (l *Limit) Write(w io.Writer, setDeadline func(time.Time) error, p []byte) (written int, err error) {
	for {
		began := time.Now()
		_ = setDeadline(began.Add(Grace - l.behind)) // Recorders in tests do not support it, and a closed connection fails below.
		n, err := w.Write(p[written:min(written+slowest, len(p))])
		written += n
		l.behind = max(0, l.behind+time.Since(began)-time.Duration(n)*time.Second/slowest)
		if err != nil || written == len(p) {
			return written, err
		}
	}
}
