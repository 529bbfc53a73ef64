package columnar

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/parquet/bloom"
	"sluice.io/sluice/internal/testkit/expect"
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

// filtersOf returns the Bloom filter of each column in the last row group of a file.
func filtersOf(data []byte) (filters []bloom.Filter) {
	groups := footerOf(data).RowGroups
	for _, chunk := range groups[len(groups)-1].Columns {
		filters = append(filters, bloom.Parse(data[chunk.BloomFilter.Offset:][:chunk.BloomFilter.Length]))
	}
	return filters
}

func TestWhichKeysGetAFilter(t *testing.T) {
	t.Parallel()

	serial := func(row int64) int64 { return row }
	among := func(n int64) func(int64) int64 {
		return func(row int64) int64 { return scrambled((scrambled(row) & 0xffff) % n) }
	}
	cases := []struct {
		typeName string
		number   func(row int64) int64
		size     int
	}{
		{"long", scrambled, 1024}, {"long", func(row int64) int64 { return scrambled(row) << 32 }, 1024}, {"long", serial, 0},
		{"integer", scrambled, 0}, {"decimal(18,0)", scrambled, 0}, {"decimal(20,0)", scrambled, 0},
		{"string", scrambled, 1024}, {"string", serial, 0},
		{"binary", serial, 2048},
		{"long", among(64), 64}, {"long", among(63), 0},
		{"date", scrambled, 0}, {"timestamp", scrambled, 0}, {"double", scrambled, 0},
	}

	o := WriterOptions{RowGroupRows: 1024}
	var keys []generated
	for i, c := range cases {
		o.Keys = append(o.Keys, fmt.Sprint("k", i))
		keys = append(keys, numberColumn(o.Keys[i], c.typeName, c.number))
	}

	// Together, the filters are too large for the narrower rows. Row groups of still narrower ones are read whole.
	for noise, share := range map[int]float64{150: 1, 50: 0.5, 1: 0} {
		data, _ := generatedFile(t, 2048, o, append([]generated{noiseColumn(noise)}, keys...)...)
		filters := filtersOf(data)

		expect.Equal(t, filters[0], nil, "it is no key")
		for i, c := range cases {
			expect.Equal(t, float64(len(filters[1+i])), share*float64(c.size), noise, i, c.typeName)
		}
	}
}

func TestTheFilterOfBytesAlsoHasThemAsDuckDBPrintsThem(t *testing.T) {
	t.Parallel()

	key := generated{optionalColumn("k", schema.Of(schema.Binary)), func(row int64) connectors.Value {
		return connectors.Bytes(fmt.Sprint("\x1f ~\x7f\\'\"\xab", row))
	}}
	data, _ := generatedFile(t, 100, WriterOptions{Keys: []string{"k"}}, key, noiseColumn(1000))

	filter := filtersOf(data)[0]
	for row := range int64(100) {
		printed := fmt.Append(nil, `\x1F ~\x7F\x5C\x27\x22\xAB`, row)
		expect.Equal(t, filter.MayContain([]byte(key.value(row).Str)) && filter.MayContain(printed), true, row)
	}
}
