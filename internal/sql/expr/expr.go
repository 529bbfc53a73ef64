package expr

import (
	"cmp"
	"context"
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/zeebo/xxh3"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/syntax"
	"sluice.io/sluice/internal/sql/vec"
)

// ErrValue is wrapped by errors that are caused by the values of rows. Another query may succeed.
var ErrValue = errors.New("a value can't be computed")

// Fault returns an error that wraps ErrValue.
func Fault(err error) error {
	if errors.Is(err, ErrValue) {
		return err
	}
	return &fault{err}
}

type fault struct{ error }

func (f *fault) Unwrap() error        { return f.error }
func (f *fault) Is(target error) bool { return target == ErrValue }

// Batch is some rows.
type Batch struct {
	N    int
	Cols []*vec.Vec

	meter *Meter // set by Meter.Each
}

// Slice returns the rows from from up to to.
func (b *Batch) Slice(from, to int) *Batch {
	if to-from == b.N {
		return &Batch{N: b.N, Cols: b.Cols}
	}
	out := &Batch{N: to - from, Cols: make([]*vec.Vec, len(b.Cols))}
	for i, c := range b.Cols {
		if c != nil {
			out.Cols[i] = c.Slice(from, to)
		}
	}

	return out
}

// Take returns the rows at some positions. Position -1 is a row of nulls.
func (b *Batch) Take(places []int32) *Batch {
	out := &Batch{N: len(places), Cols: make([]*vec.Vec, len(b.Cols)), meter: b.meter}
	for i, c := range b.Cols {
		if c != nil {
			if b.meter != nil { // the expression that gets these rows finds out if they are too many
				b.meter.slots += slotBytes(c.Type) * int64(len(places))
			}
			out.Cols[i] = c.Take(places)
		}
	}

	return out
}

// Op is the operation of an expression, if others need to know it.
type Op uint8

// The operations. Other stands for all that nobody needs to distinguish.
const (
	Other Op = iota
	Column
	And
	Or
	Not
	Eq
	Ne
	Lt
	Le
	Gt
	Ge
	IsNull
	In
	Like
	Clock // now(), if it follows Binder.Clock
)

// ID is the same for expressions that are the same.
type ID = xxh3.Uint128

// Expr is an expression with a known type.
type Expr struct {
	Type schema.Type
	ID   ID
	Op   Op
	Args []*Expr
	// Col and Path identify the column if Op is Column: its position in the batch, and its name in the table, followed
	// by those of struct members.
	Col  int
	Path string
	// Const is the value if it is the same for all rows.
	Const *vec.Vec

	cost    int             // the number of expressions that are computed for it
	literal *syntax.Literal // as it was written
	lowered *Expr           // the argument if this is a call of lower, or nil
	precise *Expr           // the number that a double approximates, or nil
	asText  *Expr           // what a cast to text returns if that is not the usual form, or nil
	// In the dialect of MySQL: the value with the digits that are not shown, and 1 + the digits of a time's second if they are fixed.
	unrounded *Expr
	digits    int
	json      bool  // it is a column with parts of JSON
	unquoted  *Expr // of a part of JSON: the same without quotes, from which it is cast to other types
	run       func(*Batch) (*vec.Vec, error)
	spread    *vec.Vec // Const many times
	list      *vec.Vec // the values after IN if they are constants, which are not in Args
	fixed     bool     // it is a constant that is too large to be kept
	meter     *Meter   // of its Binder, for the constants that are computed from it
}

// Eval computes the expression for each row. Only Meter.Each limits what it uses.
func (e *Expr) Eval(b *Batch) (*vec.Vec, error) {
	if e.Const == nil {
		return e.run(b)
	}
	if e.spread != nil && e.spread.Len() >= b.N {
		return e.spread.Slice(0, b.N), nil
	}

	m, bytes := b.meter, slotBytes(e.Type)*int64(b.N)
	if err := m.take(bytes, 0); err != nil {
		return nil, err
	}

	v := e.Const.Same(0, b.N)
	if m != nil && b.N > 1 && m.spread+bytes <= spreadBytes {
		m.spread += bytes
		e.spread = v.Slice(0, b.N)
	}
	return v, nil
}

