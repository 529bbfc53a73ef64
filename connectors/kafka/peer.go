package kafka

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"time"

	"github.com/IBM/sarama"
)

// silentAfter is the time after which a broker that has not answered a request is asked last, and is no longer waited for.
const silentAfter = time.Second

// purpose selects one of the connections to a broker, each of which is opened when it is first needed. A broker answers the requests of a
// connection in order, so those that must not wait for each other have different purposes.
type purpose uint32

const (
	// forRecords is for writing records, which waits for replicas.
	forRecords purpose = iota
	// forLookups is for metadata, offsets and administration.
	forLookups
	// forProbes is for finding out whether a broker answers.
	forProbes
	// forGroups is the first of groupConnections purposes. Each connector has a group, and their requests cannot be combined.
	forGroups
)

const groupConnections = 4

// forGroup returns the purpose of the requests about a group or a transactional id. It is always the same, so they stay in order.
func forGroup(name string) purpose {
	return forGroups + purpose(crc32.ChecksumIEEE([]byte(name))%groupConnections)
}

// endpoint identifies a connection for short requests.
type endpoint struct {
	addr string
	use  purpose
}

// peer is the connection to an endpoint. It serves one request at a time, so a broker that hangs holds only one of its goroutines,
// however often it is asked.
type peer struct {
	turn   chan struct{}  // contains a value during a request
	broker *sarama.Broker // belongs to the request; nil if there is no connection

	began time.Time // of the request in progress, or zero; guarded by Client.mu
}

// peer returns the peer of an endpoint. The caller holds c.mu.
func (c *Client) peer(at endpoint) *peer {
	if c.peers[at] == nil {
		c.peers[at] = &peer{turn: make(chan struct{}, 1)}
	}
	return c.peers[at]
}

// hangs reports whether a broker has left a request unanswered for at least d. Writes of records do not count.
func (c *Client) hangs(addr string, d time.Duration) bool {
	c.mu.Lock()
	defer c.mu.Unlock()

	for use := forLookups; use < forGroups+groupConnections; use++ {
		if c.peer(endpoint{addr, use}).waitsFor(d) {
			return true
		}
	}
	return false
}

// waitsFor reports whether the request in progress has lasted at least d. The caller holds Client.mu.
func (p *peer) waitsFor(d time.Duration) bool { return !p.began.IsZero() && time.Since(p.began) >= d }

// silent reports whether a broker has failed to answer the last request, or is late with the present one.
func (c *Client) silent(addr string) bool {
	c.mu.Lock()
	failed := c.failed[addr]
	c.mu.Unlock()
	return failed || c.hangs(addr, silentAfter)
}

// silentLast returns the addresses without duplicates, and with those of silent brokers at the end.
func (c *Client) silentLast(addrs []string) []string {
	var first, last []string
	for i, addr := range addrs {
		switch {
		case addr == "" || slices.Contains(addrs[:i], addr):
		case c.silent(addr):
			last = append(last, addr)
		default:
			first = append(first, addr)
		}
	}

	return append(first, last...)
}

// ask sends a request to the broker at addr.
func ask[T any](ctx context.Context, c *Client, addr string, call func(*sarama.Broker) (T, error)) (T, error) {
	return askAt(ctx, c, endpoint{addr, forLookups}, call)
}

// askAt sends a request as soon as the connection is free. When ctx ends, a request that has begun continues in the background.
func askAt[T any](ctx context.Context, c *Client, at endpoint, call func(*sarama.Broker) (T, error)) (T, error) {
	c.mu.Lock()
	p := c.peer(at)
	c.mu.Unlock()

	v, err := do(ctx, c, func() (v T, err error) {
		select {
		case p.turn <- struct{}{}:
		case <-ctx.Done():
			return v, ctx.Err()
		case <-c.ctx.Done():
			return v, ErrClosed
		}

		c.mu.Lock()
		p.began = time.Now()
		c.mu.Unlock()
		defer func() {
			c.mu.Lock()
			p.began = time.Time{}
			if at.use != forRecords {
				c.failed[at.addr] = p.broker == nil
			}
			c.mu.Unlock()
			<-p.turn
		}()

		return exchange(c, p, at.addr, call)
	})
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() != nil {
		err = fmt.Errorf("broker %s does not answer: %w", at.addr, ctx.Err())
	}
	return v, err
}

// exchange sends a request while the caller has the peer's turn. Brokers and proxies close idle connections. So if a connection that
// was used before turns out to be closed or signed out, exchange opens a new one and sends the request again.
func exchange[T any](c *Client, p *peer, addr string, call func(*sarama.Broker) (T, error)) (T, error) {
	for {
		var zero T
		used := p.broker != nil
		if !used {
			if err := p.open(addr, c.settings.conf); err != nil {
				return zero, fmt.Errorf("connect to broker %s: %w", addr, c.settings.login.explain(err))
			}
		}

		v, err := call(p.broker)
		err = c.settings.login.explain(err)
		_, signedOut := errors.AsType[*loginError](err) // the session could not be renewed
		signedOut = signedOut || errors.Is(err, sarama.ErrIllegalSASLState)
		_, answered := errors.AsType[sarama.KError](err)
		if err == nil || (answered && !signedOut) {
			return v, err
		}

		p.close()
		if !used || (!signedOut && !hungUp(err)) {
			return zero, fmt.Errorf("broker %s: %w", addr, err)
		}
	}
}

func (p *peer) open(addr string, conf *sarama.Config) error {
	b := sarama.NewBroker(addr)
	if err := b.Open(conf); err != nil {
		return err
	}
	if _, err := b.Connected(); err != nil { // waits until Open has connected
		_ = b.Close()
		return err
	}

	p.broker = b
	return nil
}

func (p *peer) close() {
	if p.broker != nil {
		_ = p.broker.Close()
		p.broker = nil
	}
}
