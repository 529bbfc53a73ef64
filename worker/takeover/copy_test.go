package takeover

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/iceberg/export"
	"sluice.io/sluice/internal/lake/iceberg/foreign"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/file"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lakeformat/period"
	"sluice.io/sluice/internal/testkit/expect"
)

// fixture is an old table in a directory, and a lake. The table has the rows 0 to 2 in the region eu, and the rows 3 to 7 in the region
// us. Row n is at n times ten hours after 1970. Even rows have a note, and every third one a buyer.
type fixture struct {
	*testing.T
	dir   string
	table *delta.Table
	lake  *faultyLake
}

// faultyLake counts the files that are streamed to it, and may store something else in their place.
type faultyLake struct {
	objstore.Bucket
	streams atomic.Int64
	spoil   func([]byte) []byte
}

type upload struct {
	bytes.Buffer
	finish func([]byte) error
}

func (u *upload) Close() error { return u.finish(u.Bytes()) }

func (l *faultyLake) Create(ctx context.Context, key string) (io.WriteCloser, error) {
	l.streams.Add(1)
	return &upload{finish: func(data []byte) error { return l.Put(ctx, key, l.spoil(data)) }}, nil
}

func (f *fixture) must(err error) {
	f.Helper()
	if err != nil {
		f.Fatal(err)
	}
}

func column(name string, kind schema.Kind) schema.Field {
	return schema.Field{Name: name, Type: schema.Of(kind), Nullable: true}
}

// newFixture writes the table, whose fields have the IDs 1 to 6 in Iceberg.
func newFixture(t *testing.T, hasFieldIDs bool) *fixture {
	f := &fixture{T: t, dir: t.TempDir(), lake: &faultyLake{Bucket: mem.New("lake"), spoil: bytes.Clone}}
	buyer := schema.Field{Name: "buyer", Type: schema.StructOf(column("age", schema.Long)), Nullable: true}
	options := delta.CreateOptions{PartitionColumns: []string{"region"}}
	options.Schema.Fields = []schema.Field{
		column("id", schema.Long), column("at", schema.Timestamp), column("note", schema.String), buyer, column("region", schema.String),
	}
	if hasFieldIDs {
		options.Schema, _ = rows.MapColumns(options.Schema, 0, rows.OwnName)
		options.Configuration = map[string]string{delta.PropColumnMappingMode: "name", delta.PropMaxColumnID: "6"}
	}

	bucket, err := file.Open(f.dir)
	f.must(err)
	f.table, err = delta.Create(t.Context(), bucket, "old", options)
	f.must(err)
	f.write("eu", 0, 1, 2)
	f.write("us", 3, 4, 5, 6, 7)
	return f
}

func (f *fixture) write(region string, ids ...int64) {
	s := f.table.Cached()
	stored := schema.Schema{Fields: s.Schema().Fields[:4]}
	b := columnar.NewBuilder(stored)
	for _, id := range ids {
		note, buyer := connectors.NullValue(), connectors.NullValue()
		if id%2 == 0 {
			note = connectors.Text(fmt.Sprint("n", id))
		}
		if id%3 == 0 {
			buyer = connectors.Nested(schema.Struct, []connectors.Value{connectors.Int(schema.Long, id)})
		}

		b.AppendInt(0, id)
		b.AppendInt(1, id*10*time.Hour.Microseconds())
		f.must(b.Append(2, note))
		f.must(b.Append(3, buyer))
	}

	records := func(yield func(arrow.Record, error) bool) { yield(b.NewRecord(), nil) }
	options := rows.WriteOptions{Partition: delta.NewPartition(delta.PartitionValue{Name: "region", Value: region})}
	add, err := rows.WriteFile(f.Context(), s, region+".parquet", stored, records, options)
	f.must(err)

	c := f.table.NewCommit(s)
	c.Append(add)
	f.must(c.Do(f.Context()).Err)
}

