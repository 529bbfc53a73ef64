package rowcache

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"math"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/columnar/schematest"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/sys/resource"
	"sluice.io/sluice/internal/testkit/expect"
)

const diskBytes = 100 << 20

// node is a Cache on a disk of diskBytes, in simulated time.
type node struct {
	*Cache
	t   *testing.T
	log bytes.Buffer
	// otherBytes are taken by other files, and indexBytes is the size of the key indexes.
	otherBytes, indexBytes atomic.Int64
}

func newNode(t *testing.T, change func(*Options)) *node {
	n := &node{t: t}
	options := Options{Dir: t.TempDir(), Limit: math.MaxInt64, Memory: 64 << 20, IndexBytes: n.indexBytes.Load}
	options.Disk = func() resource.DiskUsage {
		return resource.DiskUsage{Bytes: diskBytes, FreeBytes: uint64(n.freeBytes())}
	}
	if change != nil {
		change(&options)
	}

	n.Cache = New(options)
	go n.Run(t.Context())
	return n
}

func (n *node) freeBytes() int64 { return diskBytes - n.otherBytes.Load() - n.Stats().Bytes }

// stallingLake can leave reads of parts of data files unanswered. Its Bucket can fail any request.
type stallingLake struct {
	*storetest.Bucket
	isStalled atomic.Bool
}

func (l *stallingLake) ReadRange(ctx context.Context, key string, offset, length int64) ([]byte, error) {
	if l.isStalled.Load() && offset > 0 {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	return l.Bucket.ReadRange(ctx, key, offset, length)
}

// testTable is a Delta table with its copies.
type testTable struct {
	*Table
	t    *testing.T
	lake *stallingLake
	snap *delta.Snapshot
}

func (n *node) newTable(o delta.CreateOptions) *testTable {
	tab := &testTable{t: n.t, lake: &stallingLake{Bucket: storetest.Wrap(mem.New("lake"))}}
	tab.Table = n.NewTable(n.t.Context(), slog.New(slog.NewTextHandler(&n.log, nil)))
	n.t.Cleanup(tab.Close)
	tab.snap = expect.Must(delta.Create(n.t.Context(), tab.lake, "t", o)).Cached()
	return tab
}

var notes = schema.Schema{Fields: []schema.Field{
	{Name: "id", Type: schema.Of(schema.Long), Nullable: true},
	{Name: "note", Type: schema.Of(schema.String), Nullable: true},
}}

// notesTable returns a table with the files 0, 1 and so on, which have about 200 bytes for each row.
func (n *node) notesTable(sizes ...int) *testTable {
	tab := n.newTable(delta.CreateOptions{Schema: notes})
	for i, size := range sizes {
		tab.addNotes(fmt.Sprint(i), size)
	}
	return tab
}

func (tab *testTable) addNotes(name string, size int) {
	random := rand.NewChaCha8([32]byte{name[0]})
	note := make([]byte, 100)
	tab.addFile(name, size, func(column, row int) connectors.Value {
		if column == 0 {
			return connectors.Int(schema.Long, int64(row))
		}
		_, _ = random.Read(note) // It never fails.
		return connectors.Text(fmt.Sprintf("%x", note))
	})
}

func (tab *testTable) addFile(name string, size int, value func(column, row int) connectors.Value) {
	builder := columnar.NewBuilder(tab.snap.Schema())
	for row := range size {
		for column := range tab.snap.Schema().Fields {
			expect.NoError(tab.t, builder.Append(column, value(column, row)))
		}
	}

	options := expect.Must(rows.FileOptions(tab.snap, tab.snap.Schema()))
	data := parquetOf(tab.t, tab.snap.Schema(), options, builder.NewRecord())
	expect.NoError(tab.t, tab.lake.Put(tab.t.Context(), "t/"+name, data))
	tab.commit(func(c *delta.Commit) {
		c.Append(delta.Add{Path: name, Size: int64(len(data)), DataChange: true, Stats: fmt.Sprintf(`{"numRecords":%d}`, size)})
	})
}

// parquetOf returns a file with two row groups.
func parquetOf(t *testing.T, s schema.Schema, o columnar.WriterOptions, rec arrow.Record) []byte {
	var data bytes.Buffer
	o.RowGroupRows = rec.NumRows()/2 + 1
	w := expect.Must(columnar.NewWriter(&data, s, o))
	expect.NoError(t, w.Write(rec))
	expect.Must(w.Close())
	return data.Bytes()
}

func (tab *testTable) commit(change func(*delta.Commit)) {
	commit := tab.snap.Table().NewCommit(tab.snap)
	change(commit)
	outcome := commit.Do(tab.t.Context())
	expect.NoError(tab.t, outcome.Err)
	tab.snap = outcome.Snapshot
}

func (tab *testTable) file(name string) *delta.Add {
	add, ok := tab.snap.File(name)
	expect.Equal(tab.t, ok, true, name)
	return add
}

func (tab *testTable) allColumns() columnar.ReadOptions {
	columns := tab.snap.Schema()
	return columnar.ReadOptions{Target: &columns, Mapping: expect.Must(rows.MappingOf(tab.snap.Metadata))}
}

// read reads rows as a merge does, and reports whether a copy had them. In that case, they must be those of the data file.
func (tab *testTable) read(ctx context.Context, name string, o columnar.ReadOptions, at ...int64) bool {
	tab.t.Helper()
	query := expect.Must(NewQuery(ctx, o))
	file := expect.Must(rows.OpenFile(ctx, tab.snap.Table(), tab.file(name)))
	got := tab.Read(tab.file(name), query, at)
	if got == nil {
		tab.NoteRead(tab.snap, tab.file(name), LayoutOf(file.Meta()), query, at)
		synctest.Wait()
		return false
	}

	want := expect.Must(file.ReadRowsAt(ctx, o, at))
	expect.Equal(tab.t, got.Schema().String(), want.Schema().String())
	columns := expect.Must(schematest.FromArrowSchema(want.Schema()))
	expect.Equal(tab.t, linesOf(got, columns), linesOf(want, columns))

	// A change data feed writes such records as they are.
	var plain columnar.WriterOptions
	expect.Equal(tab.t, bytes.Equal(parquetOf(tab.t, columns, plain, got), parquetOf(tab.t, columns, plain, want)), true)
	return true
}

func linesOf(rec arrow.Record, columns schema.Schema) string {
	var lines strings.Builder
	for row := range int(rec.NumRows()) {
		lines.Write(expect.Must(columnar.AppendCanonicalJSON(nil, rec, columns, row)))
	}
	return lines.String()
}

// isCopied reads the first row of a file, and reports whether a copy had it.
func (tab *testTable) isCopied(name string) bool {
	tab.t.Helper()
	return tab.read(ForSamples(tab.t.Context()), name, tab.allColumns(), 0)
}

// warm reads the first row of a file as often as a copy needs, and reports whether it has one then.
func (tab *testTable) warm(name string) bool {
	tab.t.Helper()
	for range 12 {
		if tab.read(tab.t.Context(), name, tab.allColumns(), 0) {
			return true
		}
	}
	return false
}