// ColumnOf returns the expression for a column of the batch.
func ColumnOf(col int, path string, t schema.Type) *Expr {
	return &Expr{
		Type: t,
		Op:   Column,
		Col:  col,
		Path: path,
		ID:   idOf("column", t, nil, strconv.Itoa(col)+" "+path),
		run:  func(b *Batch) (*vec.Vec, error) { return b.Cols[col], nil },
	}
}

// Part returns an expression for a column that is only a part of a table's column, so scans cannot filter by it.
func Part(col *Expr) (*Expr, error) {
	return computed("part", Other, col.Type, []*Expr{col}, func(args []*vec.Vec, _ int) (*vec.Vec, error) {
		out := *args[0]
		return &out, nil
	})
}

// Constant returns the expression for a constant.
func Constant(v *vec.Vec) *Expr {
	text := "null"
	if !v.IsNull(0) {
		text = "=" + Format(v, 0) // the text 'null' is another value
	}
	return &Expr{Type: v.Type, Const: v, ID: idOf("constant", v.Type, nil, text)}
}

func idOf(op string, t schema.Type, args []*Expr, extra string) ID {
	var b strings.Builder
	b.WriteString(op)
	b.WriteByte(0)
	b.WriteString(t.String())
	b.WriteByte(0)
	b.WriteString(extra)

	for _, a := range args {
		id := a.ID.Bytes()
		b.Write(id[:])
	}
	return xxh3.HashString128(b.String())
}

// computed returns an expression whose value f computes from the values of args. If all of them are constants it is
// computed immediately.
func computed(name string, op Op, t schema.Type, args []*Expr, f func(args []*vec.Vec, n int) (*vec.Vec, error)) (*Expr, error) {
	return node(name, op, t, args, applied(name, t, args, f))
}

// applied returns the function that calls f with the values of args for a batch.
func applied(name string, t schema.Type, args []*Expr, f func([]*vec.Vec, int) (*vec.Vec, error)) func(*Batch) (*vec.Vec, error) {
	return func(b *Batch) (*vec.Vec, error) {
		vals := make([]*vec.Vec, len(args))
		for i, a := range args {
			var err error
			vals[i], err = a.Eval(b)
			if err != nil {
				return nil, err
			}
		}
		return b.meter.apply(name, t, vals, b.N, f)
	}
}

// growing is computed for a function that can make much more than it reads, or take long. f gets the Meter, to count
// texts before it makes them.
func growing(name string, t schema.Type, args []*Expr, f func(m *Meter, args []*vec.Vec, n int) (*vec.Vec, error)) (*Expr, error) {
	return node(name, Other, t, args, func(b *Batch) (*vec.Vec, error) {
		return applied(name, t, args, func(v []*vec.Vec, n int) (*vec.Vec, error) {
			if m := b.meter; m != nil && vec.ClassOf(t) == vec.Strs { // Meter.apply counts the finished texts
				defer func(texts int64) { m.texts = texts }(m.texts)
			}
			return f(b.meter, v, n)
		})(b)
	})
}

// node returns an expression whose value run computes from the batch itself. run returns a new column, whose type need
// not be set.
func node(name string, op Op, t schema.Type, args []*Expr, run func(*Batch) (*vec.Vec, error)) (*Expr, error) {
	e := &Expr{Type: t, Op: op, Args: args, ID: idOf(name, t, args, "")}
	e.run = func(b *Batch) (*vec.Vec, error) {
		rows := b
		if e.fixed {
			rows = &Batch{N: 1, meter: b.meter}
		}
		v, err := b.meter.metered(t, rows, run)
		if err != nil {
			return nil, b.fault(err)
		}

		v.Type = t
		if rows.N == b.N {
			return v, nil
		}
		return v.Same(0, b.N), b.meter.take(slotBytes(t)*int64(b.N), 0)
	}

	constant := true
	e.fixed = true
	for _, a := range args {
		e.meter, e.fixed = cmp.Or(e.meter, a.meter), e.fixed && (a.fixed || a.Const != nil)
		constant = constant && a.Const != nil
		if a.Const == nil {
			e.cost += a.cost
		}
	}

	e.cost++
	if e.cost > maxCost {
		return nil, errTooDeep
	}
	if !constant {
		return e, nil
	}
	return e, e.fold()
}

// fold computes a constant, unless the query has too many large ones.
func (e *Expr) fold() (err error) {
	m := e.meter
	if m == nil {
		m = NewBindMeter(context.Background(), nil)
	}

	texts := m.texts
	e.Const, err = e.run(&Batch{N: 1, meter: m})
	m.slots = 0
	if errors.Is(err, errRoom) {
		e.Const, m.texts = nil, texts
		return nil
	}
	return err
}

