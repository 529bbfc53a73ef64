package sql

import (
	"cmp"
	"maps"
	"math"
	"slices"

	"github.com/apache/arrow/go/v17/arrow"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/sql/expr"
	"sluice.io/sluice/internal/sql/vec"
	"sluice.io/sluice/internal/sys/guard"
)

// This file speeds up ORDER BY with a small LIMIT. It only leaves out rows that the sort would drop.

const (
	// maxTop is the largest LIMIT, with its OFFSET, that gets a cutoff.
	maxTop = 10_000
	// Rows are fetched by position if there are at most maxFetched, and if the rows of their files average at most maxFetchedBytes.
	maxFetched, maxFetchedBytes = 1000, 4 << 10
	// fetchRows and parallelFetches limit the fetched rows that are in memory before the sort counts them.
	fetchRows, parallelFetches = 100, 8
)

// cutoff finds the rows that may be within a limit, by the first value of their order. Rows with equal ranks are left to the sort.
type cutoff struct {
	ordering
	limit int
	best  []int64 // includes the lowest ranks so far
	worst int64   // no row with a higher rank is within the limit
	ranks []int64 // of the last batch
}

// cutoffOf returns nil unless a node is a sort with a small limit, whose first value has ranks.
func cutoffOf(n *node) *cutoff {
	if n.op != opSort || len(n.order) == 0 || n.limit <= 0 || n.limit > maxTop-n.offset || !vec.HasNaturalOrder(n.order[0].expr.Type) {
		return nil
	}
	return &cutoff{ordering: n.order[0], limit: int(n.limit + n.offset), worst: math.MaxInt64}
}

// admit takes the values of further rows, and returns the rows among them that may be within the limit.
func (c *cutoff) admit(v *vec.Vec) (admitted []int32) {
	c.ranks = c.ranks[:0]
	for i := range v.Len() {
		c.ranks = append(c.ranks, c.rank(v, i))
	}

	first, step := 0, 1
	if last := len(c.ranks) - 1; last > 0 && c.ranks[last] < c.ranks[0] { // Rows are often nearly in order, so begin at the better end.
		first, step = last, -1
	}

	for i := first; i >= 0 && i < len(c.ranks); i += step {
		if c.ranks[i] >= c.worst {
			continue
		}

		c.best = append(c.best, c.ranks[i])
		if len(c.best) >= 2*c.limit {
			c.tighten()
		}
	}

	for i, rank := range c.ranks {
		if rank <= c.worst {
			admitted = append(admitted, int32(i))
		}
	}
	return admitted
}

// tighten lowers worst as far as the rows so far allow.
func (c *cutoff) tighten() {
	if len(c.best) >= c.limit {
		slices.Sort(c.best)
		c.best = c.best[:c.limit]
		c.worst = c.best[c.limit-1]
	}
}

// lowestRank returns a rank below which a file with some statistics has no row.
func (c *cutoff) lowestRank(b rows.ColumnBounds) int64 {
	isInteger := func(x connectors.Value) bool {
		return x.State == connectors.Present && x.Kind == c.expr.Type.Kind && vec.ClassOf(c.expr.Type) == vec.Ints
	}

	switch {
	case !isInteger(b.Min), !isInteger(b.Max), b.Min.Int > b.Max.Int, c.nullsFirst && b.Nulls != 0:
		return math.MinInt64
	case c.desc:
		return ^b.Max.Int
	}
	return b.Min.Int
}

// topScan replaces the scan below a sort that has a cutoff. It first searches the column of the order, beginning with the most promising
// files, and then reads the other columns only for the rows that it has found.
type topScan struct {
	*run
	*cutoff
	n      *node
	column int

	lowest       map[*delta.Add]int64 // no row of the file has a lower rank
	candidates   []candidate
	hasForgotten bool  // some candidates were too many to keep
	forgotten    int64 // the lowest of their ranks
}

type candidate struct {
	file           *delta.Add
	position, rank int64
}

// topRows returns the input of a sort through a topScan. It returns nil unless the order begins with a column of a large table, and
// only maps are in between.
func (r *run) topRows(n *node, column int, c *cutoff) stream {
	if n.op == opMap {
		in := r.topRows(n.in[0], r.copiedFrom(n, column), c)
		if in == nil {
			return nil
		}
		return func(keeps bool, emit func(*expr.Batch) error) error { return r.operate(n, []stream{in}, keeps, emit) }
	}

	if n.op != opScan || r.found != nil {
		return nil
	}
	from, isStored := n.table.parts[column]
	if count, _ := n.table.snap.NumRecords(); count <= batchRows || !isStored || from.keyed {
		return nil
	}

	return func(keeps bool, emit func(*expr.Batch) error) error {
		fresh := *c
		t := &topScan{run: r, cutoff: &fresh, n: n, column: column, lowest: map[*delta.Add]int64{}, forgotten: math.MaxInt64}
		return t.read(keeps, emit)
	}
}

