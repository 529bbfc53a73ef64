package sql

import (
	"cmp"
	"context"
	"errors"
	"iter"

	"github.com/apache/arrow/go/v17/arrow"
	"github.com/apache/arrow/go/v17/arrow/array"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/sql/expr"
	"sluice.io/sluice/internal/sql/vec"
	"sluice.io/sluice/internal/sys/effort"
)

// run is one run of a query.
type run struct {
	*Query
	ctx   context.Context
	meter *expr.Meter
	large int64 // bytes of the shared memory for expressions and single rows
	held  int64 // by all operators
	taken int64 // of the memory that is shared
}

// newRun returns a run, which the caller must release.
func (q *Query) newRun(ctx context.Context) *run {
	r := &run{Query: q, ctx: ctx}
	r.meter = expr.NewMeter(ctx, q.opts.Memory, func(bytes int64) error { return r.reserve(q.size + bytes) })
	return r
}

// Run returns the rows of the result, in records with the query's schema. It ends after the first error.
func (q *Query) Run(ctx context.Context) iter.Seq2[arrow.Record, error] {
	return func(yield func(arrow.Record, error) bool) {
		enough := errors.New("the caller has enough rows")
		err := q.results(ctx, func(_, n int, cols []*vec.Vec) error {
			rec, err := vec.Record(q.schema, cols, n)
			if err == nil && !yield(rec, nil) {
				return enough
			}
			return err
		})
		if err != nil && !errors.Is(err, enough) {
			yield(nil, err)
		}
	}
}

// results passes the columns of the result to emit, in parts of a limited size.
func (q *Query) results(ctx context.Context, emit func(from, n int, cols []*vec.Vec) error) error {
	if q.explain {
		lines := q.explained(q.root, "")
		return emit(0, len(lines), []*vec.Vec{{Type: q.schema.Fields[0].Type, Strs: lines}})
	}
	r := q.newRun(ctx)
	defer r.release()

	if err := r.reserve(q.size); err != nil {
		return err
	}
	columns := q.refs(q.result)
	return r.rows(q.root)(false, func(b *expr.Batch) error { return r.meter.Each(b, columns, emit) })
}

// WholeAt returns the integer in the first row of a column, such as the result of count(*).
func WholeAt(rec arrow.Record, column int) int64 {
	if a, ok := rec.Column(column).(*array.Int64); ok && a.Len() > 0 {
		return a.Value(0)
	}
	return 0
}

// rows returns the rows of a node, computed from the tables.
func (r *run) rows(n *node) stream {
	return func(keeps bool, emit func(*expr.Batch) error) error {
		if n.op == opScan {
			return r.scan(n, keeps, emit)
		}
		if b := r.counted(n); b != nil {
			return emit(b)
		}

		if c := cutoffOf(n); c != nil && r.isWholeColumn(c.expr) {
			if top := r.topRows(n.in[0], c.expr.Col, c); top != nil {
				return r.sort(n, top, keeps, emit)
			}
		}

		in := make([]stream, len(n.in))
		for i := range in {
			in[i] = r.rows(n.in[i])
		}
		return r.operate(n, in, keeps, emit)
	}
}

// streamOf returns a stream of batches whose memory is not reused.
func streamOf(batches ...*expr.Batch) stream {
	return func(_ bool, emit func(*expr.Batch) error) error {
		for _, b := range batches {
			if b.N == 0 {
				continue
			}
			if err := emit(b); err != nil {
				return err
			}
		}
		return nil
	}
}

// operate runs one operator, except a scan, over the rows of its inputs. It keeps no state, and emits no empty batch. It
// may read an input twice, or not at all.
func (r *run) operate(n *node, in []stream, keeps bool, emit func(*expr.Batch) error) error {
	switch n.op {
	case opOne:
		return streamOf(r.blank(1))(keeps, emit)
	case opFilter:
		return in[0](keeps, func(b *expr.Batch) error { return r.filter(n, b, n.conds, emit) })
	case opMap, opUnnest:
		return in[0](keeps, func(b *expr.Batch) error {
			return r.meter.Each(b, n.exprs, func(from, count int, values []*vec.Vec) error {
				out := r.narrow(n, b.Slice(from, from+count))
				if n.op == opUnnest {
					return r.unnest(n, out, values[0], emit)
				}
				for i, c := range n.out {
					out.Cols[c] = values[i]
				}
				return emit(out)
			})
		})
	case opAggregate:
		return r.group(n, in[0], emit)
	case opJoin:
		return r.join(n, in, keeps, emit)
	case opWindow:
		return r.window(n, in[0], emit)
	case opSort:
		return r.sort(n, in[0], keeps, emit)
	}

	for _, rows := range in {
		if err := rows(keeps, emit); err != nil {
			return err
		}
	}
	return nil
}

