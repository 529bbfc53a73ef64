package scenarios

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"github.com/apache/arrow/go/v17/arrow"
	"github.com/apache/arrow/go/v17/arrow/array"
	"github.com/apache/arrow/go/v17/arrow/memory"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/dv"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lakeformat/sortorder"
	"sluice.io/sluice/internal/testkit/expect"
)

// spark changes a table as another program could. It takes a verb, a table, and the verb's argument.
func (f *fixture) spark(args []string) {
	verb, table := args[0], args[1]
	if verb == "regroup" {
		f.regroup(table, expect.Must(strconv.Atoi(args[2])))
		return
	}

	s := f.snapshot("silver/" + table)
	c := s.Table().NewCommit(s)
	switch verb {
	case "insert":
		c.Append(f.writeNextEvent(s, table))
	case "postdate":
		file := f.writeNextEvent(s, table)
		file.ModificationTime += time.Hour.Milliseconds()
		c.Append(file)
	case "delete":
		c.Remove(f.fileWith(s, args[2]))
	case "miscount":
		file := f.writeNextEvent(s, table)
		file.Stats = `{"numRecords":2}`
		file.Written.Rows = 2
		c.Append(file)
	case "set":
		name, value, _ := strings.Cut(args[2], "=")
		metadata := s.Metadata.Clone()
		metadata.Configuration[name] = value
		if value == "" {
			delete(metadata.Configuration, name)
		}
		c.SetMetadata(metadata)
	default:
		f.t.Fatalf("there is no command spark %s", verb)
	}

	f.must(c.Do(f.ctx).Err)
}

// writeNextEvent writes a file with an event that Kafka never had, so its row has no metadata.
func (f *fixture) writeNextEvent(s *delta.Snapshot, table string) delta.Add {
	f.nextEvent(table, nil)
	e := f.sent[table][len(f.sent[table])-1]

	names := []string{"id", "kind", "zip", "email", "at"}
	columns := expect.Must(rows.Options{Columns: names}.Schema(s))
	b := columnar.NewBuilder(columns)
	b.AppendInt(0, int64(e.id()))
	for i := 1; i < len(names); i++ {
		b.AppendString(i, e.text(names[i]))
	}

	return f.writeFile(s, fmt.Sprint("inserted-", e.id()), columns, []arrow.Record{b.NewRecord()}, rows.WriteOptions{})
}

func (f *fixture) writeFile(s *delta.Snapshot, name string, columns schema.Schema, records []arrow.Record, o rows.WriteOptions) delta.Add {
	all := func(yield func(arrow.Record, error) bool) {
		for _, record := range records {
			if !yield(record, nil) {
				return
			}
		}
	}
	return expect.Must(rows.WriteFile(f.ctx, s, name+".parquet", columns, all, o))
}

// regroup rewrites each file of a table with small row groups, and a deleted row before its last one. The live rows and their order stay.
// Code that counts positions from the start of a batch or a row group, or ignores deletion vectors, then returns a row with the id -1.
func (f *fixture) regroup(table string, groupRows int) {
	s := f.snapshot("silver/" + table)
	if s == nil {
		f.t.Fatalf("there is no table %s: %s", table, f.runCommandLine([]string{"connector", "status", sinkName}).output)
	}

	c := s.Table().NewCommit(s)
	c.RequireFeatures(delta.FeatureDeletionVectors)
	c.Rearrange()

	for i, file := range slices.Collect(s.Files()) {
		options := rows.WriteOptions{Partition: file.PartitionValues, WithPartitionColumns: true, RowGroupRows: int64(groupRows)}
		if order := file.Tags[sortorder.Tag]; order != "" {
			options.Tags = map[string]string{sortorder.Tag: order}
		}

		records, deleted := f.withDeletedRow(s, file)
		rewritten := f.writeFile(s, fmt.Sprintf("regrouped-%d-%d", s.Version, i), s.Schema(), records, options)
		vectors, _, err := dv.Write(f.ctx, f.lake, s.Table().Path(), []*roaring64.Bitmap{roaring64.BitmapOf(deleted)})
		f.must(err)

		rewritten.DeletionVector = &vectors[0]
		rewritten.ModificationTime = file.ModificationTime
		c.Remove(file)
		c.Append(rewritten)
	}

	f.must(c.Do(f.ctx).Err)
}

// withDeletedRow returns the rows of a file with one more, and the position of that.
func (f *fixture) withDeletedRow(s *delta.Snapshot, file *delta.Add) (records []arrow.Record, position uint64) {
	var count uint64
	for batch, err := range rows.Scan(f.ctx, s, rows.Options{Files: []*delta.Add{file}, Parallel: 1}) {
		f.must(err)
		records = append(records, batch.Record)
		count += uint64(batch.Record.NumRows())
	}

	final := records[len(records)-1]
	lastRow := final.NewSlice(final.NumRows()-1, final.NumRows())
	ids := array.NewInt64Builder(memory.DefaultAllocator)
	ids.Append(-1)
	extra := expect.Must(lastRow.SetColumn(s.Schema().Index("id"), ids.NewArray()))

	records[len(records)-1] = final.NewSlice(0, final.NumRows()-1)
	return append(records, extra, lastRow), count - 1
}