// read emits the rows in the order of an ordinary scan, so that the same ones win a tie.
func (t *topScan) read(keeps bool, emit func(*expr.Batch) error) error {
	boundsOf, err := rows.FileBounds(t.n.table.snap)
	if err != nil {
		return err
	}
	files := slices.Collect(t.n.table.snap.Files())
	for _, f := range files {
		t.lowest[f] = t.lowestRank(boundsOf(f)[t.n.table.parts[t.column].field])
	}

	promising := slices.SortedFunc(maps.Keys(t.lowest), func(a, b *delta.Add) int { return cmp.Compare(t.lowest[a], t.lowest[b]) })
	if err := t.search(promising); err != nil {
		return err
	}

	t.tighten()
	t.prune()
	files = slices.DeleteFunc(files, func(f *delta.Add) bool { return t.lowest[f] > t.worst })
	if (t.hasForgotten && t.forgotten <= t.worst) || slices.ContainsFunc(t.candidates, candidate.isLarge) {
		return t.scanFiles(t.n, files, keeps, emit)
	}
	return t.fetch(files, emit)
}

// isLarge reports whether the rows of the candidate's file are large. A file of few rows consists mostly of its footer.
func (c candidate) isLarge() bool {
	count, _ := c.file.NumRecords()
	return c.file.Size > max(count, fetchRows)*maxFetchedBytes
}

// search finds the candidates in files that are ordered by their lowest ranks.
func (t *topScan) search(files []*delta.Add) error {
	n := t.n.over()
	where, rest := n.pushed()
	n.reads = columnsOf(rest...).add(t.column).list()
	o := rows.Options{
		Where:     where,
		Columns:   n.read(),
		Files:     files,
		Parallel:  t.opts.Parallel,
		Positions: true,
		Reuse:     true,
		BatchRows: max(t.step(), leastScanRows),
	}

	for read, err := range rows.Scan(t.ctx, n.table.snap, o) {
		if err != nil {
			return t.scanError(n.table.snap, err)
		}
		if t.lowest[read.File] > t.worst {
			break
		}

		b := t.scanBatch(n, read.Record)
		keep, err := t.filtered(b, rest)
		if err != nil {
			return err
		}
		if keep != nil {
			b = b.Take(keep)
		}

		for _, i := range t.admit(b.Cols[t.column]) {
			rank := t.ranks[i]
			if keep != nil {
				i = keep[i]
			}
			t.candidates = append(t.candidates, candidate{read.File, read.Positions[i], rank})
		}
		t.prune()
	}

	return t.ctx.Err()
}

// prune drops the candidates that others have displaced. If too many remain, it forgets them, and hopes that they are displaced too.
func (t *topScan) prune() {
	t.candidates = slices.DeleteFunc(t.candidates, func(c candidate) bool { return c.rank > t.worst })
	if len(t.candidates) <= maxFetched {
		return
	}

	for _, c := range t.candidates {
		t.forgotten = min(t.forgotten, c.rank)
	}
	t.hasForgotten = true
	t.candidates = t.candidates[:0]
}

// fetch emits the candidates.
func (t *topScan) fetch(files []*delta.Add, emit func(*expr.Batch) error) error {
	positions := map[*delta.Add][]int64{}
	for _, c := range t.candidates {
		positions[c.file] = append(positions[c.file], c.position)
	}

	var reads []func() (arrow.Record, error)
	for _, f := range files {
		for some := range slices.Chunk(positions[f], fetchRows) {
			reads = append(reads, func() (arrow.Record, error) { return rows.ReadAt(t.ctx, t.n.table.snap, f, some, t.n.read()) })
		}
	}

	for some := range slices.Chunk(reads, parallelFetches) {
		records, group := make([]arrow.Record, len(some)), guard.New()
		for i, read := range some {
			group.Go(func() (err error) {
				records[i], err = read()
				return err
			})
		}

		if err := group.Wait(); err != nil {
			return t.scanError(t.n.table.snap, err)
		}

		for _, record := range records {
			if err := emit(t.narrow(t.n, t.scanBatch(t.n, record))); err != nil {
				return err
			}
		}
	}

	return nil
}
