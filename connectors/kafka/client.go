package kafka

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/IBM/sarama"
	"github.com/rcrowley/go-metrics"

	"sluice.io/sluice/internal/auth/oauth"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/internal/sys/testhook"
)

// Options configure a Client in addition to its properties.
type Options struct {
	Logger *slog.Logger
	// Budget limits the bytes that are fetched but not yet returned, over all Readers that share it (D9). nil: 64 MiB
	// for this Client.
	Budget *Budget
	// DialTimeout limits how long Dial tries to reach a broker; 0: 10 s.
	DialTimeout time.Duration
	// Direct is used if the properties name no brokers; may be nil. Dial then makes no connection.
	Direct Direct
}

// Client talks to one Kafka cluster. All methods are safe for concurrent use.
type Client struct {
	settings *settings
	log      *slog.Logger
	budget   *Budget
	dialer   *dialer
	epochs   epochs
	direct   Direct // nil if the properties name brokers
	// release frees what signing in needs. It may be nil.
	release func()

	leaders      newestLeaders
	metadataTurn atomic.Uint64 // selects the brokers that are asked next
	attaching    sync.Mutex    // held while a reader is attached to a fetcher
	checkedAt    time.Time     // when the router last checked the attached readers

	metadataRequests combiner[metadataScope, string, *metadataAnswer]
	offsetRequests   combiner[offsetQuery, partitionKey, *sarama.OffsetResponse]
	groupRequests    combiner[string, partitionKey, *sarama.OffsetFetchResponse] // by group
	rounds           roundMetadata
	patterns         patternMatches

	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu         sync.Mutex
	closed     bool
	clusterID  string           // empty if the brokers do not have one
	brokers    map[int32]string // addresses by broker id, from the newest metadata
	peers      map[endpoint]*peer
	failed     map[string]bool // whether the last request got no answer, by address
	fetchers   map[lane]*fetcher
	readers    map[*Reader]struct{}
	unassigned map[*Reader]struct{} // readers that need a leader
	kick       chan struct{}        // wakes the router
	groups     map[string]string    // coordinator's address by group
}

var nilMetrics = sync.OnceFunc(func() { metrics.UseNilMetrics = true })

// Dial returns a Client. It asks a broker for the members of the cluster, so that wrong addresses and credentials are
// reported here. The error joins all *ConfigErrors, or it is ErrUnreachable or ErrAuthorization with the addresses that
// were tried.
func Dial(ctx context.Context, p Properties, o Options) (*Client, error) {
	if p["bootstrap.servers"] != "" {
		o.Direct = nil
	} else if o.Direct != nil {
		p = p.WithoutBroker()
	}

	s, err := p.parse()
	if err != nil {
		return nil, err
	}

	nilMetrics() // Sarama's metrics cost a goroutine, and nobody reads them
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Budget == nil {
		o.Budget = NewBudget(64 << 20)
	}

	timeout := o.DialTimeout
	if timeout <= 0 {
		timeout = 10 * time.Second
	}

	c := &Client{
		settings:   s,
		log:        o.Logger,
		budget:     o.Budget,
		direct:     o.Direct,
		brokers:    map[int32]string{},
		peers:      map[endpoint]*peer{},
		failed:     map[string]bool{},
		fetchers:   map[lane]*fetcher{},
		readers:    map[*Reader]struct{}{},
		unassigned: map[*Reader]struct{}{},
		groups:     map[string]string{},
		kick:       make(chan struct{}, 1),
	}

	if s.login != nil && s.login.open != nil {
		c.release, err = s.login.open()
		if err != nil {
			return nil, err
		}
	}

	c.ctx, c.cancel = context.WithCancel(context.WithoutCancel(ctx))
	s.bind(c.ctx)
	c.dialer = newDialer(c.ctx, s.conf.Net.DialTimeout)
	s.conf.Net.Proxy.Enable = true
	s.conf.Net.Proxy.Dialer = dialFunc(c.connect)

	start := time.Now()
	dialCtx, stop := context.WithTimeout(ctx, timeout)
	defer stop()

	var last error
	for wait := 100 * time.Millisecond; c.direct == nil; wait = delay.Double(wait, 2*time.Second) {
		_, err := c.metadata(dialCtx, []string{})
		if err == nil {
			break
		}
		if last == nil || dialCtx.Err() == nil {
			last = err
		}
		if isAuthorizationError(last) || errors.Is(last, oauth.ErrFile) {
			c.Close()
			return nil, fmt.Errorf("%w: %w", ErrAuthorization, last)
		}

		if !delay.Sleep(dialCtx, wait) {
			c.Close()
			if errors.Is(ctx.Err(), context.Canceled) {
				return nil, ctx.Err()
			}
			return nil, fmt.Errorf("%w: bootstrap.servers is %q, tried for %s: %w%s", ErrUnreachable,
				strings.Join(s.brokers, ","), time.Since(start).Round(100*time.Millisecond), last, hint(last, s))
		}
	}

	c.wg.Add(1)
	go c.route()
	return c, nil
}

