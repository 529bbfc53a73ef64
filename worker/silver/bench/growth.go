package bench

import (
	"context"
	"fmt"
	"os"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/delta"
)

// These cases measure the costs that would grow faster than the table.

// bytesRead returns what the process has read from files, whether they were cached or not. It returns 0 except on Linux.
func bytesRead() (n int64) {
	text, _ := os.ReadFile("/proc/self/io")
	_, rest, _ := strings.Cut(string(text), "rchar:")
	_, _ = fmt.Sscan(rest, &n)
	return n
}

// copyAndDelete copies n rows as a snapshot does, and then deletes all of them.
func copyAndDelete(ctx context.Context, s *skewRun, n int) error {
	before := bytesRead()
	err := s.fill(ctx, "copy", n, func(i int) connectors.Change {
		c := change(int64(1+i), scattered(i), connectors.Insert)
		c.Snapshot = connectors.SnapshotTrue
		return c
	})
	if err != nil {
		return err
	}

	read := bytesRead() - before
	err = s.fill(ctx, "delete", n, func(i int) connectors.Change {
		c := change(int64(1+n+i), scattered(i), connectors.Delete)
		c.After = connectors.Row{}
		return c
	})
	if err != nil {
		return err
	}

	s.out.Note = fmt.Sprintf("the copy read %.2f GB from the local disk; a delete takes %.1f times the CPU of a copy", float64(read)/1e9,
		s.out.CPU[1]/s.out.CPU[0])
	return nil
}

// foreignOptimize fills a table, replaces all files as the OPTIMIZE of another program does, and merges some updates.
func foreignOptimize(ctx context.Context, s *skewRun, n int) error {
	if err := s.fillWithKeys(ctx, n); err != nil {
		return err
	}

	for did := true; did; { // The work that the filling has left must not count.
		var err error
		did, err = s.m.Maintain(ctx)
		if err != nil {
			return err
		}
	}

	if err := s.reopen(ctx); err != nil {
		return err
	}
	if err := s.replaceFiles(ctx); err != nil {
		return err
	}

	s.out.WantsRows = int64(n)
	err := s.phase("after OPTIMIZE", func() error { return s.merge(ctx, scatteredUpdates(n)) })
	s.out.Note = fmt.Sprintf("the OPTIMIZE stopped merges for %.2f CPU s", s.out.CPU[len(s.out.CPU)-1])
	return err
}

// replaceFiles commits a copy of each file in its place, with dataChange=false.
func (s *skewRun) replaceFiles(ctx context.Context) error {
	t, err := delta.Open(ctx, s.lake, s.m.Delta.Path())
	if err != nil {
		return err
	}
	c := t.NewCommit(t.Cached())
	c.Rearrange()

	for a := range t.Cached().Files() {
		data, err := s.lake.Get(ctx, t.Path()+"/"+a.Path)
		if err != nil {
			return err
		}

		twin := *a
		twin.Path = "optimized-" + a.Path
		if err := s.lake.Put(ctx, t.Path()+"/"+twin.Path, data); err != nil {
			return err
		}
		c.Remove(a)
		c.Append(twin)
	}

	return c.Do(ctx).Err
}
