package simulation

import (
	"context"
	"io"
	"maps"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"
)

// link stands for the connections that one machine opens to another. Those in the other direction are another link.
type link struct{ from, to string }

// network connects the nodes of a cluster with each other and with the brokers. As with TCP, writes are buffered, and a link that drops
// packets loses no data: it arrives when the link works again, unless the receiver has given up by then.
type network struct {
	mu        sync.Mutex
	listeners map[string]*listener // by address
	conns     map[*conn]struct{}
	// dropsUntil has the links on which nothing arrives, and refusesUntil those on which connections fail at once.
	dropsUntil, refusesUntil map[link]time.Time
}

func newNetwork() *network {
	return &network{
		listeners:    map[string]*listener{},
		conns:        map[*conn]struct{}{},
		dropsUntil:   map[link]time.Time{},
		refusesUntil: map[link]time.Time{},
	}
}

// endpoint is a process on a machine.
type endpoint struct {
	network *network
	machine string
	// latency is how long the data takes on the connections that other machines open to it.
	latency time.Duration
	dead    bool // guarded by network.mu
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

func (n *network) drop(l link, until time.Time) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.dropsUntil[l] = later(n.dropsUntil[l], until)
}

func (n *network) refuse(l link, until time.Time) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.refusesUntil[l] = later(n.refusesUntil[l], until)
	for c := range n.conns {
		if c.link == l {
			c.close(syscall.ECONNRESET)
		}
	}
}

// repair makes all links work.
func (n *network) repair() {
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.dropsUntil)
	clear(n.refusesUntil)
	for c := range n.conns {
		c.wake()
	}
}

// kill closes the ports and connections of a process, as the operating system does.
func (e *endpoint) kill() {
	e.network.mu.Lock()
	defer e.network.mu.Unlock()
	e.dead = true
	maps.DeleteFunc(e.network.listeners, func(_ string, l *listener) bool { return l.owner == e })
	for c := range e.network.conns {
		if c.owner == e {
			c.close(syscall.ECONNRESET)
		}
	}
}

func (e *endpoint) listen(_, address string) (net.Listener, error) {
	at, err := netip.ParseAddrPort(address)
	if err != nil {
		return nil, err
	}
	e.network.mu.Lock()
	defer e.network.mu.Unlock()

	switch {
	case e.dead:
		return nil, errDead
	case e.network.listeners[address] != nil:
		return nil, syscall.EADDRINUSE
	}
	l := &listener{owner: e, address: net.TCPAddrFromAddrPort(at), backlog: make(chan *conn, 128), closed: make(chan struct{})}
	e.network.listeners[address] = l
	return l, nil
}

// dial connects to an address, which belongs to the machine to.
func (e *endpoint) dial(ctx context.Context, to, address string) (net.Conn, error) {
	for {
		c, wait, err := e.connect(link{e.machine, to}, address)
		switch {
		case err != nil:
			return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err}
		case c != nil:
			return c, nil
		}

		if err := sleep(ctx, min(wait, time.Second)); err != nil {
			return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err}
		}
	}
}

// connect returns a connection, or how long the link will drop packets.
func (e *endpoint) connect(over link, address string) (*conn, time.Duration, error) {
	n := e.network
	n.mu.Lock()
	defer n.mu.Unlock()

	l := n.listeners[address]
	switch wait := time.Until(n.dropsUntil[over]); {
	case e.dead:
		return nil, 0, errDead
	case wait > 0:
		return nil, wait, nil
	case l == nil || len(l.backlog) == cap(l.backlog) || time.Now().Before(n.refusesUntil[over]):
		return nil, 0, syscall.ECONNREFUSED
	}

	client := &conn{owner: e, link: over, server: l, changed: make(chan struct{}, 1)}
	server := &conn{owner: l.owner, link: over, server: l, changed: make(chan struct{}, 1), peer: client}
	client.peer = server
	n.conns[client] = struct{}{}
	n.conns[server] = struct{}{}
	l.backlog <- server
	return client, 0, nil
}

type listener struct {
	owner   *endpoint
	address net.Addr
	backlog chan *conn
	closed  chan struct{}
	once    sync.Once
}

func (l *listener) Addr() net.Addr { return l.address }

