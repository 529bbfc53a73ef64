package sql

import (
	"cmp"
	"errors"
	"slices"

	"sluice.io/sluice/internal/sql/expr"
	"sluice.io/sluice/internal/sql/syntax"
	"sluice.io/sluice/internal/sql/vec"
	"sluice.io/sluice/internal/sys/effort"
)

// hashJoin is a join that holds one input in memory, by its keys, and streams the other one.
type hashJoin struct {
	r    *run
	n    *node
	emit func(*expr.Batch) error
	side int   // the input that is held: 0 is the left one
	read []int // the columns of the conditions

	rows    *expr.Batch
	keys    *vec.Groups
	first   []int32 // of each key: its first row; -1
	next    []int32 // of each row: the next one of its key; -1
	matched []bool  // rows that found a partner
}

// join runs a join. If the input that was expected to be smaller does not fit into memory, it tries the other one.
func (r *run) join(n *node, in []stream, keeps bool, emit func(*expr.Batch) error) error {
	held := r.hold("joined tables")
	defer held.free()

	j := &hashJoin{r: r, n: n, emit: emit, side: 1, read: columnsOf(n.conds...).list()}
	if n.holdLeft {
		j.side = 0
	}

	full, err := j.build(in[j.side], held)
	if full {
		held.free()
		j.side = 1 - j.side
		_, err = j.build(in[j.side], held)
	}

	if err != nil || (j.rows.N == 0 && !j.keepsUnmatched(1-j.side)) {
		return err
	}
	if err := in[1-j.side](keeps, j.probe); err != nil {
		return err
	}

	for from, step := 0, r.step(); from < j.rows.N; from += step {
		to := min(j.rows.N, from+step)
		if err := j.rest(j.side, j.rows.Slice(from, to), j.matched[from:to]); err != nil {
			return err
		}
	}

	return nil
}

func (j *hashJoin) keysOf(side int) []*expr.Expr {
	return [2][]*expr.Expr{j.n.keys, j.n.rightKeys}[side]
}

// keepsUnmatched reports whether rows of an input are in the result if they have no partner.
func (j *hashJoin) keepsUnmatched(side int) bool {
	return j.n.kind == fullJoin || (side == 0 && j.n.kind != innerJoin && j.n.kind != semiJoin)
}

// build reads the input that is held. full is set if its own rows exceed the memory.
func (j *hashJoin) build(in stream, held *holding) (full bool, err error) {
	needed := (&colSet{}).add(j.n.cols...).add(j.read...)
	j.rows = j.r.gathered(slices.DeleteFunc(slices.Clone(j.n.in[j.side].cols), func(c int) bool { return !needed.has(c) }))
	j.keys = vec.NewGroups(emptyOf(j.keysOf(j.side)))
	j.first = nil
	j.next = nil
	onlyKeys := j.side == 1 && !j.n.kind.pairs() && len(j.n.conds) == 0 // one row of each key is enough, and it has no columns
	bytes := int64(0)
	err = in(true, func(b *expr.Batch) error {
		bytes += gather(j.rows, b)
		return j.r.meter.Each(b, j.keysOf(j.side), func(_, n int, keys []*vec.Vec) error {
			groups := j.withoutNulls(j.keys.Of(keys, n), keys)
			for len(j.first) < j.keys.Len() {
				j.first = append(j.first, -1)
			}

			for _, k := range groups {
				switch {
				case onlyKeys && (k < 0 || j.first[k] >= 0):
				case k < 0:
					j.next = append(j.next, -1)
				default:
					j.next = append(j.next, j.first[k])
					j.first[k] = int32(len(j.next) - 1)
				}
			}

			err := held.set(bytes + 8*int64(len(j.next)) + j.keys.Bytes())
			full = errors.Is(err, expr.ErrMemory)
			return err
		})
	})

	j.rows.N, j.matched = len(j.next), make([]bool, len(j.next))
	return full, err
}

// withoutNulls sets the groups of rows to -1 if one of their keys is a null that equals nothing.
func (j *hashJoin) withoutNulls(groups []int32, keys []*vec.Vec) []int32 {
	for _, v := range keys {
		for i, null := range v.Null {
			if null && !j.n.nullsJoin {
				groups[i] = -1
			}
		}
	}
	return groups
}