// fault is Fault, except for the errors of limits.
func (b *Batch) fault(err error) error {
	if stopped := b.meter.Err(); stopped != nil {
		return stopped
	}
	if errors.Is(err, ErrMemory) {
		return err
	}
	return Fault(err)
}

// maxCost limits the cost of one expression. Some functions compute an argument twice, which doubles with each level of
// nesting.
const maxCost = 1 << 17

var errTooDeep = errors.New("too many repeated subexpressions here: compute the inner part in a subquery in FROM, and refer to it by name")

// Scope resolves names.
type Scope interface {
	// Column returns the column with a name.
	Column(n *syntax.Name) (*Expr, error)
	// Replace returns the expression that replaces a complete node, such as a column of GROUP BY or an aggregate. If it
	// returns nil the node is bound by its parts.
	Replace(n syntax.Node) (*Expr, error)
}

// Binder determines the types of the nodes of one text.
type Binder struct {
	Text  string
	Scope Scope
	// Now is the result of now(). If it is zero the query may not use now(), because its result is kept up to date.
	Now time.Time
	// Clock replaces Now if it is not nil: now() is then no constant, and reads it for each batch.
	Clock *time.Time
	// MySQL selects the answers of MySQL where they differ from those of this package.
	MySQL bool
	// Postgres selects the answers of PostgreSQL, and refuses what would have another one.
	Postgres bool
	// Zones are the time zones of the PostgreSQL databases that the query's tables come from.
	Zones []string
	// Differs is told what PostgreSQL does in another way than the default dialect, such as "has 64 bits in a float". It may be nil.
	Differs func(how string)
	// WholeDecimals makes a cast to decimal or numeric without digits one to decimal(10,0), the type that gold tables have for it.
	// Otherwise it keeps the fraction.
	WholeDecimals bool
	// Coarse selects the types that gold tables had up to release 0.12: products and quotients of decimals are decimals with as few as six
	// places, and the epoch of a time is a long.
	Coarse bool
	// Members returns the values of a query after IN. For the same query it returns the same values. It is nil if such
	// queries are not allowed.
	Members func(*syntax.Select) (*Members, error)
	// NewViewer returns the decoder for one use of decode_record or decode_row. If it is nil, the query may not use them.
	NewViewer func() connectors.RecordViewer
	// Meter limits the size of the query, and ends binding with its context. It may be nil.
	Meter *Meter

	depth   int  // of the node that is bound
	spelled bool // see forText
	bound   map[syntax.Node]outcome
}

type outcome struct {
	e   *Expr
	err error
}

// Remembering returns a Binder that binds each node once, however often it is asked.
func (b Binder) Remembering() *Binder {
	b.bound = map[syntax.Node]outcome{}
	return &b
}

// maxNested limits how deeply operators are nested: a AND b AND c has two levels.
const maxNested = 10_000

func (b *Binder) fail(n syntax.Node, format string, args ...any) error {
	return syntax.Errorf(b.Text, n.Place(), format, args...)
}

// located adds the position of a node to an error that has none.
func (b *Binder) located(n syntax.Node, e *Expr, err error) (*Expr, error) {
	if err == nil {
		return e, nil
	}
	if _, ok := err.(*syntax.Error); ok {
		return nil, err
	}
	return nil, b.fail(n, "%s", err)
}

// Bind returns the expression for a node.
func (b *Binder) Bind(n syntax.Node) (*Expr, error) {
	if b.bound == nil {
		return b.bind(n)
	}
	o, ok := b.bound[n]
	if !ok {
		o.e, o.err = b.bind(n)
		b.bound[n] = o
	}
	return o.e, o.err
}