// handover returns that of a sink with some settings, each of which is NAME=VALUE.
func (f *fixture) handover(settings ...string) *handover {
	props := map[string]string{
		"name":            "c",
		"connector.class": "LakehouseSink",
		"topics":          "t",
		"cdc.format":      "append",
		"silver.continue": f.dir + "/old",
	}

	for _, setting := range settings {
		name, value, _ := strings.Cut(setting, "=")
		props[name] = value
	}

	cfg, err := config.Parse(props, config.Defaults{LakeURL: "file:///lake"})
	f.must(err)
	return newHandover(Sink{Config: cfg}, []string{"t"}, f.lake, nil)
}

func (f *fixture) asDelta() *oldTable {
	old := &oldTable{path: "silver/t"}
	_, err := f.handover().readDelta(f.Context(), old)
	f.must(err)
	return old
}

// asIceberg describes the table in Iceberg, and gives it a past by replacing texts in its metadata.
func (f *fixture) asIceberg(replacements ...string) *oldTable {
	exported, err := export.Load(f.Context(), f.table, "file://"+f.dir, 0, nil)
	f.must(err)
	table, err := foreign.Parse([]byte(strings.NewReplacer(replacements...).Replace(string(exported.Metadata))), false)
	f.must(err)

	files, err := table.Files(f.Context(), f.handover().stores.get)
	f.must(err)
	return &oldTable{path: "silver/t", iceberg: table, columns: table.Columns, partitionBy: table.PartitionBy, files: files}
}

func (f *fixture) copy(old *oldTable) ([]*delta.Add, error) {
	c, err := f.handover().newCopier(f.Context())
	f.must(err)
	f.must(c.checkFiles(f.Context(), []*oldTable{old}))
	return c.copyAll(f.Context(), old, func() {})
}

// valuesOf returns the sorted values of a column that a reader of Delta finds in the copies, without the NULLs.
func (f *fixture) valuesOf(old *oldTable, adds []*delta.Add, name string) string {
	columns, lastID := rows.MapColumns(old.columns, 0, rows.OwnName)
	table, err := delta.Create(f.Context(), f.lake, old.path, delta.CreateOptions{
		Schema:           columns,
		PartitionColumns: period.Columns(old.partitionBy),
		Configuration:    map[string]string{delta.PropColumnMappingMode: "name", delta.PropMaxColumnID: strconv.Itoa(lastID)},
		Files:            adds,
	})
	f.must(err)

	var values []string
	typ := columns.Fields[columns.Index(name)].Type
	for b, err := range rows.Scan(f.Context(), table.Cached(), rows.Options{Columns: []string{name}}) {
		f.must(err)
		for row := range int(b.Record.NumRows()) {
			if v := columnar.ValueAt(b.Record.Column(0), typ, row); v.State == connectors.Present {
				values = append(values, strings.ReplaceAll(string(columnar.AppendTypedJSON(nil, v, typ)), `"`, ""))
			}
		}
	}

	slices.Sort(values)
	return strings.Join(values, " ")
}

// wantRefusal checks that an error is a refusal with a text, or nil if the text is empty.
func wantRefusal(t *testing.T, err error, text string) {
	t.Helper()
	if (text == "" && err != nil) || (text != "" && (!isRefusal(err) || !strings.Contains(err.Error(), text))) {
		t.Errorf("the error is %v, want %q", err, text)
	}
}

// withSpec returns the replacements that give the table a newer partition spec.
func withSpec(fields string) []string {
	return []string{
		`"default-spec-id":0,"partition-specs":[`,
		`"default-spec-id":1,"partition-specs":[{"spec-id":1,"fields":[` + fields + `]},`,
	}
}

