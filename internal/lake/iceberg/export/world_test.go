package export

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/columnar/derivedid"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/dv"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/iceberg/catalog"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/expect"
)

const chosenLocation = "s3://warehouse/t"

// setup is a kind of table, entry and storage.
type setup struct {
	inLake, appended bool
	version          int
	denied           storetest.Op
}

// world has a partitioned table with real files, its catalog, and a platform that maintains the entry.
type world struct {
	*fixture
	catalog.Iceberg
	setup
	p       *Publication
	to      Destination
	storage *storetest.Bucket
	entry   json.RawMessage

	location string
	// around handles a commit, unless it is nil.
	around  func(apply func()) error
	commits int
	uploads atomic.Int64 // of data files
	lastRow int64
	stored  map[string][]int64 // the rows of each Delta file, including deleted ones
	want    map[int64]bool
}

// inWorld runs a test in simulated time.
func inWorld(t *testing.T, s setup, test func(*world)) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		test(newWorld(f, f.bucket, s))
	})
}

func newWorld(f *fixture, lake objstore.Bucket, s setup) *world {
	w := &world{fixture: f, setup: s, location: chosenLocation, stored: map[string][]int64{}, want: map[int64]bool{}}
	w.table = expect.Must(delta.Create(f.Context(), lake, "silver/rows", delta.CreateOptions{
		Schema:           schema.Schema{Fields: []schema.Field{idColumn, column("p", schema.Of(schema.String))}},
		PartitionColumns: []string{"p"},
		Configuration:    derivedid.Enable(map[string]string{delta.PropEnableDVs: "true", lakeformat.PropAppend: fmt.Sprint(s.appended)}),
	}))

	yes := func() bool { return true }
	w.storage = storetest.Wrap(mem.New("warehouse")).Around(storetest.Any, w.serveAsS3)
	w.to = Destination{
		Catalog: w,
		Lake:    lake,
		Root:    root,
		Open:    func(ctx context.Context, path string) (*delta.Table, error) { return delta.Open(ctx, lake, path) },
		Leads:   yes,
	}

	w.restart()
	return w
}

func (w *world) serveAsS3(_ context.Context, r storetest.Request, do func() error) error {
	if r.Is(w.denied | storetest.PutIfAbsent) {
		return objstore.ErrPermission
	}
	if r.Is(storetest.Create) && strings.Contains(r.Key, "-part") {
		w.uploads.Add(1)
	}

	err := do()
	if errors.Is(err, objstore.ErrNotFound) && w.denied&storetest.List != 0 {
		return objstore.ErrPermission
	}
	return err
}

func (w *world) restart() {
	w.p = &Publication{Path: w.table.Path(), Name: catalog.Identifier{Name: "t"}, Copies: !w.inLake, FormatVersion: w.version}
}

func (w *world) MayVend(context.Context, catalog.Identifier) (bool, error) { return false, nil }

func (w *world) Storage(context.Context, catalog.Identifier, string) (objstore.Bucket, error) {
	return w.storage, nil
}

func (w *world) Load(context.Context, catalog.Identifier) (*catalog.Entry, error) {
	if w.entry == nil {
		return nil, nil
	}
	return &catalog.Entry{Metadata: w.entry}, nil
}

func (w *world) Create(ctx context.Context, t catalog.NewTable) (*catalog.Entry, error) {
	w.entry = fmt.Appendf(nil, `{"format-version":%d,"table-uuid":"u","location":%q,"schemas":[%s],"last-column-id":%d,"properties":%s,
		"partition-specs":[{"spec-id":0,"fields":[]}],"sort-orders":[{"order-id":0,"fields":[]}]}`,
		cmp.Or(t.FormatVersion, 2), cmp.Or(t.Location, w.location), t.Schema, t.LastColumnID, jsonText(t.Properties))
	return w.Load(ctx, t.Name)
}

func (w *world) Commit(_ context.Context, c catalog.Change) error {
	w.commits++
	if !w.inLake && strings.Count(jsonText(c.Updates), "add-snapshot") > 1 {
		return errors.New("a commit has several snapshots")
	}
	if current := w.metadata().current(); current != nil && c.Requirements[1]["snapshot-id"] != current.ID {
		return errors.New("the branch has changed")
	}

	apply := func() { w.edit(c.Updates...) }
	if w.around != nil {
		return w.around(apply)
	}
	apply()
	return nil
}

func (w *world) edit(updates ...object) {
	w.entry = expect.Must(catalog.ApplyUpdates(w.entry, updates))
}

