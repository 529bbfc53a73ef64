package devbroker

import (
	"encoding/binary"
	"fmt"
	"io"
	"log/slog"
	"net"

	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// maxRequest is the size limit of a request. It is Kafka's default for socket.request.max.bytes.
	maxRequest = 100 << 20
	// A request begins with its size, which does not count itself, and its API key.
	sizeBytes = 4
	keyBytes  = 2
)

// checkedListener returns connections that pass only plausible requests on to kfake. kfake allocates as many bytes as the start of a
// request announces, which is 1.2 GB for the "GET " of an HTTP client, and it panics if it does not know the API key.
type checkedListener struct {
	net.Listener
	log *slog.Logger
}

// Accept implements net.Listener.
func (l checkedListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &checkedConn{Conn: c, log: l.log}, nil
}

// checkedConn checks the start of each request before its reader sees any of it.
type checkedConn struct {
	net.Conn
	log *slog.Logger

	header    [sizeBytes + keyBytes]byte
	unread    []byte // the part of header that Read has not returned yet
	remaining int    // the bytes of the current request that are still in the connection
}

// Read implements io.Reader.
func (c *checkedConn) Read(p []byte) (int, error) {
	if len(c.unread) == 0 && c.remaining == 0 {
		if err := c.nextRequest(); err != nil {
			return 0, err
		}
	}

	if len(c.unread) > 0 {
		n := copy(p, c.unread)
		c.unread = c.unread[n:]
		return n, nil
	}

	n, err := c.Conn.Read(p[:min(len(p), c.remaining)])
	c.remaining -= n
	return n, err
}

func (c *checkedConn) nextRequest() error {
	if _, err := io.ReadFull(c.Conn, c.header[:sizeBytes]); err != nil {
		return err
	}

	size := binary.BigEndian.Uint32(c.header[:])
	if size < keyBytes || size > maxRequest {
		return c.refuse(fmt.Errorf("it announces %d bytes, and a request has between %d and %d", size, keyBytes, maxRequest))
	}
	if _, err := io.ReadFull(c.Conn, c.header[sizeBytes:]); err != nil {
		return err
	}

	key := int16(binary.BigEndian.Uint16(c.header[sizeBytes:]))
	if kmsg.RequestForKey(key) == nil {
		return c.refuse(fmt.Errorf("its API key %d is unknown", key))
	}
	c.unread = c.header[:]
	c.remaining = int(size) - keyBytes
	return nil
}

func (c *checkedConn) refuse(reason error) error {
	c.log.Warn("the embedded broker refused a request; its port is for Kafka clients without TLS", "client", c.RemoteAddr().String(),
		"reason", reason)
	return reason
}
