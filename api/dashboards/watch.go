package dashboards

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"sluice.io/sluice/connectors/cdc/serde"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/sql"
	"sluice.io/sluice/internal/sql/format"
	"sluice.io/sluice/internal/sql/syntax"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/internal/sys/guard"
)

const (
	// pollInterval is the interval in which tables with viewers are checked for a new version.
	pollInterval = time.Second
	// A query may take up to longest. It then pauses for restFactor times as long, so that an expensive one uses only a
	// limited part of a processor.
	longest    = time.Minute
	restFactor = 5
	// maxData limits the rows of a tile, in bytes.
	maxData = 1 << 20
	// maxHeld limits the rows of all tiles with viewers, in bytes.
	maxHeld = 64 << 20
	// maxKept is the number of answers that are cached after their last viewer has left, and keptData limits the rows
	// of each.
	maxKept  = 200
	keptData = 64 << 10
	// longestSilence is how long the lake may leave the check of a table unanswered before its tiles are marked as stale. Requests
	// to object storage are retried for much longer.
	longestSilence = 3 * time.Second
	// atOnce is the number of concurrent queries.
	atOnce = 2
)

// answer is the last result of a query. It is immutable.
type answer struct {
	columns []column
	rows    []byte    // as JSON, without line breaks
	at      time.Time // of the newest commit that it reflects
	fault   string    // why there is no newer result, or none at all

	tables  []*delta.Table
	state   string // versions of the tables
	clocked bool
	ran     time.Time
	took    time.Duration // without the wait for the logs of the tables
}

// hub has the watches. It is safe for concurrent use.
type hub struct {
	catalog sql.Catalog
	options sql.Options
	log     *slog.Logger
	slots   chan struct{}

	mu      sync.Mutex
	watches map[string]*watch // by the text of the query
	kept    map[string]*answer
	heads   map[string]*head // by the URL of the table
}

func newHub(c sql.Catalog, o sql.Options, log *slog.Logger) *hub {
	return &hub{
		catalog: c,
		options: o,
		log:     log,
		slots:   make(chan struct{}, atOnce),
		watches: map[string]*watch{},
		kept:    map[string]*answer{},
		heads:   map[string]*head{},
	}
}

// watch keeps the result of a query up to date while it has viewers.
type watch struct {
	text    string
	stop    context.CancelFunc
	done    chan struct{}
	viewers map[chan<- struct{}]int // guarded by the hub, as is now
	now     *answer
	// polled is set once now is the result of this watch, and not only one that was kept from an earlier viewer.
	polled atomic.Bool
}

// join adds a viewer to a query. wake receives a token when there is a new result.
func (h *hub) join(text string, wake chan<- struct{}) *watch {
	h.mu.Lock()
	defer h.mu.Unlock()

	w := h.watches[text]
	if w == nil {
		ctx, stop := context.WithCancel(context.Background()) // it ends with its last viewer, not with the first
		w = &watch{text: text, stop: stop, done: make(chan struct{}), viewers: map[chan<- struct{}]int{}, now: h.kept[text]}
		delete(h.kept, text)
		h.watches[text] = w
		go func() {
			defer close(w.done)
			h.run(ctx, w)
		}()
	}

	w.viewers[wake]++
	return w
}

// leave removes a viewer. The last one waits for the end of the watch.
func (h *hub) leave(w *watch, wake chan<- struct{}) {
	h.mu.Lock()
	w.viewers[wake]--
	if w.viewers[wake] == 0 {
		delete(w.viewers, wake)
	}

	last := len(w.viewers) == 0 && h.watches[w.text] == w
	if last {
		delete(h.watches, w.text)
		if len(h.watches) == 0 {
			clear(h.heads)
		}
		if len(h.kept) >= maxKept {
			clear(h.kept)
		}
		if w.now != nil && w.now.fault == "" && len(w.now.rows) <= keptData {
			h.kept[w.text] = w.now
		}
	}
	h.mu.Unlock()
	if last {
		w.stop()
		<-w.done
	}
}

