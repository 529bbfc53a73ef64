package query

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/zeebo/xxh3"

	"sluice.io/sluice/api/internal/slowclient"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql"
	"sluice.io/sluice/internal/sql/format"
	"sluice.io/sluice/internal/sys/delay"
)

const (
	// pollInterval is the interval in which the tables of a live answer are checked, and heartbeatInterval that in which a silent
	// one shows that it is still open.
	pollInterval      = time.Second
	heartbeatInterval = 15 * time.Second
	// maxLive limits the number of live answers, and maxEvent the rows of each, in bytes.
	maxLive  = 200
	maxEvent = 4 << 20
)

// longQuery is the length from which only a few queries are bound at a time. That takes hundreds of times their size.
const longQuery = 4 << 10

// wantsEvents reports whether a client requests a live answer.
func wantsEvents(r *http.Request) bool {
	return strings.HasPrefix(r.Header.Get("Accept"), "text/event-stream")
}

// live sends the rows of a query as server-sent events, first at once and then whenever they have changed. It ends with
// the request; clients reconnect by themselves and send the id of what they have. asked identifies the question, so
// that identical ones can share their rows. bind returns the query, and its columns as they are to be written.
func (h *Handler) live(w *answer, r *http.Request, asked string, bind func() (*sql.Query, schema.Schema, error)) error {
	if h.streams.Add(1) > maxLive {
		h.streams.Add(-1)
		return refuse(http.StatusServiceUnavailable, "%d live queries are open, which is the limit: try again later", maxLive)
	}
	defer h.streams.Add(-1)

	out := http.NewResponseController(w.ResponseWriter)
	seen, rows := r.Header.Get("Last-Event-ID"), xxh3.Uint128{}
	beat := time.Now()
	event := "retry: 1000\n\n"
	poll := func() error {
		if len(asked) > longQuery {
			select {
			case h.long <- struct{}{}:
				defer func() { <-h.long }()
			case <-r.Context().Done():
				return r.Context().Err()
			}
		}

		q, columns, err := bind()
		if err != nil {
			return err
		}

		id := strings.Trim(tagOf(question{}, format.JSON, q.Tables()), `"`)
		if id != seen || q.Clocked() {
			data, err := h.rows(r, q, columns, asked+"\x00"+id)
			if err != nil {
				return err
			}
			if now := xxh3.Hash128(data); now != rows {
				rows = now
				event += "event: rows\nid: " + id + "\ndata: " + strings.ReplaceAll(string(bytes.TrimSpace(data)), "\n", "\ndata: ") + "\n\n"
			}
			seen = id
		}

		return nil
	}

	for {
		if err := poll(); err != nil {
			return err
		}
		if event == "" && time.Since(beat) > heartbeatInterval {
			event = ":\n\n"
		}

		if !w.sent { // a query that fails at its first run has a status
			w.sent = true
			w.Header().Set("Content-Type", "text/event-stream")
			w.Header().Set("Cache-Control", "no-store")
		}

		if event != "" {
			w.pace = slowclient.Limit{} // a client that was slow once may be quick now
			if _, err := w.send([]byte(event)); err != nil {
				return err
			}
			if err := out.Flush(); err != nil {
				return err
			}
			event, beat = "", time.Now()
		}

		if !delay.Sleep(r.Context(), pollInterval) {
			return nil
		}
	}
}

// rows runs a query within the common limits, and only once for all who want the same versions.
func (h *Handler) rows(r *http.Request, q *sql.Query, columns schema.Schema, asked string) ([]byte, error) {
	run := func() ([]byte, error) {
		done, err := h.turn(r)
		if err != nil {
			return nil, err
		}
		defer done()
		var b bounded
		_, err = format.Write(&b, format.JSON, columns, q.Run(r.Context()))
		return b.data, err
	}
	if q.Clocked() {
		return run()
	}
	return h.shared.get(r.Context(), asked, run)
}

// shared caches the rows of live answers, so that a hundred viewers cost as much as one.
type shared struct {
	mu    sync.Mutex
	by    map[string]*result
	order []string // the oldest is the first
	bytes int
}

// result is the result of a query, which is valid once ready is closed.
type result struct {
	ready chan struct{}
	data  []byte
	err   error
}

// maxShared limits the cache, in bytes.
const maxShared = 16 << 20

// get returns the rows for a question, which run computes unless another caller has done so. If a caller waits for
// another one that fails, it runs the query itself.
func (s *shared) get(ctx context.Context, asked string, run func() ([]byte, error)) ([]byte, error) {
	s.mu.Lock()
	have := s.by[asked]
	if have != nil {
		s.mu.Unlock()
		select {
		case <-have.ready:
		case <-ctx.Done():
			return nil, ctx.Err()
		}

		if have.err == nil {
			return have.data, nil
		}
		return run()
	}

	mine := &result{ready: make(chan struct{}), err: errors.New("the query did not finish")}
	if s.by == nil {
		s.by = map[string]*result{}
	}

	s.by[asked] = mine
	s.mu.Unlock()
	defer func() { // also after a panic
		s.mu.Lock()
		defer s.mu.Unlock()
		if mine.err != nil {
			delete(s.by, asked)
		} else {
			s.keep(asked, len(mine.data))
		}
		close(mine.ready)
	}()

	mine.data, mine.err = run()
	return mine.data, mine.err
}

// keep adds a result to the cache and removes old ones. The caller holds s.mu.
func (s *shared) keep(asked string, size int) {
	s.order, s.bytes = append(s.order, asked), s.bytes+len(asked)+size
	for (s.bytes > maxShared || len(s.order) > maxLive) && len(s.order) > 1 { // no more are looked at
		s.bytes -= len(s.order[0]) + len(s.by[s.order[0]].data)
		delete(s.by, s.order[0])
		s.order = s.order[1:]
	}
}

// bounded stores what is written to it, up to maxEvent bytes.
type bounded struct{ data []byte }

// Write implements io.Writer.
func (b *bounded) Write(p []byte) (int, error) {
	if len(b.data)+len(p) > maxEvent {
		return 0, refuse(http.StatusUnprocessableEntity, "the result of a live query is limited to %d MiB: select fewer rows or columns",
			maxEvent>>20)
	}
	b.data = append(b.data, p...)
	return len(p), nil
}