// hint returns the usual cause of a connection error.
func hint(err error, s *settings) string {
	t := err.Error()
	switch _, explained := errors.AsType[*loginError](err); {
	case explained:
		return ""
	case strings.Contains(t, "tls: bad certificate") || strings.Contains(t, "tls: certificate required") ||
		strings.Contains(t, "tls: unknown certificate"):
		return "; the broker requires a client certificate from a CA that it trusts: set ssl.keystore.location to a key store that contains one"
	case s.unusedSASL && s.tls != nil && (hungUp(err) || errors.Is(err, sarama.ErrIllegalSASLState)):
		return "; the sasl.* properties have no effect with security.protocol=SSL: set it to SASL_SSL"
	case errors.Is(err, sarama.ErrIllegalSASLState):
		return "; this listener does not use SASL: set security.protocol to PLAINTEXT or SSL"
	case strings.Contains(t, "connection refused"):
		return "; is the broker up, and is this the port of a client listener?"
	case strings.Contains(t, "no such host"):
		return "; the host name does not resolve here"
	case strings.Contains(t, "tls:") || strings.Contains(t, "x509:"):
		return "; check security.protocol and ssl.*"
	case errors.Is(err, context.DeadlineExceeded) || strings.Contains(t, "i/o timeout"):
		return "; no answer in time: check the address, any firewall in between, and that security.protocol matches this listener"
	case strings.Contains(t, "EOF") && s.tls == nil:
		return "; the broker closed the connection: does this listener require TLS (security.protocol=SSL or SASL_SSL) or SASL?"
	}

	return ""
}

// Close closes all Readers and connections and waits for the Client's goroutines.
func (c *Client) Close() {
	c.mu.Lock()
	if c.closed {
		c.mu.Unlock()
		return
	}
	c.closed = true
	readers := keys(c.readers)
	c.mu.Unlock()

	for _, r := range readers {
		r.Close()
	}
	c.cancel()
	c.dialer.closeAll()
	c.wg.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()

	for _, p := range c.peers {
		p.close()
	}
	if c.release != nil {
		c.release()
	}
}

// do runs a broker call that cannot be cancelled, and returns early when ctx ends. The call may still be running then,
// so it must return its results as values.
func do[T any](ctx context.Context, c *Client, call func() (T, error)) (T, error) {
	type result struct {
		v   T
		err error
	}

	done := make(chan result, 1)
	c.mu.Lock()
	if c.closed {
		c.mu.Unlock()
		var zero T
		return zero, ErrClosed
	}

	c.wg.Add(1)
	c.mu.Unlock()
	go func() {
		defer c.wg.Done()
		var out result
		out.err = guard.Do(func() (err error) {
			out.v, err = call()
			return err
		})
		done <- out
	}()

	select {
	case r := <-done:
		return r.v, r.err
	case <-ctx.Done():
		var zero T
		return zero, ctx.Err()
	case <-c.ctx.Done():
		var zero T
		return zero, ErrClosed
	}
}

// hungUp reports whether the other side has closed the connection. A missing answer is another kind of error.
func hungUp(err error) bool {
	return slices.ContainsFunc([]error{
		io.EOF, io.ErrUnexpectedEOF, syscall.ECONNRESET, syscall.EPIPE, net.ErrClosed, sarama.ErrNotConnected,
	}, func(closed error) bool { return errors.Is(err, closed) })
}

// ClusterID returns the id of the Kafka cluster, or "" if the brokers do not have one.
func (c *Client) ClusterID() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.clusterID
}

// dialer opens connections that the Client can close at any time, even while a request is waiting.
type dialer struct {
	ctx     context.Context
	timeout time.Duration
	mu      sync.Mutex
	open    map[net.Conn]struct{}
}

func newDialer(ctx context.Context, timeout time.Duration) *dialer {
	return &dialer{ctx: ctx, timeout: timeout, open: map[net.Conn]struct{}{}}
}

// Dial implements proxy.Dialer.
func (d *dialer) Dial(network, addr string) (net.Conn, error) {
	nd := net.Dialer{Timeout: d.timeout, KeepAlive: 30 * time.Second}
	conn, err := testhook.Or(d.ctx, nd.DialContext)(d.ctx, network, addr)
	if err != nil {
		return nil, err
	}
	t := &trackedConn{Conn: conn, d: d}
	d.mu.Lock()
	defer d.mu.Unlock()

	if d.ctx.Err() != nil {
		_ = conn.Close()
		return nil, d.ctx.Err()
	}
	d.open[t] = struct{}{}
	return t, nil
}

func (d *dialer) closeAll() {
	d.mu.Lock()
	conns := keys(d.open)
	d.mu.Unlock()
	for _, c := range conns {
		_ = c.Close()
	}
}

type trackedConn struct {
	net.Conn
	d *dialer
}

// Close implements net.Conn.
func (t *trackedConn) Close() error {
	t.d.mu.Lock()
	delete(t.d.open, t)
	t.d.mu.Unlock()
	return t.Conn.Close()
}

func keys[K comparable, V any](m map[K]V) []K {
	out := make([]K, 0, len(m))
	for k := range m {
		out = append(out, k)
	}
	return out
}