func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.backlog:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *listener) Close() error {
	n := l.owner.network
	n.mu.Lock()
	defer n.mu.Unlock()

	l.once.Do(func() { close(l.closed) })
	maps.DeleteFunc(n.listeners, func(_ string, other *listener) bool { return other == l })

	for {
		select {
		case c := <-l.backlog:
			c.close(net.ErrClosed)
		default:
			return nil
		}
	}
}

// packet is data on its way. One without data ends the stream.
type packet struct {
	data    []byte
	arrives time.Time
}

// conn is one end of a connection. One goroutine at a time may read it.
type conn struct {
	owner   *endpoint
	link    link
	server  *listener
	peer    *conn
	changed chan struct{} // wakes the reader
	timer   *time.Timer   // the reader's

	// network.mu guards these.
	packets  []packet
	deadline time.Time
	err      error // why it is closed
}

func (c *conn) LocalAddr() net.Addr  { return c.server.address }
func (c *conn) RemoteAddr() net.Addr { return c.server.address }

// SetWriteDeadline does nothing, since writes never wait.
func (*conn) SetWriteDeadline(time.Time) error { return nil }
func (c *conn) SetDeadline(t time.Time) error  { return c.SetReadDeadline(t) }

func (c *conn) SetReadDeadline(t time.Time) error {
	c.owner.network.mu.Lock()
	defer c.owner.network.mu.Unlock()
	c.deadline = t
	c.wake()
	return nil
}

func (c *conn) wake() {
	select {
	case c.changed <- struct{}{}:
	default:
	}
}

// send passes data to the other end. The caller holds network.mu.
func (c *conn) send(data []byte) {
	if c.peer.err == nil {
		c.peer.packets = append(c.peer.packets, packet{data, time.Now().Add(c.server.owner.latency)})
		c.peer.wake()
	}
}

func (c *conn) Write(data []byte) (int, error) {
	c.owner.network.mu.Lock()
	defer c.owner.network.mu.Unlock()
	if c.err != nil {
		return 0, &net.OpError{Op: "write", Net: "tcp", Err: c.err}
	}
	if len(data) > 0 {
		c.send(slices.Clone(data))
	}
	return len(data), nil
}

func (c *conn) Read(into []byte) (int, error) {
	for len(into) > 0 {
		n, again, err := c.receive(into)
		if n > 0 || err != nil {
			return n, err
		}
		c.await(again)
	}
	return 0, nil
}

// receive copies the data that has arrived. If there is none, it returns when that or the deadline is due, or else the zero time.
func (c *conn) receive(into []byte) (n int, again time.Time, err error) {
	c.owner.network.mu.Lock()
	defer c.owner.network.mu.Unlock()

	now := time.Now()
	switch {
	case c.err != nil:
		return 0, again, &net.OpError{Op: "read", Net: "tcp", Err: c.err}
	case !c.deadline.IsZero() && !now.Before(c.deadline):
		return 0, again, &net.OpError{Op: "read", Net: "tcp", Err: os.ErrDeadlineExceeded}
	case len(c.packets) == 0:
		return 0, c.deadline, nil
	}

	first := &c.packets[0]
	switch arrives := later(first.arrives, c.owner.network.dropsUntil[c.link]); {
	case !c.deadline.IsZero() && c.deadline.Before(arrives):
		return 0, c.deadline, nil
	case now.Before(arrives):
		return 0, arrives, nil
	case first.data == nil:
		return 0, again, io.EOF
	}

	n = copy(into, first.data)
	first.data = first.data[n:]
	if len(first.data) == 0 {
		c.packets = slices.Delete(c.packets, 0, 1)
	}
	return n, again, nil
}

// await waits for a change, or until a time that is not zero.
func (c *conn) await(until time.Time) {
	if until.IsZero() {
		<-c.changed
		return
	}
	if c.timer == nil {
		c.timer = time.NewTimer(0)
	}

	c.timer.Reset(time.Until(until))
	select {
	case <-c.changed:
	case <-c.timer.C:
	}
}

func (c *conn) Close() error {
	c.owner.network.mu.Lock()
	defer c.owner.network.mu.Unlock()
	c.close(net.ErrClosed)
	return nil
}

// close makes this end fail with err, and the other one with io.EOF. The caller holds network.mu.
func (c *conn) close(err error) {
	if c.err == nil {
		c.err = err
		delete(c.owner.network.conns, c)
		c.send(nil)
		c.wake()
	}
}