func (w *world) metadata() (m *remote) {
	w.must(json.Unmarshal(w.entry, &m))
	return m
}

func (w *world) try() error {
	Publish(w.Context(), w.to, []*Publication{w.p})
	return w.p.Err
}

// publish publishes the table, and checks its rows.
func (w *world) publish() scan {
	w.Helper()
	for errors.Is(w.try(), ErrCopying) {
		w.must(w.p.Backlog.Run(w.Context()))
	}
	w.must(w.p.Err)
	return w.check()
}

func (w *world) check() scan {
	w.Helper()
	s := w.reader().scan(w.metadata().current().ManifestList)
	expect.Equal(w.TB, s.rows, slices.Sorted(maps.Keys(w.want)))
	return s
}

// settle lets time pass until the publisher has nothing left to do.
func (w *world) settle() scan {
	w.publish()
	for i := 0; !w.p.TidyAt.IsZero(); i++ {
		if i == 100 {
			w.Fatal("the entry never comes to rest")
		}
		time.Sleep(time.Until(w.p.TidyAt))
		w.must(w.try())
	}
	return w.check()
}

// reader returns a reader that has access only to the storage in which the entry's files should be.
func (w *world) reader() reader {
	bucket, prefix := w.storage.Bucket, chosenLocation
	if w.inLake {
		bucket, prefix = w.bucket, root
	}

	return reader{w.TB, func(url string) []byte {
		content, err := bucket.Get(w.Context(), strings.TrimPrefix(url, prefix+"/"))
		w.must(err)
		return content
	}}
}

var onlyID = schema.Schema{Fields: []schema.Field{idColumn}}

func recordOf(ids []int64) arrow.Record {
	b := columnar.NewBuilder(onlyID)
	for _, id := range ids {
		b.AppendInt(0, id)
	}
	return b.NewRecord()
}

func (w *world) write(ids []int64, partition delta.Partition) delta.Add {
	records := func(yield func(arrow.Record, error) bool) { yield(recordOf(ids), nil) }
	name := fmt.Sprintf("part%d.parquet", len(w.stored))
	f := expect.Must(rows.WriteFile(w.Context(), w.table.Cached(), name, onlyID, records, rows.WriteOptions{Partition: partition}))
	w.stored[f.Path] = ids
	return f
}

// insert commits some files of unequal sizes, in two partitions.
func (w *world) insert(files int) *world {
	w.commit(func(c *delta.Commit) {
		for i := range files {
			var ids []int64
			for range 5 + i%3 {
				w.lastRow++
				w.want[w.lastRow] = true
				ids = append(ids, w.lastRow)
			}
			c.Append(w.write(ids, delta.NewPartition(delta.PartitionValue{Name: "p", Value: fmt.Sprint(i % 2)})))
		}
	})
	return w
}

// deleteEvery deletes the multiples of a number with deletion vectors, except the first row of each file.
func (w *world) deleteEvery(n int64) *world {
	w.commit(func(c *delta.Commit) {
		c.Info(delta.CommitInfo{Operation: "DELETE"})
		for f := range c.Base().Files() {
			vector, before := roaring64.New(), len(w.want)
			for i, id := range w.stored[f.Path] {
				if !w.want[id] || (i > 0 && id%n == 0) {
					delete(w.want, id)
					vector.AddInt(i)
				}
			}

			if len(w.want) < before {
				d, _, err := dv.Write(w.Context(), w.table.Bucket(), w.table.Path(), []*roaring64.Bitmap{vector})
				w.must(err)
				c.SetDV(f, d[0])
			}
		}
	})
	return w
}

// compact rewrites the files of a partition in the Delta table, without the deleted rows.
func (w *world) compact(value string) *world {
	partition := delta.NewPartition(delta.PartitionValue{Name: "p", Value: value})
	w.commit(func(c *delta.Commit) {
		var ids []int64
		for f := range c.Base().Files() {
			if f.PartitionValues.Equal(partition) {
				ids = append(ids, w.stored[f.Path]...)
				c.Remove(f)
			}
		}

		c.Append(w.write(slices.DeleteFunc(ids, func(id int64) bool { return !w.want[id] }), partition))
		c.Rearrange()
	})
	return w
}

// erase removes the deleted rows from the table's files. A keyed table gets a fence as silver does, and an appended one none, like bronze.
func (w *world) erase() (first int64) {
	w.compact("0").compact("1")
	if !w.appended {
		m := w.table.Cached().Metadata.Clone()
		m.Configuration[delta.PropHistoryDropped] = fmt.Sprint(w.table.Cached().Version)
		w.commit(func(c *delta.Commit) { c.SetMetadata(m) })
	}
	return w.table.Cached().Version
}

