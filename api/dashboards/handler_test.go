package dashboards

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/sql"
)

// fakeCluster stores dashboards in memory.
type fakeCluster struct {
	mu   sync.Mutex
	all  map[string]cluster.Dashboard
	next uint64
}

func (c *fakeCluster) Dashboards() []cluster.Dashboard {
	c.mu.Lock()
	defer c.mu.Unlock()
	var out []cluster.Dashboard
	for _, d := range c.all {
		out = append(out, d)
	}
	slices.SortFunc(out, func(a, b cluster.Dashboard) int { return strings.Compare(a.Name, b.Name) })
	return out
}

func (c *fakeCluster) Dashboard(name string) (cluster.Dashboard, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	d, ok := c.all[name]
	if !ok {
		return d, fmt.Errorf("dashboard %s: %w", name, cluster.ErrNotFound)
	}
	return d, nil
}

func (c *fakeCluster) PutDashboard(_ context.Context, name, spec string) (bool, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, ok := c.all[name]
	c.next++
	c.all[name] = cluster.Dashboard{Name: name, Spec: spec, Version: c.next}
	return !ok, nil
}

func (c *fakeCluster) DeleteDashboard(_ context.Context, name string) error {
	if _, err := c.Dashboard(name); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.all, name)
	return nil
}

// counted is a catalog that counts how often queries open a table.
type counted struct {
	sql.Catalog
	opened atomic.Int64
}

func (c *counted) Table(ctx context.Context, name []string) (*delta.Table, error) {
	c.opened.Add(1)
	return c.Catalog.Table(ctx, name)
}

// site is a server with a table silver/n, to which add appends rows.
type site struct {
	*httptest.Server
	h       *Handler
	catalog *counted
	table   *delta.Table
}

func newSite(t *testing.T, may func(r *http.Request, table string) error) *site {
	t.Helper()
	b := mem.New("lake")
	sc := schema.Schema{Fields: []schema.Field{{Name: "id", Type: schema.Of(schema.Long), Nullable: true}}}
	s := &site{catalog: &counted{Catalog: sql.NewTables(func(context.Context) (objstore.Bucket, error) { return b, nil })}}
	for _, path := range []string{"silver/n", "silver/secret"} {
		tab, err := delta.Create(t.Context(), b, path, delta.CreateOptions{Schema: sc})
		if err != nil {
			t.Fatal(err)
		}
		if s.table == nil {
			s.table = tab
		}
	}

	s.h = New(Options{
		Cluster: &fakeCluster{all: map[string]cluster.Dashboard{}},
		Catalog: s.catalog,
		May:     may,
		Reader:  func(r *http.Request) bool { return r.Header.Get("Reader") != "" },
	})
	s.Server = httptest.NewServer(s.h)
	t.Cleanup(s.Close)
	return s
}

func (s *site) add(t *testing.T, id int64) {
	t.Helper()
	snap, err := s.table.Snapshot(t.Context())
	if err != nil {
		t.Fatal(err)
	}

	rb := columnar.NewBuilder(snap.Schema())
	rb.AppendInt(0, id)
	one := iter.Seq2[arrow.Record, error](func(yield func(arrow.Record, error) bool) { yield(rb.NewRecord(), nil) })
	a, err := rows.WriteFile(t.Context(), snap, fmt.Sprint("f", id), snap.Schema(), one, rows.WriteOptions{})
	if err != nil {
		t.Fatal(err)
	}

	c := s.table.NewCommit(snap)
	c.Append(a)
	if out := c.Do(t.Context()); out.Err != nil {
		t.Fatal(out.Err)
	}
}

func (s *site) ask(t *testing.T, method, path, body string, header ...string) (int, string) {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, s.URL+Path+path, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Content-Type", "application/yaml")

	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()

	b, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return resp.StatusCode, strings.TrimSpace(string(b))
}

// event is one of a stream, with its data read.
type event struct {
	name  string
	Title string
	Tiles []Tile
	Tile  int
	Rows  []map[string]any
	Error string
	AgeMs *int64 `json:"age_ms"`

	Hidden int
	Stale  []int
}

