package sql

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/sql/expr"
	"sluice.io/sluice/internal/sql/vec"
	"sluice.io/sluice/internal/sys/effort"
	"sluice.io/sluice/internal/sys/spill"
)

// View follows the changes of a query's tables, and reports which rows leave and enter its result. Each operator of the
// query's tree gets the changes of its inputs as rows with a sign, and returns its own. If an order changes from 10 to 15:
//
//	the scan of orders               -1 (DE, 10)    +1 (DE, 15)
//	sum(amount) GROUP BY country     -1 (DE, 100)   +1 (DE, 105)
//
// After an error it must not be used any more. It belongs to one goroutine.
type View struct {
	*Query
	run             *run
	space           *spill.Space
	recomputeGroups bool
	flow            flow
	costs           []string

	firstStep bool              // the step begins with no rows
	next      []*delta.Snapshot // the versions that the step goes to
	lastClock time.Time         // the clock of the last step
	// instants are the expressions of the clock whose change cannot be followed.
	instants       []*expr.Expr
	aggregateBytes int64 // bytes of aggregates, which cannot go to files
	changedRows    int64

	// scan and groups are the last flows of their kinds. A resumable View has no others.
	scan   *scanFlow
	groups *heldGroups
}

// sink takes rows that were deleted (sign -1) or added (sign 1). The batch is valid only during the call.
type sink func(b *expr.Batch, sign int64) error

// flow passes the changes of an operator in one step to a sink. It deletes only rows that it has added before, and in the
// first step it deletes none, except below an aggregate that resumes.
type flow func(emit sink) error

// View returns a View of the query that has no rows yet, and holds its state in space. The query must have been bound with
// Options.Repeatable, and with Options.Clock if it uses the time.
//
// Aggregates are in memory, and a step is ErrMemory if they exceed Options.Memory. A lean View holds the rows of groups
// instead, and computes each touched group again.
func (q *Query) View(space *spill.Space, lean bool) *View {
	v := &View{Query: q, space: space, recomputeGroups: lean, firstStep: true}
	v.flow = v.flowOf(q.root, nil)
	return v
}

// Costs returns a sentence for each part of the query in which a step can cost more than the rows that change.
func (v *View) Costs() []string { return v.costs }

// noteCost adds a sentence to Costs.
func (v *View) noteCost(sentence string) {
	if !slices.Contains(v.costs, sentence) {
		v.costs = append(v.costs, sentence)
	}
}

// Step moves the View to versions of the tables, given in the order of Query.Tables, and to a time. It passes the rows that
// leave the result to emit with the sign -1, and then those that enter it with the sign 1. The columns are valid only
// during the call. The error wraps ErrMoved if a new View is needed.
func (v *View) Step(ctx context.Context, next []*delta.Snapshot, now time.Time, emit func(cols []*vec.Vec, n int, sign int64) error) error {
	if err := v.checkMeaning(ctx, next); err != nil {
		return err
	}

	v.next = slices.Clone(next)
	v.run = v.newRun(ctx)
	defer v.run.release()

	if err := v.advanceClock(now); err != nil {
		return err
	}

	err := v.cancelOpposites(v.root.cols, v.flow)(func(b *expr.Batch, sign int64) error {
		cols := make([]*vec.Vec, len(v.result))
		for i, c := range v.result {
			cols[i] = b.Cols[c]
		}
		return emit(cols, b.N, sign)
	})
	if err != nil {
		return err
	}

	v.firstStep = false
	return v.check()
}

// check returns an error if the step must end. Operators call it for each batch.
func (v *View) check() error {
	err := v.space.Err()
	switch {
	case errors.Is(err, spill.ErrFull):
		return fmt.Errorf("%w: %w", expr.ErrMemory, err)
	case err != nil:
		return err
	}
	return effort.Check(v.run.ctx)
}