func TestFilesWithAPast(t *testing.T) {
	const notes, regions = "n0 n2 n4 n6", "eu eu eu us us us us us"
	for name, c := range map[string]struct {
		past           []string
		rewrites       int64
		column, values string
		difference     string
	}{
		"none":                                {nil, 0, "note", notes, ""},
		"a renamed column":                    {[]string{`"name":"note"`, `"name":"user-id"`}, 2, "user-id", notes, "rewrites 2"},
		"swapped names":                       {[]string{`"name":"note"`, `"name":"id"`, `"name":"id"`, `"name":"note"`}, 2, "id", notes, ""},
		"a renamed member":                    {[]string{`"name":"age"`, `"name":"years"`}, 2, "buyer", "{years:0} {years:3} {years:6}", ""},
		"a column that was dropped and added": {[]string{`"id":3,`, `"id":9,`}, 2, "note", "", ""},
		"a time in a struct": {
			[]string{`"age","required":false,"type":"long"`, `"age","type":"time"`}, 2,
			"buyer", "{age:00:00:00.000003} {age:00:00:00.000006} {age:00:00:00}", "time in the column buyer.age becomes string",
		},
		"a partition that the files lack as a column": {withSpec(""), 2, "region", regions, ""},
		"a new partition": {
			withSpec(`{"source-id":2,"transform":"day"}`), 2,
			"at_day", "1970-01-01 1970-01-01 1970-01-01 1970-01-02 1970-01-02 1970-01-03 1970-01-03 1970-01-03", "",
		},
		"a new partition with NULLs": {withSpec(`{"source-id":5,"transform":"identity"}`), 2, "buyer.age", "0 3 6", ""},
		"a bucket": {
			withSpec(`{"source-id":1,"transform":"bucket[4]"},{"source-id":2,"transform":"void"},{"source-id":6,"transform":"identity"}`), 0,
			"region", regions, "bucket[4](id) is left out",
		},
	} {
		for _, hasFieldIDs := range []bool{true, false} {
			t.Run(fmt.Sprint(name, ", IDs: ", hasFieldIDs), func(t *testing.T) {
				f := newFixture(t, hasFieldIDs)
				old := f.asIceberg(c.past...)
				adds, err := f.copy(old)
				f.must(err)

				if got := f.valuesOf(old, adds, c.column); got != c.values {
					t.Errorf("the values are %q, want %q", got, c.values)
				}
				if text := (plan{tables: []*oldTable{old}}).describe(); old.rewrites.Load() != c.rewrites || !strings.Contains(text, c.difference) {
					t.Error(text)
				}
			})
		}
	}
}

func TestRewriteOfMorePartitionsThanFitInMemory(t *testing.T) {
	f := newFixture(t, true)
	ids := make([]int64, columnar.DefaultBatchRows+500) // The second batch returns to partitions whose files are finished.
	for i := range ids {
		ids[i] = int64(i % 2000)
	}
	f.write("asia", ids...)

	_, err := f.copy(f.asIceberg(withSpec(`{"source-id":2,"transform":"hour"}`)...)) // It checks the counts itself.
	f.must(err)
}

func TestCopyThatDiffersFromTheStatisticsIsRefused(t *testing.T) {
	ofDelta := func(edit func(*oldTable)) func(*fixture) *oldTable {
		return func(f *fixture) *oldTable {
			old := f.asDelta()
			edit(old)
			return old
		}
	}

	for want, read := range map[string]func(*fixture) *oldTable{
		"": ofDelta(func(old *oldTable) { old.files[1].Rows, old.files[1].Values = countsIn(&delta.Add{}, nil) }),
		"rows, but the old table's statistics say 9": ofDelta(func(old *oldTable) { old.files[1].Rows = 9 }),
		"0 values of other":                          ofDelta(func(old *oldTable) { old.columns.Fields[2].Name = "other" }),
		"0 values of buyer.other":                    ofDelta(func(old *oldTable) { old.columns.Fields[3].Type.Fields[0].Name = "other" }),
		"0 values of note":                           func(f *fixture) *oldTable { return f.asIceberg(`[\"note\"]`, `[\"lost\"]`) },
	} {
		f := newFixture(t, false)
		_, err := f.copy(read(f))
		wantRefusal(t, err, want)
	}
}

func TestFaultyCopyIsRefusedAndThenMadeAgain(t *testing.T) {
	for name, spoil := range map[string]func([]byte) []byte{
		"empty":  func([]byte) []byte { return nil },
		"zeros":  func(data []byte) []byte { return make([]byte, len(data)) },
		"a page": func(data []byte) []byte { return slices.Concat(data[:4], make([]byte, 40), data[44:]) },
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, false)
			f.lake.spoil = spoil
			_, err := f.copy(f.asDelta())
			wantRefusal(t, err, "cannot be read")

			f.lake.spoil = bytes.Clone
			_, err = f.copy(f.asDelta())
			f.must(err)
		})
	}
}