// openStream opens the page's stream. next returns its events, and close ends it.
func (s *site) openStream(t *testing.T, name string) (next func() event, closed func()) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, s.URL+Path+"/"+name, nil)
	if err != nil {
		t.Fatal(err)
	}

	r.Header.Set("Accept", "text/event-stream")
	resp, err := http.DefaultClient.Do(r)
	if err != nil || resp.StatusCode != http.StatusOK {
		t.Fatal(resp, err)
	}

	lines := bufio.NewScanner(resp.Body)
	lines.Buffer(nil, 2*maxData)
	return func() event {
			t.Helper()
			var e event
			for lines.Scan() {
				switch k, v, _ := strings.Cut(lines.Text(), ": "); {
				case k == "event":
					e.name = v
				case k == "data":
					if err := json.Unmarshal([]byte(v), &e); err != nil {
						t.Fatal(v, err)
					}
				case lines.Text() == "" && e.name != "":
					return e
				}
			}

			return e
		}, func() {
			cancel()
			resp.Body.Close()
		}
}

func open(*http.Request, string) error { return nil }

const numbers = `title: Numbers
tiles:
- {title: How many, chart: number, sql: SELECT count(*) AS n FROM silver.n}
- {title: Not there, chart: table, sql: SELECT * FROM silver.later}
`

// TestDeclare checks that invalid dashboards are refused with a reason, and that valid ones are available to all.
func TestDeclare(t *testing.T) {
	t.Parallel()
	s := newSite(t, open)
	for _, c := range []struct {
		name, method, path, body string
		header                   []string
		status                   int
		want                     string
	}{
		{"none yet", "GET", "", "", nil, 200, "[]"},
		{"try it", "PUT", "/a?dry_run=true", numbers, nil, 200, `"created":false`},
		{"it was not kept", "GET", "/a", "", nil, 404, "dashboard a"},
		{"a table that may come", "PUT", "/a%2Fb", numbers, nil, 200, `"warnings":["tile 2 (Not there): the lake has no table silver/later`},
		{"it is kept", "GET", "/a%2Fb", "", nil, 200, `"sql":"SELECT count(*) AS n FROM silver.n"`},
		{"the list", "GET", "", "", nil, 200, `[{"name":"a/b","title":"Numbers","tiles":2,"reads":["silver/later","silver/n"]}]`},
		{"a column that there is not", "PUT", "/a", "title: a\ntiles: [{title: One, chart: table, sql: SELECT di FROM silver.n}]", nil,
			400, "tile 1 (One): there is no column"},
		{"an axis that there is not", "PUT", "/a", "title: a\ntiles: [{chart: bar, x: di, sql: SELECT id FROM silver.n}]", nil,
			400, `tile 1: x is \"di\"`},
		{"a form", "PUT", "/a", "a=b", []string{"Content-Type", "application/x-www-form-urlencoded"}, 415, "application/yaml"},
		{"another method", "PATCH", "/a", "", nil, 405, "GET, PUT and DELETE"},
		{"a write to the list", "PUT", "", "", nil, 405, "PUT"},
		{"delete", "DELETE", "/a%2Fb", "", nil, 204, ""},
		{"delete again", "DELETE", "/a%2Fb", "", nil, 404, "a/b"},
	} {
		if status, got := s.ask(t, c.method, c.path, c.body, c.header...); status != c.status || !strings.Contains(got, c.want) {
			t.Errorf("%s: %d %s\nwant %d %s", c.name, status, got, c.status, c.want)
		}
	}
}

// TestViewersShare checks that each version of a table is read once for all viewers, and not at all without viewers.
func TestViewersShare(t *testing.T) {
	t.Parallel()
	s := newSite(t, open)
	if status, text := s.ask(t, "PUT", "/n", "title: a\ntiles: [{chart: number, sql: SELECT count(*) AS n FROM silver.n}]"); status != 200 {
		t.Fatal(text)
	}

	s.catalog.opened.Store(0)
	var viewers []func() event
	var ends []func()
	for range 20 {
		next, end := s.openStream(t, "n")
		if e := next(); e.name != "board" || e.Title != "a" || len(e.Tiles) != 1 || e.Tiles[0].SQL != "" {
			t.Fatalf("%+v", e)
		}
		if e := next(); e.name != "tile" || fmt.Sprint(e.Rows) != "[map[n:0]]" || e.AgeMs == nil {
			t.Fatalf("%+v", e)
		}
		viewers, ends = append(viewers, next), append(ends, end)
	}

	s.add(t, 1)
	for _, next := range viewers {
		if e := next(); fmt.Sprint(e.Rows) != "[map[n:1]]" {
			t.Fatalf("%+v", e)
		}
	}

	if n := s.catalog.opened.Load(); n != 2 {
		t.Errorf("20 viewers of 2 versions made %d queries", n)
	}
	for _, end := range ends {
		end()
	}

	for deadline := time.Now().Add(time.Minute); ; time.Sleep(time.Millisecond) {
		s.h.hub.mu.Lock()
		left := len(s.h.hub.watches) + len(s.h.hub.heads)
		s.h.hub.mu.Unlock()
		if left == 0 && s.h.viewers.Load() == 0 {
			break
		}
		if time.Now().After(deadline) {
			t.Fatal("a watch outlives its viewers")
		}
	}

	next, end := s.openStream(t, "n")
	defer end()
	next()
	if e := next(); fmt.Sprint(e.Rows) != "[map[n:1]]" || s.catalog.opened.Load() != 2 {
		t.Errorf("a returning viewer gets %+v after %d queries", e, s.catalog.opened.Load())
	}
}

