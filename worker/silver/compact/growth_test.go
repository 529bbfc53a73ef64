package compact

import (
	"fmt"
	"testing"

	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/table"
)

// growingTable simulates the files of a table that only receives inserts.
type growingTable struct {
	options  Options
	files    *table.Files
	index    *index.Index
	rowBytes int64

	created     int   // The number of files so far, which also names the next one.
	count       int   // The number of files in the table.
	bytes       int64 // Their size.
	rewritten   int64
	compactions int
	largestJoin int64 // The most rows that one compaction has moved.
}

func newGrowingTable(t *testing.T, rowBytes int64) *growingTable {
	return &growingTable{options: Options{}.WithDefaults(), files: emptyTable(t), index: index.New(0), rowBytes: rowBytes}
}

func (g *growingTable) add(rows int64) {
	const footerBytes = 3000
	file := index.File{Path: fmt.Sprintf("%09d", g.created), Rows: rows, Size: footerBytes + rows*g.rowBytes}
	g.index.AddFile(file)
	g.created++
	g.count++
	g.bytes += file.Size
}

// smallCount returns the number of files that are small for a table of this size.
func (g *growingTable) smallCount() (n int) {
	p := choice{full: g.options.fullBytes(g.bytes), maxRows: g.options.maxJoinedRows(g.index)}
	g.index.Ordinals(func(_ uint32, f *index.File) {
		if p.small(&file{size: f.Size, live: f.Rows}) {
			n++
		}
	})
	return n
}

// compact performs the compaction that is due, and reports whether there was one.
func (g *growingTable) compact(behind bool) bool {
	chosen := g.options.Choose(g.files, g.index, behind)
	if len(chosen) == 0 {
		return false
	}

	rows := int64(0)
	for _, file := range chosen {
		rows += g.index.File(file).Rows
		g.bytes -= g.index.File(file).Size
		g.index.DropFile(file)
	}

	g.count -= len(chosen)
	g.add(rows)
	g.rewritten += rows
	g.compactions++
	g.largestJoin = max(g.largestJoin, rows)
	return true
}

// However small the commits are, a row is rewritten only a few times, and the table ends up with few files.
func TestRowsAreRewrittenFewTimes(t *testing.T) { checkRewrites(t, true) }

// This has the cases that are fast enough for every change.
func TestRewritesOverFewCommits(t *testing.T) { checkRewrites(t, false) }

// checkRewrites runs either the cases with many commits, or the others.
func checkRewrites(t *testing.T, manyCommits bool) {
	t.Parallel()
	for _, c := range []struct {
		commitRows, tableRows, rowBytes int64
		behind                          bool
		maxRewrites                     float64
		maxFiles                        int
	}{
		{1400, 1e8, 36, true, 2, 120},
		{3000, 1e8, 36, true, 1.1, 180},
		{9000, 1e8, 36, true, 1.1, 140},
		{1400, 1e8, 36, false, 3, 270},
		{3000, 1e8, 36, false, 2.1, 220},
		{9000, 1e8, 36, false, 2, 170},
		{20, 200_000, 100, false, 8, 35}, // A table that receives a trickle of changes.
		{100_000, 1e8, 4, true, 1, 70},   // The rows are so narrow that their number limits a compaction, not their size.
	} {
		if many := c.tableRows/c.commitRows > 12_000; many != manyCommits {
			continue
		}

		t.Run(fmt.Sprintf("%d rows a commit, behind=%t", c.commitRows, c.behind), func(t *testing.T) {
			g := newGrowingTable(t, c.rowBytes)
			smallLimit := g.options.SmallFiles
			if c.behind {
				smallLimit *= backlogFactor
			}

			rows := int64(0)
			for ; rows < c.tableRows; rows += c.commitRows {
				g.add(c.commitRows)
				// While the table is behind nothing is due earlier, and asking after each commit would make the test slow.
				if !c.behind || (g.count >= smallLimit && g.created%8 == 0) {
					g.compact(c.behind)
				}
				// All other files had at least a quarter of the full size, which may just have grown.
				if g.count > smallLimit+int(5*g.bytes/g.options.fullBytes(g.bytes)) {
					t.Fatalf("%d files at %d rows", g.count, rows)
				}
			}

			for g.compact(false) {
			}

			t.Logf("%d rows were rewritten, and %d files are left", g.rewritten, g.count)
			if rewrites := float64(g.rewritten) / float64(rows); rewrites > c.maxRewrites {
				t.Errorf("each row was rewritten %.2f times, want at most %.1f", rewrites, c.maxRewrites)
			}
			if g.smallCount() >= g.options.SmallFiles || g.count > c.maxFiles {
				t.Errorf("the idle table has %d files, of which %d are small", g.count, g.smallCount())
			}
			if g.largestJoin > g.options.TargetRows/2 {
				t.Errorf("one compaction moved %d rows", g.largestJoin)
			}

			// Each compaction is a commit, which object storage charges for.
			if commits := int(rows / c.commitRows); g.compactions > commits/12 {
				t.Errorf("%d compactions for %d commits", g.compactions, commits)
			}
		})
	}
}
