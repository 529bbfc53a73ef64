package syntax

import (
	"errors"
	"fmt"
	"strings"

	"sluice.io/sluice/connectors/schema"
)

// Node is an expression.
type Node interface {
	// Place returns the position in the text at which the expression begins.
	Place() int
}

// At is the position of a node, as an offset into the text.
type At int

// Place implements Node.
func (a At) Place() int { return int(a) }

// Name is a column, optionally with its table before it or members of a struct after it.
type Name struct {
	At
	Parts []string
	// Quoted means that the last part is written in quotes.
	Quoted bool
}

// String returns the name with dots.
func (n *Name) String() string { return strings.Join(n.Parts, ".") }

// LiteralKind is the syntax of a literal.
type LiteralKind uint8

// The kinds of literals.
const (
	Null LiteralKind = iota
	Bool
	Number
	String // also a date or a time, depending on what it is compared with
	Bytes
)

// Literal is a value in the text.
type Literal struct {
	At
	Kind LiteralKind
	Text string
}

// Interval is a span of time: whole months, and microseconds.
type Interval struct {
	At
	Months, Micros int64
	// Days is how many days of Micros were written as days or weeks. In a time zone such a day need not have 24 hours.
	Days int64
}

// Subscript is x[key] or x.key: the value of a map under a key, the member of a struct, or the element of an array at a place, from 1 on.
type Subscript struct {
	At
	X   Node
	Key *Literal
}

// Unary is NOT x or -x.
type Unary struct {
	At
	Op string
	X  Node
}

// Binary is an operator between two expressions: AND OR = <> < <= > >= + - * / % || DIV, IS DISTINCT FROM.
type Binary struct {
	At
	Op   string
	L, R Node
}

// In is x IN (…).
type In struct {
	At
	X     Node
	List  []Node
	Query *Select // x IN (SELECT …); nil: a list
}

// Like is x LIKE pattern. In Pattern \ is always the escape character, whatever ESCAPE was.
type Like struct {
	At
	X       Node
	Pattern Node
	Escape  string
	Fold    bool // ILIKE
}

// IsNull is x IS NULL.
type IsNull struct {
	At
	X Node
}

// Case is CASE WHEN … THEN … ELSE … END. An operand after CASE has already been added to the conditions.
type Case struct {
	At
	When, Then []Node
	Else       Node // nil: NULL
}

// Cast is CAST(x AS type).
type Cast struct {
	At
	X    Node
	Type schema.Type
	Try  bool // TRY_CAST: values that cannot be converted are NULL
	// Name is the type as it was written, in lower case, or empty. With a name, Size is the first number in brackets
	// after it, or -1.
	Name string
	Size int

	typeAt int // the position of the type
}

// Call is a function with its arguments.
type Call struct {
	At
	Name     string // in lower case
	Args     []Node
	Star     bool // count(*)
	Extract  bool // date_part was written as EXTRACT
	Distinct bool
	Filter   Node    // FILTER (WHERE …); nil if there is none
	OrderBy  []Order // of the values of an aggregate
	Over     *Window // nil unless it is a window function
}

// Window is what follows OVER.
type Window struct {
	At
	PartitionBy []Node
	OrderBy     []Order
	// Unit is ROWS, RANGE or GROUPS, or empty if there is no frame.
	Unit       string
	Start, End Bound

	base string // the name of a window of WINDOW, until the parser has replaced it
}

// Bound is one end of a frame. The zero value is CURRENT ROW.
type Bound struct {
	Side     int  // -1: PRECEDING, 1: FOLLOWING
	Distance Node // nil: UNBOUNDED
}

// Subquery is a query in the place of a value, or EXISTS with its query.
type Subquery struct {
	At
	Query  *Select
	Exists bool
}

// Item is a column of the result.
type Item struct {
	At
	X     Node   // nil: *
	Of    string // the table before .*
	As    string
	Label string // the text of X, for a column without a name
}

// JoinKind determines which rows without a match a join keeps.
type JoinKind uint8

// The kinds of joins.
const (
	Inner JoinKind = iota
	Left
	Right
	Full
)

// SetKind is how the rows of queries are combined.
type SetKind uint8

// The set operations. Those without ALL are the DISTINCT of the query that has the Source.
const (
	Union SetKind = iota
	Except
	Intersect
)

// Source is a table of FROM, or a query in its place.
type Source struct {
	At
	Parts   []string
	Query   *Select   // nil: a table
	More    []*Select // the queries that Set combines with Query. Only Union has more than one
	Set     SetKind
	All     bool // EXCEPT ALL or INTERSECT ALL
	Named   bool // Query is one of WITH
	Unnest  Node // the array of unnest(…) in the place of a table, or nil
	Group   int  // if not 0, it stands for a join in parentheses, which consists of so many of the sources after it
	Alias   string
	Columns []string // other names for its first columns
	Version int64    // AS OF 812; -1 if there is none
	Time    string   // AS OF '…'
	// For all tables but the first:
	Join  JoinKind
	On    Node // nil with Using, and for all pairs of rows
	Using []string
	Comma bool // it follows a comma, which binds less than JOIN

	nameEnd int // the position after Parts
}