// probe joins rows of the other input to those that are held.
func (j *hashJoin) probe(b *expr.Batch) error {
	matched := make([]bool, b.N)
	step, seen := j.r.step(), 0
	tests := !j.n.kind.pairs() // one partner of a left row is enough
	var mine, held []int32
	err := j.r.meter.Each(b, j.keysOf(1-j.side), func(from, n int, keys []*vec.Vec) error {
		if j.rows.N == 0 {
			return nil
		}

		for i, k := range j.withoutNulls(j.keys.Find(keys, n), keys) {
			if k < 0 {
				continue
			}

			for row := j.first[k]; row >= 0; row = j.next[row] {
				seen++
				if seen%4096 == 0 && effort.Check(j.r.ctx) != nil {
					return j.r.ctx.Err()
				}
				if tests && ((j.side == 1 && matched[from+i]) || (j.side == 0 && j.matched[row] && len(j.n.conds) == 0)) {
					break
				}

				if tests && len(j.n.conds) == 0 {
					matched[from+i], j.matched[row] = true, true
				} else if !tests || j.side == 1 || !j.matched[row] {
					mine, held = append(mine, int32(from+i)), append(held, row)
				}

				if len(mine) == step {
					if err := j.pair(b, mine, held, matched); err != nil {
						return err
					}
					mine, held = mine[:0], held[:0]
				}
			}
		}

		return nil
	})
	if err == nil && len(mine) > 0 {
		err = j.pair(b, mine, held, matched)
	}

	if err != nil {
		return err
	}
	return j.rest(1-j.side, b, matched)
}

// pair handles pairs of rows with equal keys: those that satisfy the conditions are partners.
func (j *hashJoin) pair(b *expr.Batch, mine, held []int32, matched []bool) error {
	combined := func(cols []int) *expr.Batch {
		out := j.r.blank(len(mine))
		for _, c := range cols {
			if v := j.rows.Cols[c]; v != nil {
				out.Cols[c] = v.Take(held)
			} else {
				out.Cols[c] = b.Cols[c].Take(mine)
			}
		}
		return out
	}

	keep, err := j.r.filtered(combined(j.read), j.n.conds)
	if err = cmp.Or(err, effort.Check(j.r.ctx)); err != nil {
		return err
	}

	if keep != nil {
		for i, k := range keep {
			mine[i], held[i] = mine[k], held[k]
		}
		mine, held = mine[:len(keep)], held[:len(keep)]
	}

	for i := range mine {
		if j.n.kind == singleJoin && ((j.side == 1 && matched[mine[i]]) || (j.side == 0 && j.matched[held[i]])) {
			return expr.Fault(syntax.Errorf(j.r.text, j.n.at, "this query stands for one value, but has more than one row: "+
				"use an aggregate such as max, or ORDER BY with LIMIT 1"))
		}
		matched[mine[i]], j.matched[held[i]] = true, true
	}

	if len(mine) == 0 || !j.n.kind.pairs() {
		return nil
	}
	return j.emit(combined(j.n.cols))
}

// rest passes on what the join returns of the rows of an input besides pairs, once all their partners are known.
func (j *hashJoin) rest(side int, b *expr.Batch, matched []bool) error {
	kind := j.n.kind
	if !j.keepsUnmatched(side) && (kind != semiJoin || side == 1) {
		return nil
	}

	var places []int32
	marks := vec.New(boolean, b.N)
	for i, m := range matched {
		if kind == markJoin || m == (kind == semiJoin) {
			places = append(places, int32(i))
		}
		if m {
			marks.Ints[i] = 1
		}
	}

	if len(places) == 0 {
		return nil
	}

	out := j.r.blank(len(places))
	for _, c := range j.n.cols {
		if _, own := slices.BinarySearch(j.n.in[side].cols, c); own {
			out.Cols[c] = b.Cols[c].Take(places)
		} else if kind == markJoin {
			out.Cols[c] = marks
		} else {
			out.Cols[c] = vec.New(j.r.columns[c].Type, out.N)
			out.Cols[c].SetNulls(out.N)
		}
	}

	return j.emit(out)
}
