package expr

import (
	"crypto/md5"
	"encoding/hex"
	"fmt"
	"strings"
	"unicode/utf8"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/vec"
)

// textOf returns the value of an argument that must be a constant text.
func textOf(x *Expr, what string) (string, error) {
	if x.Const == nil || x.Type.Kind != schema.String || x.Const.IsNull(0) {
		return "", fmt.Errorf("%s must be a quoted string", what)
	}
	return x.Const.Strs[0], nil
}

// row is a row of arguments without nulls, and the place of its result.
type row struct {
	s     []string // the texts and
	ints  []int64  // the integers, each at the index of its argument
	out   *vec.Vec
	i     int
	meter *Meter
}

// texts calls put for each row without nulls. The first count arguments are texts, and the others integers.
func texts(name string, t schema.Type, count int, args []*Expr, put func(*row) error) (*Expr, error) {
	for i, a := range args {
		switch {
		case a.Type.Kind == schema.Void, whole(a.Type) && i >= count:
		case i >= count:
			return nil, fmt.Errorf("%s needs an integer, not %s", name, a.Type)
		case vec.ClassOf(a.Type) == vec.Nested:
			return nil, fmt.Errorf("%s needs text, not %s", name, a.Type)
		default:
			var err error
			args[i], err = Cast(a, text)
			if err != nil {
				return nil, err
			}
		}
	}

	return growing(name, t, args, func(m *Meter, v []*vec.Vec, n int) (*vec.Vec, error) {
		r := &row{s: make([]string, len(v)), ints: make([]int64, len(v)), out: vec.New(t, n), meter: m}
		r.out.Null = anyNull(v...)

		for r.i = range n {
			if r.out.IsNull(r.i) {
				continue
			}

			for k, c := range v {
				if c.Strs != nil {
					r.s[k] = c.Strs[r.i]
				} else {
					r.ints[k] = c.Ints[r.i]
				}
			}

			if err := put(r); err != nil {
				return nil, err
			}
		}

		return r.out, nil
	})
}

func textFunc(name string, count int, args []*Expr, f func(s []string, n []int64) (string, error)) (*Expr, error) {
	return texts(name, text, count, args, func(r *row) (err error) {
		r.out.Strs[r.i], err = f(r.s, r.ints)
		return err
	})
}

func textCount(name string, args []*Expr, f func(s []string) int) (*Expr, error) {
	return texts(name, long, len(args), args, func(r *row) error {
		r.out.Ints[r.i] = int64(f(r.s))
		return nil
	})
}

func textTest(name string, args []*Expr, f func(s, t string) bool) (*Expr, error) {
	return texts(name, boolean, len(args), args, func(r *row) error {
		r.out.Ints[r.i] = bit(f(r.s[0], r.s[len(r.s)-1]))
		return nil
	})
}

func bit(b bool) int64 {
	if b {
		return 1
	}
	return 0
}

func textConstant(s string) *Expr { return Constant(&vec.Vec{Type: text, Strs: []string{s}}) }

// trimming returns a function that removes blanks, or the characters of its second argument.
func trimming(name string, trim func(s, set string) string) function {
	return function{1, 2, func(a []*Expr) (*Expr, error) {
		return textFunc(name, 2, append(a, textConstant(" "))[:2], func(s []string, _ []int64) (string, error) {
			if len(s[1]) > 1000 { // the work is the product of the two lengths
				return "", fmt.Errorf("%s takes at most 1000 bytes of characters to remove", name)
			}
			return trim(s[0], s[1]), nil
		})
	}}
}

func replace(r *row) error {
	s, old, with := r.s[0], r.s[1], r.s[2]
	r.out.Strs[r.i] = s
	if old == "" {
		return nil
	}
	if len(with) > len(old) {
		if err := r.meter.take(0, int64(strings.Count(s, old))*int64(len(with)-len(old))); err != nil {
			return err
		}
	}

	r.out.Strs[r.i] = strings.ReplaceAll(s, old, with)
	return nil
}

// padding returns lpad or rpad, which fill or cut a text to a number of characters.
func padding(name string) function {
	return function{3, 3, func(a []*Expr) (*Expr, error) {
		return texts(name, text, 2, []*Expr{a[0], a[2], a[1]}, func(r *row) error {
			size := min(max(r.ints[2], 0), 1<<40)
			s := firstRunes(r.s[0], size)
			missing, each := size-int64(utf8.RuneCountInString(s)), int64(utf8.RuneCountInString(r.s[1]))
			if each == 0 && missing > 0 {
				return fmt.Errorf("%s cannot fill a text with an empty one", name)
			}

			each = max(each, 1)
			if err := r.meter.take(0, 2*missing/each*int64(len(r.s[1]))); err != nil {
				return err
			}

			fill := strings.Repeat(r.s[1], int(missing/each)) + firstRunes(r.s[1], missing%each)
			if name == "lpad" {
				s, fill = fill, s
			}
			r.out.Strs[r.i] = s + fill
			return nil
		})
	}}
}

