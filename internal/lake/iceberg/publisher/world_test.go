package publisher

import (
	"context"
	"fmt"
	"iter"
	"log/slog"
	"net/http"
	"os"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/consistent"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/dv"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/iceberg/catalog"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/icebergrest"
)

// catalogs sends each request to the fake catalog that has its host name, so that the real client runs in simulated time.
type catalogs struct {
	byHost sync.Map
	count  atomic.Int64
}

func (c *catalogs) RoundTrip(r *http.Request) (*http.Response, error) {
	fake, _ := c.byHost.Load(r.URL.Host)
	return fake.(*icebergrest.Fake).RoundTrip(r)
}

var network catalogs

func TestMain(m *testing.M) {
	http.DefaultTransport = &network
	os.Exit(m.Run())
}

// billed counts the requests that an object store charges most for.
type billed struct {
	*mem.Bucket
	writes atomic.Int64
}

func (b *billed) Put(ctx context.Context, key string, data []byte) error {
	b.writes.Add(1)
	return b.Bucket.Put(ctx, key, data)
}

func (b *billed) List(ctx context.Context, prefix, after string) iter.Seq2[objstore.Info, error] {
	b.writes.Add(1)
	return b.Bucket.List(ctx, prefix, after)
}

// world is a lake, a catalog and a leader, in simulated time.
type world struct {
	*testing.T
	bill    *billed
	lake    objstore.Bucket
	catalog *icebergrest.Fake
	journal *Journal
	cursor  Cursor
	*Publisher
	// target is that of all tables, except for their names.
	target           Target
	spent, overwrote atomic.Int64
	originalGone     atomic.Bool
	deposed          atomic.Bool
	state            *consistent.Object
	raised           atomic.Pointer[notice.Notice]
	tagNotices       chan string
	// routesNothing means that no connector writes the tables any more.
	routesNothing bool
}

const root = "s3://lake"

func simulate(t *testing.T, test func(w *world)) {
	// Delete files are compressed by pooled zstd encoders, whose channels belong to the bubble that first used them. So these tests do not
	// run in parallel, and two collections empty the pools.
	runtime.GC()
	runtime.GC()
	synctest.Test(t, func(t *testing.T) {
		w := &world{
			T:       t,
			bill:    &billed{Bucket: mem.New("lake")},
			catalog: &icebergrest.Fake{},
			journal: NewJournal(),
			state:   &consistent.Object{Connector: "shop"},

			tagNotices: make(chan string, 10),
		}

		w.lake = w.journal.Watch(w.bill)
		host := fmt.Sprintf("catalog%d.invalid", network.count.Add(1))
		network.byHost.Store(host, w.catalog)
		w.target = Target{
			Destination: Destination{Catalog: catalog.Config{URL: "iceberg+http://" + host}},
			Interval:    time.Minute,
			Connector:   "shop",
		}

		w.Publisher = New(Options{
			Lake:      func(context.Context, string) (objstore.Bucket, string, error) { return w.lake, root, nil },
			IsGone:    func(context.Context, string, string) bool { return w.originalGone.Load() },
			Router:    func() Router { return w.route },
			Leads:     func(Destination) bool { return !w.deposed.Load() },
			Spent:     func(_ string, writes int64) { w.spent.Add(writes) },
			Overwrote: func(string, Target) { w.overwrote.Add(1) },
			Log:       slog.New(slog.DiscardHandler),

			MemoryLimit: 1 << 30,
			Admit:       func(context.Context, Target, string) error { return nil },
			Raise:       func(_ Target, n notice.Notice) { w.raised.Store(&n) },
			RemovedTags: func(path string, t Target, tags []string) { w.tagNotices <- TagsRemoved(path, t.Name, tags).Text },
		})
		defer w.Close()

		test(w)
	})
}

func (w *world) route(_, _ string, name lakeformat.CatalogName) Target {
	if w.routesNothing {
		return Target{}
	}

	t := w.target
	t.Bronze = name.Namespace == "bronze"
	t.Name = catalog.Identifier{Namespace: []string{name.Namespace}, Name: name.Table}
	return t
}

// pass lets time pass, after the leader has learned of all changes.
func (w *world) pass(d time.Duration) {
	report := w.journal.After(w.cursor)
	w.cursor = report.Next
	w.Note(report)
	w.Serve(w.Context(), []Destination{w.target.Destination})
	time.Sleep(d)
	synctest.Wait()
}

// settle lets an interval pass.
func (w *world) settle() { w.pass(w.target.Interval + 5*time.Second) }

func (w *world) must(err error) {
	w.Helper()
	if err != nil {
		w.Fatal(err)
	}
}

