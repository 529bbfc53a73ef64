package console

import (
	"bytes"
	"context"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"sluice.io/sluice/internal/text/jsontext"
)

// Entry is something that pages show: a connector, a task or a node.
type Entry struct {
	// Kind and Key identify it. The key of something that belongs to a connector begins with the connector's name and a
	// slash, both percent-encoded.
	Kind, Key string
	// Source is the key of a second connector that the entry belongs to, such as the source that feeds a table. It may be empty.
	Source string
	// Value is the content, as JSON.
	Value any
	// NewestMs is the time of the newest row that a connector's tables show, in milliseconds since 1970; 0: not known.
	NewestMs int64
}

const (
	pollInterval      = time.Second
	heartbeatInterval = 15 * time.Second
	// The updates of a large cluster are less frequent, so that an open page keeps a node busy for at most one part in busyShare of the time.
	// They still happen every maxPollInterval, since a look is also slow while a node does not answer.
	busyShare       = 5
	maxPollInterval = 5 * time.Second
	// maxStreams limits the number of pages that are kept up to date.
	maxStreams = 500
	// trailInterval is the interval between points in the graph of freshness, and trailFor how long they are kept.
	trailInterval = 5 * time.Second
	trailFor      = 10 * time.Minute
)

// Board keeps the current state, and sends changes to its listeners. It is an http.Handler:
//
//	GET ?of=connector,node,task&connector=NAME
//
// answers with server-sent events. The first one has all entries of these kinds, or only those of the given connector.
// The following ones have what has changed since. With once=true, the answer ends after the first event.
type Board struct {
	// Look returns the current entries.
	Look func(context.Context) []Entry

	streams    atomic.Int64
	refreshing sync.Mutex // held by the request that updates the board for all

	mu     sync.Mutex
	at     time.Time
	took   time.Duration // by the last update
	turn   uint64        // counts the looks
	known  map[string]*known
	trails map[string][]point
}

// known is an entry as it was last seen. It is not changed any more.
type known struct {
	kind   string
	source string
	text   []byte
	turn   uint64 // since when it is so
}

// point is the age of the newest row at a time; both are in milliseconds.
type point [2]int64

// refresh updates the board, unless another request has just done so.
func (b *Board) refresh(ctx context.Context, now time.Time) {
	b.refreshing.Lock()
	defer b.refreshing.Unlock()

	b.mu.Lock()
	interval := min(max(pollInterval, busyShare*b.took), maxPollInterval)
	fresh := b.turn > 0 && now.Sub(b.at) < interval*9/10
	b.mu.Unlock()
	if fresh {
		return
	}

	began := time.Now()
	entries := b.Look(ctx)
	if ctx.Err() != nil {
		return // answers of other nodes may be missing
	}
	b.mu.Lock()
	defer b.mu.Unlock()

	b.at = now
	b.turn++
	next := make(map[string]*known, len(entries))

	trails := map[string][]point{}
	for _, e := range entries {
		text, err := jsontext.MarshalReadable(e.Value)
		if err != nil {
			continue // a value of our own always encodes
		}

		id := e.Kind + "/" + e.Key
		if old := b.known[id]; old != nil && old.source == e.Source && bytes.Equal(old.text, text) {
			next[id] = old
		} else {
			next[id] = &known{e.Kind, e.Source, text, b.turn}
		}

		if t := trail(b.trails[id], e.NewestMs, now); t != nil {
			trails[id] = t
		}
	}

	b.known, b.trails = next, trails
	b.took = time.Since(began)
}

// trail adds a point if it is time for one, and removes old ones.
func trail(t []point, newest int64, now time.Time) []point {
	ms := now.UnixMilli()
	if newest > 0 && (len(t) == 0 || ms-t[len(t)-1][0] >= trailInterval.Milliseconds()) {
		t = append(slices.Clip(t), point{ms, max(0, ms-newest)})
	}
	old := 0
	for old < len(t) && ms-t[old][0] > trailFor.Milliseconds() {
		old++
	}
	return t[old:]
}

