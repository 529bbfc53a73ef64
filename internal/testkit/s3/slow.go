package s3

import (
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"
)

// What a request to S3 takes within a region.
const (
	readDelay, writeDelay = 25 * time.Millisecond, 70 * time.Millisecond
	bytesPerSecond        = 80e6
)

// Slow is a proxy that gives a local server the delays of S3, and counts its requests.
type Slow struct {
	// Endpoint is http://127.0.0.1:port.
	Endpoint string
	// Writes counts PUT and POST, Reads counts GET and HEAD of objects, and Lists counts listings. Deleting is free, and not counted.
	Writes, Reads, Lists atomic.Int64
	// DataBytes counts the bytes that clients get of objects outside a Delta log.
	DataBytes atomic.Int64
}

// Slowed starts a proxy for the server at an endpoint, until the test ends.
func Slowed(tb testing.TB, endpoint string) *Slow {
	tb.Helper()
	target, err := url.Parse(endpoint)
	if err != nil || target.Scheme != "http" {
		tb.Fatalf("the endpoint %q is not like http://127.0.0.1:9000", endpoint)
	}

	s := &Slow{}
	pool := &http.Transport{DisableCompression: true, MaxIdleConnsPerHost: 64}
	proxy := &httputil.ReverseProxy{
		Transport: pool,
		ErrorLog:  log.New(io.Discard, "", 0),
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(target)
			r.Out.Host = r.In.Host // signatures cover it
		},
		ModifyResponse: func(r *http.Response) error {
			r.Body = &throttled{r.Body, time.Now()}
			if !r.Request.URL.Query().Has("list-type") && !strings.Contains(r.Request.URL.Path, "/_delta_log/") {
				r.Body = &counted{r.Body, &s.DataBytes}
			}
			return nil
		},
	}

	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		time.Sleep(s.count(r))
		r.Body = &throttled{r.Body, time.Now()}
		proxy.ServeHTTP(w, r)
	}))

	tb.Cleanup(pool.CloseIdleConnections)
	tb.Cleanup(server.Close)
	s.Endpoint = server.URL
	return s
}

// count counts a request and returns its delay.
func (s *Slow) count(r *http.Request) time.Duration {
	switch q := r.URL.Query(); {
	case r.Method == http.MethodDelete, q.Has("delete"):
	case q.Has("list-type"):
		s.Lists.Add(1)
	case r.Method == http.MethodGet, r.Method == http.MethodHead:
		s.Reads.Add(1)
	default:
		s.Writes.Add(1)
		return writeDelay
	}

	return readDelay
}

// counted is a body that adds up the bytes that are read of it.
type counted struct {
	io.ReadCloser
	bytes *atomic.Int64
}

func (c *counted) Read(p []byte) (int, error) {
	n, err := c.ReadCloser.Read(p)
	c.bytes.Add(int64(n))
	return n, err
}

// throttled is a body that is read at no more than bytesPerSecond.
type throttled struct {
	io.ReadCloser
	due time.Time // when the bytes so far may have arrived
}

func (t *throttled) Read(p []byte) (int, error) {
	n, err := t.ReadCloser.Read(p)
	t.due = t.due.Add(time.Duration(float64(n) / bytesPerSecond * float64(time.Second)))
	time.Sleep(time.Until(t.due))
	return n, err
}