func TestInterruptedCopyKeepsWhatItHasCopied(t *testing.T) {
	f := newFixture(t, false)
	_, err := f.copy(f.asDelta())
	f.must(err)

	for id := range int64(2 * parallelFiles) {
		f.write(fmt.Sprint("r", id), id)
	}
	adds, err := f.copy(f.asDelta())
	f.must(err)
	if want := 2 + 2*parallelFiles; len(adds) != want || f.lake.streams.Load() != int64(want) {
		t.Errorf("%d files took %d copies", len(adds), f.lake.streams.Load())
	}
}

func TestOnlyTheUsualDataDirectoryMayBeDeleted(t *testing.T) {
	for file, want := range map[string]string{
		"s3a://b/db/t/data/day=1/f": "s3://b/db/t/data false",
		"s3://b/db/other/f":         "s3://b/db true",
		"s3://elsewhere/f":          "s3://b true",
	} {
		directory, isShared := dataDirectory(&foreign.Table{Location: "s3://b/db/t"}, []foreign.File{{URL: file}})
		if got := fmt.Sprint(directory, " ", isShared); got != want {
			t.Errorf("the directory of %s is %s, want %s", file, got, want)
		}
	}
}

func TestALargeFileIsStreamedInPieces(t *testing.T) {
	f := newFixture(t, false)
	content := bytes.Repeat([]byte("abc"), pieceSize/3+1)
	f.must(os.WriteFile(f.dir+"/large", content, 0o600))

	c, pieces := expect.Must(f.handover().newCopier(t.Context())), 0
	c.moved = func() { pieces++ }
	f.must(c.stream(t.Context(), &foreign.File{URL: f.dir + "/large", Size: int64(len(content))}, "copy"))
	expect.Equal(t, bytes.Equal(expect.Must(f.lake.Get(t.Context(), "copy")), content), true)
	expect.Equal(t, pieces, 2)
}

func TestACopyWithoutStatisticsGetsItsNumberOfRows(t *testing.T) {
	f := newFixture(t, false)
	old := f.asDelta()
	want := old.files[0].Rows
	old.files[0].Stats = "{}"
	old.files[0].Rows, old.files[0].Values = countsIn(&delta.Add{Stats: "{}"}, nil)

	add := expect.Must(f.copy(old))[0]
	got, _ := add.NumRecords()
	expect.Equal(t, got, want)
	expect.Equal(t, add.DataChange, true)
	expect.Equal(t, len(add.Tags), 1, "its encodings")
}

func TestADeltaColumnMayBeContinuedByItsPeriod(t *testing.T) {
	f := newFixture(t, false)
	table, h := f.tableWith(nil), f.handover("silver.partition.by=day(at)")
	old := &oldTable{name: "/old", path: "silver/t", delta: table, columns: table.Schema(), partitionBy: []string{"at_day"}}
	expect.Equal(t, h.checkSettings(old), nil)
	expect.Equal(t, len(expect.Must(old.generatedChecks(h.cfg))), 0, "the column is not generated")
}

func TestAnUnreadableOriginalIsNamedOnce(t *testing.T) {
	t.Parallel()

	for _, err := range []error{refusef("a.parquet: no access"), errors.New("no access")} {
		expect.Prints(t, unreadable("a.parquet", err), "a.parquet: no access")
	}
}

func TestAStoppedTaskBeginsNoFurtherFile(t *testing.T) {
	t.Parallel()

	ctx, stop := context.WithCancel(t.Context())
	stop()
	old := &oldTable{files: make([]foreign.File, 2)}
	expect.Equal(t, old.eachFile(ctx, func(context.Context, int) error { return errors.New("begun") }), context.Canceled)
}

func TestAColumnWithoutStatisticsIsNotCounted(t *testing.T) {
	t.Parallel()

	leaves := []foreign.Leaf{{Physical: []string{"a"}}, {Physical: []string{"b"}}}
	_, values := countsIn(&delta.Add{Stats: `{"numRecords":5,"nullCount":{"b":2}}`}, leaves)
	expect.Equal(t, values, []int64{foreign.Uncounted, 3})
}
