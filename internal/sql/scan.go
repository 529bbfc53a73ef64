package sql

import (
	"errors"
	"slices"
	"strconv"

	"github.com/apache/arrow/go/v17/arrow"
	"github.com/apache/arrow/go/v17/arrow/array"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/sql/expr"
	"sluice.io/sluice/internal/sql/vec"
)

// pushed separates the conditions of a scan into those that rows.Scan can evaluate and the others.
func (n *node) pushed() (where rows.Predicate, rest []*expr.Expr) {
	var all rows.And
	for _, c := range n.conds {
		if p, ok := expr.Predicate(c); ok {
			all = append(all, p)
		} else {
			rest = append(rest, c)
		}
	}

	if len(all) == 0 {
		return nil, rest
	}
	return all, rest
}

// read returns the names of the table's columns that a scan needs: for the operators above, and for the conditions that
// pushed leaves over.
func (n *node) read() []string {
	t, out, seen := n.table, []string{}, map[int]bool{}
	for _, c := range n.reads {
		if f := t.parts[c].field; !seen[f] {
			seen[f], out = true, append(out, t.schema.Fields[f].Name)
		}
	}
	return out
}

// scanBatch returns the rows of a record, which has the columns of n.read.
func (r *run) scanBatch(n *node, rec arrow.Record) *expr.Batch {
	b, places := r.blank(int(rec.NumRows())), map[int]int{}
	for _, c := range n.reads {
		o := n.table.parts[c]
		if _, ok := places[o.field]; !ok {
			places[o.field] = len(places)
		}
		from, t := rec.Column(places[o.field]), n.table.schema.Fields[o.field].Type

		if !o.keyed {
			b.Cols[c] = vec.FromArrow(from, t)
		} else {
			b.Cols[c] = textsOf(from, t, o.key)
			if b.Cols[c] == nil {
				b.Cols[c] = partOf(vec.FromArrow(from, t), o.key, *t.Elem)
			}
		}
	}

	return b
}

// scan passes the rows of a table that satisfy the conditions of a scan to emit.
func (r *run) scan(n *node, keeps bool, emit func(*expr.Batch) error) error {
	if r.found != nil {
		if r.found.file == nil {
			return nil
		}
		if ok, err := r.one(n, emit); ok || err != nil {
			return err
		}
	}

	return r.scanFiles(n, nil, keeps, emit)
}

// scanFiles is scan for some files of the table. nil stands for all.
func (r *run) scanFiles(n *node, files []*delta.Add, keeps bool, emit func(*expr.Batch) error) error {
	where, rest := n.pushed()
	o := rows.Options{Where: where, Columns: n.read(), Parallel: r.opts.Parallel, Reuse: !keeps, BatchRows: max(r.step(), leastScanRows)}
	o.Files = files

	for batch, err := range rows.Scan(r.ctx, n.table.snap, o) {
		if err != nil {
			return r.scanError(n.table.snap, err)
		}
		if err := r.filter(n, r.scanBatch(n, batch.Record), rest, emit); err != nil {
			return err
		}
	}

	return r.ctx.Err()
}

// scanError returns the error of reading a version of a table. If the version has expired, that is an ExpiredError. It still wraps the
// cause, by which a standing query recognizes that it must start again.
func (r *run) scanError(s *delta.Snapshot, cause error) error {
	err := s.ExplainExpiry(r.ctx, cause)
	if _, expired := errors.AsType[*delta.ExpiredError](err); expired {
		r.opts.States.noteExpired(s)
		return expiredScan{err, cause}
	}
	return err
}

// expiredScan is the error of a scan whose version has expired.
type expiredScan struct{ expired, cause error }

// Error implements error. It omits the cause, since a missing file would look like damage.
func (e expiredScan) Error() string { return e.expired.Error() }

// Unwrap returns both errors.
func (e expiredScan) Unwrap() []error { return []error{e.expired, e.cause} }

// counted returns the row of a node that only counts all rows of a table, from the table's log. It returns nil for other nodes, and if
// the log lacks the count of a file.
func (r *run) counted(n *node) *expr.Batch {
	if n.op != opAggregate || len(n.keys) > 0 || n.in[0].op != opScan || len(n.in[0].conds) > 0 ||
		slices.ContainsFunc(n.aggs, func(a aggregate) bool { return a.name != "count" || a.arg != nil || a.filter != nil }) {
		return nil
	}

	var count int64
	for f := range n.in[0].table.snap.Files() {
		live, ok := f.LiveRecords()
		if !ok || live < 0 {
			return nil
		}
		count += live
	}

	b := r.blank(1)
	for _, c := range n.out {
		b.Cols[c] = &vec.Vec{Type: r.columns[c].Type, Ints: []int64{count}}
	}
	return r.narrow(n, b)
}

// textsOf returns the values of a key in maps from text to text, or nil for other types.
func textsOf(a arrow.Array, t schema.Type, key string) *vec.Vec {
	m, ok := a.(*array.Map)
	if !ok {
		return nil
	}
	keys, ok1 := m.Keys().(*array.String)
	items, ok2 := m.Items().(*array.String)
	if !ok1 || !ok2 {
		return nil
	}

	out := vec.New(*t.Elem, m.Len())
	for i := range out.Strs {
		found := false
		if m.IsValid(i) {
			from, to := m.ValueOffsets(i)
			for k := int(from); k < int(to) && !found; k++ {
				found = keys.Value(k) == key && items.IsValid(k)
				if found {
					out.Strs[i] = items.Value(k)
				}
			}
		}

		if !found {
			out.SetNull(i)
		}
	}

	return out
}

// partOf returns the value of a key in each map, array or struct, or NULL if there is none. The key of a member is its place.
func partOf(v *vec.Vec, key string, t schema.Type) *vec.Vec {
	out := vec.New(t, 0)
	place, _ := strconv.Atoi(key)
	for i := range v.Nested {
		var x connectors.Value
		if kids := v.Nested[i].Kids(); v.IsNull(i) {
		} else if v.Type.Kind != schema.Map {
			if place > 0 && place <= len(kids) {
				x = kids[place-1]
			}
		} else {
			for k := 0; k+1 < len(kids); k += 2 {
				if columnar.FormatValue(kids[k], *v.Type.Key) == key {
					x = kids[k+1]
				}
			}
		}

		one, ok := vec.ValueOf(x, t)
		if !ok {
			one.SetNull(0)
		}
		out.Append(one, 0)
	}

	return out
}
