package bronze

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/optimize"
	"sluice.io/sluice/internal/lake/delta/vacuum"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
)

// Whatever was compacted and vacuumed, and wherever the reading is broken off: a backlog has the rows that the versions brought, each once.
func TestBacklogIsWhatTheVersionsBrought(t *testing.T) {
	t.Parallel()
	rapid.Check(t, func(t *rapid.T) {
		l, lake := makeLog(2, 60), mem.New("lake")
		o := options(lake, l)
		o.Interval = time.Millisecond
		ctx, stop := context.WithCancel(context.Background())
		defer stop()

		a := New(o)
		ended := make(chan error, 1)
		go func() { ended <- a.Run(ctx) }()
		var table *delta.Table
		brought := map[int64][]connectors.Change{} // by version

		upto := int64(0)
		for commits := rapid.IntRange(1, 25).Draw(t, "commits"); commits > 0; commits-- {
			id := int32(rapid.IntRange(0, 1).Draw(t, "partition"))
			p, err := a.Join(ctx, id, 1)
			if err != nil {
				t.Fatal(err)
			}
			if p.Next() < 0 {
				p.Begin(l.parts[id][0].Offset)
			}
			if err := errors.Join(p.Add(ctx, l.from(id, p.Next(), rapid.IntRange(1, 9).Draw(t, "rows"))), p.Leave(ctx)); err != nil {
				t.Fatal(err)
			}

			if table == nil {
				table, err = o.Tables.Open(ctx, lake, o.Path)
				if err != nil {
					t.Fatal(err)
				}
			}

			if rapid.IntRange(0, 5).Draw(t, "compact") == 0 {
				some := rapid.IntRange(0, 3).Draw(t, "all")
				if _, err := optimize.Run(ctx, table,
					optimize.Options{Keep: func(f *delta.Add) bool { return some > 0 || f.ModificationTime%2 == 0 }}); err != nil {
					t.Fatal(err)
				}
			}

			for upto = table.Cached().Version; brought[upto] == nil && upto > 0; upto-- {
				brought[upto] = versionOf(t, table, upto)
			}
			upto = table.Cached().Version
		}

		stop()
		if err := <-ended; err != nil {
			t.Fatal(err)
		}

		ctx = context.Background()
		after := rapid.Int64Range(-1, upto).Draw(t, "after")
		var want, got []string
		for v := after + 1; v <= upto; v++ {
			for _, c := range brought[v] {
				want = append(want, summary(c))
			}
		}

		vacuumAll(t, table)
		row := int64(0)
		for on := true; on; {
			dec, _ := newText()
			b, err := OpenBacklog(ctx, table, dec, BacklogOptions{After: after, Upto: upto, Row: row})
			if err != nil {
				t.Fatal(err)
			}

			for on && (row == 0 || rapid.IntRange(0, 3).Draw(t, "break off") > 0) {
				if rapid.Bool().Draw(t, "pause") {
					b.Pause()
				}
				b.ReadAhead(rapid.SampledFrom([]int64{plentyAhead, plentyAhead, 4000, 0}).Draw(t, "ahead"))

				var cs []connectors.Change
				cs, _, row, err = b.Next()
				on = !errors.Is(err, io.EOF)
				if on && err != nil {
					t.Fatal(err)
				}
				for _, c := range cs {
					got = append(got, summary(c))
				}
			}

			b.Close()
		}

		slices.Sort(got)
		slices.Sort(want)
		if !slices.Equal(got, want) {
			t.Fatalf("from version %d to %d:\n got %q\nwant %q", after, upto, got, want)
		}
	})
}

func summary(c connectors.Change) string {
	return fmt.Sprint(c.Record.EventID(), c.OpText, c.Raw.After)
}

func versionOf(t *rapid.T, table *delta.Table, v int64) []connectors.Change {
	dec, _ := newText()
	pieces, _, err := ReadVersion(context.Background(), table, v, dec, ReadOptions{})
	if err != nil {
		t.Fatal(err)
	}
	return append([]connectors.Change{}, slices.Concat(pieces...)...)
}

// vacuumAll deletes every file that the newest version does not need.
func vacuumAll(t interface{ Fatal(...any) }, table *delta.Table) {
	ctx := context.Background()
	o := vacuum.Options{Retention: time.Nanosecond, Unsafe: true, Now: func() time.Time { return time.Now().Add(time.Hour) }}
	plan, err := vacuum.Make(ctx, table.Cached(), o)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := vacuum.Execute(ctx, table, plan, o); err != nil {
		t.Fatal(err)
	}
}