// firstRunes returns the first n characters.
func firstRunes(s string, n int64) string {
	for at := range s {
		n--
		if n < 0 {
			return s[:at]
		}
	}
	return s
}

// splitPart returns part n[2] of a text. The first is 1 and the last -1.
func splitPart(s []string, n []int64) (string, error) {
	at := n[2]
	if at < 0 {
		at += int64(strings.Count(s[0], s[1])) + 2*bit(s[1] != "")
	}

	for part := range strings.SplitSeq(s[0], s[1]) {
		at--
		if at == 0 {
			return part, nil
		}
	}

	return "", nil
}

func split(r *row) error {
	l := list{meter: r.meter}
	for part := range strings.SplitSeq(r.s[0], r.s[1]) {
		l.add(connectors.Text(part))
	}
	return l.put(r.out, r.i)
}

func digest(a []*Expr) (*Expr, error) {
	return textFunc("md5", 1, a, func(s []string, _ []int64) (string, error) {
		sum := md5.Sum([]byte(s[0]))
		return hex.EncodeToString(sum[:]), nil
	})
}

// substring returns n[2] characters from position n[1], or those before it if n[2] is negative. The first position is 1 and the last -1.
// Positions outside the text count, but have no characters.
func substring(s []string, n []int64) (string, error) {
	const far = 1 << 61 // beyond every text, and the sum below does not overflow
	end := int64(utf8.RuneCountInString(s[0])) + 1
	from, to := min(max(n[1], -far), far), end
	if from < 0 {
		from += end
	}
	if len(n) > 2 {
		other := from + min(max(n[2], -2*far), 2*far)
		from, to = min(from, other), min(max(from, other), end)
	}

	from = max(from, 1)
	if from >= to {
		return "", nil
	}
	return firstRunes(s[0][len(firstRunes(s[0], from-1)):], to-from), nil
}

func leftmost(s []string, n []int64) (string, error) {
	r := []rune(s[0])
	return string(r[:taken(n[1], len(r))]), nil
}

func rightmost(s []string, n []int64) (string, error) {
	r := []rune(s[0])
	return string(r[len(r)-taken(n[1], len(r)):]), nil
}

// taken returns how many of size characters left and right take: n, or all but -n if n is negative.
func taken(n int64, size int) int {
	if n < 0 {
		return int(max(0, int64(size)+n))
	}
	return int(min(n, int64(size)))
}

func position(s []string) int {
	i := strings.Index(s[0], s[1])
	if i < 0 {
		return 0
	}
	return utf8.RuneCountInString(s[0][:i]) + 1
}

// concat is a || b, which is NULL if either is.
func concat(args []*Expr) (*Expr, error) {
	for i := range args {
		if vec.ClassOf(args[i].Type) == vec.Nested {
			return nil, fmt.Errorf("|| needs text, not %s", args[i].Type)
		}
		var err error
		args[i], err = Cast(args[i], text)
		if err != nil {
			return nil, err
		}
	}

	return textFunc("||", 2, args, func(s []string, _ []int64) (string, error) { return s[0] + s[1], nil })
}

// concatSkippingNull is concat(…), which ignores NULL.
func concatSkippingNull(args []*Expr) (*Expr, error) {
	return concatWith(append([]*Expr{textConstant("")}, args...))
}

// concatWith is concat_ws: the arguments that are not NULL, with the first one between them.
func concatWith(args []*Expr) (*Expr, error) {
	for i := range args {
		if vec.ClassOf(args[i].Type) == vec.Nested {
			return nil, fmt.Errorf("concat needs text, not %s", args[i].Type)
		}
		var err error
		args[i], err = Cast(args[i], text)
		if err != nil {
			return nil, err
		}
	}

	return growing("concat_ws", text, args, func(m *Meter, v []*vec.Vec, n int) (*vec.Vec, error) {
		if err := m.take(0, v[0].Weight(0)*int64(len(v))); err != nil {
			return nil, err
		}

		out := vec.New(text, n)
		out.Null = v[0].Null
		var parts []string
		for i := range n {
			parts = parts[:0]
			for _, c := range v[1:] {
				if !c.IsNull(i) {
					parts = append(parts, c.Strs[i])
				}
			}
			out.Strs[i] = strings.Join(parts, v[0].Strs[i])
		}

		return out, nil
	})
}
