package faultproxy

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"maps"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"sync"
	"time"
)

// RequestFault is a fault of HTTP requests. The zero value is no fault.
type RequestFault struct {
	// Cut resets the connection before the request gets anywhere.
	Cut bool
	// HoldRequests holds requests back until the fault ends, and HoldAnswers the answers of requests that took effect.
	// If a client gives up in the meantime, its request is dropped.
	HoldRequests, HoldAnswers bool
	// Delay is waited before a request is passed on.
	Delay time.Duration
	// Status is answered by the proxy itself, with an error as S3 words it.
	Status int
	// Lose lets the request take effect and resets the connection instead of answering, so that the client does not
	// know the outcome.
	Lose bool
	// Writes spares requests that read (GET, HEAD).
	Writes bool
	// Every applies the fault only to every n-th request that it could apply to; 0 and 1: to all.
	Every int
}

// s3Codes are S3's names for statuses.
var s3Codes = map[int]string{
	http.StatusServiceUnavailable:  "SlowDown",
	http.StatusInternalServerError: "InternalError",
	http.StatusInsufficientStorage: "XMinioStorageFull",
}

// HTTP is a reverse proxy for one HTTP server, such as an object store. Its faults apply to requests, which a TCP proxy
// cannot distinguish. Its methods are safe for concurrent use.
type HTTP struct {
	ln     net.Listener
	server *http.Server
	to     *httputil.ReverseProxy
	pool   *http.Transport
	served chan struct{}

	mu     sync.Mutex
	change chan struct{} // closed when a fault is set
	by     map[string]*rule
	hit    map[string]int
}

type rule struct {
	RequestFault
	seen int
}

type ownerKey struct{}

// ListenHTTP starts a proxy at address for target (host:port). For who see Listen.
func ListenHTTP(address, target string, who func(local, remote net.Addr) string) (*HTTP, error) {
	ln, err := net.Listen("tcp", address)
	if err != nil {
		return nil, fmt.Errorf("listen for a fault proxy: %w", err)
	}
	if who == nil {
		who = func(net.Addr, net.Addr) string { return "" }
	}

	p := &HTTP{
		ln:     ln,
		served: make(chan struct{}),
		change: make(chan struct{}),
		by:     map[string]*rule{},
		hit:    map[string]int{},
		pool:   &http.Transport{DisableCompression: true, MaxIdleConnsPerHost: 64},
	}

	quiet := log.New(io.Discard, "", 0)
	p.to = &httputil.ReverseProxy{
		Transport:     p.pool,
		ErrorLog:      quiet,
		FlushInterval: -1,
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(&url.URL{Scheme: "http", Host: target})
			r.Out.Host = r.In.Host // signatures cover it
		},
		// If the server is not there, the connection must be reset, not answered by a gateway.
		ErrorHandler: func(http.ResponseWriter, *http.Request, error) { panic(http.ErrAbortHandler) },
	}

	p.server = &http.Server{
		Handler:  http.HandlerFunc(p.serve),
		ErrorLog: quiet,
		ConnContext: func(ctx context.Context, c net.Conn) context.Context {
			return context.WithValue(ctx, ownerKey{}, sync.OnceValue(func() string { return who(c.LocalAddr(), c.RemoteAddr()) }))
		},
	}

	go func() {
		defer close(p.served)
		_ = p.server.Serve(ln) // ends with Close
	}()
	return p, nil
}

// Addr returns the address of the proxy.
func (p *HTTP) Addr() net.Addr { return p.ln.Addr() }

// SetFor puts a fault on the requests of one owner; RequestFault{} ends it.
func (p *HTTP) SetFor(who string, f RequestFault) {
	p.update(func() {
		if f == (RequestFault{}) {
			delete(p.by, who)
		} else {
			p.by[who] = &rule{RequestFault: f}
		}
	})
}

// Heal ends all faults.
func (p *HTTP) Heal() { p.update(func() { clear(p.by) }) }