func TestLargeFilesOfASnapshotAreNotMerged(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		lowest, highest string
		size            int64
		merged          bool
	}{
		"a snapshot":             {"r", "r", snapshotSize, false},
		"small files of it":      {"r", "r", snapshotSize - 1, true},
		"a snapshot and updates": {"r", "u", snapshotSize, true},
		"inserts and a snapshot": {"c", "r", snapshotSize, true},
	} {
		stats := `{"minValues":{"operation":"` + c.lowest + `"},"maxValues":{"operation":"` + c.highest + `"}}`
		files := slices.Repeat([]*delta.Add{{Path: appendPrefix, Size: c.size, Stats: stats}}, 100)
		if merged := neighbours(files) != nil; merged != c.merged {
			t.Errorf("%s: merged is %v", name, merged)
		}
	}
}

// Files of a commit a second become few, and rows are rewritten as often as there are sizes, at most.
func TestFewFilesAreLeft(t *testing.T) {
	t.Parallel()
	const commits = 20_000
	for _, size := range []int64{4 << 10, 20 << 10, 300 << 10, 3 << 20} {
		var files []*delta.Add
		written, most := int64(0), 0
		for range commits {
			files = append(files, &delta.Add{Path: appendPrefix, Size: size})
			most = max(most, len(files))

			for run := neighbours(files); run != nil; run = neighbours(files) {
				at, sum := slices.Index(files, run[0]), int64(0)
				for _, f := range run {
					sum += f.Size
					if f.Path == appendPrefix {
						sum -= f.Size / 2 // zstd halves it.
					}
				}
				files = slices.Replace(files, at, at+len(run), &delta.Add{Size: sum})
				written += sum
			}
		}

		if whole := int(commits * size / sizes[1]); most > whole+200 {
			t.Errorf("commits of %d bytes: up to %d files, %d would do", size, most, whole)
		}
		if times := float64(written) / float64(commits*size/2); times > float64(len(sizes)) {
			t.Errorf("commits of %d bytes: rows were written %.1f times", size, times)
		}
	}
}

func TestACursorHasTheFilesThatItHasReadOrPassedInEveryPartition(t *testing.T) {
	t.Parallel()

	c, first, second := NewCursor("c", []string{"t"}), TopicPartition{"t", 0}, TopicPartition{"t", 1}
	c.Merged = map[TopicPartition]int64{first: 5, second: 3}
	c.finished["read"] = true
	c.ends = map[string]map[TopicPartition]int64{"passed": {first: 5, second: 3}, "ahead": {first: 1, second: 4}}
	for path, want := range map[string]bool{"read": true, "passed": true, "ahead": false, "unknown": false} {
		expect.Equal(t, c.has(&delta.Add{Path: path}), want, path)
	}
}

func TestABacklogResumesAfterWhatItsCursorIsSureOf(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		n, p := startNode(t, lake), TopicPartition{testTopic, 0}
		for offset := range int64(3) {
			n.commit(record(0, offset, "v"))
		}
		s := snapshotOf(t, lake)

		for name, c := range map[string]struct {
			after, row            int64
			merged, read, counted int64
			want                  string // the pieces
			surveyedFiles         int
		}{
			"a new reader":                 {after: -1, want: "[0@0][0@1][0@2]"},
			"it has a version":             {after: 1, want: "[0@1][0@2]"},
			"it has only offsets":          {after: -1, merged: 2, want: "[0@2]", surveyedFiles: 3},
			"it has read beyond a version": {after: 1, merged: 1, read: 2, counted: 1, want: "[0@2]", surveyedFiles: 2},
			"it has passed over a record":  {after: -1, read: 2, counted: 1, want: "[0@0][0@1][0@2]", surveyedFiles: 3},
			"it knows at which row it was": {after: -1, row: 1, read: 1, counted: 1, want: "[0@1][0@2]"},
		} {
			cursor, surveyed := NewCursor("c", []string{testTopic}), 0
			cursor.raise(p, c.merged)
			cursor.Read[p] = c.read
			cursor.Counted = c.counted

			o := BacklogOptions{After: c.after, Upto: s.Version, Row: c.row, Cursor: cursor, Moved: func() { surveyed++ }}
			expect.Equal(t, remainingPieces(t, expect.Must(OpenBacklog(t.Context(), s.Table(), expect.Must(newText()), o))), c.want, name)
			expect.Equal(t, surveyed, c.surveyedFiles, name)
			expect.Equal(t, []int64{cursor.Merged[p], cursor.Read[p], cursor.Settled}, []int64{3, 3, cursor.Counted}, name)
		}
	})
}

// remainingPieces reads a backlog to its end, and returns the places in each piece in brackets.
func remainingPieces(t *testing.T, b *Backlog) (pieces string) {
	defer b.Close()

	for {
		changes, _, _, err := b.Next()
		if errors.Is(err, io.EOF) {
			return pieces
		}
		expect.NoError(t, err)
		pieces += "[" + placesOf(changes) + "]"
	}
}