// TestWhatIsReread: a query in FROM follows its table, and one of an old version runs once.
func TestTilesOfStaleTablesAreMarked(t *testing.T) {
	t.Parallel()
	s := newSite(t, open)
	var halted atomic.Bool
	s.h.o.Stale = func(context.Context) map[string]bool { return map[string]bool{"silver/n": halted.Load()} }
	if status, text := s.ask(t, "PUT", "/n", numbers); status != 200 {
		t.Fatal(text)
	}
	next, end := s.openStream(t, "n")
	defer end()

	for range 3 { // the board and its tiles
		next()
	}
	for _, want := range [][]int{{0}, {}} {
		halted.Store(len(want) > 0)
		if e := next(); e.name != "stale" || !slices.Equal(e.Stale, want) {
			t.Fatalf("%+v, want the tiles %v", e, want)
		}
	}
}

func TestWhatIsReread(t *testing.T) {
	t.Parallel()
	s := newSite(t, open)
	if status, text := s.ask(t, "PUT", "/n", `title: a
tiles:
- {chart: number, sql: SELECT max(n) AS n FROM (SELECT id AS n FROM silver.n) q JOIN silver.n AS OF 0 o ON q.n = o.id}
- {chart: number, sql: SELECT count(*) AS n FROM (SELECT id FROM silver.n) q}
- {chart: number, sql: SELECT count(*) AS n FROM silver.n AS OF 0}
`); status != 200 {
		t.Fatal(text)
	}

	next, end := s.openStream(t, "n")
	defer end()

	for range 4 {
		if e := next(); e.Error != "" {
			t.Fatalf("%+v", e)
		}
	}

	opened := s.catalog.opened.Load()
	s.add(t, 1)
	for range 2 {
		if e := next(); e.Tile == 2 || (e.Tile == 1 && fmt.Sprint(e.Rows) != "[map[n:1]]") {
			t.Errorf("%+v", e)
		}
	}

	if n := s.catalog.opened.Load() - opened; n != 3 {
		t.Errorf("%d tables were opened for the two queries that read the newest version", n)
	}
}

// TestFaultsStayInTheirTile checks that a tile shows its error, does not affect the others, and recovers automatically.
func TestFaultsStayInTheirTile(t *testing.T) {
	t.Parallel()
	s := newSite(t, open)
	if status, text := s.ask(t, "PUT", "/n", numbers); status != 200 {
		t.Fatal(text)
	}
	next, end := s.openStream(t, "n")
	defer end()

	next()
	for range 2 {
		e := next()
		if (e.Tile == 0 && fmt.Sprint(e.Rows) != "[map[n:0]]") || (e.Tile == 1 && !strings.Contains(e.Error, "no table silver/later")) {
			t.Errorf("%+v", e)
		}
	}

	s.add(t, 1)
	if e := next(); e.Tile != 0 || fmt.Sprint(e.Rows) != "[map[n:1]]" {
		t.Errorf("%+v", e)
	}
	if status, text := s.ask(t, "PUT", "/n", "title: b\ntiles: [{chart: table, sql: SELECT * FROM silver.n}]"); status != 200 {
		t.Fatal(text)
	}
	if e := next(); e.name != "" {
		t.Errorf("the stream of the old dashboard is still open: %+v", e)
	}
}

