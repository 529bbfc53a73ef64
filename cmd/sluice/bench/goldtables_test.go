package bench

import (
	"cmp"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"github.com/apache/arrow/go/v17/arrow"
	"github.com/apache/arrow/go/v17/arrow/decimal128"

	"sluice.io/sluice/connectors/config/props"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/dv"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/stores"
	"sluice.io/sluice/internal/lakeformat"
)

// sourceTable is a source of gold tables. It has silver's properties and encodings, but the benchmark writes it directly, which takes a
// fraction of a sink's CPU time. Its first files have the rows in the order of their IDs.
type sourceTable struct {
	name     string
	size     int // the number of rows at first
	appended bool
	fields   []schema.Field // after the column id
	fill     func(to *columnar.Builder, id int, random *rand.Rand)

	b       *testing.B
	table   *delta.Table
	updated map[int]bool
}

const sourceFiles = 10

func field(name string, kind schema.Kind) schema.Field {
	return schema.Field{Name: name, Type: schema.Of(kind), Nullable: true}
}

// timeOf spreads the IDs of a table over a year.
func timeOf(id, size int) int64 {
	const start, year = 1_767_225_600_000_000, 365 * 24 * time.Hour
	return start + int64(id)*(year.Microseconds()/int64(size))
}

// ordersTable returns orders of a tenth as many customers. If they are shuffled, their times are unrelated to their IDs and files.
// The times have no zone, since DuckDB takes several times as long to find the day of one that has.
func ordersTable(size int, shuffled bool) *sourceTable {
	categories := []string{"books", "garden", "electronics", "toys", "clothing", "groceries", "sports", "furniture", "music", "stationery"}
	t := &sourceTable{name: "orders", size: size}
	if shuffled {
		t.name = "shuffled"
	}

	t.fields = []schema.Field{field("customer", schema.Long), field("category", schema.String),
		{Name: "total", Type: schema.DecimalOf(12, 2), Nullable: true}, field("placed", schema.TimestampNTZ), field("note", schema.String)}
	t.fill = func(to *columnar.Builder, id int, random *rand.Rand) {
		if shuffled {
			id = random.IntN(size)
		}
		to.AppendInt(1, int64(random.IntN(size/10)))
		to.AppendString(2, categories[random.IntN(len(categories))])
		to.AppendDecimal(3, decimal128.FromI64(random.Int64N(100_000)))
		to.AppendInt(4, timeOf(id, size)+1000*random.Int64N(60_000))
		to.AppendString(5, "reference "+strconv.Itoa(random.IntN(1e9)))
	}
	return t
}

func customersTable(size int) *sourceTable {
	countries := []string{"PT", "DE", "US", "FR", "BR", "IN", "JP", "NG", "PL", "MX"}
	t := &sourceTable{name: "customers", size: size, fields: []schema.Field{field("country", schema.String)}}
	t.fill = func(to *columnar.Builder, _ int, random *rand.Rand) {
		to.AppendString(1, countries[random.IntN(len(countries))])
	}
	return t
}

func eventsTable(size int) *sourceTable {
	t := &sourceTable{name: "events", size: size, appended: true}
	t.fields = []schema.Field{field("page", schema.Long), field("_cdc_timestamp", schema.Timestamp)}
	t.fill = func(to *columnar.Builder, id int, random *rand.Rand) {
		to.AppendInt(1, random.Int64N(5000))
		to.AppendInt(2, timeOf(id, size)/1000*1000)
	}
	return t
}

func (t *sourceTable) path() string { return "silver/" + t.name }

func openLake(b *testing.B, url string) objstore.Bucket {
	lake, err := stores.Open(b.Context(), url)
	check(b, err)
	b.Cleanup(func() { check(b, lake.Close()) })
	return lake
}

