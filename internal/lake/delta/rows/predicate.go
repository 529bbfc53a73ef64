package rows

import (
	"cmp"
	"fmt"
	"iter"
	"math"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
)

// Predicate is a condition on a row in SQL's three-valued logic: a tree of And, Or and Not over Terms. A row matches if
// it is true, and not if it is false or unknown. Predicates are immutable; sql.Condition parses them.
type Predicate interface {
	// terms returns the leaves of the tree.
	terms() iter.Seq[Term]
	// eval sets out to the possible results for each element, which may be rows, or a single file or row group. leaf
	// does the same for a term.
	eval(out []truths, leaf func(t test, out []truths) error) error
}

// test is a leaf of a predicate: a condition on one column.
type test interface {
	// term returns the test if it is a Term, and otherwise a term for the same column.
	term() Term
	// over returns all possible results for values of a type within bounds.
	over(b *bounds, ty schema.Type) truths
}

func (t Term) term() Term { return t }

// And is false if one of its members is, and true if all are, or if there are none.
type And []Predicate

// Or is true if one of its members is, and false if all are.
type Or []Predicate

// Not swaps true and false and leaves unknown as it is.
type Not struct{ Of Predicate }

// Term compares a column, or a member of a struct by its dotted path, with a literal of the column's type. It is
// unknown if either of them is null, except for IsNull, which ignores the literal and is never unknown.
type Term struct {
	Column string
	Op     Op
	Value  connectors.Value
}

// Op is a comparison.
type Op uint8

// Comparisons. NaN is equal to itself and greater than all numbers, and strings are ordered by their bytes.
const (
	Eq Op = iota
	Ne
	Lt
	Le
	Gt
	Ge
	// Like matches a string with a pattern: % stands for any characters, _ for one, and \ quotes the next one.
	Like
	IsNull
)

// In returns a predicate that is true if the column has one of the values. If there is a null among them it is unknown
// otherwise.
func In(column string, values ...connectors.Value) Predicate {
	if len(values) > fewValues {
		if p := newAmong(column, values); p != nil {
			return p
		}
	}

	out := make(Or, len(values))
	for i, v := range values {
		out[i] = Term{column, Eq, v}
	}
	return out
}

// truths is a set of results: that of a row, or all that the rows of a file may have.
type truths uint8

const (
	yes truths = 1 << iota
	no
	unknown
)

func (a truths) not() truths { return (a&yes)<<1 | (a&no)>>1 | a&unknown }

// and returns every result that a member of a and one of b may have together. Unknown results from unknown and unknown,
// and from unknown and yes.
func (a truths) and(b truths) truths {
	const up = 2 // shift from yes to unknown
	return a&b&yes | (a|b)&no | (a&b|a&(b<<up)|(a<<up)&b)&unknown
}

func (p And) eval(out []truths, leaf func(test, []truths) error) error {
	fill(out, yes)
	member := make([]truths, len(out))
	for _, m := range p {
		if err := m.eval(member, leaf); err != nil {
			return err
		}
		for i, x := range member {
			out[i] = out[i].and(x)
		}
	}

	return nil
}

// a or b is evaluated as not (not a and not b).
func (p Or) eval(out []truths, leaf func(test, []truths) error) error {
	fill(out, yes)
	member := make([]truths, len(out))
	for _, m := range p {
		if err := m.eval(member, leaf); err != nil {
			return err
		}
		for i, x := range member {
			out[i] = out[i].and(x.not())
		}
	}

	invert(out)
	return nil
}

func (p Not) eval(out []truths, leaf func(test, []truths) error) error {
	err := p.Of.eval(out, leaf)
	invert(out)
	return err
}

func (t Term) eval(out []truths, leaf func(test, []truths) error) error { return leaf(t, out) }

func fill(out []truths, x truths) {
	for i := range out {
		out[i] = x
	}
}

func invert(out []truths) {
	for i, x := range out {
		out[i] = x.not()
	}
}

func (p And) terms() iter.Seq[Term] { return termsOf(p) }
func (p Or) terms() iter.Seq[Term]  { return termsOf(p) }
func (p Not) terms() iter.Seq[Term] { return p.Of.terms() }
func (t Term) terms() iter.Seq[Term] {
	return func(yield func(Term) bool) { yield(t) }
}

func termsOf(ps []Predicate) iter.Seq[Term] {
	return func(yield func(Term) bool) {
		for _, p := range ps {
			for t := range p.terms() {
				if !yield(t) {
					return
				}
			}
		}
	}
}

// sides has the results of comparisons for a value that is less than the literal, equal to it, and greater.
var sides = [...][3]truths{Eq: {no, yes, no}, Ne: {yes, no, yes}, Lt: {yes, no, no}, Le: {yes, yes, no}, Gt: {no, no, yes},
	Ge: {no, yes, yes}}

// bounds describe the values of a column in a row group or file. For a single row both bounds are its value.
type bounds struct {
	lo, hi       connectors.Value
	hasLo, hasHi bool
	nan          bool  // there may be NaN, whatever the bounds are
	nulls, rows  int64 // -1: unknown
}

