package export

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/dv"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/delta/vacuum"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
)

// Other engines read the exports in internal/lake/delta/foreign. The tests here are about when an export is written, and what it keeps.

const root = "s3://lake"

type fixture struct {
	testing.TB
	bucket *failing
	table  *delta.Table
}

// failing is a bucket that refuses to write the keys that contain a text.
type failing struct {
	*mem.Bucket
	refused string
	// beforePut, unless it is nil, is called before a manifest is written.
	beforePut func(key string)
}

func (b *failing) Put(ctx context.Context, key string, data []byte) error {
	if b.beforePut != nil {
		b.beforePut(key)
	}
	return b.Bucket.Put(ctx, key, data)
}

func (b *failing) PutIfAbsent(ctx context.Context, key string, data []byte) error {
	if b.refused != "" && strings.Contains(key, b.refused) {
		return objstore.ErrPermission
	}
	return b.Bucket.PutIfAbsent(ctx, key, data)
}

func column(name string, t schema.Type) schema.Field {
	return schema.Field{Name: name, Type: t, Nullable: true}
}

var idColumn = column("id", schema.Of(schema.Long))

func newFixture(tb testing.TB) *fixture {
	f := &fixture{TB: tb, bucket: &failing{Bucket: mem.New("lake")}}
	f.create()
	return f
}

