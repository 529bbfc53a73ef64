package expr

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/internal/sql/internal/numeral"
	"sluice.io/sluice/internal/sql/vec"
)

// jsonHasAll is PostgreSQL's a @> b: each member and element of b is in a at the same place, in any order.
func jsonHasAll(args []*Expr) (*Expr, error) {
	return jsonTest("json_has_all", args, func(m *matcher, a, b any) bool {
		_, isArray := a.([]any)
		switch b.(type) {
		case []any, map[string]any:
		default:
			if isArray { // at the top, an array also contains its elements
				b = []any{b}
			}
		}
		return m.contains(a, b)
	})
}

// jsonHasAny reports whether two arrays have an element in common.
func jsonHasAny(args []*Expr) (*Expr, error) {
	return jsonTest("json_has_any", args, func(m *matcher, a, b any) bool {
		elements, _ := b.([]any)
		return slices.ContainsFunc(elements, func(e any) bool { return e != nil && m.contains(a, []any{e}) })
	})
}

// mostComparisons limits the work for one row, which grows with the product of the sizes of two arrays.
const mostComparisons = 1 << 22

// jsonTest returns a condition on two values, which are JSON texts, or structs, maps or arrays.
func jsonTest(name string, args []*Expr, f func(m *matcher, a, b any) bool) (_ *Expr, err error) {
	args = slices.Clone(args)
	for i, a := range args {
		if vec.ClassOf(a.Type) == vec.Nested {
			args[i], err = toJSON(a)
			if err != nil {
				return nil, err
			}
		}
	}

	var last [2]string
	var values [2]any
	return texts(name, boolean, 2, args, func(r *row) error {
		for i, s := range r.s[:2] {
			if s == last[i] && s != "" {
				continue
			}
			if err := r.meter.take(0, 16*int64(len(s))); err != nil { // about the size of its tree
				return err
			}

			d := json.NewDecoder(strings.NewReader(s))
			d.UseNumber()
			last[i] = ""
			values[i] = nil
			if !json.Valid([]byte(s)) || d.Decode(&values[i]) != nil {
				return fmt.Errorf("%.40q is not JSON", s)
			}
			last[i] = strings.Clone(s)
		}

		var m matcher
		if f(&m, values[0], values[1]) {
			r.out.Ints[r.i] = 1
		}
		if m.comparisons > mostComparisons {
			return fmt.Errorf("%s needs more than %d comparisons for one row: use shorter arrays", name, mostComparisons)
		}
		return nil
	})
}

type matcher struct{ comparisons int }

func (m *matcher) contains(a, b any) bool {
	m.comparisons++
	if m.comparisons > mostComparisons {
		return false
	}

	switch b := b.(type) {
	case map[string]any:
		members, ok := a.(map[string]any)
		for key, want := range b {
			if have, found := members[key]; !found || !m.contains(have, want) {
				return false
			}
		}
		return ok
	case []any:
		elements, ok := a.([]any)
		for _, want := range b {
			if !slices.ContainsFunc(elements, func(have any) bool { return m.contains(have, want) }) {
				return false
			}
		}
		return ok
	case json.Number:
		n, ok := a.(json.Number)
		return ok && (n == b || numeral.Compare(string(n), string(b)) == 0)
	}

	return a == b // b is a string, a boolean or nil, so this cannot panic
}