func (w *world) put(key string, content []byte) (url string) {
	w.must(w.storage.Bucket.Put(w.Context(), key, content))
	return chosenLocation + "/" + key
}

func (w *world) lose(url string) {
	w.must(w.storage.Bucket.Delete(w.Context(), strings.TrimPrefix(url, chosenLocation+"/")))
}

func (w *world) objects() (urls []string) {
	for info, err := range w.storage.Bucket.List(w.Context(), "", "") {
		w.must(err)
		if info.Size > 0 {
			urls = append(urls, chosenLocation+"/"+info.Key)
		}
	}
	return urls
}

// platformRewrites commits a snapshot of another writer, which rewrites all data files except the first one without deleted rows.
func (w *world) platformRewrites(op operation) {
	m, id := w.metadata(), newSnapshotID()
	before := w.reader().scan(m.current().ManifestList)
	manifest := newContainer(record("e", required(0, "status", "int"), required(2, "data_file", record("f", required(134, "content", "int"),
		required(103, "record_count", "long"), required(104, "file_size_in_bytes", "long"), required(100, "file_path", "string")))),
		map[string]string{})
	add := func(s status, url string, records int) {
		e := manifest.next()
		e.long(int64(s), 0, int64(records), int64(len(w.reader().get(url))))
		e.text(url)
	}

	var ids []int64
	hasKept := len(before.byFile) == 1
	for _, f := range before.entries {
		url := f["file_path"].(string)
		if live := before.byFile[url]; !hasKept && f["record_count"] == int64(len(live)) {
			hasKept = true
			add(existing, url, len(live))
		} else {
			ids = append(ids, live...)
			add(deleted, url, 0)
		}
	}

	var content bytes.Buffer
	writer := expect.Must(columnar.NewWriter(&content, onlyID, columnar.WriterOptions{NoPacking: true}))
	w.must(writer.Write(recordOf(ids)))
	expect.Must(writer.Close())
	add(added, w.put(fmt.Sprintf("data/%d.parquet", id), content.Bytes()), len(ids))

	list := newContainer(record("m", required(500, "manifest_path", "string"), required(501, "manifest_length", "long")), map[string]string{})
	e := list.next()
	e.text(w.put(fmt.Sprintf("metadata/%d-m0.avro", id), manifest.bytes()))
	e.long(int64(len(manifest.bytes())))

	w.edit(object{
		"action": "add-snapshot",
		"snapshot": snapshot{
			ID:           id,
			ParentID:     m.SnapshotID,
			Sequence:     m.LastSequence + 1,
			TimestampMs:  time.Now().UnixMilli(),
			SchemaID:     m.SchemaID,
			ManifestList: w.put(fmt.Sprintf("metadata/snap-%d.avro", id), list.bytes()),
			Summary:      map[string]string{"operation": string(op)},
		},
	}, object{"action": "set-snapshot-ref", "snapshot-id": id})
}

// platformExpires keeps only the current snapshot. Like Iceberg's incremental cleanup, it deletes what the others have marked as deleted.
func (w *world) platformExpires() {
	m := w.metadata()
	for _, s := range m.Snapshots {
		if s.ID != m.SnapshotID {
			w.edit(object{"action": "remove-snapshots", "snapshot-ids": []int64{s.ID}})
			for _, url := range w.reader().plan(s.ManifestList).removed {
				w.lose(url)
			}
		}
	}

	w.platformRemovesOrphans()
}

func (w *world) orphans() []string {
	used := fileSet{}
	for _, s := range w.metadata().Snapshots {
		maps.Copy(used, w.reader().plan(s.ManifestList).used)
	}
	return slices.DeleteFunc(w.objects(), func(url string) bool { return used[url] })
}

func (w *world) platformRemovesOrphans() {
	for _, url := range w.orphans() {
		w.lose(url)
	}
}

// erasedInStorage counts the deleted rows in all data files of the catalog's storage.
func (w *world) erasedInStorage() (n int) {
	for _, url := range w.objects() {
		if strings.HasSuffix(url, ".parquet") && !strings.Contains(url, "-deletes") && !strings.Contains(url, "-shared") {
			n += len(slices.DeleteFunc(readColumn[int64](w.reader().get(url), 0), func(id int64) bool { return w.want[id] }))
		}
	}
	return n
}
