package eventtable

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"
	"uuid"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/events"
	"sluice.io/sluice/connectors/config/props"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/tableio"
)

var (
	tableSchema = events.Schema()
	partitioned = tableSchema.Fields[events.ColAggregateType].Name
	// fileColumns are the indexes in tableSchema of the columns in a file: all except the partition column.
	fileColumns = func() (cols []int) {
		for i := range tableSchema.Fields {
			if i != events.ColAggregateType {
				cols = append(cols, i)
			}
		}
		return cols
	}()
	fileSchema = func() (s schema.Schema) {
		for _, i := range fileColumns {
			s.Fields = append(s.Fields, tableSchema.Fields[i])
		}
		return s
	}()
)

// statsColumns have minima and maxima in the log, so that readers find the files that they need.
var statsColumns = []string{"event_type", "aggregate_id", "event_version", "created_at", "_partition", "_offset"}

func createOptions(connector string) delta.CreateOptions {
	return delta.CreateOptions{
		Schema:           tableSchema,
		PartitionColumns: []string{partitioned},
		Name:             connector,
		Description:      "All events of the event store " + connector + ", one row per event",
		Configuration: map[string]string{
			delta.PropAppendOnly:         "true",
			delta.PropCheckpointInterval: strconv.Itoa(tableio.CheckpointEvery),
			delta.PropCompressionCodec:   props.DefaultCodec,
			delta.PropStatsColumnNames:   strings.Join(statsColumns, ","),
		},
	}
}

// row is an event by the columns of the table.
type row []connectors.Value

// order is that of a run.
func order(a, b row) int {
	return cmp.Or(cmp.Compare(a[events.ColAggregateID].Str, b[events.ColAggregateID].Str),
		cmp.Compare(a[events.ColEventVersion].Int, b[events.ColEventVersion].Int))
}

// writer accepts events in any order and writes runs of them.
type writer struct {
	s      *delta.Snapshot
	max    int64
	types  map[string][]row
	bytes  int64
	events int64
	files  []delta.Add
}

func (w *writer) add(ctx context.Context, c *connectors.Change) error {
	if w.types == nil {
		w.types = map[string][]row{}
	}

	name := c.After.Values[events.ColAggregateType].Str
	w.types[name] = append(w.types[name], c.After.Values)
	w.events++
	w.bytes += bronze.HotBytes(c)
	if w.bytes < w.max {
		return nil
	}
	return w.flush(ctx)
}

// flush writes a run for each aggregate type.
func (w *writer) flush(ctx context.Context) error {
	for _, name := range slices.Sorted(maps.Keys(w.types)) {
		list := w.types[name]
		slices.SortFunc(list, order)
		files, err := writeRun(ctx, w.s, name, int64(len(list)), func() (row, error) {
			if len(list) == 0 {
				return nil, nil
			}
			r := list[0]
			list = list[1:]
			return r, nil
		})
		if err != nil {
			return err
		}
		w.files = append(w.files, files...)
	}

	w.types, w.bytes = nil, 0
	return nil
}

// Numbers of rows: those that are encoded at once, and those of a row group, which is the least that a search for an
// aggregate reads.
const (
	batchRows = 4096
	groupRows = 16384
)

// runPrefix begins the names of files of runs. The run's id and the place in it follow.
const runPrefix = "events-"

// writeRun writes the rows returned by next, in order and up to nil, as the files of a run with at most most rows each.
// The files do not belong to a version yet.
func writeRun(ctx context.Context, s *delta.Snapshot, aggregateType string, most int64, next func() (row, error)) (files []delta.Add,
	err error) {
	partition := delta.NewPartition(delta.PartitionValue{Name: partitioned, Value: aggregateType})
	run := rows.PartitionFolder(s.Metadata, partition) + runPrefix + uuid.New().String()
	b := columnar.NewBuilder(fileSchema)
	defer b.Release()

	r, err := next()
	for err == nil && r != nil {
		left := most
		fill := func() (more bool, err error) {
			for ; r != nil && left > 0 && b.Len() < batchRows; left-- {
				for i, col := range fileColumns {
					if err := b.Append(i, r[col]); err != nil {
						return false, tableio.Permanent(fmt.Errorf("column %s: %w", tableSchema.Fields[col].Name, err))
					}
				}
				r, err = next()
				if err != nil {
					return false, err
				}
			}

			return b.Len() > 0, nil
		}

		var f delta.Add
		f, err = rows.WriteFile(ctx, s, fmt.Sprintf("%s-%05d.parquet", run, len(files)), fileSchema, records(b.NewRecord, fill),
			rows.WriteOptions{Partition: partition, RowGroupRows: groupRows})
		files = append(files, f)
	}

	return files, err
}

// records yields the result of take whenever fill has filled it.
func records[R any](take func() R, fill func() (more bool, err error)) iter.Seq2[R, error] {
	return func(yield func(R, error) bool) {
		for {
			more, err := fill()
			if err != nil {
				var none R
				yield(none, err)
				return
			}
			if !more || !yield(take(), nil) {
				return
			}
		}
	}
}
