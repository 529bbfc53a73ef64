package gold

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"github.com/apache/arrow/go/v17/arrow"
	"go.uber.org/goleak"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/dv"
	"sluice.io/sluice/internal/lake/delta/optimize"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/sql"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var orders = schema.Schema{Fields: []schema.Field{
	{Name: "id", Type: schema.Of(schema.Long), Nullable: true},
	{Name: "status", Type: schema.Of(schema.String), Nullable: true},
	{Name: "customer", Type: schema.Of(schema.Long), Nullable: true},
	{Name: "total", Type: schema.Of(schema.Double), Nullable: true},
}}

// source is a table like those of silver: rows are added in new files, and removed with deletion vectors.
type source struct {
	t    testing.TB
	tab  *delta.Table
	next int
}

func newSource(t testing.TB, b objstore.Bucket, path string, sc schema.Schema) *source {
	t.Helper()
	tab, err := delta.Create(context.Background(), b, path, delta.CreateOptions{
		Schema:        sc,
		Configuration: map[string]string{delta.PropEnableDVs: "true"},
	})
	if err != nil {
		t.Fatal(err)
	}
	return &source{t: t, tab: tab}
}

// order is a row; an empty status and a negative customer are NULL.
type order struct {
	id, customer int64
	status       string
	total        float64
}

// change deletes rows by id and adds others, in one commit.
func (s *source) change(gone []int64, add ...order) {
	s.t.Helper()
	b := columnar.NewBuilder(s.tab.Cached().Schema())
	for _, o := range add {
		b.AppendInt(0, o.id)
		if o.status == "" {
			b.AppendNull(1)
		} else {
			b.AppendString(1, o.status)
		}

		if o.customer < 0 {
			b.AppendNull(2)
		} else {
			b.AppendInt(2, o.customer)
		}
		b.AppendFloat(3, o.total)
	}

	s.commit(gone, b.NewRecord())
}

func (s *source) commit(gone []int64, add arrow.Record) {
	s.t.Helper()
	ctx := context.Background()
	snap, err := s.tab.Snapshot(ctx)
	if err != nil {
		s.t.Fatal(err)
	}

	c := s.tab.NewCommit(snap)
	vectors := map[*delta.Add]*roaring64.Bitmap{}
	for b, err := range rows.Scan(ctx, snap, rows.Options{Columns: []string{"id"}, Positions: true}) {
		if err != nil {
			s.t.Fatal(err)
		}

		for i := range int(b.Record.NumRows()) {
			if slices.Contains(gone, columnar.ValueAt(b.Record.Column(0), schema.Of(schema.Long), i).Int) {
				if vectors[b.File] == nil {
					vectors[b.File] = roaring64.New()
				}
				vectors[b.File].Add(uint64(b.Positions[i]))
			}
		}
	}

	for f, v := range vectors {
		before, err := rows.DeletedRows(ctx, s.tab, f)
		if err != nil {
			s.t.Fatal(err)
		}
		if before != nil {
			v.Or(before)
		}

		d, _, err := dv.Write(ctx, s.tab.Bucket(), s.tab.Path(), []*roaring64.Bitmap{v})
		if err != nil {
			s.t.Fatal(err)
		}
		c.SetDV(f, d[0])
	}

	if add.NumRows() > 0 {
		s.next++
		one := iter.Seq2[arrow.Record, error](func(yield func(arrow.Record, error) bool) { yield(add, nil) })
		a, err := rows.WriteFile(ctx, snap, fmt.Sprintf("f%d", s.next), snap.Schema(), one, rows.WriteOptions{})
		if err != nil {
			s.t.Fatal(err)
		}
		c.Append(a)
	}

	if out := c.Do(ctx); out.Err != nil {
		s.t.Fatal(out.Err)
	}
}

const byStatus = "SELECT status, count(*) AS n, sum(total) AS total, max(customer) AS last FROM silver.orders GROUP BY status"

func maintainer(t testing.TB, b objstore.Bucket, query string) *Maintainer {
	t.Helper()
	k, err := New(Options{Connector: "g", Lake: b, Path: "gold/g", Query: query})
	if err != nil {
		t.Fatal(err)
	}
	return k
}

