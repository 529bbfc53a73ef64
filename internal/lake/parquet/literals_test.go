package parquet

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"
)

// TestLiteralsFrames has the zstd library decode frames of every kind of block, at the sizes where their form changes.
func TestLiteralsFrames(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	for _, alphabet := range []int{1, 2, 16, 64, 256} {
		for _, size := range []int{1, minCoded - 1, minCoded, zstdBlockSize, zstdBlockSize + 1, 3*zstdBlockSize + minCoded} {
			text := make([]byte, size)
			for i := range text {
				text[i] = byte(random.IntN(alphabet))
			}

			frame := appendLiteralsFrame(nil, text)
			got, err := decompress(Zstd, nil, frame, size)
			if err != nil {
				t.Fatalf("%d bytes of %d symbols: %v", size, alphabet, err)
			}
			if !bytes.Equal(got, text) {
				t.Errorf("%d bytes of %d symbols have changed", size, alphabet)
			}
			if alphabet == 16 && size >= zstdBlockSize && len(frame) > size*51/100 {
				t.Errorf("%d hexadecimal digits take %d bytes", size, len(frame))
			}
		}
	}
}

func TestOneRandomValueDoesNotEndTheSearchForMatches(t *testing.T) {
	t.Parallel()
	random := rand.New(rand.NewPCG(1, 2))
	noise := make([]byte, 4*matchingTrial)
	for i := range noise {
		noise[i] = 'a' + byte(random.IntN(16))
	}
	rows := bytes.Repeat([]byte(`{"id":7,"city":"Porto"}`), matchingTrial)

	for name, c := range map[string]struct {
		pages [][]byte
		want  []bool
	}{
		"all text is random":     {[][]byte{noise, noise, noise[:100]}, []bool{true, true, true}},
		"it ends the first page": {[][]byte{slices.Concat(rows, noise), rows}, []bool{false, false}},
		"it is the first page":   {[][]byte{noise, rows, rows[:100]}, []bool{true, false, false}},
		"it is a later page":     {[][]byte{rows, noise, rows}, []bool{false, false, false}},
	} {
		column := &ColumnWriter{work: new(workspace)}
		var got []bool
		for _, page := range c.pages {
			got = append(got, column.lacksMatches(page))
		}

		if !slices.Equal(got, c.want) {
			t.Errorf("%s: the pages that lack matches are %v, want %v", name, got, c.want)
		}
	}
}
