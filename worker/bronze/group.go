package bronze

import (
	"bytes"

	"sluice.io/sluice/internal/lake/columnar"
)

// A partition reader encodes its rows as soon as it has this many rows or bytes, while they are still in the processor's cache.
const (
	encodeRows  = 512
	encodeBytes = 1 << 20
)

// Pages are small, because each busy partition has an unfinished one for each column.
const (
	pageRows  = 4096
	pageBytes = 64 << 10
)

// encodedRows is the rows of a busy partition that its reader has encoded. They become row groups of the chunk's file. The rows of quiet
// partitions are encoded together when the chunk is cut.
type encodedRows struct {
	w         *columnar.Writer
	flushed   bytes.Buffer // the output of w, which has rows only if they fill more than one row group
	pages     *columnar.Buffers
	rowWriter *rowWriter
}

func (a *Appender) newGroup() (*encodedRows, error) {
	g := &encodedRows{pages: a.opts.Spares.Pages(), rowWriter: newRowWriter(bronzeArrow, a.opts.Connector, a.opts.Topic, encodeRows)}
	var err error
	g.w, err = columnar.NewWriter(&g.flushed, bronzeSchema, a.writerOptions(g.pages))
	return g, err
}

// writerOptions returns the options of appended files. They use Snappy whatever the table's codec is, because Compact soon rewrites them,
// and zstd would add a fifth to the node's CPU time.
func (a *Appender) writerOptions(pages *columnar.Buffers) columnar.WriterOptions {
	return columnar.WriterOptions{
		StatsNames: statsColumns,
		Buffers:    pages,
		PageRows:   pageRows,
		PageBytes:  pageBytes,
		NoPacking:  a.plainIntegers(),
	}
}

// encode moves the rows in the partition's builder to the group of buf.
func (p *Partition) encode(buf *buffer) error {
	if buf.encoded == nil {
		g, err := p.appender.newGroup()
		if err != nil {
			return err
		}
		buf.encoded = g
	}

	g, r := buf.encoded, buf.rows
	if r.headers.pending == r.n { // All rows have the same headers, so only the first one needs them in the builder.
		r.headers.pending = 1
		g.w.RepeatFirst(colHeaders)
	}
	r.flushHeaders(p.builder)
	r.stored = p.builder.View()
	err := g.rowWriter.write(g.w, r, p.id, p.appender.opts.Now())

	overhead := g.w.Overhead() + int64(g.flushed.Available())
	if r.bytes > 2*encodeBytes { // a large record has grown the builder
		p.builder.Release()
	} else {
		p.builder.Reset()
		overhead += r.bytes
	}

	p.appender.opts.Memory.Add(overhead - buf.encoderBytes)
	buf.encoderBytes = overhead
	buf.encodedBytes = g.w.Size()
	buf.decodedBytes += r.bytes
	r.reset()
	return err
}

// appendEncoded encodes the last rows of a buffer whose first rows are encoded already, and appends all its rows to the file of w.
func (a *Appender) appendEncoded(w *columnar.Writer, buf *buffer) error {
	g := buf.encoded
	if err := g.rowWriter.write(g.w, buf.rows, buf.partition.id, a.opts.Now()); err != nil {
		return err
	}
	defer a.opts.Spares.GivePages(g.pages)
	return w.Adopt(g.w, g.flushed.Bytes())
}