// TestOnlyWhatTheyMayRead: tiles of other tables are not even named.
func TestOnlyWhatTheyMayRead(t *testing.T) {
	t.Parallel()
	s := newSite(t, func(_ *http.Request, table string) error {
		if table == "silver/secret" {
			return errors.New("no")
		}
		return nil
	})

	const both = `title: Both
tiles:
- {title: Hushed, chart: number, sql: SELECT count(*) FROM silver.secret}
- {title: Said, chart: number, sql: SELECT count(*) AS n FROM silver.n}
`

	const secret = "title: S\ntiles: [{chart: table, sql: SELECT nothing FROM silver.secret}]"
	for name, text := range map[string]string{"both": both, "secret": secret} {
		if status, text := s.ask(t, "PUT", "/"+name, text); status != 200 {
			t.Fatalf("a caller who may not read a table learns whether a column exists: %s", text)
		}
	}

	next, end := s.openStream(t, "both")
	defer end()

	if e := next(); len(e.Tiles) != 1 || e.Tiles[0].Title != "Said" || e.Hidden != 1 {
		t.Errorf("%+v", e)
	}
	if e := next(); e.Tile != 0 || fmt.Sprint(e.Rows) != "[map[n:0]]" {
		t.Errorf("%+v", e)
	}
	if _, text := s.ask(t, "GET", "", ""); text != `[{"name":"both","title":"Both","tiles":1,"reads":["silver/n"]}]` {
		t.Errorf("a viewer's list: %s", text)
	}
	if _, text := s.ask(t, "GET", "", "", "Reader", "yes"); !strings.Contains(text, "secret") {
		t.Errorf("the list of who may look at configurations: %s", text)
	}

	shut := newSite(t, func(*http.Request, string) error { return errors.New("closed here") })
	shut.ask(t, "PUT", "/n", numbers)
	if status, text := shut.ask(t, "GET", "/n", "", "Accept", "text/event-stream"); status != 403 || !strings.Contains(text, "closed here") {
		t.Errorf("%d %s", status, text)
	}
}

// TestFailuresRest checks that each failure of a query counts towards its cost, so that its watch pauses.
func TestFailuresRest(t *testing.T) {
	t.Parallel()
	h := newSite(t, open).h.hub
	const text = "SELECT * FROM silver.later"
	first, _ := h.poll(t.Context(), text, nil)
	again, took := h.poll(t.Context(), text, first)
	if first.fault == "" || again != first || took <= 0 {
		t.Errorf("%+v, then %+v after %s", first, again, took)
	}
}

// TestQueriesWithin checks that a tile follows the tables of all its subqueries, except those with a fixed version.
func TestQueriesWithin(t *testing.T) {
	t.Parallel()
	s := newSite(t, open)
	if status, text := s.ask(t, "PUT", "/n", `title: a
tiles:
- {chart: table, sql: SELECT count(*) AS n FROM silver.secret AS OF 0 UNION ALL SELECT count(*) FROM silver.n}
- {chart: table, sql: SELECT count(*) AS n FROM silver.n AS OF 0 WHERE id NOT IN (SELECT id FROM silver.n)}
- {chart: table, sql: SELECT 1 AS n WHERE EXISTS (SELECT * FROM silver.n)}
`); status != 200 {
		t.Fatal(text)
	}

	next, end := s.openStream(t, "n")
	defer end()

	for range 4 {
		if e := next(); e.Error != "" {
			t.Fatalf("%+v", e)
		}
	}

	s.add(t, 1)
	want := map[int]string{0: "[map[n:0] map[n:1]]", 1: "[map[n:0]]", 2: "[map[n:1]]"}
	for range want {
		if e := next(); fmt.Sprint(e.Rows) != want[e.Tile] {
			t.Errorf("%+v", e)
		}
	}
}

// TestAllTilesAreBounded checks that the memory of the tiles of all pages is limited, and is released when a viewer
// leaves.
func TestAllTilesAreBounded(t *testing.T) {
	t.Parallel()
	h := newSite(t, open).h.hub
	big := &answer{rows: make([]byte, maxHeld)}
	first, second := &watch{text: "a", now: big}, &watch{text: "b"}
	h.watches = map[string]*watch{"a": first, "b": second}
	if got := h.room(first, big); got != big {
		t.Error(got.fault)
	}

	second.now = h.room(second, &answer{rows: []byte("[]")})
	if second.now.fault != crowded || h.room(second, &answer{rows: []byte("[]")}) != second.now {
		t.Errorf("%+v", second.now)
	}
	delete(h.watches, "a")
	if got := h.room(second, &answer{rows: []byte("[]")}); got.fault != "" {
		t.Error(got.fault)
	}
}
