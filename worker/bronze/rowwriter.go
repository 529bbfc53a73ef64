package bronze

import (
	"strconv"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"

	"github.com/apache/arrow/go/v17/arrow"
	"github.com/apache/arrow/go/v17/arrow/array"
	"github.com/apache/arrow/go/v17/arrow/memory"
)

// rowWriter writes buffered rows to a Parquet file. It adds the columns that are not buffered for each row, such as the topic.
type rowWriter struct {
	schema           *arrow.Schema
	connector, topic string
	none             arrow.Array // rows nulls, to be cut to size
	processed        []int64
	partitions       []int32
	// same has the columns in which all rows of the current record have one text. The record itself has nulls there.
	same map[int]string

	text    *array.StringBuilder
	ids     *columnar.Builder
	names   []streak[string]
	scratch []byte
}

var idSchema = schema.Schema{Fields: bronzeSchema.Fields[colEventID : colEventID+1]}

var utcMicros = &arrow.TimestampType{Unit: arrow.Microsecond, TimeZone: "UTC"}

// newRowWriter returns a rowWriter for records of up to the given number of rows.
func newRowWriter(s *arrow.Schema, connector, topic string, rows int) *rowWriter {
	w := &rowWriter{
		schema:    s,
		connector: connector,
		topic:     topic,
		same:      map[int]string{},
		text:      array.NewStringBuilder(memory.DefaultAllocator),
		ids:       columnar.NewBuilder(idSchema),
	}

	w.text.Reserve(rows)
	w.fill("", rows)
	w.none = w.text.NewStringArray()
	w.processed = make([]int64, rows)
	w.partitions = make([]int32, rows)
	return w
}

// all returns column col for n rows that all have the text s, or nulls if s is empty.
func (w *rowWriter) all(col int, s string, n int) arrow.Array {
	if s != "" {
		w.same[col] = s
	}
	return cut(w.none, n)
}

// cut returns the first n values of a.
func cut(a arrow.Array, n int) arrow.Array {
	if n == a.Len() {
		a.Retain()
		return a
	}
	return array.NewSlice(a, 0, int64(n))
}

// repeated returns a column in which all rows have the value v. room is its memory.
func repeated[T int32 | int64](t arrow.DataType, room []T, v T) arrow.Array {
	for i := range room {
		room[i] = v
	}
	return array.MakeFromData(array.NewData(t, len(room), []*memory.Buffer{nil, memory.NewBufferBytes(arrow.GetBytes(room))}, nil, 0, 0))
}

// write encodes the rows of a partition.
func (w *rowWriter) write(to *columnar.Writer, r *rows, partition int32, now time.Time) error {
	if r.n == 0 {
		return nil
	}
	return to.WriteWith(w.record(r, partition, now), w.same)
}

// record returns the rows of a partition as a record of the table, which is valid until the next call.
func (w *rowWriter) record(r *rows, partition int32, now time.Time) arrow.Record {
	cols := make([]arrow.Array, numColumns)
	for i, to := range storedColumns {
		cols[to] = r.stored.Column(i)
	}

	clear(w.same)
	cols[colConnector] = w.all(colConnector, w.connector, r.n)
	cols[colTopic] = w.all(colTopic, w.topic, r.n)
	cols[colPartition] = repeated(arrow.PrimitiveTypes.Int32, w.partitions[:r.n], partition)
	cols[colProcessedAt] = repeated(utcMicros, w.processed[:r.n], now.UnixMicro())
	cols[colEventID] = w.eventIDs(r.stored.Column(stOffset).(*array.Int64).Int64Values(), partition)
	cols[colSourceDB] = w.sources(colSourceDB, r.sources, func(s *connectors.Source) string { return s.DB })
	cols[colSourceSchema] = w.sources(colSourceSchema, r.sources, func(s *connectors.Source) string { return s.Schema })
	cols[colSourceTable] = w.sources(colSourceTable, r.sources, func(s *connectors.Source) string { return s.Table })
	cols[colValueSchema] = w.texts(colValueSchema, r.schemas)
	cols[colKeySchema] = w.texts(colKeySchema, r.keys)
	return array.NewRecord(w.schema, cols[:w.schema.NumFields()], int64(r.n))
}

// sources returns column col, which has one of the names of the rows' sources.
func (w *rowWriter) sources(col int, streaks []streak[*connectors.Source], name func(*connectors.Source) string) arrow.Array {
	w.names = w.names[:0]
	for _, r := range streaks {
		text := ""
		if r.value != nil {
			text = name(r.value)
		}
		extend(&w.names, r.end, text)
	}
	return w.texts(col, w.names)
}

// texts returns column col, in which an empty text is a null.
func (w *rowWriter) texts(col int, streaks []streak[string]) arrow.Array {
	if len(streaks) == 1 { // the usual case
		return w.all(col, streaks[0].value, streaks[0].end)
	}
	size, from := 0, 0
	for _, r := range streaks {
		size += (r.end - from) * len(r.value)
		from = r.end
	}

	w.text.Reserve(from)
	w.text.ReserveData(size)
	for _, r := range streaks {
		w.fill(r.value, r.end)
	}
	return w.text.NewStringArray()
}

// fill appends s to w.text until that has end rows.
func (w *rowWriter) fill(s string, end int) {
	for w.text.Len() < end {
		if s == "" {
			w.text.AppendNull()
		} else {
			w.text.Append(s)
		}
	}
}

// eventIDs returns a column that is valid until the next call.
func (w *rowWriter) eventIDs(offsets []int64, partition int32) arrow.Array {
	id := append(w.scratch[:0], w.topic...)
	id = append(strconv.AppendInt(append(id, '-'), int64(partition), 10), '-')
	k := len(id)
	w.ids.Reset()

	for i, o := range offsets {
		if last := len(id) - 1; i > 0 && o == offsets[i-1]+1 && id[last] < '9' { // most offsets follow each other
			id[last]++
		} else {
			id = strconv.AppendInt(id[:k], o, 10)
		}
		w.ids.AppendBytes(0, id)
	}

	w.scratch = id
	rec := w.ids.View()
	defer rec.Release()
	return cut(rec.Column(0), len(offsets))
}