// anything is what holds if nothing is known.
var anything = bounds{nulls: -1, rows: -1}

// boundsOf returns the bounds for a single value.
func boundsOf(v connectors.Value) bounds {
	if v.State != connectors.Present {
		return bounds{nulls: 1, rows: 1}
	}
	return bounds{lo: v, hi: v, hasLo: true, hasHi: true, rows: 1}
}

// over returns all possible results of the term for values of a type within bounds.
func (t Term) over(b *bounds, ty schema.Type) truths {
	nulls := b.nulls != 0                     // there may be nulls
	values := b.rows < 0 || b.nulls != b.rows // and other values
	var out truths
	switch {
	case t.Op == IsNull:
		if nulls {
			out |= yes
		}
		if values {
			out |= no
		}
		return out
	case t.Value.State != connectors.Present:
		return unknown
	}

	if nulls {
		out |= unknown
	}
	if !values {
		return out
	}
	if t.Op == Like {
		return out | likeWithin(t.Value.Str, b)
	}

	out |= t.within(b, ty)
	if b.nan {
		nan := boundsOf(connectors.Float(math.NaN()))
		out |= t.within(&nan, ty)
	}
	return out
}

// within is over for a comparison with values that are not null.
func (t Term) within(b *bounds, ty schema.Type) truths {
	atLo, atHi := -1, 1 // position of the lowest and of the highest value relative to the literal
	if b.hasLo {
		atLo = compare(b.lo, t.Value, ty)
	}
	if b.hasHi {
		atHi = compare(b.hi, t.Value, ty)
	}

	var out truths
	for side := atLo; side <= atHi; side++ {
		out |= sides[t.Op][side+1]
	}
	return out
}

// bind finds the columns of the terms and checks that the terms are valid.
func bind(p Predicate, s schema.Schema) (map[string]*boundColumn, error) {
	out := map[string]*boundColumn{}
	if p == nil {
		return out, nil
	}

	for t := range p.terms() {
		c := out[t.Column]
		if c == nil {
			var err error
			c, err = resolve(s, t.Column)
			if err != nil {
				return nil, err
			}
			c.index = len(out)
			out[t.Column] = c
		}

		if err := t.suits(c.typ); err != nil {
			return nil, err
		}
	}

	return out, nil
}

// suits returns an error if the term cannot be applied to the column's type.
func (t Term) suits(ty schema.Type) error {
	switch {
	case t.Op > IsNull:
		return fmt.Errorf("column %s: there is no comparison %d", t.Column, t.Op)
	case t.Op == IsNull:
		return nil
	case ty.Kind == schema.Array || ty.Kind == schema.Map || ty.Kind == schema.Struct || ty.Kind == schema.Variant || ty.Kind == schema.Void:
		return fmt.Errorf("column %s of %s can't be compared", t.Column, ty)
	case t.Op == Like && ty.Kind != schema.String:
		return fmt.Errorf("column %s is %s, and LIKE is for strings", t.Column, ty)
	}

	return nil
}

// boundColumn is a column that terms refer to.
type boundColumn struct {
	index  int             // index among the columns of the predicate
	path   []int           // path in the schema
	fields []*schema.Field // along the path
	typ    schema.Type
}

// resolve finds a column by its path. An exact match has priority over one that ignores case. Names may contain dots;
// the longest existing name counts.
func resolve(s schema.Schema, column string) (*boundColumn, error) {
	if i := indexAnyCase(s, column); i >= 0 {
		f := &s.Fields[i]
		return &boundColumn{path: []int{i}, fields: []*schema.Field{f}, typ: f.Type}, nil
	}

	for dot := strings.LastIndexByte(column, '.'); dot >= 0; dot = strings.LastIndexByte(column[:dot], '.') {
		i := indexAnyCase(s, column[:dot])
		if i < 0 {
			continue
		}
		f := &s.Fields[i]
		if f.Type.Kind != schema.Struct {
			return nil, fmt.Errorf("column %q: %s is not a struct", column, column[:dot])
		}

		if c, err := resolve(schema.Schema{Fields: f.Type.Fields}, column[dot+1:]); err == nil {
			c.path = append([]int{i}, c.path...)
			c.fields = append([]*schema.Field{f}, c.fields...)
			return c, nil
		}
	}

	return nil, fmt.Errorf("there is no column %q", column)
}

func indexAnyCase(s schema.Schema, name string) int {
	if i := s.Index(name); i >= 0 {
		return i
	}
	return s.IndexFold(name)
}

// compare compares two present values of an ordered type. NaN is equal to itself and greater than all numbers.
func compare(a, b connectors.Value, t schema.Type) int {
	switch t.Kind {
	case schema.Float, schema.Double:
		x, y := a.Float64(), b.Float64()
		switch {
		case math.IsNaN(x) && math.IsNaN(y):
			return 0
		case math.IsNaN(x):
			return 1
		case math.IsNaN(y):
			return -1
		}

		return cmp.Compare(x, y)
	case schema.String, schema.Binary:
		return strings.Compare(a.Str, b.Str)
	case schema.Decimal:
		return columnar.CompareDecimals(a, b)
	}

	return cmp.Compare(a.Int, b.Int)
}