// Order is a member of ORDER BY.
type Order struct {
	X          Node
	Desc       bool
	NullsFirst bool
	NullsGiven bool // the text has NULLS FIRST or NULLS LAST
}

// Select is a query.
type Select struct {
	Distinct bool
	Items    []Item
	From     []Source
	Where    Node
	GroupBy  []Node // if not nil the rows are grouped; without any expressions there is one group
	Having   Node
	Qualify  Node
	OrderBy  []Order
	Limit    int64 // -1: none
	Offset   int64
	Explain  bool // the result is the plan of the query
	// The positions of clauses that some callers do not support.
	OrderAt, LimitAt int

	windows    map[string]*Window // those of WINDOW by name, in lower case
	distinctOn *Window            // numbers the rows for DISTINCT ON, or nil
}

// Error is a syntax error with its position in the text.
type Error struct {
	Text string // all of it
	At   int
	Msg  string

	limit bool
}

// ErrLimit matches the Error for a query that is too long or too deeply nested.
var ErrLimit = errors.New("the query is too large")

// Is reports whether target is ErrLimit, and the error one of a limit.
func (e *Error) Is(target error) bool { return e.limit && target == ErrLimit }

// LimitErrorf makes an Error that matches ErrLimit.
func LimitErrorf(text string, at int, format string, args ...any) error {
	e := Errorf(text, at, format, args...)
	e.limit = true
	return e
}

// Errorf makes an Error.
func Errorf(text string, at int, format string, args ...any) *Error {
	return &Error{Text: text, At: at, Msg: fmt.Sprintf(format, args...)}
}

// Error implements error.
func (e *Error) Error() string {
	near := strings.Join(strings.Fields(e.Text[min(e.At, len(e.Text)):]), " ")
	if r := []rune(near); len(r) > 30 {
		near = string(r[:30]) + "…"
	}
	if near == "" {
		return e.Msg + " (at the end of the query)"
	}
	return fmt.Sprintf("%s (at character %d: %s)", e.Msg, len([]rune(e.Text[:e.At]))+1, near)
}

// Tables calls f with all tables that a query reads, also in queries within it.
func (s *Select) Tables(f func(*Source)) { s.Each(f, func(q *Select) { q.Tables(f) }) }

// Each calls table for the tables of a query, and query for its direct subqueries: first those of FROM, then those in
// expressions.
func (s *Select) Each(table func(*Source), query func(*Select)) {
	for i := range s.From {
		from := &s.From[i]
		if from.Query == nil {
			if from.Unnest == nil && from.Group == 0 {
				table(from)
			}
			continue
		}

		query(from.Query)
		for _, q := range from.More {
			query(q)
		}
	}

	s.own(func(n Node) {
		if in, ok := n.(*In); ok && in.Query != nil {
			query(in.Query)
		} else if sub, ok := n.(*Subquery); ok {
			query(sub.Query)
		}
	})
}

// Walk calls f with all expressions of a query and their parts, also in queries within it.
func (s *Select) Walk(f func(Node)) {
	s.own(f)
	s.Each(func(*Source) {}, func(q *Select) { q.Walk(f) })
}

// own is Walk without the queries within.
func (s *Select) own(f func(Node)) {
	for _, it := range s.Items {
		Walk(it.X, f)
	}
	for _, from := range s.From {
		Walk(from.Unnest, f)
		Walk(from.On, f)
	}
	Walk(s.Where, f)

	for _, n := range s.GroupBy {
		Walk(n, f)
	}
	Walk(s.Having, f)
	Walk(s.Qualify, f)
	for _, o := range s.OrderBy {
		Walk(o.X, f)
	}
}

// Walk calls f for an expression and all its parts, except subqueries.
func Walk(n Node, f func(Node)) {
	if n == nil {
		return
	}
	f(n)
	all := func(nodes ...Node) {
		for _, m := range nodes {
			Walk(m, f)
		}
	}

	switch n := n.(type) {
	case *Subscript:
		all(n.X)
	case *Unary:
		all(n.X)
	case *Binary:
		all(n.L, n.R)
	case *In:
		all(n.X)
		all(n.List...)
	case *Like:
		all(n.X, n.Pattern)
	case *IsNull:
		all(n.X)
	case *Case:
		all(n.When...)
		all(n.Then...)
		all(n.Else)
	case *Cast:
		all(n.X)
	case *Call:
		all(n.Args...)
		all(n.Filter)
		for _, o := range n.OrderBy {
			all(o.X)
		}

		if w := n.Over; w != nil {
			all(w.PartitionBy...)
			for _, o := range w.OrderBy {
				all(o.X)
			}
			all(w.Start.Distance, w.End.Distance)
		}
	}
}
