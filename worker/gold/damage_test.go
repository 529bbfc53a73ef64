package gold

import (
	"slices"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/optimize"
	"sluice.io/sluice/internal/lake/objstore/mem"
)

// A table whose sources do not change repairs a RESTORE, and computes nothing after a compaction.
func TestIdleTableNoticesOtherWriters(t *testing.T) {
	t.Parallel()
	b := mem.New("lake")
	s := newSource(t, b, "silver/orders", orders)
	k := maintainer(t, b, byStatus)
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	k.Now = func() time.Time { return now }
	rest := func() (recomputed bool) {
		now = now.Add(2 * time.Minute)
		first := step(t, k) // it notices a change, and the next one recomputes
		second := step(t, k)
		return first.Anew || second.Anew
	}

	s.change(nil, order{1, 5, "NEW", 1})
	step(t, k)
	before := k.Table()
	s.change(nil, order{2, 6, "PAID", 2})
	step(t, k)
	want := table(t, b)

	other, err := delta.Open(t.Context(), b, "gold/g")
	if err != nil {
		t.Fatal(err)
	}

	restore := other.NewCommit(other.Cached())
	for f := range other.Cached().Files() {
		if _, stays := before.File(f.Path); !stays {
			restore.Remove(f)
		}
	}

	if out := restore.Do(t.Context()); out.Err != nil {
		t.Fatal(out.Err)
	}
	if !rest() || !slices.Equal(table(t, b), want) {
		t.Fatalf("after a RESTORE the rows are %v, want %v", table(t, b), want)
	}

	if _, err := optimize.Run(t.Context(), other, optimize.Options{}); err != nil {
		t.Fatal(err)
	}
	if rest() || k.Table().NumFiles() != 1 {
		t.Errorf("all rows were computed after a compaction, or it has left %d files", k.Table().NumFiles())
	}
}

// A start writes the rows of lost files again, in one commit.
func TestLostFilesAreReplaced(t *testing.T) {
	t.Parallel()
	for _, suffix := range []string{".parquet", ".bin"} {
		b := mem.New("lake")
		s := newSource(t, b, "silver/orders", orders)
		k := maintainer(t, b, byStatus)
		s.change(nil, order{1, 5, "NEW", 1}, order{2, 6, "PAID", 2})
		step(t, k)
		s.change(nil, order{3, 7, "PAID", 3})
		last := step(t, k).Version
		want := table(t, b)

		lost := ""
		for o, err := range b.List(t.Context(), "gold/g/", "") {
			if err != nil {
				t.Fatal(err)
			}
			if strings.HasSuffix(o.Key, suffix) {
				lost = o.Key
			}
		}

		if err := b.Delete(t.Context(), lost); lost == "" || err != nil {
			t.Fatalf("no %s file was deleted: %v", suffix, err)
		}
		k = maintainer(t, b, byStatus)
		if result := step(t, k); result.Version != last+1 || result.Added != 1 || !slices.Equal(table(t, b), want) {
			t.Errorf("without %s: %+v, and the rows are %v, want %v", lost, result, table(t, b), want)
		}

		s.change([]int64{1, 3})
		if result := step(t, k); result.Anew {
			t.Errorf("without %s, the next change computes all rows: %s", lost, result.Why)
		}
		faithful(t, b)
	}
}