// current returns the newest result of a watch, or nil.
func (h *hub) current(w *watch) *answer {
	h.mu.Lock()
	defer h.mu.Unlock()
	return w.now
}

func (h *hub) run(ctx context.Context, w *watch) {
	for {
		old, began := h.current(w), time.Now()
		var now *answer
		var took time.Duration
		err := guard.Do(func() error { now, took = h.poll(ctx, w.text, old); return nil })
		if err != nil {
			h.log.Error("a dashboard query failed with an internal error", "sql", w.text, "error", err)
			took = longest // the next run would most likely take as long
			now = &answer{fault: "the query failed with an internal error; see the node's log"}
		}

		if ctx.Err() != nil {
			return
		}

		if now != old || !w.polled.Load() {
			h.mu.Lock()
			w.now = h.room(w, now)
			w.polled.Store(true)

			for wake := range w.viewers {
				select {
				case wake <- struct{}{}:
				default: // it has a token already, and will see the newest
				}
			}
			h.mu.Unlock()
		}

		if !delay.Sleep(ctx, max(pollInterval-time.Since(began), restFactor*took)) {
			return
		}
	}
}

// crowded is the error of the tile that was opened last.
const crowded = "the tiles that are open on this node have too many rows in total: close some pages, or group the rows"

// room returns the result, or an error if the other tiles leave no room for its rows. The caller holds h.mu.
func (h *hub) room(w *watch, now *answer) *answer {
	held := len(now.rows)
	for _, other := range h.watches {
		if other != w && other.now != nil {
			held += len(other.now.rows)
		}
	}

	switch {
	case held <= maxHeld:
		return now
	case w.now != nil && w.now.fault == crowded:
		return w.now
	}
	return &answer{fault: crowded}
}

// poll returns old if there is nothing new, and otherwise the new result and how long the query took.
func (h *hub) poll(ctx context.Context, text string, old *answer) (now *answer, took time.Duration) {
	if old != nil && old.tables != nil {
		state, err := h.versions(ctx, old)
		if err == nil && state == old.state && !(old.clocked && time.Since(old.ran) > clockEvery(old.took)) {
			return old, 0
		}
	}

	select {
	case h.slots <- struct{}{}:
		defer func() { <-h.slots }()
	case <-ctx.Done():
		return old, 0
	}
	ctx, cancel := context.WithTimeout(ctx, longest)
	defer cancel()

	began := time.Now()
	now, err := h.ask(ctx, text)
	took = time.Since(began)
	if err == nil {
		now.ran = began
		return now, now.took
	}

	fault := err.Error()
	if errors.Is(err, delta.ErrNotTable) { // the text after the first colon is where it was searched
		fault, _, _ = strings.Cut(fault, ": ")
		fault += " yet"
	}
	if errors.Is(err, context.DeadlineExceeded) {
		fault = fmt.Sprintf("the query takes longer than %s: make it read less data, or store its result in a gold table", longest)
	}
	if old != nil && old.fault == fault {
		return old, took
	}

	now = &answer{fault: fault}
	if old != nil && !sql.AtFault(err) { // the store may recover in a moment; until then show the old rows
		now.columns, now.rows, now.at = old.columns, old.rows, old.at
	}
	return now, took
}

// clockEvery returns the interval for a query that depends on the time, while its tables do not change.
func clockEvery(took time.Duration) time.Duration { return max(5*time.Second, 100*took) }