func (f *fixture) must(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func (f *fixture) create() {
	var err error
	f.table, err = delta.Create(f.Context(), f.bucket, "silver/t", delta.CreateOptions{
		Schema:        schema.Schema{Fields: []schema.Field{idColumn}},
		Configuration: map[string]string{delta.PropEnableDVs: "true"},
	})
	f.must(err)
}

func (f *fixture) commit(edit func(*delta.Commit)) {
	f.Helper()
	c := f.table.NewCommit(f.table.Cached())
	edit(c)
	f.must(c.Do(f.Context()).Err)
}

// add commits a file of n rows.
func (f *fixture) add(n int) {
	s := f.table.Cached()
	b := columnar.NewBuilder(s.Schema())
	for i := range n {
		b.AppendInt(0, int64(i))
	}
	records := func(yield func(arrow.Record, error) bool) { yield(b.NewRecord(), nil) }
	a, err := rows.WriteFile(f.Context(), s, fmt.Sprintf("part-%d.parquet", s.Version), s.Schema(), records, rows.WriteOptions{})
	f.must(err)
	f.commit(func(c *delta.Commit) { c.Append(a) })
}

// deleteRows deletes these rows of all files.
func (f *fixture) deleteRows(deleted *roaring64.Bitmap) {
	d, _, err := dv.Write(f.Context(), f.bucket, f.table.Path(), []*roaring64.Bitmap{deleted})
	f.must(err)
	f.commit(func(c *delta.Commit) {
		for a := range c.Base().Files() {
			c.SetDV(a, d[0])
		}
	})
}

func (f *fixture) setColumns(fields ...schema.Field) {
	m := f.table.Cached().Metadata.Clone()
	m.SchemaString = schema.Schema{Fields: fields}.String()
	f.commit(func(c *delta.Commit) { c.SetMetadata(m) })
}

func (f *fixture) load(root string, maxAge time.Duration) (m metadata) {
	f.Helper()
	r, err := Load(f.Context(), f.table, root, maxAge, nil)
	f.must(err)
	f.must(json.Unmarshal(r.Metadata, &m))
	return m
}

func (f *fixture) keys(prefix string) (keys []string) {
	for info, err := range f.bucket.List(f.Context(), "silver/t/"+prefix, "") {
		f.must(err)
		keys = append(keys, info.Key)
	}
	return keys
}

func (f *fixture) remove(prefix string) {
	for _, key := range f.keys(prefix) {
		f.must(f.bucket.Delete(f.Context(), key))
	}
}

func TestOnlyChangesAreWritten(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.add(10)
	f.deleteRows(roaring64.BitmapOf(1, 2))
	first, before := f.load(root, 0), f.keys("_iceberg/")
	if again := f.load(root, 0); again.SnapshotID != first.SnapshotID || !slices.Equal(f.keys("_iceberg/"), before) {
		t.Errorf("a load of the unchanged table wrote %q", f.keys("_iceberg/"))
	}

	f.add(5)
	if young := f.load(root, time.Hour); young.SnapshotID != first.SnapshotID {
		t.Error("an export within the interval was not served again")
	}

	next := f.load(root, 0)
	summary := next.current().Summary
	if summary["delta.version"] != "3" || summary["total-records"] != "15" || summary["total-position-deletes"] != "2" ||
		len(next.Snapshots) != 2 {
		t.Errorf("%d snapshots, the last with %v", len(next.Snapshots), summary)
	}
	if got := f.keys("_iceberg/deletes/"); len(got) != 1 {
		t.Errorf("one vector has the delete files %q", got)
	}
}

// TestWhatEnginesNeed checks what keeps engines from failing, from answering wrongly, and from deleting files.
func TestWhatEnginesNeed(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.load(root, 0)
	f.add(1)

	m := f.load(root, 0)
	for key, want := range map[string]string{
		"gc.enabled":                         "false",
		"write.metadata.metrics.default":     "counts",
		"read.parquet.vectorization.enabled": "false",
		nameMappingKey:                       `[{"field-id":1,"names":["id"]}]`,
	} {
		if m.Properties[key] != want {
			t.Errorf("%s is %s", key, m.Properties[key])
		}
	}
}

func TestFailureServesNoOldExport(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.add(10)
	f.load(root, 0)
	f.deleteRows(roaring64.BitmapOf(1))

	for _, f.bucket.refused = range []string{"_iceberg/deletes/", ".metadata.json"} {
		if r, err := Load(t.Context(), f.table, root, 0, nil); !errors.Is(err, objstore.ErrPermission) ||
			len(f.keys("_iceberg/metadata/v")) != 1 {
			t.Errorf("without %s: %s, %v", f.bucket.refused, r.Location, err)
		}
	}
}

func TestExportsOfAnotherTableAreIgnored(t *testing.T) {
	t.Parallel()
	for name, change := range map[string]func(f *fixture) (root string){
		"moved": func(*fixture) string { return "s3://other" },
		"created again": func(f *fixture) string {
			f.remove("_delta_log/")
			f.create()
			f.add(3)
			f.add(3)
			return root
		},
		"restored from an older copy": func(f *fixture) string {
			f.remove("_delta_log/00000000000000000002")
			f.table, _ = delta.Open(f.Context(), f.bucket, "silver/t")
			return root
		},
		"damaged": func(f *fixture) string {
			f.must(f.bucket.Put(f.Context(), f.keys("_iceberg/metadata/v")[0], []byte("{")))
			return root
		},
	} {
		f := newFixture(t)
		f.add(10)
		f.deleteRows(roaring64.BitmapOf(1))
		old := f.load(root, 0)
		m := f.load(change(f), time.Hour)
		if m.SnapshotID == old.SnapshotID || len(m.Snapshots) != 1 || m.current().version() != f.table.Cached().Version {
			t.Errorf("%s: %+v", name, m.Snapshots)
		}
		if got := f.keys("_iceberg/deletes/"); name == "moved" && len(got) != 2 {
			t.Errorf("the delete file with the old URL is used again: %q", got)
		}
	}
}

func TestNoNameComesAgain(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.load(root, 0)
	before := f.keys("_iceberg/metadata/v")
	f.add(1)
	f.remove("_iceberg/") // as an erasure does after its commit
	f.load(root, 0)
	if slices.Equal(f.keys("_iceberg/metadata/v"), before) {
		t.Errorf("%s has another content", before)
	}
}

func TestNodesAtOnce(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.add(10)
	f.deleteRows(roaring64.BitmapOf(1))
	var nodes sync.WaitGroup

	var got [8]Result
	for i := range got {
		nodes.Go(func() {
			own, err := delta.Open(t.Context(), f.bucket, "silver/t")
			if err == nil {
				got[i], err = Load(t.Context(), own, root, 0, nil)
			}
			if err != nil {
				t.Error(err)
			}
		})
	}

	nodes.Wait()
	for _, r := range got {
		if r.Location != root+"/silver/t/_iceberg/metadata/v3.metadata.json" || !bytes.Equal(r.Metadata, got[0].Metadata) {
			t.Errorf("%s differs from %s", r.Location, got[0].Location)
		}
	}
}

func TestFieldsKeepTheirIDs(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	list := column("l", schema.ArrayOf(schema.StructOf(idColumn)))
	f.setColumns(idColumn, list)
	first := f.load(root, 0)
	f.setColumns(column("new", schema.Of(schema.Short)), column("nothing", schema.Of(schema.Void)), list, idColumn)
	m := f.load(root, 0)
	const want = `[{"field-id":5,"names":["new"]},{"field-id":2,"names":["l"],"fields":[{"field-id":3,"names":["element"],"fields":` +
		`[{"field-id":4,"names":["id"]}]}]},{"field-id":1,"names":["id"]}]`
	if m.Properties[nameMappingKey] != want || m.LastColumnID != 5 || m.SchemaID == first.SchemaID || len(m.Snapshots) != 2 {
		t.Errorf("%+v", m)
	}
}

func TestColumnNamedLikeAMemberIsRenamed(t *testing.T) {
	t.Parallel()
	long := schema.Of(schema.Long)
	columns := []schema.Field{column("a", schema.StructOf(column("b", long))), column("a.b", long), column("a.b_", long), column("a.c", long)}
	fields, names, err := (&translator{mapping: columnar.MapNone}).fields(columns, nil)
	if err != nil {
		t.Fatal(err)
	}

	renameAmbiguous(fields, columns)
	for i, want := range []string{"a", "a.b__", "a.b_", "a.c"} {
		if fields[i].Name != want || names[i].Names[0] != columns[i].Name {
			t.Errorf("%s is called %s, and %v in the files", columns[i].Name, fields[i].Name, names[i].Names)
		}
	}
}

func TestInexpressible(t *testing.T) {
	t.Parallel()
	with := func(f schema.Field, key, value string) schema.Field {
		f.Metadata = map[string]json.RawMessage{key: []byte(value)}
		return f
	}

	for want, c := range map[string]struct {
		field   schema.Field
		mapping columnar.Mapping
	}{
		"no type variant": {field: column("v", schema.ArrayOf(schema.Of(schema.Variant)))},
		"older files have it as integer": {field: with(column("d", schema.Of(schema.Double)), "delta.typeChanges",
			`[{"fromType":"integer","toType":"double"}]`)},
		"no field ids for the elements of lists": {with(column("l", schema.ArrayOf(idColumn.Type)), columnar.KeyColumnID, "1"), columnar.MapName},
	} {
		_, _, err := (&translator{mapping: c.mapping}).fields([]schema.Field{c.field}, nil)
		if !errors.Is(err, ErrInexpressible) || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), `"`+c.field.Name+`"`) {
			t.Errorf("%s: %v", want, err)
		}
	}
}

