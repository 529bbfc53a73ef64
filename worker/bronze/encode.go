package bronze

import (
	"bytes"
	"context"

	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
)

// This file turns a chunk into one Parquet file.

var (
	bronzeSchema  = Schema()
	unkeyedSchema = schema.Schema{Fields: bronzeSchema.Fields[:colKeySchema]}
	bronzeArrow   = arrowOf(bronzeSchema)
	unkeyedArrow  = arrowOf(unkeyedSchema)
)

func arrowOf(s schema.Schema) *arrow.Schema {
	out, err := columnar.ArrowSchema(s)
	if err != nil { // Arrow has all types of bronze
		panic(err)
	}
	return out
}

// columns returns the columns of the chunk's file. The last one is included only if a row needs it.
func (c *chunk) columns() (schema.Schema, *arrow.Schema) {
	if c.hasKeySchema {
		return bronzeSchema, bronzeArrow
	}
	return unkeyedSchema, unkeyedArrow
}

// statsColumns have minima and maxima in the log. Those of text columns would only make it longer.
var statsColumns = []string{"operation", "source_ts_ms", "topic", "partition", "offset", "kafka_timestamp", "processed_at"}

// smallChunk is the size below which a chunk is encoded without waiting for Encoders: it takes little memory, and the
// hundreds of tables with little traffic should not wait for the few with much.
const smallChunk = 256 << 10

// encode writes the rows of a chunk to file, partition by partition, and returns the statistics for the Delta log.
func (a *Appender) encode(ctx context.Context, c *chunk, file *bytes.Buffer) (columnar.FileStats, error) {
	// Encoding takes about twice the memory of the chunk, so Encoders limits how many Appenders do it at once.
	if c.bytes >= smallChunk {
		select {
		case a.opts.Encoders <- struct{}{}:
		case <-ctx.Done():
			return columnar.FileStats{}, ctx.Err()
		}
		defer func() { <-a.opts.Encoders }()
	}

	fields, arrowSchema := c.columns()

	longest := 0
	var encodedBytes int64
	for _, buf := range c.buffers {
		encodedBytes += buf.encodedBytes
		longest = max(longest, buf.rows.n)
	}

	if encodedBytes > int64(file.Cap()) {
		*file = *bytes.NewBuffer(make([]byte, 0, encodedBytes+encodedBytes/4))
	}

	pages := a.opts.Spares.Pages()
	options := a.writerOptions(pages)
	if a.writesFieldIDs() {
		fields.Fields = numberedSchema.Fields[:len(fields.Fields)]
		options.Mapping = columnar.MapName
	}

	w, err := columnar.NewWriter(file, fields, options)
	if err != nil {
		return columnar.FileStats{}, err
	}

	// A busy partition has encoded most of its rows already. The rows of the others are encoded now.
	writer := newRowWriter(arrowSchema, a.opts.Connector, a.opts.Topic, longest)
	for _, buf := range c.buffers {
		if buf.encoded != nil {
			err = a.appendEncoded(w, buf)
		} else {
			err = writer.write(w, buf.rows, buf.partition.id, a.opts.Now())
		}
		if err != nil {
			return columnar.FileStats{}, err
		}
	}

	stats, err := w.Close()
	a.opts.Spares.GivePages(pages)
	return stats, err
}

// plainIntegers reports whether the table, as this node last saw it, asks for integers in Parquet's plain encoding.
func (a *Appender) plainIntegers() bool {
	table := a.opts.Tables.Opened(a.opts.Bucket, a.opts.Path)
	return table != nil && table.Cached().PlainIntegers()
}