// kept returns the directory of a lake with the table's first version, which it writes unless an earlier run has done so.
func (t *sourceTable) kept(b *testing.B) string {
	t.b = b
	dir := filepath.Join(cmp.Or(os.Getenv("SLUICE_BENCH_DATA"), b.TempDir()), fmt.Sprint(t.name, "-", t.size))
	if _, err := os.Stat(dir); err == nil {
		return dir
	}

	options := delta.CreateOptions{
		Schema: schema.Schema{Fields: slices.Concat([]schema.Field{field("id", schema.Long)}, t.fields)},
		Configuration: map[string]string{
			delta.PropEnableDVs:        "true",
			delta.PropCompressionCodec: props.DefaultCodec,
			delta.PropParquetVersion:   props.DefaultFormat,
			lakeformat.PropKeys:        `["id"]`,
		},
	}
	if t.appended {
		options.Configuration[lakeformat.PropKeys] = "[]"
		options.Configuration[lakeformat.PropAppend] = "true"
	}

	unfinished := dir + ".new"
	check(b, os.RemoveAll(unfinished))
	check(b, os.MkdirAll(unfinished, 0o750))

	var err error
	t.table, err = delta.Create(b.Context(), openLake(b, "file://"+unfinished), t.path(), options)
	check(b, err)

	commit, fileRows := t.table.NewCommit(t.newest()), t.size/sourceFiles
	for file := range sourceFiles {
		commit.Append(t.write(firstFile(file), fileRows, func(i int) int { return file*fileRows + i }))
	}
	check(b, commit.Do(b.Context()).Err)
	check(b, os.Rename(unfinished, dir))
	return dir
}

func firstFile(number int) string { return fmt.Sprintf("first-%d.parquet", number) }

// copyTo puts the table's first version into a lake. Later changes go to that copy.
func (t *sourceTable) copyTo(b *testing.B, lake objstore.Bucket) {
	dir := t.kept(b)
	for object, err := range openLake(b, "file://"+dir).List(b.Context(), t.path()+"/", "") {
		check(b, err)
		upload(b, filepath.Join(dir, object.Key), lake, object.Key)
	}

	var err error
	t.table, err = delta.Open(b.Context(), lake, t.path())
	check(b, err)
	t.updated = map[int]bool{}
}

func upload(b *testing.B, path string, lake objstore.Bucket, key string) {
	from, err := os.Open(path)
	check(b, err)
	defer from.Close()

	to, err := lake.Create(b.Context(), key)
	check(b, err)
	_, err = io.Copy(to, from)
	check(b, err)
	check(b, to.Close())
}

func (t *sourceTable) newest() *delta.Snapshot {
	s, err := t.table.Snapshot(t.b.Context())
	check(t.b, err)
	return s
}

func (t *sourceTable) write(name string, count int, id func(i int) int) delta.Add {
	s := t.newest()
	random := rand.New(rand.NewPCG(uint64(s.Version), uint64(id(0))))
	add, err := rows.WriteFile(t.b.Context(), s, name, s.Schema(), func(yield func(arrow.Record, error) bool) {
		builder := columnar.NewBuilder(s.Schema())
		for i := range count {
			builder.AppendInt(0, int64(id(i)))
			t.fill(builder, id(i), random)
			if (builder.Len() == 50_000 || i == count-1) && !yield(builder.NewRecord(), nil) {
				return
			}
		}
	}, rows.WriteOptions{})

	check(t.b, err)
	return add
}

// change commits 100 rows. They replace some of the last span rows of the first files, or are new if span is 0.
func (t *sourceTable) change(span int) {
	const count = 100
	ctx, s := t.b.Context(), t.newest()
	random, fileRows := rand.New(rand.NewPCG(1, uint64(s.Version))), t.size/sourceFiles

	var ids []int
	positions := map[string][]uint64{}
	for len(ids) < count {
		if span == 0 {
			ids = append(ids, t.size+int(s.Version)*count+len(ids))
		} else if id := t.size - 1 - random.IntN(span); !t.updated[id] {
			t.updated[id] = true
			ids = append(ids, id)
			positions[firstFile(id/fileRows)] = append(positions[firstFile(id/fileRows)], uint64(id%fileRows))
		}
	}

	var files []*delta.Add
	var vectors []*roaring64.Bitmap
	for path, deleted := range positions {
		file, _ := s.File(path)
		before, err := rows.DeletedRows(ctx, t.table, file)
		check(t.b, err)
		files = append(files, file)
		vectors = append(vectors, roaring64.Or(cmp.Or(before, roaring64.New()), roaring64.BitmapOf(deleted...)))
	}

	commit := t.table.NewCommit(s)
	if len(files) > 0 {
		written, _, err := dv.Write(ctx, t.table.Bucket(), t.path(), vectors)
		check(t.b, err)
		for i, file := range files {
			commit.SetDV(file, written[i])
		}
	}

	commit.Append(t.write(fmt.Sprintf("change-%d.parquet", s.Version), count, func(i int) int { return ids[i] }))
	check(t.b, commit.Do(ctx).Err)
}
