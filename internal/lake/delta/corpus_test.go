package delta

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"sluice.io/sluice/internal/testkit"
)

// tableRoots finds the folders that have a _delta_log.
func tableRoots(tb testing.TB, dir string) []string {
	tb.Helper()
	var out []string
	err := filepath.WalkDir(dir, func(p string, d os.DirEntry, err error) error {
		if err == nil && d.IsDir() && d.Name() == "_delta_log" {
			out = append(out, filepath.Dir(p))
		}
		return err
	})
	if err != nil {
		tb.Fatal(err)
	}

	slices.Sort(out)
	return out
}

var update = flag.Bool("update", false, "rewrite the expected outcomes")

// TestCorpora opens every table of other writers, at its newest version and at every version in its log. The outcomes
// are in testdata/corpora.txt: the content of the log, or the reason why the table is refused. Package
// internal/lake/delta/rows compares the rows.
func TestCorpora(t *testing.T) {
	t.Parallel()
	ctx := context.Background()
	var lines []string
	opened, refused := 0, 0
	open := func(archive string) {
		dir := t.TempDir()
		testkit.Unpack(t, archive, dir)

		for _, root := range tableRoots(t, dir) {
			rel := strings.TrimPrefix(filepath.ToSlash(root), filepath.ToSlash(dir)+"/")
			tab, err := Open(ctx, fileBucket(t, root), "")
			if err != nil {
				refused++
				lines = append(lines, rel+": refused: "+strings.ReplaceAll(err.Error(), "file://"+filepath.ToSlash(root), "TABLE"))
				continue
			}

			opened++
			s := tab.Cached()
			lines = append(lines, rel+": "+describe(s))
			followsItself(t, rel, tab)
		}
	}

	for _, folder := range []string{"corpora/delta-golden", "corpora/delta-kernel"} {
		entries, err := os.ReadDir(testkit.Shared(t, folder))
		if err != nil {
			t.Fatal(err)
		}
		for _, e := range entries {
			open(filepath.Join(testkit.Shared(t, folder), e.Name()))
		}
	}

	open(testkit.Shared(t, "corpora/deltalake-dat-v0.0.3.tar.gz"))
	t.Logf("%d tables opened, %d refused as they should be", opened, refused)
	got := strings.Join(lines, "\n") + "\n"
	if *update {
		if err := os.WriteFile("testdata/corpora.txt", []byte(got), 0o666); err != nil {
			t.Fatal(err)
		}
	}

	want, err := os.ReadFile("testdata/corpora.txt")
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(strings.Split(string(want), "\n"), strings.Split(got, "\n")); diff != "" {
		t.Error(diff)
	}
}

func describe(s *Snapshot) string {
	rows, exact := s.NumRecords()
	n := fmt.Sprint(rows)
	if !exact {
		n = "unknown"
	}
	return fmt.Sprintf("version %d, %d files, %d bytes, %d vectors, rows by statistics %s, %d txns, %d domains, %d columns", s.Version,
		s.NumFiles(),
		s.SizeBytes(), s.NumDeletionVectors(), n, s.txns.len(), len(s.domains), len(s.Schema().Fields))
}

// followsItself replays the table version by version, and compares the result with new snapshots. The state must be the
// same whether it is read from checkpoints, compactions or commits.
func followsItself(t *testing.T, name string, tab *Table) {
	t.Helper()
	ctx := context.Background()
	newest := tab.Cached()
	if newest.NumFiles() > 10_000 {
		return
	}

	var s *Snapshot
	for v := range newest.Version + 1 {
		at, err := OpenAt(ctx, tab.Bucket(), "", v)
		if err != nil {
			s = nil
			continue // the log does not have the earlier versions, or the version itself is damaged
		}
		at.table = tab

		if s != nil {
			a, err := tab.readCommit(ctx, &parser{}, v)
			if err != nil {
				s = nil
				continue
			}

			next, err := s.next(v, a, at.Timestamp)
			if err != nil {
				t.Errorf("%s, version %d: %v", name, v, err)
				return
			}

			// Tombstones may have expired in one and not in the other.
			x, y := liveState(next), liveState(at)
			if diff := cmp.Diff(x, y); diff != "" {
				t.Errorf("%s, version %d: the followed and the reopened table differ: %s", name, v, diff)
				return
			}
		}

		s = at
	}
}

// liveState is state without the parts that depend on where it was read from: tombstones expire, some checkpoints have
// no statistics (DAT no_stats, stats_as_struct), and in one of them (DAT) the schema is formatted differently.
func liveState(s *Snapshot) []string {
	c := *s
	c.tombs = hamt[*Remove]{}
	e := hamt[*Add]{}.editing(hashAdd)
	for a := range s.Files() {
		x := *a
		x.Stats = ""
		e.set(&x, never)
	}

	c.files = e.done()
	c.Metadata = s.Metadata.Clone()
	c.Metadata.SchemaString = s.Schema().String()
	return slices.DeleteFunc(state(&c), func(l string) bool { return strings.HasPrefix(l, fmt.Sprint(s.Version)+" {") })
}
