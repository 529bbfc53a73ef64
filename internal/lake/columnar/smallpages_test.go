package columnar

import (
	"bytes"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/parquet"
	"sluice.io/sluice/internal/testkit/expect"
)

// meteredFile counts what is read of a file.
type meteredFile struct {
	data          []byte
	remote        bool
	ranges, bytes int
}

func (m *meteredFile) Remote() bool { return m.remote }

func (m *meteredFile) ReadAt(p []byte, offset int64) (int, error) {
	m.ranges++
	m.bytes += len(p)
	return bytes.NewReader(m.data).ReadAt(p, offset)
}

func (m *meteredFile) ReadRanges(ranges []parquet.Range) (parts [][]byte, err error) {
	for _, r := range ranges {
		m.ranges++
		m.bytes += int(r.Length)
		parts = append(parts, m.data[r.Offset:][:r.Length])
	}
	return parts, nil
}

// pagedColumn is the only column of a file.
type pagedColumn struct {
	typ   schema.Type
	rows  int64
	value func(random *rand.Rand) connectors.Value
}

func (c pagedColumn) at(row int64) connectors.Value {
	return c.value(rand.New(rand.NewPCG(uint64(row), 1)))
}

// write returns a file with small pages of some rows, or with ordinary ones for 0.
func (c pagedColumn) write(t *testing.T, pageRows int) []byte {
	t.Helper()

	options := WriterOptions{Compression: "zstd"}
	if pageRows > 0 {
		options.SmallPages = func(arrow.Record) map[string]int { return map[string]int{"c": pageRows} }
	}

	var file bytes.Buffer
	s := schema.Schema{Fields: []schema.Field{{Name: "c", Type: c.typ, Nullable: true}}}
	w := expect.Must(NewWriter(&file, s, options))
	for from := int64(0); from < c.rows; from += 300 {
		b := NewBuilder(s)
		for row := from; row < min(from+300, c.rows); row++ {
			expect.NoError(t, b.Append(0, c.at(row)))
		}
		expect.NoError(t, w.Write(b.NewRecord()))
	}

	expect.Must(w.Close())
	return file.Bytes()
}

// read checks some rows of a file, and returns what it took to read them after the footer.
func (c pagedColumn) read(t *testing.T, data []byte, remote bool, rows ...int64) meteredFile {
	t.Helper()

	meter := meteredFile{data: data}
	file := expect.Must(OpenFile(t.Context(), &meter, int64(len(data))))
	meter = meteredFile{data: data, remote: remote}

	rec := expect.Must(file.ReadRowsAt(t.Context(), ReadOptions{}, rows))
	for i, row := range rows {
		if got := ValueAt(rec.Column(0), c.typ, i); !got.Equal(c.at(row)) {
			t.Fatalf("row %d is %v, want %v", row, got, c.at(row))
		}
	}
	return meter
}

func TestSmallPagesSaveBytesAndAddNoRemoteRequests(t *testing.T) {
	t.Parallel()

	const rows = 40_000
	number := func(random *rand.Rand) connectors.Value { return connectors.Int(schema.Long, random.Int64()) }
	for name, column := range map[string]pagedColumn{
		"numbers": {schema.Of(schema.Long), rows, number},
		"texts": {schema.Of(schema.String), rows, func(random *rand.Rand) connectors.Value {
			return []connectors.Value{connectors.NullValue(), connectors.Text(fmt.Sprint(random.Uint64()))}[random.IntN(2)]
		}},
		"lists": {schema.ArrayOf(schema.Of(schema.Long)), rows, func(random *rand.Rand) connectors.Value {
			return connectors.Nested(schema.Array, []connectors.Value{number(random), connectors.NullValue(), number(random)}[:random.IntN(4)])
		}},
		"lists with a dictionary": {schema.ArrayOf(schema.Of(schema.Long)), rows, func(random *rand.Rand) connectors.Value {
			code := func() connectors.Value { return connectors.Int(schema.Long, random.Int64N(250)) }
			return connectors.Nested(schema.Array, []connectors.Value{code(), code(), code(), code()}[:2+random.IntN(3)])
		}},
	} {
		t.Run(name, func(t *testing.T) {
			small := column.write(t, 1000)
			for _, at := range [][]int64{{0}, {rows - 1}, {2999, 3000, 3001}, {4999, 7000, 25_500, 25_502}} {
				if got := column.read(t, small, false, at...).bytes; got > len(small)/8 {
					t.Errorf("rows %v take %d of %d bytes", at, got, len(small))
				}
			}

			var scattered []int64
			for row := int64(7); row < rows; row += 2500 {
				scattered = append(scattered, row)
			}
			if got := column.read(t, small, true, scattered...).ranges; got > 4 {
				t.Errorf("%d ranges were read, want the index, a dictionary and two ordinary pages", got)
			}
		})
	}
}

func TestSmallPagesGrowIfTheyCompressBadly(t *testing.T) {
	t.Parallel()

	var paragraphs [16][]byte
	random := rand.New(rand.NewPCG(1, 2))
	for i := range 64 * len(paragraphs) {
		paragraphs[i/64] = fmt.Appendf(paragraphs[i/64], "%x", random.Uint64())
	}

	letters := pagedColumn{schema.Of(schema.String), 50_000, func(random *rand.Rand) connectors.Value {
		return connectors.Text(string(slices.Concat(fmt.Append(nil, random.Uint64(), random.Uint64()), paragraphs[random.IntN(16)])))
	}}

	small, ordinary := letters.write(t, 2048), letters.write(t, 0)
	if len(small) > len(ordinary)*11/10 {
		t.Errorf("the file has %d bytes, and %d with ordinary pages", len(small), len(ordinary))
	}
	letters.read(t, small, false, 0, 1500, 49_999)
}
