package rowdiff

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/text/redact"
	"sluice.io/sluice/worker/silver"
)

// rangeTimeout limits the search for the next range of a scan.
const rangeTimeout = time.Minute

// ErrRejected is wrapped by the error for a row that would become a dead letter.
var ErrRejected = errors.New("the table rejects a row from the database")

// ReadAll passes on all rows of a scan.
func ReadAll(ctx context.Context, scan capture.Scan, each func(*capture.Row) error) error {
	for {
		limited, cancel := context.WithTimeout(ctx, rangeTimeout)
		part, err := scan.Next(limited, 0)
		cancel()
		if err != nil {
			return err
		}
		if part == nil {
			return nil
		}

		if err := scan.Read(ctx, 0, part, each); err != nil {
			return err
		}
	}
}

// Converter turns rows of the database into rows of silver. They take the way of all rows, except for Kafka.
type Converter struct {
	table   Table
	view    *silver.View
	encoder *capture.Encoder
	decoder connectors.Decoder
	commit  uint64
	changes []connectors.Change
}

// NewConverter returns a Converter for the rows of a cut. The decoder is the one for the table's topic, with the transforms. view is nil
// if there is no silver table yet, and the rows then have no values.
func (t Table) NewConverter(encoder *capture.Encoder, decoder connectors.Decoder, cut capture.Cut, view *silver.View) *Converter {
	_, encoder.SharePrefix = decoder.(connectors.PrefixDecoder)
	return &Converter{table: t, view: view, encoder: encoder, decoder: decoder, commit: cut.Commit() - 1}
}

// ConvertAll passes on the rows of a scan.
func (v *Converter) ConvertAll(ctx context.Context, scan capture.Scan, each func(Row)) error {
	empty := true
	err := ReadAll(ctx, scan, func(row *capture.Row) error {
		empty = false
		_, err := v.Convert(scan, row, each)
		return err
	})
	if err == nil && empty {
		v.DescribeEmpty(scan)
	}
	return err
}

// Convert passes on a row unless a filter drops it, and returns the key of its record.
func (v *Converter) Convert(scan capture.Scan, row *capture.Row, each func(Row)) (key []byte, err error) {
	messages, err := v.encoder.Copy(v.table.Topic, &capture.Copied{Table: scan.Table(), Row: row, Origin: scan.Origin(), Commit: v.commit})
	if err != nil {
		return nil, err
	}
	m := messages[0] // the decoder may keep the bytes
	record := &connectors.Record{Topic: v.table.Topic, Key: bytes.Clone(m.Key), ValuePrefix: m.ValuePrefix, Value: bytes.Clone(m.Value)}
	for _, h := range m.Headers {
		record.Headers = append(record.Headers, connectors.Header{Key: h.Key, Value: bytes.Clone(h.Value)})
	}

	v.changes, err = v.decoder.Decode(v.changes[:0], record)
	if err != nil {
		return nil, redact.Errorf("connector %s cannot decode a row of the database: %w", v.table.Sink.Name, redact.Value(err))
	}

	for i := range v.changes {
		if c := &v.changes[i]; c.Kind == connectors.RowChange && c.Op != connectors.Delete { // otherwise a filter has dropped it
			if v.view == nil {
				each(Row{})
				continue
			}

			expected, err := v.view.ExpectedRow(c)
			if err != nil {
				return nil, redact.Errorf("%w: %w", ErrRejected, redact.Value(err))
			}
			each(Row{ViewRow: expected, Unfit: unfitColumns(v.view, expected, row)})
		}
	}

	return record.Key, nil
}

// DescribeEmpty shows the view which columns silver should have, by a made-up row. A transform may refuse that, which says nothing about
// the table.
func (v *Converter) DescribeEmpty(scan capture.Scan) {
	if !scan.Table().Document {
		_, _ = v.Convert(scan, placeholderRow(scan.Table()), func(Row) {})
	}
}

// placeholderRow returns a row with NULL in all columns, except for zero values in the key.
func placeholderRow(t *capture.Table) *capture.Row {
	row := &capture.Row{}
	for i, c := range t.Columns {
		value := "0"
		switch {
		case !slices.Contains(t.Key, i):
			value = "null"
		case c.Type.Base == "boolean":
			value = "false"
		case c.Type.Base == "string", c.Type.Base == "bytes":
			value = `"AA=="`
		}

		row.Add(append(row.Buf(), value...))
	}

	return row
}

// unfitColumns returns the columns of a row of the database whose values silver rescues, or the source has changed. A value that
// is rescued only for its shape is whole in silver.
func unfitColumns(view *silver.View, row silver.ViewRow, sent *capture.Row) (columns []int) {
	for i := range row.Rescued {
		columns = append(columns, i)
	}
	for name := range sent.Shapes {
		columns = slices.DeleteFunc(columns, func(i int) bool { return i == view.Supplied(name) && row.Values[i].State == connectors.Present })
	}

	for _, l := range sent.Losses {
		if i := view.Supplied(l.Column); i >= 0 {
			columns = append(columns, i)
		}
	}
	return columns
}
