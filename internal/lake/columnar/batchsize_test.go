package columnar

import (
	"bytes"
	"fmt"
	"strings"
	"testing"

	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/connectors/schema"
)

func TestBatchesAreLimitedByTheirDecodedSize(t *testing.T) {
	t.Parallel()
	long := strings.Repeat("x", 2<<20)
	for name, c := range map[string]struct {
		columns, rows int
		text          func(row int) string
	}{
		"a dictionary":    {1, 8000, func(int) string { return long[:3000] }},
		"common prefixes": {1, 8000, func(row int) string { return fmt.Sprint(long[:3000], row) }},
		"many columns":    {100, 2000, func(int) string { return long[:100] }},
		"a few long rows": {1, 2000, func(row int) string {
			if row < 1000 && row%100 == 0 {
				return long[row:]
			}
			return ""
		}},
	} {
		t.Run(name, func(t *testing.T) {
			var s schema.Schema
			for i := range c.columns {
				s.Fields = append(s.Fields, schema.Field{Name: fmt.Sprint("c", i), Type: schema.Of(schema.String)})
			}

			builder := NewBuilder(s)
			var records []arrow.Record
			for row := range c.rows {
				for column := range c.columns {
					builder.AppendString(column, c.text(row))
				}
				if builder.Len() == 100 {
					records = append(records, builder.NewRecord())
				}
			}

			data, _ := writeAll(t, s, records, WriterOptions{})
			f, err := OpenFile(t.Context(), bytes.NewReader(data), int64(len(data)))
			if err != nil {
				t.Fatal(err)
			}

			rows := 0
			for b, err := range f.Read(t.Context(), ReadOptions{}) {
				if err != nil {
					t.Fatal(err)
				}
				if size := textBytes(b.Record); size > int64(BatchBytes+len(long)) {
					t.Errorf("a batch has %d bytes", size)
				}
				if ValueAt(b.Record.Column(0), s.Fields[0].Type, 0).Str != c.text(rows) {
					t.Errorf("row %d differs", rows)
				}
				rows += b.Rows
			}

			if rows != c.rows {
				t.Errorf("%d rows", rows)
			}
		})
	}
}