func step(t testing.TB, k *Maintainer) Result {
	t.Helper()
	result, err := k.Step(context.Background())
	if err != nil {
		t.Fatal(err)
	}
	return result
}

// table returns the rows of the gold table, sorted, as JSON.
func table(t testing.TB, b objstore.Bucket) []string {
	t.Helper()
	ctx := context.Background()
	tab, err := delta.Open(ctx, b, "gold/g")
	if err != nil {
		t.Fatal(err)
	}

	var out []string
	for batch, err := range rows.Scan(ctx, tab.Cached(), rows.Options{}) {
		if err != nil {
			t.Fatal(err)
		}

		for i := range int(batch.Record.NumRows()) {
			line, err := columnar.AppendCanonicalJSON(nil, batch.Record, tab.Cached().Schema(), i)
			if err != nil {
				t.Fatal(err)
			}
			out = append(out, string(line))
		}
	}

	slices.Sort(out)
	return out
}

// faithful checks that the table is its query over the versions that it names.
func faithful(t testing.TB, b objstore.Bucket) Verified {
	t.Helper()
	tab, err := delta.Open(context.Background(), b, "gold/g")
	if err != nil {
		t.Fatal(err)
	}

	v, err := Verify(context.Background(), tab.Cached())
	if err != nil || v.Missing+v.Extra > 0 {
		t.Fatalf("%+v, %v", v, err)
	}
	return v
}

// TestRowsFollow checks that a change of the source changes exactly the affected rows.
func TestRowsFollow(t *testing.T) {
	t.Parallel()
	b := mem.New("lake")
	s := newSource(t, b, "silver/orders", orders)

	k := maintainer(t, b, byStatus)
	for _, c := range []struct {
		name           string
		do             func()
		added, deleted int64
		want           string
	}{
		{"nothing there", func() {}, 0, 0, ``},
		{"first rows", func() { s.change(nil, order{1, 5, "NEW", 1.5}, order{2, 6, "NEW", 2}, order{3, 7, "PAID", 0.25}) }, 2, 0,
			`{"last":6,"n":2,"status":"NEW","total":3.5} {"last":7,"n":1,"status":"PAID","total":0.25}`},
		{"a row moves between groups", func() { s.change([]int64{2}, order{2, 6, "PAID", 2}) }, 2, 2,
			`{"last":5,"n":1,"status":"NEW","total":1.5} {"last":7,"n":2,"status":"PAID","total":2.25}`},
		{"a group empties", func() { s.change([]int64{1}) }, 0, 1, `{"last":7,"n":2,"status":"PAID","total":2.25}`},
		{"and comes back, with NULL", func() { s.change(nil, order{4, -1, "NEW", 9}, order{5, -1, "", 1}) }, 2, 0,
			`{"last":7,"n":2,"status":"PAID","total":2.25} {"last":null,"n":1,"status":"NEW","total":9} {"last":null,"n":1,` +
				`"status":null,"total":1}`},
		{"a change that no column shows", func() { s.change([]int64{3}, order{33, 7, "PAID", 0.25}) }, 0, 0,
			`{"last":7,"n":2,"status":"PAID","total":2.25} {"last":null,"n":1,"status":"NEW","total":9} {"last":null,"n":1,` +
				`"status":null,"total":1}`},
		{"all goes", func() { s.change([]int64{2, 33, 4, 5}) }, 0, 3, ``},
	} {
		c.do()
		result := step(t, k)
		if got := strings.Join(table(t, b), " "); got != c.want || result.Added != c.added || result.Deleted != c.deleted {
			t.Errorf("%s: %+v\ngot   %s\nwant  %s", c.name, result, got, c.want)
		}
		if result.Version >= 0 {
			faithful(t, b)
		}
		if c.name != "nothing there" && c.name != "first rows" && result.Anew {
			t.Errorf("%s: all rows were read: %s", c.name, result.Why)
		}
		if again := step(t, k); again != noCommit {
			t.Errorf("%s: a step without changes did %+v", c.name, again)
		}
	}
}

