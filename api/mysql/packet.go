package mysql

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"sync"
	"time"

	"sluice.io/sluice/api/internal/slowclient"
	"sluice.io/sluice/internal/sys/sendbuf"
)

// maxChunk is the maximum payload of one packet. A longer payload continues in the next one.
const maxChunk = 1<<24 - 1

// errTooLarge reports that a client sent more than it may.
var errTooLarge = errors.New("the packet exceeds the size limit")

// wire reads and writes packets. It is owned by one goroutine.
type wire struct {
	conn net.Conn
	in   *bufio.Reader
	out  *bufio.Writer
	seq  byte
}

// deadlineConn fails a write if the client reads too slowly.
type deadlineConn struct {
	net.Conn
	limit slowclient.Limit
}

func (p *deadlineConn) Write(b []byte) (int, error) {
	return p.limit.Write(p.Conn, p.SetWriteDeadline, b)
}

// buffered is a connection from which some bytes have already been read.
type buffered struct {
	net.Conn
	in *bufio.Reader
}

func (b buffered) Read(p []byte) (int, error) { return b.in.Read(p) }

func (w *wire) use(c net.Conn) {
	w.conn = c
	w.in = bufio.NewReaderSize(c, 4<<10)
	sendbuf.Limit(c)
	w.out = bufio.NewWriterSize(&deadlineConn{Conn: c}, 16<<10)
}

// read returns the payload of the next packet. If it has more than most bytes it is skipped, and the error is
// errTooLarge.
func (w *wire) read(most int) ([]byte, error) {
	var payload []byte
	large := false
	for {
		var head [4]byte
		if _, err := io.ReadFull(w.in, head[:]); err != nil {
			return nil, err
		}

		n := int(head[0]) | int(head[1])<<8 | int(head[2])<<16
		w.seq = head[3] + 1
		large = large || len(payload)+n > most
		if large {
			if _, err := io.CopyN(io.Discard, w.in, int64(n)); err != nil {
				return nil, err
			}
		} else {
			at := len(payload)
			payload = append(payload, make([]byte, n)...)
			if _, err := io.ReadFull(w.in, payload[at:]); err != nil {
				return nil, err
			}
		}

		switch {
		case n == maxChunk:
		case large:
			return nil, errTooLarge
		default:
			return payload, nil
		}
	}
}

// attended calls answer, which must not read, with a context that ends when the client leaves. What the client sends meanwhile stays
// in the buffer; once that is full, its leaving is not noticed.
func (w *wire) attended(ctx context.Context, answer func(context.Context) error) error {
	if err := w.conn.SetReadDeadline(time.Time{}); err != nil {
		return err
	}
	ctx, left := context.WithCancel(ctx)
	defer left()

	var watching sync.WaitGroup
	watching.Go(func() {
		for w.in.Buffered() < w.in.Size() {
			if _, err := w.in.Peek(w.in.Buffered() + 1); err != nil {
				left()
				return
			}
		}
	})
	defer watching.Wait()

	// This ends Peek. TLS can go on reading after a timeout, and the call fails only on a closed connection.
	defer func() { _ = w.conn.SetReadDeadline(time.Now()) }()
	return answer(ctx)
}

// write adds a payload to the buffer, which flush sends.
func (w *wire) write(payload []byte) error {
	for {
		n := min(len(payload), maxChunk)
		head := [4]byte{byte(n), byte(n >> 8), byte(n >> 16), w.seq}
		w.seq++
		if _, err := w.out.Write(head[:]); err != nil {
			return err
		}
		if _, err := w.out.Write(payload[:n]); err != nil {
			return err
		}

		payload = payload[n:]
		if n < maxChunk {
			return nil
		}
	}
}

func (w *wire) send(payload []byte) error {
	if err := w.write(payload); err != nil {
		return err
	}
	return w.out.Flush()
}

// Failure is an error with the number and the state that MySQL clients expect.
type Failure struct {
	Code  uint16
	State string
	Text  string
}

// Error implements error.
func (f *Failure) Error() string { return f.Text }

func failure(code uint16, state, format string, args ...any) error {
	return &Failure{code, state, fmt.Sprintf(format, args...)}
}

// packet returns the payload that reports the error.
func (f *Failure) packet() []byte {
	p := binary.LittleEndian.AppendUint16([]byte{0xff}, f.Code)
	p = append(p, '#')
	p = append(p, f.State...)
	return append(p, f.Text...)
}

// appendLength appends a whole number as lengths are written: in 1, 3, 4 or 9 bytes.
func appendLength(p []byte, n uint64) []byte {
	switch {
	case n < 251:
		return append(p, byte(n))
	case n <= math.MaxUint16:
		return binary.LittleEndian.AppendUint16(append(p, 0xfc), uint16(n))
	case n < 1<<24:
		return append(p, 0xfd, byte(n), byte(n>>8), byte(n>>16))
	}
	return binary.LittleEndian.AppendUint64(append(p, 0xfe), n)
}

func appendText[T string | []byte](p []byte, s T) []byte {
	return append(appendLength(p, uint64(len(s))), s...)
}

// cursor reads the parts of a payload. After the first missing one, all are empty and bad is true.
type cursor struct {
	rest []byte
	bad  bool
}

func (c *cursor) take(n uint64) []byte {
	if n > uint64(len(c.rest)) {
		c.rest, c.bad = nil, true
		return nil
	}
	out := c.rest[:n:n]
	c.rest = c.rest[n:]
	return out
}

// whole reads a little-endian number of n bytes.
func (c *cursor) whole(n uint64) uint64 {
	var out uint64
	for i, b := range c.take(n) {
		out |= uint64(b) << (8 * i)
	}
	return out
}

func (c *cursor) length() uint64 {
	switch b := c.whole(1); b {
	case 0xfc:
		return c.whole(2)
	case 0xfd:
		return c.whole(3)
	case 0xfe:
		return c.whole(8)
	default:
		return b
	}
}

// ended reads up to a zero byte.
func (c *cursor) ended() string {
	for i, b := range c.rest {
		if b == 0 {
			s := string(c.rest[:i])
			c.rest = c.rest[i+1:]
			return s
		}
	}
	c.rest, c.bad = nil, true
	return ""
}