func (w *world) keys(prefix string) (keys []string) {
	for info, err := range w.bill.Bucket.List(w.Context(), prefix, "") {
		w.must(err)
		keys = append(keys, info.Key)
	}
	return keys
}

func (w *world) remove(prefix string) {
	for _, key := range w.keys(prefix) {
		w.must(w.lake.Delete(w.Context(), key))
	}
}

// wantProblem checks that the only problem contains a text, or that there is none if the text is empty.
func (w *world) wantProblem(text string) {
	w.Helper()
	problems, complete := w.Problems()
	found := len(problems) == 1 && text != "" && strings.Contains(problems[0].Err.Error(), text)
	if !complete || (!found && (text != "" || len(problems) > 0)) {
		w.Fatalf("the problems are %v (complete: %v), want %q", problems, complete, text)
	}
}

// writeState writes a state with the newest versions of some tables.
func (w *world) writeState(tables ...*source) {
	s := consistent.State{Time: time.Now(), Tables: map[string]consistent.Table{}}
	for _, t := range tables {
		s.Tables[t.Path()] = consistent.Table{ID: t.Cached().Metadata.ID, Version: t.Cached().Version}
	}
	w.state = w.state.Next(s, nil)
	w.must(consistent.Store{Lake: w.lake, Connector: "shop"}.Write(w.Context(), w.state))
}

// source is a Delta table with one column.
type source struct {
	w *world
	*delta.Table
}

func column(name string, kind schema.Kind) schema.Field {
	return schema.Field{Name: name, Type: schema.Of(kind), Nullable: true}
}

func (w *world) create(path string) *source {
	t, err := delta.Create(w.Context(), w.lake, path, delta.CreateOptions{
		Schema:        schema.Schema{Fields: []schema.Field{column("id", schema.Integer)}},
		Configuration: map[string]string{delta.PropEnableDVs: "true"},
	})
	w.must(err)
	return &source{w, t}
}

func (t *source) commit(edit func(*delta.Commit)) *source {
	c := t.NewCommit(t.Cached())
	edit(c)
	t.w.must(c.Do(t.w.Context()).Err)
	return t
}

// add commits a file of n rows.
func (t *source) add(n int) *source {
	a := t.write(n)
	return t.commit(func(c *delta.Commit) { c.Append(a) })
}

// write writes a file of n rows.
func (t *source) write(n int) delta.Add {
	s := t.Cached()
	b := columnar.NewBuilder(s.Schema())
	for i := range n {
		b.AppendInt(0, int64(i))
	}
	records := func(yield func(arrow.Record, error) bool) { yield(b.NewRecord(), nil) }
	a, err := rows.WriteFile(t.w.Context(), s, fmt.Sprintf("part-%d.parquet", s.Version), s.Schema(), records, rows.WriteOptions{})
	t.w.must(err)
	return a
}

// deleteRows makes these the deleted rows of all files.
func (t *source) deleteRows(positions ...uint64) *source {
	d, _, err := dv.Write(t.w.Context(), t.w.lake, t.Path(), []*roaring64.Bitmap{roaring64.BitmapOf(positions...)})
	t.w.must(err)
	return t.commit(func(c *delta.Commit) {
		for a := range c.Base().Files() {
			c.SetDV(a, d[0])
		}
	})
}

func (t *source) alter(edit func(*delta.Metadata)) *source {
	m := t.Cached().Metadata.Clone()
	edit(m)
	return t.commit(func(c *delta.Commit) { c.SetMetadata(m) })
}

func (t *source) setColumns(fields ...schema.Field) *source {
	return t.alter(func(m *delta.Metadata) { m.SchemaString = schema.Schema{Fields: fields}.String() })
}

func (t *source) entry() icebergrest.Metadata {
	return t.w.catalog.Table(lakeformat.CatalogNameOf(t.Path()).String())
}

// wantCurrent checks that the entry shows the newest version, and has some number of snapshots, all of which have their manifests.
func (t *source) wantCurrent(snapshots int) map[string]string {
	t.w.Helper()
	m := t.entry()
	summary := m.Current().Summary
	if summary["delta.version"] != strconv.FormatInt(t.Cached().Version, 10) || len(m.Snapshots) != snapshots {
		problems, _ := t.w.Problems()
		t.w.Fatalf("%s is at version %d, and its entry has %d snapshots, the last with %v. Problems: %v", t.Path(), t.Cached().Version,
			len(m.Snapshots), summary, problems)
	}

	files, location := t.w.lake, root
	if m.Properties[catalog.CopyProperty] != "" {
		files, location = t.storage(), m.Location
	}

	for _, s := range m.Snapshots {
		_, err := files.Stat(t.w.Context(), strings.TrimPrefix(s.ManifestList, location+"/"))
		t.w.must(err)
	}
	return summary
}
