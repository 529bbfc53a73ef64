// Package format writes the rows of queries as JSON, CSV, Arrow and Parquet. Numbers keep all their digits in each of them.
package format

import (
	"bufio"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"iter"
	"math"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/apache/arrow/go/v17/arrow"
	"github.com/apache/arrow/go/v17/arrow/array"
	"github.com/apache/arrow/go/v17/arrow/ipc"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/sql/vec"
	"sluice.io/sluice/internal/text/jsontext"
)

// Kind is a format.
type Kind string

// The formats. Lines is JSON with one row a line, JSON an array of them.
const (
	JSON    Kind = "json"
	Lines   Kind = "jsonl"
	CSV     Kind = "csv"
	Arrow   Kind = "arrow"
	Parquet Kind = "parquet"
	// Spreadsheet is CSV in which no text is taken for a formula.
	Spreadsheet Kind = "spreadsheet"
)

const (
	// rowGroupBytes limits the Parquet that is held in memory.
	rowGroupBytes = 32 << 20
	// longText is the size of the pieces in which JSON is written for a long text, since escapes make it up to six times longer.
	longText = 64 << 10
)

// Embedded is the key in the metadata of a string column whose values are JSON, and are written without quotes.
const Embedded = "sluice.json"

// MediaType is how HTTP names the format.
func (k Kind) MediaType() string {
	switch k {
	case Lines:
		return "application/x-ndjson"
	case CSV, Spreadsheet:
		return "text/csv; charset=utf-8"
	case Arrow:
		return "application/vnd.apache.arrow.stream"
	case Parquet:
		return "application/vnd.apache.parquet"
	}

	return "application/json"
}

// Write writes the rows of a schema, and returns their number. An error from recs ends the output immediately.
func Write(w io.Writer, k Kind, s schema.Schema, recs iter.Seq2[arrow.Record, error]) (int64, error) {
	out := bufio.NewWriterSize(w, 1<<16)
	n, err := write(out, k, s, recs)
	if flushed := out.Flush(); err == nil {
		err = flushed
	}
	return n, err
}

// WriteFirst writes only the first row, and returns the number of all rows.
func WriteFirst(w io.Writer, k Kind, s schema.Schema, recs iter.Seq2[arrow.Record, error]) (int64, error) {
	n := int64(0)
	_, err := Write(w, k, s, func(yield func(arrow.Record, error) bool) {
		for rec, err := range recs {
			if err != nil {
				yield(nil, err)
				return
			}
			if n == 0 && rec.NumRows() > 0 && !yield(rec.NewSlice(0, 1), nil) {
				return
			}
			n += rec.NumRows()
		}
	})
	return n, err
}

func write(out *bufio.Writer, k Kind, s schema.Schema, recs iter.Seq2[arrow.Record, error]) (n int64, err error) {
	each := func(f func(arrow.Record) error) error {
		for rec, err := range recs {
			if err != nil {
				return err
			}
			if err := f(rec); err != nil {
				return err
			}
			n += rec.NumRows()
		}

		return nil
	}

	switch k {
	case Arrow:
		as, err := columnar.ArrowSchema(s)
		if err != nil {
			return 0, err
		}
		aw := ipc.NewWriter(out, ipc.WithSchema(as))
		if err := each(aw.Write); err != nil {
			return n, err
		}
		return n, aw.Close()
	case Parquet:
		pw, err := columnar.NewWriter(out, s, columnar.WriterOptions{RowGroupBytes: rowGroupBytes})
		if err != nil {
			return 0, err
		}
		if err := each(pw.Write); err != nil {
			return n, err
		}
		_, err = pw.Close()
		return n, err
	case CSV:
		return n, csvRows(out, s, appendCell, each)
	case Spreadsheet:
		return n, csvRows(out, s, appendInert, each)
	case JSON, Lines:
		return n, jsonRows(out, k == JSON, s, each)
	}

	return 0, fmt.Errorf("unknown format %q", k)
}

func columnsOf(rec arrow.Record, s schema.Schema) []*vec.Vec {
	out := make([]*vec.Vec, len(s.Fields))
	for i, f := range s.Fields {
		if vec.ClassOf(f.Type) != vec.Nested {
			out[i] = vec.FromArrow(rec.Column(i), f.Type)
		}
	}
	return out
}

