package table

import (
	"bytes"

	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/columnar/derivedid"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lakeformat"
)

// groupRows is the number of rows that a Group expects, which decides whether dictionaries are worthwhile.
const groupRows = 1 << 16

// Group encodes rows in memory before their file is known. They become row groups of the Writer that adopts them.
type Group struct {
	files   *Files
	encoder *columnar.Writer
	flushed bytes.Buffer // has rows only if they fill more than one row group
	pages   *columnar.Buffers
	class   lakeformat.Encodings
}

// NewGroup returns a Group for files with schema s.
func (f *Files) NewGroup(s schema.Schema) (*Group, error) {
	options, err := rows.FileOptions(f.Snap, s)
	if err != nil {
		return nil, err
	}

	g := &Group{files: f, pages: f.Spares.Pages(), class: lakeformat.WrittenEncodings(options.NoPacking)}
	options.Buffers, options.ExpectedRows, options.RowGroupBytes = g.pages, groupRows, f.RowGroupBytes
	s, options = derivedid.ForFile(f.Snap.Metadata.Configuration, s, options)
	g.encoder, err = columnar.NewWriter(&g.flushed, s, options)
	return g, err
}

// Append encodes rows of the table.
func (g *Group) Append(rec arrow.Record) error { return g.encoder.Write(rec) }

// Bytes returns about how much memory the group takes.
func (g *Group) Bytes() int64 { return g.encoder.Size() + g.encoder.Overhead() }

// Adopt appends the rows of a group, which must not be used afterwards.
func (w *Writer) Adopt(g *Group) error {
	defer g.files.Spares.GivePages(g.pages)
	w.class = max(w.class, g.class) // The table's properties may have changed in between.
	w.reserveFor(g)
	return w.w.Adopt(g.encoder, g.flushed.Bytes())
}

// maxReservedGroups limits the error of reserveFor if the first group has much larger rows than the others.
const maxReservedGroups = 8

// reserveFor estimates the size of the file from its first group, and allocates the buffer once. Doubling it would touch up to four times
// as much memory.
func (w *Writer) reserveFor(first *Group) {
	if w.w.Rows() > 0 {
		return
	}

	groups := float64(w.expectedRows) / float64(max(first.encoder.Rows(), 1))
	size := int(float64(first.encoder.Size()) * min(groups, maxReservedGroups))
	if size < w.files.StreamFrom {
		w.buf = *bytes.NewBuffer(append(make([]byte, 0, size), w.buf.Bytes()...))
	}
}