func TestVacuumKeepsWhatTheNewestExportNeeds(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.add(10)
	f.load(root, 0)
	f.setColumns(column("other", idColumn.Type)) // the first snapshot is dropped
	f.deleteRows(roaring64.BitmapOf(1))
	m := f.load(root, 0)
	f.must(f.bucket.Put(t.Context(), "silver/t/_iceberg/deletes/gone-0.parquet", nil))

	sweep := func(after time.Duration) []string {
		o := vacuum.Options{Now: func() time.Time { return time.Now().Add(after) }}
		plan, err := vacuum.Make(t.Context(), f.table.Cached(), o)
		f.must(err)
		_, err = vacuum.Execute(t.Context(), f.table, plan, o)
		f.must(err)
		return f.keys("_iceberg/")
	}
	if young := sweep(0); len(young) != 9 {
		t.Errorf("young files were deleted; left are %q", young)
	}

	left, snap := sweep(30*24*time.Hour), fmt.Sprint("silver/t/_iceberg/metadata/snap-", m.SnapshotID)
	if len(left) != 5 || strings.Contains(left[0], "gone") ||
		!slices.Equal(left[1:], []string{snap + "-data.3.avro", snap + "-deletes.3.avro", snap + "-list.3.avro",
			"silver/t/_iceberg/metadata/v4.metadata.json"}) {
		t.Errorf("left are %q", left)
	}
}

// BenchmarkExport exports 10^7 rows in ten files, of which 5 % are deleted. With -cpu 1 the time is that of the CPU.
func BenchmarkExport(b *testing.B) {
	f := newFixture(b)
	deleted := roaring64.New()
	random := rand.New(rand.NewPCG(1, 2))
	for range 10 {
		f.add(1e6)
	}

	for deleted.GetCardinality() < 5e4 {
		deleted.Add(random.Uint64N(1e6))
	}
	f.deleteRows(deleted)
	for b.Loop() {
		f.remove("_iceberg/")
		f.load(root+"/a/prefix/of/the/usual/length", 0)
	}
}