func jsonRows(out *bufio.Writer, array bool, s schema.Schema, each func(func(arrow.Record) error) error) error {
	names, embedded := make([][]byte, len(s.Fields)), make([]bool, len(s.Fields))
	for i, f := range s.Fields {
		embedded[i] = f.Type.Kind == schema.String && f.Metadata[Embedded] != nil
		names[i] = append(jsontext.AppendReadable(nil, f.Name), ':')
	}

	first := true
	var line []byte
	if array {
		out.WriteByte('[')
	}

	err := each(func(rec arrow.Record) error {
		cols := columnsOf(rec, s)
		for r := range int(rec.NumRows()) {
			line = line[:0]
			if array && !first {
				line = append(line, ',', '\n')
			}
			first = false

			for i, name := range names {
				if i == 0 {
					line = append(line, '{')
				} else {
					line = append(line, ',')
				}

				line = append(line, name...)
				if v := cols[i]; embedded[i] && !v.IsNull(r) && json.Valid([]byte(v.Strs[r])) {
					line = append(line, v.Strs[r]...)
					continue
				}
				var err error

				if v := cols[i]; s.Fields[i].Type.Kind == schema.String && !v.IsNull(r) && len(line)+len(v.Strs[r]) > longText {
					line, err = writeString(out, line, v.Strs[r])
					if err != nil {
						return err
					}
					continue
				}

				line, err = appendJSON(line, rec, s, cols, i, r)
				if err != nil {
					return err
				}
			}

			line = append(line, '}')
			if !array {
				line = append(line, '\n')
			}
			if _, err := out.Write(line); err != nil {
				return err
			}
		}

		return nil
	})
	if err == nil && array {
		_, err = out.WriteString("]\n")
	}
	return err
}

// writeString writes a line that is followed by a text, and returns what remains to be written.
func writeString(out *bufio.Writer, line []byte, s string) ([]byte, error) {
	if _, err := out.Write(append(line, '"')); err != nil {
		return nil, err
	}

	for s != "" {
		n := min(len(s), longText)
		for end := n + utf8.UTFMax; n < min(len(s), end) && !utf8.RuneStart(s[n]); {
			n++
		}
		line = jsontext.AppendReadable(line[:0], s[:n])
		if _, err := out.Write(line[1 : len(line)-1]); err != nil {
			return nil, err
		}
		s = s[n:]
	}

	return append(line[:0], '"'), nil
}

// appendJSON appends a value. Decimals are numbers with all their digits; floats that are no numbers are texts, as dates and times are.
func appendJSON(dst []byte, rec arrow.Record, s schema.Schema, cols []*vec.Vec, c, r int) ([]byte, error) {
	t := s.Fields[c].Type
	v := cols[c]
	switch {
	case v == nil:
		return appendNested(dst, rec, s, c, r)
	case v.IsNull(r):
		return append(dst, "null"...), nil
	case t.Kind == schema.String:
		return jsontext.AppendReadable(dst, v.Strs[r]), nil
	case t.Kind == schema.Boolean:
		return strconv.AppendBool(dst, v.Ints[r] != 0), nil
	case t.Kind == schema.Decimal, v.Floats != nil && !math.IsNaN(v.Floats[r]) && !math.IsInf(v.Floats[r], 0):
		return appendValue(dst, v, r), nil
	case v.Ints != nil && (t.Kind == schema.Byte || t.Kind == schema.Short || t.Kind == schema.Integer || t.Kind == schema.Long):
		return strconv.AppendInt(dst, v.Ints[r], 10), nil
	case t.Kind == schema.Binary:
		return appendNested(dst, rec, s, c, r)
	}

	return append(appendValue(append(dst, '"'), v, r), '"'), nil
}

// appendNested appends a value as canonical JSON has it.
func appendNested(dst []byte, rec arrow.Record, s schema.Schema, c, r int) ([]byte, error) {
	one := schema.Schema{Fields: []schema.Field{{Name: "v", Type: s.Fields[c].Type, Nullable: true}}}
	as, err := columnar.ArrowSchema(one)
	if err != nil {
		return dst, err
	}

	at := len(dst)
	dst, err = columnar.AppendCanonicalJSON(dst, array.NewRecord(as, []arrow.Array{rec.Column(c)}, rec.NumRows()), one, r)
	if err != nil {
		return dst, err
	}
	return append(dst[:at], dst[at+len(`{"v":`):len(dst)-1]...), nil
}

