package eventtable

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"math/bits"
	"path"
	"slices"
	"strconv"
	"strings"

	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/worker/tableio"
)

// As soon as there are fanout sorted runs of similar size, they are merged. Sizes form levels: the lowest is below minRun
// bytes, and each further one is eight times as large. Runs above maxRun stay as they are.
const (
	fanout = 8
	minRun = 256 << 10
	maxRun = 1 << 30
)

// fullFile is the approximate limit for the size of a file.
const fullFile = 128 << 20

// sortedRun is a part of the table whose files do not overlap.
type sortedRun struct {
	files []*delta.Add
	bytes int64
	rows  int64
}

func (r *sortedRun) level() int { return (bits.Len64(uint64(r.bytes/minRun)) + 2) / 3 }

// runsOf returns the runs of each aggregate type. Files of other writers belong to no run, since their order is not
// known.
func runsOf(s *delta.Snapshot) map[string][]*sortedRun {
	byID := map[string]*sortedRun{}
	out := map[string][]*sortedRun{}
	for f := range s.Files() {
		id, ok := runID(f.Path)
		n, counted := f.NumRecords()
		name, _, _ := f.PartitionValues.Get(partitioned)
		if !ok || !counted || f.DeletionVector != nil {
			continue
		}

		r := byID[id]
		if r == nil {
			r = &sortedRun{}
			byID[id] = r
			out[name] = append(out[name], r)
		}

		r.files = append(r.files, f)
		r.bytes += f.Size
		r.rows += n
	}

	for _, r := range byID {
		slices.SortFunc(r.files, func(a, b *delta.Add) int { return cmp.Compare(a.Path, b.Path) })
	}
	for _, list := range out {
		slices.SortFunc(list, func(a, b *sortedRun) int { return cmp.Compare(a.files[0].Path, b.files[0].Path) })
	}
	return out
}

// runID parses the name that writeRun gives a file.
func runID(file string) (id string, ok bool) {
	name, ok := strings.CutPrefix(path.Base(file), runPrefix)
	i := strings.LastIndexByte(name, '-')
	return name[:max(i, 0)], ok && i > 0
}

// due returns runs of an aggregate type to merge, or none if there are few enough.
func due(s *delta.Snapshot) (aggregateType string, runs []*sortedRun) {
	all := runsOf(s)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		levels := map[int][]*sortedRun{}
		for _, r := range all[name] {
			if r.bytes < maxRun {
				levels[r.level()] = append(levels[r.level()], r)
			}
		}

		for _, level := range slices.Sorted(maps.Keys(levels)) {
			if len(levels[level]) >= fanout {
				return name, levels[level][:min(len(levels[level]), 2*fanout)]
			}
		}
	}

	return "", nil
}

// Compact merges several runs if there are enough, and reports whether it did. Appends continue in the meantime. It
// returns false if another node was faster. It uses the last known snapshot, so it sends no requests if there is
// nothing to do.
func Compact(ctx context.Context, t *delta.Table) (bool, error) {
	s := t.Cached()
	if s == nil {
		return false, nil
	}

	name, runs := due(s)
	if len(runs) == 0 {
		return false, nil
	}
	if err := s.CheckMaintainable(); err != nil {
		return false, fmt.Errorf("compact %s: %w", t.URL(), err)
	}

	var all sortedRun
	for _, r := range runs {
		all.files = append(all.files, r.files...)
		all.bytes += r.bytes
		all.rows += r.rows
	}

	m := merge(ctx, s, runs)
	defer m.close()

	files, err := writeRun(ctx, s, name, max(all.rows*fullFile/max(all.bytes, 1), 1), m.next)
	if err != nil {
		return false, fmt.Errorf("compact %s: %w", t.URL(), err)
	}
	if m.gave != all.rows {
		return false, tableio.Permanent(fmt.Errorf("compact %s: files of %s have %d rows, their statistics say %d", t.URL(), name,
			m.gave, all.rows))
	}

	c := t.NewCommit(s)
	newest := int64(0)
	for _, f := range all.files {
		c.Remove(f)
		newest = max(newest, f.ModificationTime)
	}

	for _, f := range files {
		f.ModificationTime = newest // its rows are as old as they were
		c.Append(f)
	}

	c.Rearrange()
	c.Info(delta.CommitInfo{
		Operation:           "OPTIMIZE",
		OperationParameters: map[string]string{"predicate": "[]", "zOrderBy": "[]", "auto": "true"},
		OperationMetrics:    map[string]string{"numRemovedFiles": strconv.Itoa(len(all.files)), "numAddedFiles": strconv.Itoa(len(files))},
	})

	out := c.Do(ctx)
	if out.Kind == delta.Conflict && errors.Is(out.Err, delta.ErrConflict) {
		return false, nil
	}
	return out.Kind == delta.Committed, out.Err
}

// merger returns the rows of several runs in order.
type merger struct {
	heads []*cursor
	last  *cursor // whose row was given
	gave  int64
}

func merge(ctx context.Context, s *delta.Snapshot, runs []*sortedRun) *merger {
	m := &merger{}
	for _, r := range runs {
		c := &cursor{}
		c.pull, c.stop = iter.Pull2(rowsOf(ctx, s, rows.Options{Files: r.files, Parallel: 1, BatchRows: batchRows}))
		m.heads = append(m.heads, c)
	}
	return m
}

func (m *merger) close() {
	for _, c := range m.heads {
		c.stop()
	}
}

// next returns the next row, or nil at the end.
func (m *merger) next() (row, error) {
	if m.last == nil {
		for _, c := range m.heads {
			if err := c.advance(); err != nil {
				return nil, err
			}
		}
	} else if err := m.last.advance(); err != nil {
		return nil, err
	}

	m.last = nil
	for _, c := range m.heads {
		if c.row != nil && (m.last == nil || order(c.row, m.last.row) < 0) {
			m.last = c
		}
	}

	if m.last == nil {
		return nil, nil
	}
	m.gave++
	return m.last.row, nil
}

// cursor is a place in a run.
type cursor struct {
	pull func() (row, error, bool)
	stop func()
	row  row // nil: the run is at its end
}

func (c *cursor) advance() error {
	before := c.row
	r, err, _ := c.pull()
	c.row = r
	if err == nil && before != nil && r != nil && order(before, r) > 0 {
		err = tableio.Permanent(errors.New("a file is not sorted"))
	}
	return err
}

// rowsOf yields single rows with the columns of tableSchema.
func rowsOf(ctx context.Context, s *delta.Snapshot, o rows.Options) iter.Seq2[row, error] {
	for _, f := range tableSchema.Fields {
		o.Columns = append(o.Columns, f.Name)
	}

	return func(yield func(row, error) bool) {
		for b, err := range rows.Scan(ctx, s, o) {
			if err != nil {
				yield(nil, err)
				return
			}

			for i := range int(b.Record.NumRows()) {
				r := make(row, len(tableSchema.Fields))
				for col, f := range tableSchema.Fields {
					r[col] = columnar.ValueAt(b.Record.Column(col), f.Type, i)
				}
				if !yield(r, nil) {
					return
				}
			}
		}
	}
}
