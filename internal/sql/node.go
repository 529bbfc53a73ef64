package sql

import (
	"math/big"
	"slices"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/sql/expr"
)

// operator is what a node does with the rows of its inputs.
type operator uint8

const (
	opScan      operator = iota // the rows of table that satisfy conds
	opOne                       // one row without columns, for a query without FROM
	opFilter                    // the rows that satisfy conds
	opMap                       // each row, with exprs in the columns out
	opUnnest                    // each row once for each element of the array exprs[0], which is in the column out[0]
	opUnion                     // the rows of all inputs, each of which has the columns of the node
	opAggregate                 // a row for each value of keys; out has the keys, then aggs. Without keys it has exactly one row
	opJoin                      // pairs of rows whose keys equal rightKeys, and that satisfy conds
	opWindow                    // each row, with funcs over the rows of equal keys, in order, in the columns out
	opSort                      // the rows in order, within offset and limit
)

// joinKind determines what a join makes of a row of its left input and its partners in the right one.
type joinKind uint8

const (
	innerJoin  joinKind = iota
	leftJoin            // also the left rows without a partner. RIGHT JOIN is this with exchanged inputs
	fullJoin            // also the rows of both inputs without a partner
	singleJoin          // a leftJoin in which a second partner is an error
	semiJoin            // the left rows that have a partner
	antiJoin            // the left rows that have none
	markJoin            // each left row, with whether it has a partner in the column out[0]
)

// node is an operator in the tree of a query.
//
// The columns of a query are numbered once for the whole tree (Query.columns), and each batch has a place for all of them.
// So an expression is valid wherever its columns are, and the planner can move it.
type node struct {
	op operator
	in []*node
	// cols are the columns that the operators above need, in ascending order. The others are nil in the node's batches.
	cols []int

	conds []*expr.Expr
	exprs []*expr.Expr
	out   []int
	keys  []*expr.Expr // of a join, these are computed from its left input. There may be none

	table *scanned
	reads []int // the columns that a scan makes: cols, and those of the conditions that rows.Scan cannot evaluate

	kind      joinKind // an unnest is an innerJoin or a leftJoin
	rightKeys []*expr.Expr
	nullsJoin bool // NULL equals NULL in all keys; otherwise a key with a NULL has no partner
	holdLeft  bool // the left input is expected to be the smaller one

	aggs  []aggregate
	funcs []*windowFunc

	order         []ordering
	limit, offset int64 // limit is -1 if there is none

	at    int     // the position in the text
	hides []int   // columns of the input of a map that the operators above must not see
	rows  float64 // a rough estimate, by which joins are ordered
}

// scanned is a table of FROM.
type scanned struct {
	index  int // in Query.Tables; several scans can have the same
	snap   *delta.Snapshot
	schema schema.Schema
	parts  map[int]origin // by the number of the column
}

// origin is a column of a table, or the value of a key in such a column.
type origin struct {
	field int
	keyed bool
	key   string
}

// stream passes rows to emit, and stops at its first error. Unless keeps is set, a batch is valid only during the call.
type stream func(keeps bool, emit func(*expr.Batch) error) error

// windowFunc is a function with OVER.
type windowFunc struct {
	name       string
	args       []*expr.Expr
	agg        *aggregate // nil unless it is one
	unit       string     // of the frame: ROWS, RANGE or GROUPS
	start, end edge
}

// edge is one end of a frame.
type edge struct {
	unbounded bool
	offset    int64      // rows or groups after the current one
	key, upTo *expr.Expr // for RANGE with a distance: the value of ORDER BY, and that value moved by the distance
}

// over returns a copy of a node with other inputs. Until the tree is arranged, nodes are shared and must not be changed.
func (n *node) over(in ...*node) *node {
	c := *n
	c.in = slices.Clone(in)
	c.keys = slices.Clone(n.keys)
	c.out = slices.Clone(n.out)
	return &c
}

// walk calls f with a node and all below it.
func (n *node) walk(f func(*node)) {
	f(n)
	for _, in := range n.in {
		in.walk(f)
	}
}

// where returns the rows of a node that satisfy some conditions.
func (n *node) where(conds ...*expr.Expr) *node {
	if len(conds) == 0 {
		return n
	}
	return &node{op: opFilter, in: []*node{n}, conds: conds}
}

func newJoin(kind joinKind, l, r *node, at int, conds ...*expr.Expr) *node {
	return &node{op: opJoin, kind: kind, in: []*node{l, r}, conds: conds, at: at}
}

// pairs reports whether a join returns the columns of both inputs.
func (k joinKind) pairs() bool { return k < semiJoin }

// computes returns the expressions of a node, except conds.
func (n *node) computes() []*expr.Expr {
	all := slices.Concat(n.exprs, n.keys, n.rightKeys)
	for _, a := range n.aggs {
		all = append(all, a.arg, a.filter)
	}

	for _, f := range n.funcs {
		all = append(all, f.computes()...)
	}
	for _, o := range n.order {
		all = append(all, o.expr)
	}
	return slices.DeleteFunc(all, func(e *expr.Expr) bool { return e == nil })
}

// uses returns the columns that the expressions of a node and of all below it read.
func (n *node) uses() *colSet {
	s := &colSet{}
	n.walk(func(n *node) { s.read(n.conds...).read(n.computes()...) })
	return s
}

// offers returns the columns that a node can return.
func (n *node) offers() *colSet {
	s := &colSet{}
	switch {
	case n.op == opScan:
		for c := range n.table.parts {
			s.add(c)
		}
	case n.op == opJoin && n.kind.pairs():
		s = n.in[0].offers()
		s.bits.Or(&s.bits, &n.in[1].offers().bits)
	case n.op != opOne && n.op != opAggregate && n.op != opUnion:
		s = n.in[0].offers().without(n.hides...)
	}

	return s.add(n.out...)
}

// colSet is a set of columns. The methods that return one change and return their receiver, except shared.
type colSet struct{ bits big.Int }

// columnsOf returns the columns that expressions read.
func columnsOf(es ...*expr.Expr) *colSet { return (&colSet{}).read(es...) }

func (s *colSet) read(es ...*expr.Expr) *colSet {
	for _, e := range es {
		expr.Columns(e, func(c int) { s.add(c) })
	}
	return s
}

func (s *colSet) add(cols ...int) *colSet {
	for _, c := range cols {
		s.bits.SetBit(&s.bits, c, 1)
	}
	return s
}

func (s *colSet) without(cols ...int) *colSet {
	for _, c := range cols {
		s.bits.SetBit(&s.bits, c, 0)
	}
	return s
}

// shared returns the columns that both sets have.
func (s *colSet) shared(o *colSet) *colSet {
	both := &colSet{}
	both.bits.And(&s.bits, &o.bits)
	return both
}

func (s *colSet) has(c int) bool        { return s.bits.Bit(c) == 1 }
func (s *colSet) meets(o *colSet) bool  { return s.shared(o).bits.Sign() != 0 }
func (s *colSet) within(o *colSet) bool { return s.shared(o).bits.Cmp(&s.bits) == 0 }

func (s *colSet) list() (cols []int) {
	for c := range s.bits.BitLen() {
		if s.has(c) {
			cols = append(cols, c)
		}
	}
	return cols
}

// split separates the conditions for which f is true from the others.
func split(conds []*expr.Expr, f func(*colSet) bool) (yes, no []*expr.Expr) {
	for _, c := range conds {
		if f(columnsOf(c)) {
			yes = append(yes, c)
		} else {
			no = append(no, c)
		}
	}
	return yes, no
}
