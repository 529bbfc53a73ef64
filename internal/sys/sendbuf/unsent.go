// Package sendbuf limits the data that the kernel buffers for a connection before it can send it.
package sendbuf

import (
	"crypto/tls"
	"net"
	"syscall"
)

const maxBytes = 128 << 10

// Limit makes writes to a TCP connection advance in small steps as the peer reads. Otherwise the kernel wakes a writer only after a third
// of its buffer has drained, which is more than a megabyte, and a slow reader looks like one that has stopped. Data that is in flight is
// not limited, so fast connections stay fast. Limit does nothing where the system lacks the option.
func Limit(c net.Conn) {
	if secure, ok := c.(*tls.Conn); ok {
		c = secure.NetConn()
	}

	socket, ok := c.(syscall.Conn)
	if !ok {
		return
	}
	if raw, err := socket.SyscallConn(); err == nil {
		_ = raw.Control(setLimit)
	}
}
