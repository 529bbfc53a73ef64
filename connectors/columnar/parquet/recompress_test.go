package parquet

import (
	"bytes"
	"errors"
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