// TestOneRowWithoutGroups checks that without GROUP BY there is always one row, even if all rows are deleted.
func TestOneRowWithoutGroups(t *testing.T) {
	t.Parallel()
	b := mem.New("lake")
	s := newSource(t, b, "silver/orders", orders)
	k := maintainer(t, b, "SELECT count(*) AS n, sum(total) AS total FROM silver.orders")
	step(t, k)
	s.change(nil, order{1, 1, "x", 2})
	step(t, k)
	s.change([]int64{1})
	step(t, k)
	if got := strings.Join(table(t, b), " "); got != `{"n":0,"total":null}` {
		t.Error(got)
	}
}

var errKilled = errors.New("killed")

// queries has one query of each kind: with groups, joins, a single row, and plain rows.
var queries = map[string]string{
	"groups": byStatus,
	"left join": `SELECT c.status AS land, count(*) AS n, count(DISTINCT o.status) AS kinds,
		min(o.total) AS least, max(o.total) AS most, avg(o.total) AS mean
		FROM silver.orders o LEFT JOIN silver.customers c ON o.customer = c.id GROUP BY c.status`,
	"join with conditions": `SELECT o.status AS s, c.total > 70 AS rich, sum(o.total) FILTER (WHERE o.total > 50) AS high,
		sum(DISTINCT o.customer) AS buyers
		FROM silver.orders o JOIN silver.customers c ON o.customer = c.id AND c.total > 20
		WHERE o.total < 130 AND coalesce(c.status, 'x') <> 'NEW' GROUP BY 1, 2`,
	"chain of joins": `SELECT b.status AS s, count(*) AS n, max(a.total) AS m FROM silver.orders a JOIN silver.customers b ON a.customer = b.id
		LEFT JOIN silver.customers c ON b.customer = c.id WHERE c.id IS NULL OR c.total > 30 GROUP BY b.status`,
	"one row":    "SELECT count(*) AS n, sum(total) AS t, min(status) AS first FROM silver.orders WHERE status <> 'SENT'",
	"plain rows": "SELECT status, customer FROM silver.orders WHERE total > 50",
	"full join": "SELECT count(*) AS n, count(o.id) AS o, count(c.id) AS c FROM silver.orders o FULL JOIN silver.customers c ON " +
		"o.customer = c.id",
}

// life changes a source at random.
type life struct {
	*rand.Rand
	*source
	id   int64
	live []int64
}

func (l *life) tick() {
	var gone []int64
	for range l.IntN(3) {
		if len(l.live) > 0 {
			i := l.IntN(len(l.live))
			gone = append(gone, l.live[i])
			l.live = slices.Delete(l.live, i, i+1)
		}
	}

	var add []order
	for range l.IntN(4) {
		l.id++
		add = append(add, order{l.id, int64(l.IntN(9)), []string{"", "NEW", "PAID", "SENT"}[l.IntN(4)], float64(l.IntN(1000)) / 7})
		l.live = append(l.live, l.id)
	}
	l.change(gone, add...)
}

// TestExactlyOnce: random changes, with the maintainer killed at each phase of its commits, a second one that was thought dead,
// compactions of the source, and restarts: after each step the table is the query over the versions that it names, and at the end that
// is the newest.
func TestExactlyOnce(t *testing.T) {
	t.Parallel()
	for name, query := range queries {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			for seed := range uint64(3) {
				exactlyOnce(t, query, seed)
			}
		})
	}
}

// TestChangesAreFollowed checks that each kind of query is updated from the changes of its tables, even when tables
// are compacted and little memory is left.
func TestChangesAreFollowed(t *testing.T) {
	t.Parallel()
	for name, query := range queries {
		r := rand.New(rand.NewPCG(3, 3))
		b := mem.New("lake")
		s := &life{Rand: r, source: newSource(t, b, "silver/orders", orders)}
		joined := &life{Rand: r, source: newSource(t, b, "silver/customers", orders)}
		k := maintainer(t, b, query)
		k.Memory, k.Spill = func() int64 { return 20_000 }, t.TempDir()

		for i := range 60 {
			s.tick()
			joined.tick()
			if i%20 == 19 {
				if _, err := optimize.Run(context.Background(), s.tab, optimize.Options{}); err != nil {
					t.Fatal(err)
				}
			}
			if result := step(t, k); result.Anew && i > 0 {
				t.Errorf("%s, step %d: %s", name, i, result.Why)
			}
			if i%10 == 9 {
				faithful(t, b)
			}
		}
	}
}

