package deadletter

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
	"uuid"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config/props"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/tableio"
)

// Path is the path of the table in a lake.
const Path = "bronze/_dead_letters"

// Producer writes records to Kafka.
type Producer interface {
	Produce(ctx context.Context, records []connectors.Record) error
}

// Options configure a Box.
type Options struct {
	Connector string
	// Scope distinguishes writers of the same stage that process the same offsets, such as the table tasks of a topic.
	// It may be empty.
	Scope  string
	Bucket objstore.Bucket
	Tables *tableio.Tables
	// Topic is errors.deadletterqueue.topic.name, or "". Headers adds the reason to the record's headers.
	Topic    string
	Headers  bool
	Producer Producer
	// KafkaOffset returns the offset for these headers, which differs from that in bronze after a topic was recreated; nil: it does not.
	KafkaOffset func(*connectors.Record) int64
	// Log writes a line for each letter to the log (errors.log.enable), and LogPlace adds the record's coordinates
	// (errors.log.include.messages).
	Log, LogPlace bool
	// Kept is called with letters that the table did not have before; may be nil.
	Kept   func([]connectors.DeadLetter)
	Logger *slog.Logger
	Now    func() time.Time
}

// Box stores the dead letters of one connector. It is safe for concurrent use.
type Box struct {
	o  Options
	mu sync.Mutex // one write at a time: the table's progress is read and moved
}

