package parquet

import (
	"fmt"
	"io"
	"slices"
	"testing"

	"pgregory.net/rapid"
)

func textVector(texts []string) *Vector {
	v := &Vector{N: len(texts), Values: len(texts), Offs: []int32{0}}
	for _, text := range texts {
		v.Data = append(v.Data, text...)
		v.Offs = append(v.Offs, int32(len(v.Data)))
	}
	return v
}

func TestRunsOfTexts(t *testing.T) {
	t.Parallel()
	for _, texts := range [][]string{{"a"}, {"", ""}, {"ab", "ab", "ab"}, {"ab", "ab", "ac"}, {"a", "", "aa", "a"}, {"", "a", ""}} {
		want := len(slices.Compact(slices.Clone(texts))) == 1
		v := textVector(slices.Concat([]string{"before"}, texts, []string{"after"}))
		if got := v.isRun(ByteArray, 1, len(texts)); got != want {
			t.Errorf("%q is a run: %t", texts, got)
		}
	}
}

func TestHybridRunsOfEveryWidth(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		width := rapid.UintRange(0, 32).Draw(t, "width")
		var want []uint32
		for _, length := range rapid.SliceOf(rapid.SampledFrom([]int{1, 2, 7, 8, 9, 64, 65, 66, 200})).Draw(t, "runs") {
			value := rapid.Uint32Max(1<<width-1).Draw(t, "value")
			want = append(want, slices.Repeat([]uint32{value}, length)...)
		}

		got := make([]uint32, len(want))
		encoded := hybrid{b: appendHybrid(nil, want, width), width: width}
		if err := encoded.u32s(got); err != nil {
			t.Fatal(err)
		}
		if !slices.Equal(got, want) {
			t.Fatalf("got %v, want %v", got, want)
		}
	})
}

func TestOnlyLongNewValuesEndTheTrialEarly(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		length, distinct int
		expectedRows     int64
		ends             bool
	}{
		{length: 200, distinct: 300, ends: true},
		{length: 200, distinct: 200},
		{length: 20, distinct: 300},
		{length: 200, distinct: 300, expectedRows: 100_000},
	} {
		root := &Node{Name: "root", Children: []*Node{{Name: "text", Type: ByteArray}}}
		file, err := NewFileWriter(io.Discard, root, WriterOptions{ExpectedRows: test.expectedRows})
		if err != nil {
			t.Fatal(err)
		}

		var texts []string
		for i := range 300 {
			texts = append(texts, fmt.Sprintf("%0*d", test.length, i%test.distinct))
		}

		if err := file.Column(0).Write(textVector(texts)); err != nil {
			t.Fatal(err)
		}
		if file.Column(0).noDict != test.ends {
			t.Errorf("the opposite of %+v has happened", test)
		}
	}
}