// flowOf returns the flow of a node. upperBounds has the columns that the filters above allow only up to some number, as in
// WHERE rank <= 3.
func (v *View) flowOf(n *node, upperBounds map[int]int64) flow {
	if f := v.clockFlow(n, upperBounds); f != nil {
		return f
	}
	var inputs []flow
	for _, input := range n.in {
		inputs = append(inputs, v.flowOf(input, v.upperBoundsBelow(n, upperBounds)))
	}

	switch {
	case n.op == opScan:
		v.scan = &scanFlow{View: v, n: n, lanes: map[string]*lane{}}
		return v.scan.step
	case n.op == opOne:
		return func(emit sink) error {
			if !v.firstStep {
				return nil
			}
			return emit(v.run.blank(1), 1)
		}
	case n.op == opUnion, n.op == opSort && n.limit < 0 && n.offset == 0: // a table has no order
		return func(emit sink) error {
			for _, f := range inputs {
				if err := f(emit); err != nil {
					return err
				}
			}
			return nil
		}
	case n.op == opAggregate && (!v.recomputeGroups || len(n.keys) == 0):
		return v.aggregateFlow(n, inputs[0])
	case n.op == opAggregate, n.op == opJoin, n.op == opWindow, n.op == opSort:
		return v.keyedFlow(n, inputs, upperBounds)
	}

	return func(emit sink) error {
		return inputs[0](func(b *expr.Batch, sign int64) error { return v.apply(n, sign, emit, streamOf(b)) })
	}
}

// apply runs the ordinary operator of a node, and passes its rows on with a sign.
func (v *View) apply(n *node, sign int64, emit sink, in ...stream) error {
	return v.run.operate(n, in, false, func(b *expr.Batch) error { return emit(b, sign) })
}

// cancelOpposites returns a flow in which equal rows with opposite signs have cancelled, and deleted rows come first. f may delete
// rows before it adds them.
func (v *View) cancelOpposites(cols []int, f flow) flow {
	return func(emit sink) error {
		if v.firstStep {
			return f(emit)
		}
		return v.emitNet(cols, f, emit)
	}
}

// emitNet runs a flow, and emits the rows that do not cancel.
func (v *View) emitNet(cols []int, f flow, emit sink) error {
	net := v.space.NewIndex()
	defer net.Clear()

	var row []byte
	err := f(func(b *expr.Batch, sign int64) error {
		for i := range b.N {
			row = appendRow(row[:0], b, cols, i)
			net.Add(row, nil, sign)
		}
		return v.check()
	})
	if err != nil {
		return err
	}
	return v.drain(net, cols, emit)
}

// drain emits the rows that are the keys of an index: those with negative counts, and then the others.
func (v *View) drain(net *spill.Index, cols []int, emit sink) error {
	for _, sign := range []int64{-1, 1} {
		rows := func(yield func([]byte, int64) bool) {
			for row := range net.Keys {
				if _, n := net.First(row, nil); !yield(row, n*sign) {
					return
				}
			}
		}
		if err := v.decoded(cols, rows)(false, func(b *expr.Batch) error { return emit(b, sign) }); err != nil {
			return err
		}
	}

	return nil
}

// Key returns the columns of the result that identify a row, if the result has all columns of a GROUP BY.
func (v *View) Key() (columns []int, ok bool) {
	n, cols := v.root, slices.Clone(v.result)
	for ; n.op == opMap || n.op == opFilter || n.op == opSort; n = n.in[0] {
		for i, c := range cols {
			cols[i] = v.copiedFrom(n, c)
		}
	}

	if n.op != opAggregate {
		return nil, false
	}
	for _, c := range n.out[:len(n.keys)] {
		columns = append(columns, slices.Index(cols, c))
	}
	return columns, !slices.Contains(columns, -1)
}

// copiedFrom returns the column of its input that a map copies to a column, or else that column.
func (q *Query) copiedFrom(n *node, col int) int {
	if i := slices.Index(n.out, col); n.op == opMap && i >= 0 && q.isWholeColumn(n.exprs[i]) {
		return n.exprs[i].Col
	}
	return col
}

// isWholeColumn reports whether an expression is a column and not a member of one.
func (q *Query) isWholeColumn(e *expr.Expr) bool {
	return e.Const == nil && q.plain(e) && e.ID == expr.ColumnOf(e.Col, e.Path, e.Type).ID
}

// Uses reports whether the result depends on a column of the table with a path.
func (q *Query) Uses(path, column string) (found bool) {
	q.root.walk(func(n *node) {
		if n.op != opScan || n.table.snap.Table().Path() != path {
			return
		}
		for _, c := range columnsOf(n.conds...).add(n.cols...).list() {
			found = found || n.table.schema.Fields[n.table.parts[c].field].Name == column
		}
	})
	return found
}