func (h *hub) ask(ctx context.Context, text string) (*answer, error) {
	sel, err := syntax.Parse(text)
	if err != nil {
		return nil, err
	}

	o := h.options
	o.Now = time.Now()
	o.NewViewer = serde.NewViewer
	q, err := sql.Bind(ctx, text, sel, h.catalog, o)
	if err != nil {
		return nil, err
	}

	var fixed []bool // those that are read AS OF a version never change
	sel.Tables(func(from *syntax.Source) { fixed = append(fixed, from.Version >= 0 || from.Time != "") })
	a := &answer{columns: columnsOf(q.Schema()), clocked: q.Clocked(), tables: []*delta.Table{}}
	for i, s := range q.Tables() {
		if !fixed[i] {
			a.tables = append(a.tables, s.Table())
			a.state += stateOf(s)
		}
		if s.Timestamp.After(a.at) {
			a.at = s.Timestamp
		}
	}

	var b bounded
	began := time.Now()
	if _, err := format.Write(&b, format.JSON, q.Schema(), q.Run(ctx)); err != nil {
		return nil, err
	}

	var rows bytes.Buffer // without line breaks, which end a line of an event
	if err := json.Compact(&rows, b.data); err != nil {
		return nil, err
	}
	a.rows, a.took = rows.Bytes(), time.Since(began)
	return a, nil
}

// stateOf returns a text that identifies versions of tables.
func stateOf(tables ...*delta.Snapshot) string {
	var text strings.Builder
	for _, s := range tables {
		fmt.Fprintf(&text, "%s %s %d\n", s.Table().URL(), s.Metadata.ID, s.Version)
	}
	return text.String()
}

// head is the newest version of a table, for everybody who asks within pollInterval.
type head struct {
	mu   sync.Mutex
	at   time.Time
	snap *delta.Snapshot
	err  error
	// unanswered is the time of the first check since the last successful one, or nil. It can be read while a check holds mu.
	unanswered atomic.Pointer[time.Time]
}

// silent reports whether the lake has left the checks of a table unanswered for too long.
func (h *hub) silent(t *delta.Table) bool {
	h.mu.Lock()
	v := h.heads[t.URL()]
	h.mu.Unlock()
	if v == nil {
		return false
	}
	since := v.unanswered.Load()
	return since != nil && time.Since(*since) > longestSilence
}

// versions returns stateOf for the versions that the query of an answer would read now.
func (h *hub) versions(ctx context.Context, a *answer) (string, error) {
	var newest []*delta.Snapshot
	for _, t := range a.tables {
		s, err := h.headOf(t).newest(ctx, t)
		if err != nil {
			return "", err
		}
		newest = append(newest, s)
	}

	if stateOf(newest...) == a.state { // No state can list later versions, so an idle tile does not have to read the states.
		return a.state, nil
	}
	choice, err := h.options.States.Choose(ctx, newest)
	return stateOf(choice.Tables...), err
}

func (h *hub) headOf(t *delta.Table) *head {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.heads[t.URL()] == nil {
		h.heads[t.URL()] = &head{}
	}
	return h.heads[t.URL()]
}

func (v *head) newest(ctx context.Context, t *delta.Table) (*delta.Snapshot, error) {
	v.mu.Lock()
	defer v.mu.Unlock()

	if time.Since(v.at) < pollInterval/2 {
		return v.snap, v.err
	}

	v.unanswered.CompareAndSwap(nil, new(time.Now()))
	s, err := t.Snapshot(ctx)
	if err == nil || ctx.Err() != nil {
		v.unanswered.Store(nil)
	}
	if ctx.Err() != nil {
		return nil, ctx.Err() // the viewer has left, which says nothing about the table
	}

	v.at = time.Now()
	v.snap = s
	v.err = err
	return s, err
}

// bounded stores what is written to it, up to maxData bytes.
type bounded struct{ data []byte }

// Write implements io.Writer.
func (b *bounded) Write(p []byte) (int, error) {
	if len(b.data)+len(p) > maxData {
		return 0, fmt.Errorf("the result exceeds %d MB, which is too large for a dashboard: group the rows, or add a LIMIT", maxData>>20)
	}
	b.data = append(b.data, p...)
	return len(p), nil
}
