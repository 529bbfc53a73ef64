package columnar

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"
	"slices"
	"testing"

	"sluice.io/sluice/connectors/internal/bloom"
	"sluice.io/sluice/connectors/schema"
)

func TestRowGroupsOfRandomKeys(t *testing.T) {
	random := func(i int64) int64 { return int64(rand.NewPCG(uint64(i), 1).Uint64()) }
	s := schema.Schema{Fields: []schema.Field{{Name: "other", Type: schema.Of(schema.Long)}, {Name: "key", Type: schema.Of(schema.Long)}}}
	for _, c := range []struct {
		name    string
		key     func(row int64) int64
		rows    int64
		filters []int // the size of each row group's filter
	}{
		{"serial", func(i int64) int64 { return i }, 220_000, []int{0}},
		{"random in narrow rows", random, 220_000, []int{128 << 10, 16 << 10}},
		{"in a dictionary", func(i int64) int64 { return random(i / 10) }, 40_000, []int{4 << 10}},
		{"few rows", random, 1000, []int{0}},
	} {
		t.Run(c.name, func(t *testing.T) {
			check := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}

			b := NewBuilder(s)
			for i := range c.rows {
				b.AppendInt(0, random(-i))
				b.AppendInt(1, c.key(i))
			}

			// The filters must survive the adoption of finished and unfinished row groups.
			var adopted, out bytes.Buffer
			options := WriterOptions{Keys: []string{"key"}}
			first, err := NewWriter(&adopted, s, options)
			check(err)
			check(first.Write(b.NewRecord()))

			w, err := NewWriter(&out, s, options)
			check(err)
			check(w.Adopt(first, adopted.Bytes()))
			_, err = w.Close()
			check(err)

			f, err := OpenFile(t.Context(), bytes.NewReader(out.Bytes()), int64(out.Len()))
			check(err)

			var sizes []int
			for _, g := range f.Meta().RowGroups {
				if g.Columns[0].BloomFilter.Length > 0 {
					t.Error("a column outside the key has a filter")
				}

				at := g.Columns[1].BloomFilter
				filter := bloom.Parse(out.Bytes()[at.Offset:][:at.Length])
				sizes = append(sizes, len(filter))
				for i := range g.NumRows {
					if filter != nil && !filter.MayContain(binary.LittleEndian.AppendUint64(nil, uint64(c.key(g.FirstRow+i)))) {
						t.Fatalf("the filter hides row %d", g.FirstRow+i)
					}
				}
			}

			if !slices.Equal(sizes, c.filters) {
				t.Errorf("the filters have %v bytes, want %v", sizes, c.filters)
			}
		})
	}
}