func (b *Binder) bind(n syntax.Node) (*Expr, error) {
	b.depth++
	if b.depth > maxNested {
		return nil, syntax.LimitErrorf(b.Text, n.Place(), "the query has a chain of more than %d operators: write x IN (…) for x = 1 OR x = 2",
			maxNested)
	}
	defer func(b *Binder) { b.depth-- }(b)

	if err := b.count(n); err != nil {
		return nil, err
	}
	if g, ok := n.(*given); ok {
		return g.e, nil
	}
	if e, err := b.Scope.Replace(n); e != nil || err != nil {
		return e, err
	}

	switch n := n.(type) {
	case *syntax.Name:
		return b.Scope.Column(n)
	case *syntax.Literal:
		return b.literal(n)
	case *syntax.Interval:
		return b.intervalValue(n)
	case *syntax.Unary:
		x, err := b.Bind(n.X)
		if err != nil {
			return nil, err
		}
		if n.Op == "NOT" {
			e, err := b.not(n, x)
			return b.located(n, e, err)
		}

		e, err := negative(x.Unrounded())
		if b.Postgres {
			e, err = keepingType(x, e, cmp.Or(b.computable(n, x), err))
			return b.located(n, e, err)
		}
		if err == nil {
			e, err = Shown(e, x.Type.Scale)
		}
		return b.located(n, e, err)
	case *syntax.Binary:
		return b.binary(n)
	case *syntax.In:
		return b.in(n)
	case *syntax.Like:
		return b.like(n)
	case *syntax.IsNull:
		x, err := b.Bind(n.X)
		if err != nil {
			return nil, err
		}
		return isNull(x)
	case *syntax.Case:
		return b.caseOf(n)
	case *syntax.Cast:
		if n.Type.Kind == schema.String {
			b = b.forText()
		}
		x, err := b.Bind(n.X)
		if err != nil {
			return nil, err
		}
		e, err := b.cast(n, x)
		return b.located(n, e, err)
	case *syntax.Call:
		return b.dialectCall(n)
	}

	return nil, b.fail(n, "this is not supported")
}

// count adds a node to the size of the query.
func (b *Binder) count(n syntax.Node) error {
	if l, ok := n.(*syntax.Literal); ok {
		return b.Meter.Count(1, len(l.Text))
	}
	return b.Meter.Count(1, 0)
}

// Condition binds a node that must be true or false.
func (b *Binder) Condition(n syntax.Node) (*Expr, error) {
	e, err := b.Bind(n)
	if err != nil {
		return nil, err
	}
	return b.truth(n, e)
}

// truth returns an expression as a condition.
func (b *Binder) truth(n syntax.Node, e *Expr) (*Expr, error) {
	if b.MySQL && numeric(e.Type) { // a number is true unless it is 0
		x, err := Cast(e, double)
		if err != nil {
			return b.located(n, nil, err)
		}
		return computed("not 0", Other, boolean, []*Expr{x}, func(v []*vec.Vec, n int) (*vec.Vec, error) {
			return compare(v[0], vec.New(double, n), Ne), nil
		})
	}

	if b.MySQL && e.Type.Kind == schema.String {
		return nil, b.fail(n, "expected a condition, but this is text; || means OR, and concat(a, b) joins texts")
	}
	if e.Type.Kind != schema.Boolean && e.Type.Kind != schema.Void {
		return nil, b.fail(n, "expected a condition, but this is %s", e.Type)
	}
	return e, nil
}

func (b *Binder) literal(n *syntax.Literal) (*Expr, error) {
	t, ok := literalType(n)
	if b.Postgres && (!ok || t.Kind == schema.Double) {
		return b.pgNumber(n)
	}
	if !ok {
		return nil, b.fail(n, "this number has too many digits")
	}

	v, ok := parseAs(n, t)
	if !ok {
		return nil, b.fail(n, "this is not a valid %s", t)
	}
	e := Constant(v)
	e.literal, e.meter = n, b.Meter
	return e, nil
}

// MemberOf returns the expression for a member of a struct in a column of the batch. places is the path to it.
func MemberOf(col int, path string, places []int, t schema.Type) *Expr {
	e := ColumnOf(col, path, t)
	e.run = func(b *Batch) (*vec.Vec, error) {
		if err := b.meter.take(slotBytes(t)*int64(b.N), 0); err != nil {
			return nil, err
		}

		out := vec.New(t, 0)
		for i := range b.N {
			x := b.Cols[col].Value(i)
			for _, p := range places {
				if x.State == connectors.Present {
					x = x.Kids()[p]
				}
			}

			one, ok := vec.ValueOf(x, t)
			if !ok {
				return nil, errTooLarge
			}
			if err := b.meter.take(0, int64(len(x.Str))); err != nil {
				return nil, err
			}
			out.Append(one, 0)
		}

		return out, nil
	}
	return e
}