// New returns a Box. It writes nothing yet.
func New(o Options) *Box {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.KafkaOffset == nil {
		o.KafkaOffset = func(r *connectors.Record) int64 { return r.Offset }
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	return &Box{o: o}
}

// Columns of the table, in order.
const (
	colTopic = iota
	colPartition
	colOffset
	colTimestamp
	colKey
	colValue
	colHeaders
	colConnector
	colStage
	colReason
	colClass
	colFailedAt
)

// Schema is the row type of the table.
func Schema() schema.Schema {
	str := schema.Of(schema.String)
	bin := schema.Of(schema.Binary)
	ts := schema.Of(schema.Timestamp)
	header := schema.StructOf(schema.Field{Name: "key", Type: str, Nullable: true}, schema.Field{Name: "value", Type: bin, Nullable: true})
	f := func(name string, t schema.Type) schema.Field {
		return schema.Field{Name: name, Type: t, Nullable: true}
	}
	return schema.Schema{Fields: []schema.Field{
		colTopic: f("topic", str), colPartition: f("partition", schema.Of(schema.Integer)), colOffset: f("offset", schema.Of(schema.Long)),
		colTimestamp: f("kafka_timestamp", ts), colKey: f("kafka_key", bin), colValue: f("kafka_value", bin),
		colHeaders: f("headers", schema.ArrayOf(header)), colConnector: f("connector", str), colStage: f("stage", str),
		colReason: f("reason", str), colClass: f("error_class", str), colFailedAt: f("failed_at", ts),
	}}
}

var tableSchema = Schema()

// name identifies a letter.
type name struct {
	connector, topic string
	partition        int32
	offset           int64
	stage            connectors.Stage
}

func nameOf(l *connectors.DeadLetter) name {
	return name{l.Connector, l.Record.Topic, l.Record.Partition, l.Record.Offset, l.Stage}
}

// appID names the progress of a partition's letters of one stage.
func (b *Box) appID(topic string, partition int32, stage connectors.Stage) string {
	id := lakeformat.TxnDeadLetters + b.o.Connector + "/" + topic + "/" + strconv.Itoa(int(partition)) + "/" + string(stage)
	if b.o.Scope != "" {
		id += "/" + b.o.Scope
	}
	return id
}

// Write stores letters: when it returns nil the table has all of them, once. ranges are the offsets that were examined,
// and may be nil.
func (b *Box) Write(ctx context.Context, letters []connectors.DeadLetter, ranges []bronze.Range) error {
	if len(letters) == 0 {
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()

	letters = slices.Clone(letters)
	slices.SortStableFunc(letters, func(x, y connectors.DeadLetter) int {
		return cmp.Or(cmp.Compare(x.Record.Topic, y.Record.Topic), cmp.Compare(x.Record.Partition, y.Record.Partition),
			cmp.Compare(x.Record.Offset, y.Record.Offset), cmp.Compare(x.Stage, y.Stage))
	})

	letters = slices.CompactFunc(letters, func(x, y connectors.DeadLetter) bool { return nameOf(&x) == nameOf(&y) })
	t, err := b.o.Tables.OpenOrCreate(ctx, b.o.Bucket, Path, createOptions())
	if err != nil {
		return fmt.Errorf("open the dead letters: %w", err)
	}

	for {
		err := b.append(ctx, t, letters)
		if errors.Is(err, tableio.ErrLost) {
			continue // another writer has stored letters of these partitions: check again which ones exist
		}
		if err != nil {
			return fmt.Errorf("write %d dead letters: %w", len(letters), err)
		}
		break
	}

	b.log(letters)
	return b.produce(ctx, letters)
}

// log writes the lines that errors.log.enable asks for.
func (b *Box) log(letters []connectors.DeadLetter) {
	if !b.o.Log {
		return
	}

	for i := range letters {
		l := &letters[i]
		args := []any{"connector", l.Connector, "stage", l.Stage, "class", l.Class, "reason", l.Reason}
		if b.o.LogPlace {
			args = append(args, "topic", l.Record.Topic, "partition", l.Record.Partition, "offset", l.Record.Offset, "timestamp",
				l.Record.TimestampMs)
		}
		b.o.Logger.Error("a record became a dead letter", args...)
	}
}

// append commits the letters that the table does not have.
func (b *Box) append(ctx context.Context, t *delta.Table, letters []connectors.DeadLetter) error {
	s, err := t.Snapshot(ctx)
	if err != nil {
		return err
	}

	steps := map[string]*tableio.Step{}
	var doubtful bool
	for i := range letters {
		l := &letters[i]
		id := b.appID(l.Record.Topic, l.Record.Partition, l.Stage)
		st := steps[id]
		if st == nil {
			v := s.TxnVersion(id)
			st = &tableio.Step{App: id, From: v, To: v + 1} // it always moves, so that one of two writers loses (D2)
			steps[id] = st
		}

		doubtful = doubtful || l.Record.Offset < st.From
		st.To = max(st.To, l.Record.Offset+1)
	}

	fresh := letters
	if doubtful {
		there, err := present(ctx, s, letters)
		if err != nil {
			return err
		}
		fresh = slices.DeleteFunc(slices.Clone(letters), func(l connectors.DeadLetter) bool { return there[nameOf(&l)] })
	}

	if len(fresh) == 0 {
		return nil
	}
	file, err := b.upload(ctx, t, fresh)
	if err != nil {
		return err
	}

	a := tableio.Append{
		Files: []delta.Add{file},
		Info: delta.CommitInfo{
			Operation:           "STREAMING UPDATE",
			OperationParameters: map[string]string{"outputMode": "Append", "queryId": b.o.Connector},
			OperationMetrics:    map[string]string{"numOutputRows": strconv.Itoa(len(fresh)), "numAddedFiles": "1"},
		},
	}

	for _, st := range steps {
		if st.To > st.From { // otherwise all letters of the partition are before its progress, and the table was searched
			a.Steps = append(a.Steps, *st)
		}
	}

	slices.SortFunc(a.Steps, func(x, y tableio.Step) int { return cmp.Compare(x.App, y.App) })
	if _, err = b.o.Tables.Append(ctx, t, a); err == nil && b.o.Kept != nil {
		b.o.Kept(fresh)
	}
	return err
}

// statsColumns have minima and maxima in the log. The reason must not be among them: it can quote a row, and an erasure keeps the log.
var statsColumns = []string{"topic", "partition", "offset", "kafka_timestamp", "connector", "stage", "error_class", "failed_at"}

func createOptions() delta.CreateOptions {
	return delta.CreateOptions{
		Schema:      tableSchema,
		Name:        "dead_letters",
		Description: "Records that could not be decoded, transformed or applied, with the reason",
		Configuration: map[string]string{
			delta.PropAppendOnly:         "true",
			delta.PropCheckpointInterval: strconv.Itoa(tableio.CheckpointEvery),
			delta.PropCompressionCodec:   props.DefaultCodec,
			delta.PropStatsColumnNames:   strings.Join(statsColumns, ","),
		},
	}
}

// upload writes the letters to a file of a name that is used once.
func (b *Box) upload(ctx context.Context, t *delta.Table, letters []connectors.DeadLetter) (delta.Add, error) {
	rows := columnar.NewBuilder(tableSchema)
	defer rows.Release()

	now := b.o.Now()
	for i := range letters {
		if err := appendRow(rows, &letters[i], now); err != nil {
			return delta.Add{}, tableio.Permanent(err)
		}
	}
	rec := rows.NewRecord()
	defer rec.Release()

	var buf bytes.Buffer
	w, err := columnar.NewWriter(&buf, tableSchema, columnar.WriterOptions{StatsNames: statsColumns})
	if err != nil {
		return delta.Add{}, tableio.Permanent(err)
	}
	if err := w.Write(rec); err != nil {
		return delta.Add{}, tableio.Permanent(err)
	}

	stats, err := w.Close()
	if err != nil {
		return delta.Add{}, tableio.Permanent(err)
	}

	path := "dead-" + uuid.New().String() + ".parquet"
	if err := b.o.Bucket.Put(ctx, t.Path()+"/"+path, buf.Bytes()); err != nil {
		return delta.Add{}, err
	}

	return delta.Add{
		Path:             path,
		Size:             int64(buf.Len()),
		ModificationTime: now.UnixMilli(),
		DataChange:       true,
		Stats:            stats.JSON(false),
		Tags:             lakeformat.CompactEncodings.Tags(),
		Written:          &delta.Written{Size: int64(buf.Len()), Rows: stats.NumRecords},
	}, nil
}

func appendRow(b *columnar.Builder, l *connectors.DeadLetter, now time.Time) error {
	r := l.Record
	timestamp := connectors.NullValue()
	if r.TimestampMs >= 0 {
		timestamp = connectors.Int(schema.Timestamp, r.TimestampMs*1000)
	}

	for col, v := range []connectors.Value{
		colTopic: connectors.Text(r.Topic), colPartition: connectors.Int(schema.Integer, int64(r.Partition)),
		colOffset: connectors.Int(schema.Long, r.Offset), colTimestamp: timestamp, colKey: bytesOf(r.Key),
		colValue: bytesOf(r.WholeValue()), colHeaders: headersOf(r.Headers), colConnector: connectors.Text(l.Connector),
		colStage: connectors.Text(string(l.Stage)), colReason: connectors.Text(l.Reason), colClass: connectors.Text(l.Class),
		colFailedAt: connectors.Int(schema.Timestamp, now.UnixMicro()),
	} {
		if err := b.Append(col, v); err != nil {
			return fmt.Errorf("column %s: %w", tableSchema.Fields[col].Name, err)
		}
	}

	return nil
}

func bytesOf(b []byte) connectors.Value {
	if b == nil {
		return connectors.NullValue()
	}
	return connectors.Bytes(string(b))
}

func headersOf(hs []connectors.Header) connectors.Value {
	if len(hs) == 0 {
		return connectors.NullValue()
	}
	out := make([]connectors.Value, len(hs))
	for i, h := range hs {
		out[i] = connectors.Nested(schema.Struct, []connectors.Value{connectors.Text(h.Key), bytesOf(h.Value)})
	}
	return connectors.Nested(schema.Array, out)
}

// present returns which of the letters are in the table. Files that by their statistics have no record of these offsets are not read.
func present(ctx context.Context, s *delta.Snapshot, letters []connectors.DeadLetter) (map[name]bool, error) {
	wanted := make(map[name]bool, len(letters))
	least, most := letters[0].Record.Offset, letters[0].Record.Offset
	for i := range letters {
		wanted[nameOf(&letters[i])] = true
		least, most = min(least, letters[i].Record.Offset), max(most, letters[i].Record.Offset)
	}

	there := map[name]bool{}
	cols := []string{"connector", "topic", "partition", "offset", "stage"}
	between := rows.And{rows.Term{Column: "offset", Op: rows.Ge, Value: connectors.Int(schema.Long, least)},
		rows.Term{Column: "offset", Op: rows.Le, Value: connectors.Int(schema.Long, most)}}

	for batch, err := range rows.Scan(ctx, s, rows.Options{Columns: cols, Where: between, Parallel: 1, Reuse: true}) {
		if err != nil {
			return nil, err
		}
		get := func(col, row int) connectors.Value {
			return columnar.ValueAt(batch.Record.Column(col), tableSchema.Fields[tableSchema.Index(cols[col])].Type, row)
		}

		for i := range int(batch.Record.NumRows()) {
			n := name{get(0, i).Str, get(1, i).Str, int32(get(2, i).Int), get(3, i).Int, connectors.Stage(get(4, i).Str)}
			if wanted[n] {
				n.connector = strings.Clone(n.connector)
				n.topic = strings.Clone(n.topic)
				n.stage = connectors.Stage(strings.Clone(string(n.stage)))
				there[n] = true
			}
		}
	}

	return there, nil
}

// produce copies the letters to the Kafka topic, with Kafka Connect's headers.
func (b *Box) produce(ctx context.Context, letters []connectors.DeadLetter) error {
	if b.o.Topic == "" || b.o.Producer == nil {
		return nil
	}

	out := make([]connectors.Record, len(letters))
	for i := range letters {
		l := &letters[i]
		out[i] = connectors.Record{
			Topic:       b.o.Topic,
			TimestampMs: l.Record.TimestampMs,
			Key:         l.Record.Key,
			Value:       l.Record.WholeValue(),
			Headers:     slices.Clone(l.Record.Headers),
		}

		if b.o.Headers {
			out[i].Headers = append(out[i].Headers, connectHeaders(l, b.o.KafkaOffset(l.Record))...)
		}
	}

	if err := b.o.Producer.Produce(ctx, out); err != nil {
		return fmt.Errorf("copy %d dead letters to topic %s: %w", len(letters), b.o.Topic, err)
	}
	return nil
}

// connectHeaders returns the headers of Kafka Connect's DeadLetterQueueReporter.
func connectHeaders(l *connectors.DeadLetter, offset int64) []connectors.Header {
	stage := map[connectors.Stage]string{
		connectors.StageDecode:    "VALUE_CONVERTER",
		connectors.StageTransform: "TRANSFORMATION",
		connectors.StageApply:     "TASK_PUT",
	}[l.Stage]

	h := func(k, v string) connectors.Header {
		return connectors.Header{Key: "__connect.errors." + k, Value: []byte(v)}
	}
	return []connectors.Header{
		h("topic", l.Record.Topic), h("partition", strconv.Itoa(int(l.Record.Partition))), h("offset", strconv.FormatInt(offset, 10)),
		h("connector.name", l.Connector), h("task.id", strconv.Itoa(int(l.Record.Partition))), h("stage", stage),
		h("class.name", "io.sluice.LakehouseSinkConnector"), h("exception.class.name", l.Class),
		h("exception.message", l.Reason), h("exception.stacktrace", l.Class+": "+l.Reason),
	}
}
