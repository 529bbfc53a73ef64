package sql

import (
	"fmt"
	"strings"

	"sluice.io/sluice/internal/sql/expr"
)

// explained returns the lines of EXPLAIN for a node: its own, and indented those of its inputs.
func (q *Query) explained(n *node, indent string) (lines []string) {
	if !n.idle() {
		lines, indent = []string{indent + q.describe(n)}, indent+"  "
	}
	for _, in := range n.in {
		lines = append(lines, q.explained(in, indent)...)
	}
	return lines
}

// describe returns what an operator does.
func (q *Query) describe(n *node) string {
	var b strings.Builder
	clause := func(word, between string, es []*expr.Expr) {
		if len(es) > 0 {
			b.WriteString(word + sketches(es, between))
		}
	}

	conds := n.conds
	switch n.op {
	case opScan:
		t := n.table.snap
		fmt.Fprintf(&b, "scan %s, version %d, reads (%s)", t.Table().Path(), t.Version, strings.Join(n.read(), ", "))
		var skipping []*expr.Expr
		_, conds = n.pushed()
		for _, c := range n.conds {
			if _, ok := expr.Predicate(c); ok {
				skipping = append(skipping, c)
			}
		}

		clause(" skips by ", " AND ", skipping)
	case opJoin:
		b.WriteString([...]string{"inner", "left", "full", "single", "semi", "anti", "mark"}[n.kind] + " join")
		if len(n.keys) == 0 {
			b.WriteString(" of all pairs")
		}
		clause(" on ", ", ", n.keys)
		clause(" = ", ", ", n.rightKeys)
		b.WriteString(map[bool]string{true: ", holds the first input", false: ", holds the second input"}[n.holdLeft])
	default:
		b.WriteString([...]string{opOne: "one row", opFilter: "filter", opMap: "compute", opUnnest: "unnest", opUnion: "union",
			opAggregate: "aggregate", opWindow: "window", opSort: "take rows"}[n.op])
		if n.op == opAggregate {
			clause(" ", ", ", q.refs(n.out[len(n.keys):]))
		} else {
			clause(" ", ", ", q.refs(n.out))
		}
		clause(" by ", ", ", n.keys)
	}

	clause(" where ", " AND ", conds)
	for i, o := range n.order {
		clause(map[bool]string{true: " order by ", false: ", "}[i == 0], "", []*expr.Expr{o.expr})
		if o.desc {
			b.WriteString(" DESC")
		}
	}

	if n.op == opSort && n.limit >= 0 {
		fmt.Fprintf(&b, " limit %d", n.limit)
	}
	if n.offset > 0 {
		fmt.Fprintf(&b, " offset %d", n.offset)
	}
	return b.String()
}

var infixes = map[expr.Op]string{
	expr.And:  " AND ",
	expr.Or:   " OR ",
	expr.Eq:   " = ",
	expr.Ne:   " <> ",
	expr.Lt:   " < ",
	expr.Le:   " <= ",
	expr.Gt:   " > ",
	expr.Ge:   " >= ",
	expr.Like: " LIKE ",
}

// sketches returns short texts for expressions, in which f stands for any function.
func sketches(es []*expr.Expr, between string) string {
	const longest = 200
	var text strings.Builder
	for i, e := range es {
		if i > 0 {
			text.WriteString(between)
		}

		switch {
		case e.Const != nil && e.Const.IsNull(0):
			text.WriteString("NULL")
		case e.Const != nil:
			text.WriteString(expr.Format(e.Const, 0))
		case e.Op == expr.Column:
			text.WriteString(e.Path)
		case e.Op == expr.Or:
			text.WriteString("(" + sketches(e.Args, " OR ") + ")")
		case infixes[e.Op] != "":
			text.WriteString(sketches(e.Args, infixes[e.Op]))
		case e.Op == expr.IsNull:
			text.WriteString(sketches(e.Args, "") + " IS NULL")
		case e.Op == expr.In:
			text.WriteString(sketches(e.Args, "") + " IN (…)")
		case e.Op == expr.Not:
			text.WriteString("NOT (" + sketches(e.Args, "") + ")")
		default:
			text.WriteString("f(" + sketches(e.Args, ", ") + ")")
		}

		if len(text.String()) > longest {
			return strings.ToValidUTF8(text.String()[:longest], "") + "…"
		}
	}

	return text.String()
}
