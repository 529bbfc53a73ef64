package storedrows

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/table/progress"
)

// oldRow is a row of an oldTable. One without an ID was imported. The ages are those of the column at and of the record, in days.
type oldRow struct {
	id, zip    string
	n          int64
	atAge, age int
}

// foreignID is that of a row which another program has inserted, without an operation.
const foreignID = "order 17"

// oldTable is an appended table whose files a test chooses. They are named a, b, c and so on, from the oldest.
type oldTable struct {
	copyRig
	bucket *storetest.Bucket
}

// The rows of two topics and three partitions. The record t-0-9 is the one that copyRig.source leaves to bronze.
var (
	firstFile    = []oldRow{{"t-0-0", "01", 1, 1, 1}, {"t-1-0", "x", 2, 20, 1}, {"t-0-1", "03", 3, 40, 40}}
	secondFile   = []oldRow{{"t-0-9", "04", 4, 1, 2}, {"u-0-5", "y", 5, 20, 2}, {"t-1-7", "06", 6, 1, 2}, {"t-1-2", "07", 7, 1, 2}}
	importedFile = []oldRow{{zip: "08", n: 8}, {zip: "09", n: 9}}
)

// daysAgo is the same for the whole test, and is not a whole millisecond.
func daysAgo(n int) time.Time { return startOfTests.Add(time.Duration(-n) * 24 * time.Hour) }

var startOfTests = time.Now().UTC().Truncate(time.Second).Add(7 * time.Microsecond)

func newOldTable(t *testing.T, had string, files ...[]oldRow) *oldTable {
	bucket := storetest.Wrap(mem.New("lake"))
	o := &oldTable{T: t, lake: bucket, had: sinkWith(t, had), bucket: bucket}

	fields := slices.Concat(storedColumns.Fields, []schema.Field{
		{Name: lakeformat.ColEventID, Type: schema.Of(schema.String), Nullable: true},
		{Name: lakeformat.ColOperation, Type: schema.Of(schema.String), Nullable: true},
		{Name: lakeformat.ColSequence, Type: schema.Of(schema.Binary), Nullable: true},
	})

	properties := rebuildlog.Properties{admin.PropTransformConfigs: admin.NewTransformConfigs(o.had.TransformConfig()).String()}
	properties.SetRetention(rebuildlog.RetentionOf(o.had))
	if slices.Contains(slices.Concat(files...), importedFile[0]) {
		properties[lakeformat.PropContinued] = lakeformat.Takeover{LastWriteMs: daysAgo(20).UnixMilli()}.Encode()
	}

	create := delta.CreateOptions{Schema: schema.Schema{Fields: fields}, Configuration: properties}
	o.old = expect.Must(delta.Create(t.Context(), bucket, "silver/t", create)).Cached()
	for i, file := range files {
		o.addFile(int64(i+1), file)
	}
	return o
}

func (o *oldTable) addFile(writtenMs int64, file []oldRow) {
	b := columnar.NewBuilder(o.old.Schema())
	for _, row := range file {
		b.AppendString(0, row.zip)
		b.AppendInt(1, row.n)
		b.AppendInt(2, daysAgo(row.atAge).UnixMicro())
		if row.id == "" {
			for column := 3; column < 7; column++ {
				b.AppendNull(column)
			}
			continue
		}

		b.AppendInt(3, daysAgo(row.age).UnixMicro())
		b.AppendString(4, row.id)
		if row.id == foreignID {
			b.AppendNull(5)
		} else {
			b.AppendString(5, "c")
		}
		b.AppendString(6, string(fold.Stamp{Part: 1 << fold.PartitionBits, Off: row.n}.Append(nil)))
	}

	records := func(yield func(arrow.Record, error) bool) { yield(b.NewRecord(), nil) }
	name := string(rune('a' + o.old.NumFiles()))
	add := expect.Must(rows.WriteFile(o.Context(), o.old, name, o.old.Schema(), records, rows.WriteOptions{}))
	add.ModificationTime = writtenMs
	o.commit(func(c *delta.Commit) { c.Append(add) })
}

func (o *oldTable) commit(change func(*delta.Commit)) {
	c := o.old.Table().NewCommit(o.old)
	change(c)
	o.must(c.Do(o.Context()).Err)
	o.old = o.old.Table().Cached()
}

func (o *oldTable) setProgress(feeds map[string]int64) {
	o.commit(func(c *delta.Commit) {
		merged := progress.New("c")
		c.Progress(merged.StateID(), -1, 1)
		merged.Put(c, feeds)
	})
}

func (o *oldTable) file(name string) *delta.Add {
	f, _ := o.old.File(name)
	return f
}

// spoil makes the file b "missing", "damaged" or "unreachable". Any other word leaves it as it is.
func (o *oldTable) spoil(how string) {
	const key = "silver/t/b"
	switch how {
	case "missing":
		o.must(o.lake.Delete(o.Context(), key))
	case "damaged":
		o.must(o.lake.Put(o.Context(), key, make([]byte, o.file("b").Size)))
	case "unreachable":
		o.bucket.Fail(storetest.Read, key, errors.New("unreachable"))
	}
}

func (o *oldTable) sourceWith(settings string) *Source {
	s := o.source(sinkWith(o.T, settings))
	s.Topics = []string{"t", "u"}
	return s
}

// manyRows returns more rows than a scan puts into one batch.
func manyRows() (file []oldRow) {
	for i := range columnar.DefaultBatchRows + 1 {
		file = append(file, oldRow{id: fmt.Sprint("t-0-", i), age: 2})
	}
	return file
}