func exactlyOnce(t *testing.T, query string, seed uint64) {
	ctx := context.Background()
	r := rand.New(rand.NewPCG(seed, 7))
	b := mem.New("lake")
	s := &life{Rand: r, source: newSource(t, b, "silver/orders", orders)}
	joined := &life{Rand: r, source: newSource(t, b, "silver/customers", orders)}
	phase := ""
	begin := func() *Maintainer {
		k := maintainer(t, b, query)
		k.Crash = func(p string) {
			if p == phase {
				phase = ""
				panic(errKilled)
			}
		}
		return k
	}

	try := func(k *Maintainer) (killed bool) {
		defer func() {
			if x := recover(); x != nil && x != errKilled {
				panic(x)
			} else if x != nil {
				killed = true
			}
		}()

		if _, err := k.Step(ctx); err != nil && !errors.Is(err, delta.ErrConflict) && !strings.Contains(err.Error(), "waiting for it") {
			t.Fatalf("seed %d: %v", seed, err)
		}
		return false
	}

	k, zombie := begin(), begin()
	for range 30 {
		s.tick()
		if r.IntN(3) == 0 {
			joined.tick()
		}

		switch r.IntN(9) {
		case 0:
			phase = []string{"gold-read", "gold-written", "gold-committed"}[r.IntN(3)]
		case 1:
			try(zombie)
		case 2:
			if _, err := optimize.Run(ctx, s.tab, optimize.Options{}); err != nil {
				t.Fatal(err)
			}
		}

		if try(k) {
			k = begin()
		}
		if tab, err := delta.Open(ctx, b, "gold/g"); err == nil {
			if _, message := tab.Cached().Property(propQuery); message {
				faithful(t, b)
			}
		}
	}

	phase = ""
	step(t, k)
	step(t, k)
	if _, err := k.Flush(ctx); err != nil {
		t.Fatal(err)
	}

	newest, err := s.tab.Snapshot(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if v := faithful(t, b); v.Sources["silver/orders"] != newest.Version {
		t.Errorf("seed %d: the table reflects %v, the source is at %d", seed, v.Sources, newest.Version)
	}
}

// TestForeignWritesAreRepaired checks that changes to the table by other writers are corrected after a restart.
func TestForeignWritesAreRepaired(t *testing.T) {
	t.Parallel()
	b := mem.New("lake")
	s := newSource(t, b, "silver/orders", orders)
	s.change(nil, order{1, 5, "NEW", 1}, order{2, 6, "PAID", 2})
	step(t, maintainer(t, b, byStatus))
	want := table(t, b)
	ctx := context.Background()
	tab, err := delta.Open(ctx, b, "gold/g")
	if err != nil {
		t.Fatal(err)
	}

	c := tab.NewCommit(tab.Cached())
	for f := range tab.Cached().Files() {
		c.Remove(f)
	}

	if out := c.Do(ctx); out.Err != nil {
		t.Fatal(out.Err)
	}
	if result := step(t, maintainer(t, b, byStatus)); result.Added != 2 || !slices.Equal(table(t, b), want) {
		t.Errorf("%+v: %v", result, table(t, b))
	}
}

// TestOtherQuery checks that the table is updated if the query changes, with other columns if necessary, and that a
// rebuilt source is read again.
func TestOtherQuery(t *testing.T) {
	t.Parallel()
	ctx := context.Background()
	b := mem.New("lake")
	s := newSource(t, b, "silver/orders", orders)
	s.change(nil, order{1, 5, "NEW", 1}, order{2, 6, "PAID", 2})
	step(t, maintainer(t, b, byStatus))
	step(t, maintainer(t, b, "SELECT customer, count(*) AS n FROM silver.orders GROUP BY customer"))
	if got := strings.Join(table(t, b), " "); got != `{"customer":5,"n":1} {"customer":6,"n":1}` {
		t.Error(got)
	}

	faithful(t, b)
	for info, err := range b.List(ctx, "silver/orders/", "") {
		if err == nil {
			err = b.Delete(ctx, info.Key)
		}
		if err != nil {
			t.Fatal(err)
		}
	}

	newSource(t, b, "silver/orders", orders).change(nil, order{9, 9, "NEW", 1})
	step(t, maintainer(t, b, "SELECT customer, count(*) AS n FROM silver.orders GROUP BY customer"))
	if got := strings.Join(table(t, b), " "); got != `{"customer":9,"n":1}` {
		t.Error(got)
	}
	faithful(t, b)
}

// TestColumnDropped checks that a missing column is reported by name, and does not change the table.
func TestColumnDropped(t *testing.T) {
	t.Parallel()
	b := mem.New("lake")
	newSource(t, b, "silver/orders", orders).change(nil, order{1, 5, "NEW", 1})
	step(t, maintainer(t, b, byStatus))
	want := table(t, b)
	_, err := maintainer(t, b, "SELECT region, count(*) AS n FROM silver.orders GROUP BY region").Step(context.Background())
	if !errors.Is(err, ErrQuery) || !strings.Contains(err.Error(), `there is no column "region"`) || !slices.Equal(table(t, b), want) {
		t.Errorf("%v: %v", err, table(t, b))
	}

	k := maintainer(t, b, "SELECT id, count(*) AS n FROM silver.orders GROUP BY id")
	k.MaxRows = 0
	if _, err := k.Step(context.Background()); !errors.Is(err, ErrRows) {
		t.Errorf("more rows than allowed: %v", err)
	}
	if _, err := maintainer(t, b, "SELECT count(*) AS n FROM silver.nothing").Step(context.Background()); !errors.Is(err, ErrWaiting) {
		t.Errorf("a source that is not there: %v", err)
	}
}

// TestProgressAlone: versions that change no row are written down after a while.
func TestProgressAlone(t *testing.T) {
	t.Parallel()
	b := mem.New("lake")
	s := newSource(t, b, "silver/orders", orders)
	s.change(nil, order{1, 5, "NEW", 1})
	k := maintainer(t, b, byStatus)
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	k.Now = func() time.Time { return now }
	step(t, k)
	s.change([]int64{1}, order{2, 5, "NEW", 1})
	if result := step(t, k); result.Version >= 0 {
		t.Errorf("a commit that changes nothing: %+v", result)
	}

	now = now.Add(2 * time.Minute)
	if result := step(t, k); result.Version < 0 || faithful(t, b).Sources["silver/orders"] != 2 {
		t.Errorf("%+v, %+v", result, faithful(t, b))
	}
}

// TestProgressNeverGoesBack checks that a node that was away does not write its old progress when another one has
// continued.
func TestProgressNeverGoesBack(t *testing.T) {
	t.Parallel()
	b := mem.New("lake")
	s := newSource(t, b, "silver/orders", orders)
	s.change(nil, order{1, 5, "NEW", 1})
	away, other := maintainer(t, b, byStatus), maintainer(t, b, byStatus)
	step(t, away)
	s.change(nil, order{2, 5, "PAID", 1})
	step(t, other)
	if result, err := away.Flush(context.Background()); err != nil || result.Version >= 0 {
		t.Errorf("%+v, %v", result, err)
	}
	if v := faithful(t, b); v.Sources["silver/orders"] != 2 {
		t.Errorf("%+v", v)
	}

	s.change(nil, order{3, 5, "PAID", 1})
	step(t, away)
	if v := faithful(t, b); v.Sources["silver/orders"] != 3 {
		t.Errorf("%+v", v)
	}
}

// TestWhatNoTableCanFollow checks that each refusal suggests what to write instead.
func TestWhatNoTableCanFollow(t *testing.T) {
	t.Parallel()
	for query, want := range map[string]string{
		"SELECT count(*) AS n":                             "it needs FROM",
		"EXPLAIN SELECT a FROM silver.a":                   "EXPLAIN",
		"SELECT a FROM (SELECT a FROM silver.a AS OF 5) x": "remove AS OF",
		"SELECT a FROM silver.a AS OF 5":                   "remove AS OF",
		"SELECT a FROM gold.g":                             "itself",
		`SELECT a FROM "../etc"`:                           "no table of the lake can",
	} {
		if _, err := New(Options{Connector: "g", Lake: mem.New("lake"), Path: "gold/g", Query: query}); !errors.Is(err, ErrQuery) ||
			!strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", query, err, want)
		}
	}

	if _, err := sql.Reads(byStatus); err != nil {
		t.Error(err)
	}
}
