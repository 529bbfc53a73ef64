package parquet

import (
	"bytes"
	"errors"
	"io"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestRecompressionKeepsTheIndexOfPages(t *testing.T) {
	t.Parallel()
	const pageRows = 500
	data, original, _ := pagedFile(t, pageRows)
	var file bytes.Buffer
	w, err := NewFileWriter(&file, original.Root, WriterOptions{Codec: Zstd})
	if err != nil {
		t.Fatal(err)
	}

	remote := &ranged{data: data}
	if err := errors.Join(w.Recompress(remote, original), w.Recompress(remote, original), w.Close()); err != nil {
		t.Fatal(err)
	}
	if remote.single > 0 {
		t.Errorf("%d requests were not combined with the others of their row group", remote.single)
	}

	m, err := ReadMeta(bytes.NewReader(file.Bytes()), int64(file.Len()))
	if err != nil {
		t.Fatal(err)
	}

	for i, cc := range m.RowGroups[1].Columns {
		pages := parseIndex(file.Bytes()[cc.index.Offset:][:cc.index.Length], &cc)
		if cc.Codec != Zstd || len(pages) != pagedRows/pageRows {
			t.Fatalf("column %d has %s, and %d pages in its index", i, cc.Codec, len(pages))
		}

		for _, p := range pages {
			if h, _, err := readPageHeader(file.Bytes()[p.Offset:]); h.values != pageRows || p.rows != pageRows {
				t.Errorf("column %d: the index has %+v, and the page %+v (%v)", i, p, h, err)
			}
		}
	}
}

func TestAJoinedPageMustHaveExactlyItsValues(t *testing.T) {
	t.Parallel()

	page := plainStrings([][]byte{[]byte("one"), {}})
	for size := range len(page) + 1 {
		for values := range 4 {
			isExact := values < 3 && size == []int{0, 7, 11}[values]
			expect.Equal(t, hasByteArrays(page[:size], values), isExact, size, values)
		}
	}
}

func TestRecompressionRefusesPagesThatContradictTheFooter(t *testing.T) {
	t.Parallel()

	data, m, _ := pagedFile(t, 500)
	for values, want := range map[int64]string{pagedRows - 1: "do not match", pagedRows: "", pagedRows + 1: "do not match"} {
		m.RowGroups[0].Columns[1].NumValues = values
		w := expect.Must(NewFileWriter(io.Discard, m.Root, WriterOptions{Codec: Snappy}))
		expect.Error(t, w.Recompress(bytes.NewReader(data), m), want, values)
		expect.Equal(t, errors.Is(m.check(int64(len(data))), ErrCorrupt), want != "", values)
	}
}

func TestOnlyAPageOfPlainValuesIsJoined(t *testing.T) {
	t.Parallel()

	page := plainStrings([][]byte{[]byte("one"), {}})
	for name, c := range map[string]struct {
		encoding Encoding
		values   int
		want     string
	}{
		"intact":           {Plain, 2, ""},
		"another encoding": {DeltaLengthBytes, 2, "does not consist of 2 plain values"},
		"a missing value":  {Plain, 3, "does not consist of 3 plain values"},
	} {
		root := &Node{Name: "root", Children: []*Node{{Name: "text", Type: ByteArray}}}
		column := expect.Must(NewFileWriter(io.Discard, root, WriterOptions{})).Column(0)
		from := NewChunk(bytes.NewReader(nil), column.leaf, &ColumnChunk{}, 0, new(Pool))

		header := pageHeader{encoding: c.encoding, values: c.values, uncompressed: len(page)}
		expect.Error(t, column.joinPage(from, header, page), c.want, name)
	}
}
