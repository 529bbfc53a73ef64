package peer

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"syscall"
	"time"

	peerv1 "sluice.io/sluice/proto/peer/v1"
)

// keep limits the idle connections to an address. More concurrent requests than that open a new connection each time,
// and the number of ports is limited.
const keep = 64

// DialFunc opens a connection.
type DialFunc func(ctx context.Context, network, address string) (net.Conn, error)

// Client sends requests. Its methods may be called by any goroutine.
type Client struct {
	dial     DialFunc
	security Security

	mu struct {
		sync.Mutex
		idle   map[string][]net.Conn
		closed bool
	}
}

// NewClient returns a client with this protection. A nil dial means TCP.
func (s Security) NewClient(dial DialFunc) *Client {
	if dial == nil {
		d := &net.Dialer{Timeout: 5 * time.Second, KeepAlive: 15 * time.Second}
		dial = d.DialContext
	}
	c := &Client{dial: dial, security: s}
	c.mu.idle = map[string][]net.Conn{}
	return c
}

func (c *Client) connect(ctx context.Context, address string, kind byte) (net.Conn, error) {
	conn, err := c.security.dial(ctx, c.dial, address)
	if err != nil {
		return nil, err
	}
	if d, ok := ctx.Deadline(); ok {
		_ = conn.SetWriteDeadline(d)
	}
	if _, err := conn.Write([]byte{kind}); err != nil {
		_ = conn.Close()
		return nil, err
	}

	_ = conn.SetWriteDeadline(time.Time{})
	return conn, nil
}

// DialRaft opens a stream of Raft's own protocol.
func (c *Client) DialRaft(address string, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout) // raft passes no context
	defer cancel()
	return c.connect(ctx, address, streamRaft)
}

// Call sends a request and waits for the answer until ctx ends. An error means that there was no answer; errors of the
// other side are part of the answer.
func (c *Client) Call(ctx context.Context, address string, req *peerv1.Request) (*peerv1.Response, error) {
	req.Version = Version
	if d, ok := ctx.Deadline(); ok {
		req.TimeoutMs = uint32(max(1, time.Until(d).Milliseconds()))
	}

	if conn := c.take(address); conn != nil {
		resp, err := c.exchange(ctx, address, conn, req)
		if err == nil || ctx.Err() != nil {
			return resp, err
		}
		// The idle connection was dead, so try once more with a new one.
	}

	conn, err := c.connect(ctx, address, streamRPC)
	if err != nil {
		return nil, fmt.Errorf("reach peer %s: %w", address, err)
	}
	resp, err := c.exchange(ctx, address, conn, req)
	if c.security.TLS == nil && hungUp(err) {
		err = fmt.Errorf("ask peer %s: %w", address, errHungUp)
	}
	return resp, err
}

// Where one node has TLS and the other has not, both only see that the connection ends.
var (
	errNoTLS = errors.New("it closed the connection during the TLS handshake; is cluster.secret (or peer.tls) set on that node, too? " +
		"To turn TLS on one node at a time, set peer.tls.optional")
	errStranger = errors.New("its certificate is signed by unknown authority: cluster.secret, or the authority in peer.tls.ca, must be the " +
		"same on all nodes; while you change the secret, keep the old one in cluster.secret.previous")
	errHungUp = errors.New("it closed the connection without a response; is cluster.secret (or peer.tls) set on that node, and not on " +
		"this one?")
)

// IsMismatch reports whether a call has failed because the other node has a different secret or certificate authority. A connection that
// merely ends does not count, since a proxy in front of a stopped node does the same.
func IsMismatch(err error) bool {
	return errors.Is(err, errStranger)
}

func hungUp(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) || errors.Is(err, syscall.ECONNRESET)
}

func (c *Client) exchange(ctx context.Context, address string, conn net.Conn, req *peerv1.Request) (*peerv1.Response, error) {
	stop := context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })
	defer stop()

	resp := new(peerv1.Response)
	err := writeFrame(conn, req)
	if err == nil {
		err = readFrame(conn, resp)
	}

	if err != nil {
		_ = conn.Close()
		if ctx.Err() != nil {
			err = ctx.Err()
		}
		return nil, fmt.Errorf("ask peer %s: %w", address, err)
	}

	if stop() {
		c.put(address, conn)
	} else {
		_ = conn.Close() // its deadline has been changed
	}
	return resp, nil
}

func (c *Client) take(address string) net.Conn {
	c.mu.Lock()
	defer c.mu.Unlock()
	conns := c.mu.idle[address]
	if len(conns) == 0 {
		return nil
	}
	conn := conns[len(conns)-1]
	c.mu.idle[address] = conns[:len(conns)-1]
	return conn
}

func (c *Client) put(address string, conn net.Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.closed || len(c.mu.idle[address]) >= keep {
		_ = conn.Close()
		return
	}
	c.mu.idle[address] = append(c.mu.idle[address], conn)
}

// Close closes the idle connections; later ones are closed after their request.
func (c *Client) Close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.closed = true
	for _, conns := range c.mu.idle {
		for _, conn := range conns {
			_ = conn.Close()
		}
	}
	clear(c.mu.idle)
}
