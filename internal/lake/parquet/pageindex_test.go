package parquet

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"
)

// ranged is a RangesReader that counts.
type ranged struct {
	data          []byte
	single, bytes int
}

func (r *ranged) ReadAt(p []byte, off int64) (int, error) {
	r.single++
	return bytes.NewReader(r.data).ReadAt(p, off)
}

func (r *ranged) ReadRanges(ranges []Range) ([][]byte, error) {
	var out [][]byte
	for _, x := range ranges {
		out, r.bytes = append(out, r.data[x.Offset:][:x.Length]), r.bytes+int(x.Length)
	}
	return out, nil
}

const pagedRows = 5000

// pagedFile returns a file with pages of pageRows, and the values of its columns: one with a dictionary, one without, one of tiny pages.
func pagedFile(t *testing.T, pageRows int) ([]byte, *Meta, [3][]uint64) {
	t.Helper()
	var file bytes.Buffer
	root := &Node{Name: "root", Children: []*Node{{Name: "few", Type: Int64}, {Name: "all", Type: Int64}, {Name: "one", Type: Int64}}}
	w, err := NewFileWriter(&file, root, WriterOptions{Codec: Snappy, PageRows: pageRows})
	if err != nil {
		t.Fatal(err)
	}

	var values [3][]uint64
	random := rand.New(rand.NewPCG(1, 2))
	for range pagedRows {
		for i, v := range []uint64{random.Uint64N(50), random.Uint64(), 7} {
			values[i] = append(values[i], v)
		}
	}

	for i := range values {
		err = errors.Join(err, w.Column(i).Write(&Vector{N: pagedRows, Values: pagedRows, W8: values[i]}))
	}
	if err = errors.Join(err, w.FlushRowGroup(pagedRows), w.Close()); err != nil {
		t.Fatal(err)
	}

	m, err := ReadMeta(bytes.NewReader(file.Bytes()), int64(file.Len()))
	if err != nil {
		t.Fatal(err)
	}
	return file.Bytes(), m, values
}

// pickRows fetches the rows announced, and reports whether the rows at ascending positions then have the right values.
func pickRows(r *ranged, m *Meta, values [3][]uint64, announced, at []int64) (bool, error) {
	var chunks []*Chunk
	for i, leaf := range m.Leaves {
		chunks = append(chunks, NewChunk(r, leaf, &m.RowGroups[0].Columns[i], 300, nil))
	}

	err := Fetch(chunks, func(from, to int64) bool {
		return slices.ContainsFunc(announced, func(row int64) bool { return from <= row && row < to })
	})
	if err != nil {
		return false, err
	}

	for i, c := range chunks {
		next := int64(0)
		for _, row := range at {
			var v Vector
			if err := c.Skip(int(row - next)); err != nil {
				return false, err
			}
			if err := c.Read(&v, 1); err != nil || v.W8[0] != values[i][row] {
				return false, err
			}
			next = row + 1
		}
	}

	return true, nil
}

func TestFetchReadsOnlyWantedPages(t *testing.T) {
	t.Parallel()
	for _, pageRows := range []int{100, pagedRows} {
		data, m, values := pagedFile(t, pageRows)
		if indexed := m.RowGroups[0].Columns[0].index.Length > 0; indexed != (pageRows < pagedRows) {
			t.Errorf("pages of %d rows: there is an index: %t", pageRows, indexed)
		}
		original := bytes.Clone(data)

		for _, at := range [][]int64{{0}, {pagedRows - 1}, {99, 100, 101}, {250, 450, 3000}} {
			r := &ranged{data: data}
			ok, err := pickRows(r, m, values, at, at)
			if !ok || r.single > 0 || (pageRows < pagedRows && r.bytes > len(data)/3) {
				t.Errorf("pages of %d, rows %v: %t, %v, %d further reads, %d of %d bytes", pageRows, at, ok, err, r.single, r.bytes, len(data))
			}
			if ok, err := pickRows(r, m, values, []int64{0, 300}, at); !ok {
				t.Errorf("pages of %d, rows %v, which were not announced: %v", pageRows, at, err)
			}
		}

		if !bytes.Equal(data, original) {
			t.Error("the fetched bytes were changed")
		}
	}
}

// The index has no checksum, so a damaged one must be ignored or refused.
func TestDamagedIndexGivesNoWrongRows(t *testing.T) {
	t.Parallel()
	data, m, values := pagedFile(t, 1000)
	index := m.RowGroups[0].Columns[1].index
	for bit := range index.Length * 8 {
		data[index.Offset+bit/8] ^= 1 << (bit % 8)
		for _, at := range [][]int64{{1500}, {4000}} {
			if ok, err := pickRows(&ranged{data: data}, m, values, at, at); !ok && !errors.Is(err, ErrCorrupt) {
				t.Errorf("bit %d, row %v: another value, or %v", bit, at, err)
			}
		}
		data[index.Offset+bit/8] ^= 1 << (bit % 8)
	}
}
