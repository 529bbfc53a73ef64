package spill

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

// TestIndex compares an Index with maps under random changes, in memory and in a file.
func TestIndex(t *testing.T) {
	t.Parallel()
	for _, memory := range []int64{0, 1 << 30} {
		budget := NewBudget(memory)
		s := NewSpace(budget, t.TempDir())
		x, want := s.NewIndex(), map[string]map[string]int64{}

		r := rand.New(rand.NewPCG(1, 2))
		for i := range 20_000 {
			key, row := fmt.Sprint(r.IntN(1+r.IntN(2)*3000)), fmt.Sprint(r.IntN(1+r.IntN(2)*500))
			if i%1000 == 0 {
				row = strings.Repeat(row, 1<<(i/1000)) // some exceed a block
			}
			if want[key] == nil {
				want[key] = map[string]int64{}
			}

			n := int64(2*r.IntN(2) - 1)
			want[key][row] += n
			if x.Add([]byte(key), []byte(row), n) != want[key][row] {
				t.Fatalf("change %d: the count is not %d", i, want[key][row])
			}
			if want[key][row] == 0 {
				delete(want[key], row)
			}
			if len(want[key]) == 0 {
				delete(want, key)
			}
		}

		for key := range x.Keys {
			var got []string
			x.Each(key, []byte("2"), func(row []byte, n int64) bool {
				got = append(got, string(row))
				return n == want[string(key)][string(row)]
			})

			rows, ok := want[string(key)]
			if !ok || !slices.Equal(got, slices.DeleteFunc(slices.Sorted(maps.Keys(rows)), func(s string) bool { return s < "2" })) {
				t.Fatalf("key %s has the rows %.20q", key, got)
			}
			delete(want, string(key))
		}

		if _, file := s.Bytes(); len(want) > 0 || s.Err() != nil || file > 0 != (memory == 0) {
			t.Errorf("%d keys are missing, the file has %d bytes: %v", len(want), file, s.Err())
		}
		s.Close()
		if budget.held.Load() != 0 {
			t.Errorf("%d bytes are not returned", budget.held.Load())
		}
	}
}

// TestNoRoom checks the errors of a Space that cannot use a file.
func TestNoRoom(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}

	for _, dir := range []string{"", file} {
		s := NewSpace(NewBudget(1000), dir)
		s.NewIndex().Add(nil, make([]byte, 1<<17), 1)
		if err := s.Err(); err == nil || errors.Is(err, ErrFull) != (dir == "") || !strings.Contains(err.Error(), dir) {
			t.Errorf("folder %q: %v", dir, err)
		}
	}
}

// TestLoader loads so many rows that they wait in two rounds, and then removes them one by one.
func TestLoader(t *testing.T) {
	t.Parallel()
	s := NewSpace(NewBudget(1<<20), t.TempDir())
	defer s.Close()

	x, want := s.NewIndex(), map[[2]string]int64{}
	loader, r := x.NewLoader(s.Err), rand.New(rand.NewPCG(1, 2))
	for i := range 6 * cachedRows {
		key, row := fmt.Sprint(r.IntN(200_000)), fmt.Sprint(r.IntN(20))
		if i%100 == 0 {
			key, row = "", strings.Repeat(row, r.IntN(600))
		}
		want[[2]string{key, row}]++
		expect.NoError(t, loader.Add([]byte(key), []byte(row)))
	}

	expect.NoError(t, loader.Flush())

	rows := 0
	for key := range loader.Keys {
		x.Each(key, nil, func([]byte, int64) bool { rows++; return true })
	}
	for row, n := range want {
		if left := x.Add([]byte(row[0]), []byte(row[1]), -n); left != 0 {
			t.Fatalf("%.20q has %d copies instead of %d", row, n+left, n)
		}
	}

	if rows != len(want) || !x.Empty() {
		t.Errorf("the keys have %d rows instead of %d, or some remain", rows, len(want))
	}
}