// appendValue appends a value that is neither null nor nested.
func appendValue(dst []byte, v *vec.Vec, r int) []byte {
	switch kind := v.Type.Kind; {
	case v.Floats != nil:
		return appendFloat(dst, v.Floats[r], kind)
	case v.Decs != nil:
		return columnar.AppendDecimal(dst, v.Decs[r], v.Type.Scale)
	case v.Strs != nil:
		return append(dst, v.Strs[r]...)
	case kind == schema.Date, kind == schema.Timestamp, kind == schema.TimestampNTZ:
		return columnar.AppendTime(dst, v.Ints[r], kind)
	case kind == schema.Boolean:
		return strconv.AppendBool(dst, v.Ints[r] != 0)
	}

	return strconv.AppendInt(dst, v.Ints[r], 10)
}

func appendFloat(dst []byte, f float64, kind schema.Kind) []byte {
	bits := 64
	if kind == schema.Float {
		bits = 32
	}

	switch {
	case math.IsInf(f, 1):
		return append(dst, "Infinity"...)
	case math.IsInf(f, -1):
		return append(dst, "-Infinity"...)
	case f == 0, math.Abs(f) >= 1e-4 && math.Abs(f) < 1e15:
		return strconv.AppendFloat(dst, f+0, 'f', -1, bits)
	}
	return strconv.AppendFloat(dst, f, 'g', -1, bits)
}

// csvRows writes a header line and the rows. NULL is an empty field, and an empty text is "".
func csvRows(out *bufio.Writer, s schema.Schema, appendText func([]byte, string) []byte, each func(func(arrow.Record) error) error) error {
	var line []byte
	for i, f := range s.Fields {
		if i > 0 {
			line = append(line, ',')
		}
		line = appendText(line, f.Name)
	}

	out.Write(append(line, '\n'))
	return each(func(rec arrow.Record) error {
		cols := columnsOf(rec, s)
		for r := range int(rec.NumRows()) {
			line = line[:0]
			for i, v := range cols {
				if i > 0 {
					line = append(line, ',')
				}

				switch {
				case (v != nil && v.IsNull(r)) || (v == nil && rec.Column(i).IsNull(r)):
				case v == nil:
					b, err := appendNested(nil, rec, s, i, r)
					if err != nil {
						return err
					}
					line = appendText(line, strings.Trim(string(b), `"`))
				case v.Type.Kind == schema.Binary:
					line = appendText(line, base64.StdEncoding.EncodeToString([]byte(v.Strs[r])))
				case v.Type.Kind == schema.String:
					line = appendText(line, v.Strs[r])
				default:
					line = appendValue(line, v, r)
				}
			}

			if _, err := out.Write(append(line, '\n')); err != nil {
				return err
			}
		}

		return nil
	})
}

func appendCell(dst []byte, s string) []byte {
	if s != "" && s != `\.` && !needsQuotes(s) { // PostgreSQL's COPY takes a line of \. for the end.
		return append(dst, s...)
	}

	dst = append(dst, '"')
	for part := range strings.SplitAfterSeq(s, `"`) {
		dst = append(dst, part...)
		if strings.HasSuffix(part, `"`) {
			dst = append(dst, '"')
		}
	}
	return append(dst, '"')
}

// needsQuotes is several times faster for short texts than strings.ContainsAny, which builds its set of bytes for each call.
func needsQuotes(s string) bool {
	for i := range len(s) {
		if c := s[i]; c <= ',' && (c == ',' || c == '"' || c == '\r' || c == '\n') {
			return true
		}
	}
	return false
}

// appendInert is appendCell with an apostrophe before a text that a spreadsheet would evaluate.
func appendInert(dst []byte, s string) []byte {
	if strings.IndexAny(strings.TrimSpace(s), "=+-@＝＋－＠") == 0 || strings.IndexAny(s, "\t\r\n") == 0 {
		s = "'" + s
	}
	if strings.ContainsAny(s, ";\t") && !needsQuotes(s) { // spreadsheets may split at these, too
		return append(append(append(dst, '"'), s...), '"')
	}
	return appendCell(dst, s)
}