func (p *HTTP) update(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f()
	close(p.change)
	p.change = make(chan struct{})
}

// Hit returns the number of affected requests so far, by fault.
func (p *HTTP) Hit() map[string]int {
	p.mu.Lock()
	defer p.mu.Unlock()
	out := map[string]int{}
	maps.Copy(out, p.hit)
	return out
}

// Close ends the proxy and its connections.
func (p *HTTP) Close() error {
	p.Heal()
	err := p.server.Close()
	<-p.served
	p.pool.CloseIdleConnections()
	if errors.Is(err, net.ErrClosed) {
		return nil
	}
	return err
}

// fault returns the fault for a request, drawn at random.
func (p *HTTP) fault(who, method string) RequestFault {
	p.mu.Lock()
	defer p.mu.Unlock()

	r := p.by[who]
	if r == nil || (r.Writes && (method == http.MethodGet || method == http.MethodHead)) {
		return RequestFault{}
	}

	r.seen++
	if r.Every > 1 && r.seen%r.Every != 0 {
		return RequestFault{}
	}
	p.hit[r.name()]++
	return r.RequestFault
}

// name returns the name of a fault for reports.
func (f RequestFault) name() string {
	switch {
	case f.Cut:
		return "reset"
	case f.Lose:
		return "answer lost"
	case f.Status != 0:
		return fmt.Sprint("status ", f.Status)
	case f.HoldRequests:
		return "request held"
	case f.HoldAnswers:
		return "answer held"
	}

	return "delayed"
}

func (p *HTTP) serve(w http.ResponseWriter, r *http.Request) {
	who := r.Context().Value(ownerKey{}).(func() string)()
	f := p.fault(who, r.Method)
	if f.Delay > 0 {
		t := time.NewTimer(f.Delay)
		select {
		case <-t.C:
		case <-r.Context().Done():
		}
		t.Stop()
	}

	if f.HoldRequests && !p.wait(r.Context(), who, func(f RequestFault) bool { return f.HoldRequests }) {
		panic(http.ErrAbortHandler)
	}

	switch {
	case f.Cut:
		panic(http.ErrAbortHandler)
	case f.Status != 0:
		w.Header().Set("Content-Type", "application/xml")
		w.WriteHeader(f.Status)
		fmt.Fprintf(w, "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<Error><Code>%s</Code><Message>a fault of the test</Message></Error>",
			s3Codes[f.Status])
	case f.Lose, f.HoldAnswers:
		kept := &answer{header: http.Header{}}
		// The request takes effect even if the client gives up.
		p.to.ServeHTTP(kept, r.WithContext(context.WithoutCancel(r.Context())))
		if f.Lose || !p.wait(r.Context(), who, func(f RequestFault) bool { return f.HoldAnswers }) {
			panic(http.ErrAbortHandler)
		}

		maps.Copy(w.Header(), kept.header)
		w.WriteHeader(kept.status)
		_, _ = w.Write(kept.body.Bytes())
	default:
		p.to.ServeHTTP(w, r)
	}
}

// wait waits until held returns false for the owner's fault, and reports whether the client is still there.
func (p *HTTP) wait(ctx context.Context, who string, held func(RequestFault) bool) bool {
	for {
		p.mu.Lock()
		r, change := p.by[who], p.change
		p.mu.Unlock()
		if r == nil || !held(r.RequestFault) {
			return true
		}

		select {
		case <-change:
		case <-ctx.Done():
			return false
		}
	}
}

// answer stores an answer in memory.
type answer struct {
	header http.Header
	status int
	body   bytes.Buffer
}

func (a *answer) Header() http.Header { return a.header }

func (a *answer) WriteHeader(status int) {
	if a.status == 0 && status >= 200 {
		a.status = status
	}
}

func (a *answer) Write(b []byte) (int, error) {
	a.WriteHeader(http.StatusOK)
	return a.body.Write(b)
}
