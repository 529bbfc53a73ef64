package extsort

import (
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestEntriesComeOutInOrder(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for _, n := range []int{0, 1, 199, 200, 201, 1000, 1234} {
		s := New(filepath.Join(t.TempDir(), "new"))
		s.runLength = 200
		var want, got []Entry
		for range n {
			e := Entry{random.Uint64N(3), random.Uint64N(3), random.Uint64N(3) << 62, random.Uint64N(9)}
			want = append(want, e)
			s.Add(e)
		}

		if len(s.entries) >= s.runLength {
			t.Errorf("%d of %d entries are in memory", len(s.entries), n)
		}

		slices.SortFunc(want, compare)
		err := s.Each(t.Context(), func(e Entry) error {
			got = append(got, e)
			return nil
		})
		if err != nil || !slices.Equal(got, want) {
			t.Errorf("of %d entries, %d came out, or in the wrong order: %v", n, len(got), err)
		}
		s.Close()
	}
}

func TestEntriesThatCannotBeWrittenAreAnError(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	s := New(file)
	defer s.Close()

	s.runLength = 1
	s.Add(Entry{})
	if s.Each(t.Context(), func(Entry) error { return nil }) == nil {
		t.Error("an entry was lost without an error")
	}
}
