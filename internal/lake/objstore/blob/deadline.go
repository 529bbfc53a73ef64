package blob

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"sync"
	"time"
)

// defaultTimeout is how long a request may stand still, unless the URL of the store has the parameter timeout.
const defaultTimeout = 20 * time.Second

// takeTimeout removes the parameter timeout, which every store has, from q and returns its value.
func takeTimeout(q url.Values) (time.Duration, error) {
	if !q.Has("timeout") {
		return defaultTimeout, nil
	}

	text := q.Get("timeout")
	q.Del("timeout")
	d, err := time.ParseDuration(text)
	if err != nil || d <= 0 {
		return 0, fmt.Errorf("parameter timeout=%s is not a positive duration, such as 20s", text)
	}
	return d, nil
}

// watched is an HTTP client and a transport that gives up a request when none of its bytes has moved for timeout. So a
// transfer may take any time as long as it moves. The time that the caller takes between two reads does not count.
type watched struct {
	send    func(*http.Request) (*http.Response, error)
	timeout time.Duration
}

// socketBuffer is how much of a request the operating system may hold back. The progress of those bytes cannot be seen,
// so a request that has handed over so many gets twice the time, and a smaller one its share.
const socketBuffer = 4 << 20

// idleConnections is the number of connections to a store that stay open, for readers that send many requests at once.
const idleConnections = 64

// pingIdle makes t close HTTP/2 connections that are dead. Giving up a request ends only its stream, and the next one
// would use the same connection.
func pingIdle(t *http.Transport, timeout time.Duration) {
	t.HTTP2 = &http.HTTP2Config{SendPingTimeout: timeout, PingTimeout: timeout}
}

// RoundTrip implements http.RoundTripper.
func (c watched) RoundTrip(r *http.Request) (*http.Response, error) { return c.Do(r) }

// Do implements the client interfaces of the SDKs.
func (c watched) Do(r *http.Request) (*http.Response, error) {
	ctx, cancel := context.WithCancelCause(r.Context())
	// The query is left out, since it may hold a token.
	silence := &silenceError{request: r.Method + " " + r.URL.Host + r.URL.EscapedPath(), timeout: c.timeout}
	w := &watch{ctx: ctx, cancel: cancel, silence: silence, timer: time.AfterFunc(c.timeout, func() { cancel(silence) })}
	r = r.WithContext(ctx)
	if r.Body != nil && r.Body != http.NoBody {
		r.Body = &sentBody{r.Body, w}
		if again := r.GetBody; again != nil {
			r.GetBody = func() (io.ReadCloser, error) {
				body, err := again()
				return &sentBody{body, w}, err
			}
		}
	}

	answered := noteOpen(r)
	resp, err := c.send(r)
	answered()
	w.mu.Lock()
	w.answered = true
	w.timer.Stop()
	w.mu.Unlock()
	if err != nil {
		cancel(nil)
		return nil, w.explain(err)
	}

	resp.Body = &receivedBody{resp.Body, w}
	return resp, nil
}

// watch is the timer of one request.
type watch struct {
	ctx     context.Context
	cancel  context.CancelCauseFunc
	silence *silenceError
	timer   *time.Timer

	mu       sync.Mutex
	sent     int
	answered bool // from then on the timer belongs to the reader of the answer
}

// explain returns the reason of a failure: the timer, or else err.
func (w *watch) explain(err error) error {
	if context.Cause(w.ctx) == error(w.silence) { //nolint:errorlint // the very error of this request
		return w.silence
	}
	return err
}

type sentBody struct {
	io.ReadCloser
	w *watch
}

func (b *sentBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	w := b.w
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.answered {
		w.sent = min(w.sent+n, socketBuffer)
		w.timer.Reset(w.silence.timeout + w.silence.timeout/socketBuffer*time.Duration(w.sent))
	}
	return n, err
}

type receivedBody struct {
	io.ReadCloser
	w *watch
}

func (b *receivedBody) Read(p []byte) (int, error) {
	b.w.timer.Reset(b.w.silence.timeout)
	n, err := b.ReadCloser.Read(p)
	b.w.timer.Stop()
	if err != nil && err != io.EOF {
		err = b.w.explain(err)
	}
	return n, err
}

func (b *receivedBody) Close() error {
	defer b.w.cancel(nil)
	return b.ReadCloser.Close()
}

// silenceError is the error of a request that stood still. It is none of the errors of package context, which would tell
// the caller that its own time is up. The SDKs do not repeat the request: package retry decides that.
type silenceError struct {
	request string
	timeout time.Duration
}

func (e *silenceError) Error() string {
	return fmt.Sprintf("object storage has not answered %s for %s: check the storage service and the network, or raise timeout in the "+
		"lake's URL",
		e.request, e.timeout)
}

// Timeout tells package retry that an attempt is slow.
func (*silenceError) Timeout() bool { return true }

// RetryableError is for the SDK of AWS.
func (*silenceError) RetryableError() bool { return false }

// NonRetriable is for the SDK of Azure.
func (*silenceError) NonRetriable() {}
