package rows

import (
	"iter"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
)

// fewValues is the length of a list up to which comparing a row with each value is faster than searching.
const fewValues = 16

// among is an Or of equalities of one column, which is evaluated by a binary search.
type among struct {
	column string
	values []connectors.Value // in order; there is at least one
	null   bool
}

// newAmong returns nil unless there are values, all of one kind.
func newAmong(column string, values []connectors.Value) *among {
	p := &among{column: column, values: make([]connectors.Value, 0, len(values))}
	for _, v := range values {
		switch {
		case v.State != connectors.Present:
			p.null = true
		case len(p.values) > 0 && v.Kind != p.values[0].Kind:
			return nil
		default:
			p.values = append(p.values, v)
		}
	}

	if len(p.values) == 0 {
		return nil
	}
	ty := schema.Type{Kind: p.values[0].Kind}
	slices.SortFunc(p.values, func(a, b connectors.Value) int { return compare(a, b, ty) })
	return p
}

func (p *among) term() Term            { return Term{p.column, Eq, p.values[0]} }
func (p *among) terms() iter.Seq[Term] { return p.term().terms() }

func (p *among) eval(out []truths, leaf func(test, []truths) error) error { return leaf(p, out) }

// over looks at two values: the first that is not below the bounds, and the last, which may be NaN.
func (p *among) over(b *bounds, ty schema.Type) truths {
	at, last := 0, len(p.values)-1
	if b.hasLo {
		at, _ = slices.BinarySearchFunc(p.values, b.lo, func(v, lo connectors.Value) int { return compare(v, lo, ty) })
	}
	none := Term{Op: Eq, Value: p.values[min(at, last)]}.over(b, ty).not().and(Term{Op: Eq, Value: p.values[last]}.over(b, ty).not())
	if p.null {
		none = none.and(unknown)
	}
	return none.not()
}