// ServeHTTP implements http.Handler.
func (b *Board) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.Method != http.MethodGet {
		http.Error(w, "the board supports only GET", http.StatusMethodNotAllowed)
		return
	}

	if b.streams.Add(1) > maxStreams {
		b.streams.Add(-1)
		w.Header().Set("Retry-After", "10")
		http.Error(w, "too many pages are open; close some of them", http.StatusServiceUnavailable)
		return
	}
	defer b.streams.Add(-1)

	l := listener{kinds: strings.Split(r.URL.Query().Get("of"), ","), sent: map[string]uint64{}}
	if name := r.URL.Query().Get("connector"); name != "" {
		l.below = Key(name)
	}
	w.Header().Set("Content-Type", "text/event-stream")
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("X-Accel-Buffering", "no")
	out := http.NewResponseController(w)
	defer func() { _ = out.SetWriteDeadline(time.Time{}) }() // the connection may have more requests

	beat := time.Now()
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()

	for first := true; ; first = false {
		b.refresh(r.Context(), time.Now())
		if r.Context().Err() != nil {
			return // pages reconnect by themselves
		}
		event := b.news(&l)
		if event == nil && time.Since(beat) > heartbeatInterval {
			event = []byte(":\n\n")
		}

		if event != nil {
			if first {
				event = append([]byte("retry: 1000\n"), event...)
			}

			beat = time.Now()
			_ = out.SetWriteDeadline(beat.Add(heartbeatInterval)) // a client that reads nothing for so long is gone, and others need its place
			if _, err := w.Write(event); err != nil {
				return
			}
			if err := out.Flush(); err != nil {
				return
			}
		}

		if r.URL.Query().Get("once") == "true" {
			return
		}
		select {
		case <-tick.C:
		case <-r.Context().Done():
			return
		}
	}
}

// listener is a page, with what it wants and what it has.
type listener struct {
	kinds []string
	below string // the key of a connector, or empty
	began bool
	sent  map[string]uint64 // entries that it has, and since when they are so
}

func (l *listener) wants(id string, k *known) bool {
	if !slices.Contains(l.kinds, k.kind) {
		return false
	}
	key := id[len(k.kind)+1:]
	return l.below == "" || k.kind == "node" || key == l.below || k.source == l.below || strings.HasPrefix(key, l.below+"/")
}

// news returns the event with everything that a listener does not have yet, or nil.
func (b *Board) news(l *listener) []byte {
	b.mu.Lock()
	all, trails, at := b.known, b.trails, b.at
	b.mu.Unlock()

	var changed []string
	for id, k := range all {
		if l.wants(id, k) && l.sent[id] != k.turn {
			changed = append(changed, id)
		}
	}
	slices.Sort(changed)

	var out bytes.Buffer
	for _, id := range changed {
		l.sent[id] = all[id].turn
		part(&out, id, all[id].text)
	}

	var gone []string
	for id := range l.sent {
		if all[id] == nil || !l.wants(id, all[id]) {
			gone = append(gone, id)
			delete(l.sent, id)
		}
	}

	if out.Len() == 0 && gone == nil && l.began {
		return nil
	}
	slices.Sort(gone)
	head := map[string]any{"now": at.UnixMilli(), "all": !l.began, "gone": gone}

	if !l.began {
		lines := map[string][]point{}
		for id, t := range trails {
			if _, shown := l.sent[id]; shown {
				lines[id] = t
			}
		}
		head["trails"] = lines
	}

	l.began = true
	text, err := jsontext.MarshalReadable(head)
	if err != nil {
		return nil // texts and numbers always encode
	}
	return slices.Concat([]byte("event: news\ndata: "), text[:len(text)-1], []byte(`,"set":{`), out.Bytes(), []byte("}}\n\n"))
}

func part(out *bytes.Buffer, id string, text []byte) {
	if out.Len() > 0 {
		out.WriteByte(',')
	}

	name, err := jsontext.MarshalReadable(id)
	if err != nil {
		return // a text always encodes
	}
	out.Write(name)
	out.WriteByte(':')
	out.Write(text)
}

var keyEscaper = strings.NewReplacer("%", "%25", "/", "%2F")

// Key returns a key for names, which may contain any character.
func Key(names ...string) string {
	for i, n := range names {
		names[i] = keyEscaper.Replace(n)
	}
	return strings.Join(names, "/")
}