// blank returns n rows without columns.
func (r *run) blank(n int) *expr.Batch {
	return &expr.Batch{N: n, Cols: make([]*vec.Vec, len(r.columns))}
}

// narrow returns the columns of a batch that the operators above a node need.
func (r *run) narrow(n *node, b *expr.Batch) *expr.Batch { return r.only(n.cols, b) }

func (r *run) only(cols []int, b *expr.Batch) *expr.Batch {
	out := r.blank(b.N)
	for _, c := range cols {
		out.Cols[c] = b.Cols[c]
	}
	return out
}

// emptyOf returns a column without values for each expression.
func emptyOf(es []*expr.Expr) []*vec.Vec {
	out := make([]*vec.Vec, len(es))
	for i, e := range es {
		out[i] = vec.New(e.Type, 0)
	}
	return out
}

// gathered returns a batch with some columns and no rows, for gather.
func (r *run) gathered(cols []int) *expr.Batch {
	b := r.blank(0)
	for _, c := range cols {
		b.Cols[c] = vec.New(r.columns[c].Type, 0)
	}
	return b
}

// gather appends rows whose memory is not reused to a batch, and returns their size.
func gather(to, b *expr.Batch) (bytes int64) {
	for c, v := range to.Cols {
		if v != nil {
			v.AppendAll(b.Cols[c])
			bytes += b.Cols[c].Bytes()
		}
	}
	to.N += b.N
	return bytes
}

// sequence returns the positions from from up to to.
func sequence(from, to int) []int32 {
	out := make([]int32, to-from)
	for i := range out {
		out[i] = int32(from + i)
	}
	return out
}

// filter passes on the rows that satisfy some conditions, with the columns of a node.
func (r *run) filter(n *node, b *expr.Batch, conds []*expr.Expr, emit func(*expr.Batch) error) error {
	keep, err := r.filtered(b, conds)
	b = r.narrow(n, b)
	if keep != nil {
		b = b.Take(keep)
	}
	if err != nil || b.N == 0 {
		return err
	}
	return emit(b)
}

func (r *run) kept(b *expr.Batch, conds []*expr.Expr) (*expr.Batch, error) {
	keep, err := r.filtered(b, conds)
	if err != nil || keep == nil {
		return b, err
	}
	return b.Take(keep), nil
}

// filtered returns the rows that satisfy all conditions, or nil if all do. Each condition is computed only for the rows
// that satisfy those before it.
func (r *run) filtered(b *expr.Batch, conds []*expr.Expr) ([]int32, error) {
	var keep []int32
	for _, c := range conds {
		some := b
		if keep != nil {
			some = r.blank(len(keep))
			expr.Columns(c, func(col int) {
				if some.Cols[col] == nil {
					some.Cols[col] = b.Cols[col].Take(keep)
				}
			})
		}

		still := make([]int32, 0, some.N)
		err := r.meter.Each(some, []*expr.Expr{c}, func(from, _ int, values []*vec.Vec) error {
			for i, x := range values[0].Ints {
				if x != 0 && !values[0].IsNull(i) {
					still = append(still, int32(from+i))
				}
			}
			return nil
		})
		if err != nil {
			return nil, err
		}

		if len(still) == some.N {
			continue
		}
		if keep != nil {
			for i, k := range still {
				still[i] = keep[k]
			}
		}
		keep = still
	}

	return keep, nil
}

// unnest repeats each row for the elements of its array.
func (r *run) unnest(n *node, b *expr.Batch, arrays *vec.Vec, emit func(*expr.Batch) error) error {
	t := r.columns[n.out[0]].Type
	var places []int32
	elements := vec.New(t, 0)
	flush := func() error {
		out := b.Take(places)
		out.Cols[n.out[0]] = elements
		places = places[:0]
		elements = vec.New(t, 0)
		return cmp.Or(effort.Check(r.ctx), emit(r.narrow(n, out)))
	}

	for i := range b.N {
		var kids []connectors.Value
		if !arrays.IsNull(i) {
			kids = arrays.Nested[i].Kids()
		}
		if len(kids) == 0 && n.kind == leftJoin {
			kids = []connectors.Value{connectors.NullValue()}
		}

		for _, x := range kids {
			one, ok := vec.ValueOf(x, t)
			if !ok {
				return expr.Fault(errors.New("an element of an array has more than 38 digits"))
			}

			elements.Append(one, 0)
			places = append(places, int32(i))
			if len(places) == r.step() {
				if err := flush(); err != nil {
					return err
				}
			}
		}
	}

	if len(places) == 0 {
		return nil
	}
	return flush()
}
