package expr

import (
	"errors"
	"fmt"
	"io"
	"regexp"
	resyntax "regexp/syntax"
	"strings"
	"unicode/utf8"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
)

// The limits of a regular expression, and the work after which a match looks at the context: its steps times the bytes of the text.
const maxSteps, maxGroups, quickWork = 10_000, 100, 1 << 20

// stepsOfNode is how many steps of a regular expression need about the memory of an Expr.
const stepsOfNode = 8

// pattern is the regular expression of a call. It is compiled again whenever a row has another one.
type pattern struct {
	flags        resyntax.Flags
	whole, every bool // it must match the whole text; all matches count

	text  string
	first *regexp.Regexp
	next  *regexp.Regexp // one character and then first, as group 1: so ^ and \b see what is before a position
	steps int
}

// newPattern returns the pattern for a function whose second argument it is. options are empty, or have the letters of DuckDB.
func newPattern(name string, x *Expr, options []*Expr) (p *pattern, id string, err error) {
	p = &pattern{flags: resyntax.Perl, whole: name == "regexp_full_match"}
	letters := ""
	if len(options) > 0 {
		letters, err = textOf(options[0], "the options of "+name)
		if err != nil {
			return nil, "", err
		}
	}

	for _, c := range letters {
		switch {
		case c == 'i':
			p.flags |= resyntax.FoldCase
		case c == 'c':
			p.flags &^= resyntax.FoldCase
		case c == 's':
			p.flags |= resyntax.DotNL
		case c == 'm' || c == 'n' || c == 'p':
			p.flags &^= resyntax.DotNL
		case c == 'l':
			p.flags |= resyntax.Literal
		case c == 'g' && name == "regexp_replace":
			p.every = true
		default:
			return nil, "", fmt.Errorf("%s has no option %c: i ignores case, s lets . match a new line, and g replaces all matches", name, c)
		}
	}

	if s, notConstant := textOf(x, ""); notConstant == nil {
		if err = p.compile(s); err == nil {
			err = x.meter.Count(p.steps/stepsOfNode, 0)
		}
	}
	return p, name + " " + letters, err
}

func (p *pattern) compile(text string) error {
	if p.first != nil && text == p.text {
		return nil
	}
	tooLarge := fmt.Errorf("a regular expression may have %d characters, with its repetitions, and %d groups", maxSteps, maxGroups)
	if len(text) > maxSteps {
		return tooLarge
	}

	tree, err := resyntax.Parse(text, p.flags)
	if err != nil {
		return fmt.Errorf("%w (the syntax is that of RE2)", err)
	}

	program, err := resyntax.Compile(tree.Simplify())
	if err != nil || len(program.Inst) > maxSteps || tree.MaxCap() > maxGroups {
		return tooLarge
	}
	plain := tree.String()
	if p.whole {
		plain = `\A(?:` + plain + `)\z`
	}

	first, err1 := regexp.Compile(plain)
	next, err2 := regexp.Compile(`(?s:.)(` + plain + `)`)
	if err := errors.Join(err1, err2); err != nil {
		return err
	}

	// The text is cloned because scans reuse its memory.
	p.text = strings.Clone(text)
	p.first = first
	p.next = next
	p.steps = len(program.Inst)
	return nil
}

// watched reads a text, and ends early with the context of a Meter.
type watched struct {
	*strings.Reader
	meter *Meter
}

func (w watched) ReadRune() (rune, int, error) {
	if w.meter.Err() != nil {
		return 0, 0, io.EOF
	}
	return w.Reader.ReadRune()
}

// find returns the positions of the first match at or after from and of its groups, or nil.
func (p *pattern) find(m *Meter, s string, from int) []int {
	// Each run of a program has a fixed cost, which is most of the work for a short text.
	if prefix, _ := p.first.LiteralPrefix(); !strings.Contains(s[from:], prefix) {
		return nil
	}

	re := p.first
	if from > 0 {
		_, size := utf8.DecodeLastRuneInString(s[:from])
		re, from = p.next, from-size
	}

	var at []int
	if (len(s)-from)*p.steps < quickWork {
		at = re.FindStringSubmatchIndex(s[from:])
	} else {
		at = re.FindReaderSubmatchIndex(watched{strings.NewReader(s[from:]), m})
	}

	if at == nil || re == p.first {
		return at
	}
	for i := range at {
		if at[i] >= 0 {
			at[i] += from
		}
	}
	return at[2:]
}

// each calls f with the first match of the row's pattern in its text, or with every match.
func (p *pattern) each(r *row, f func(at []int) error) error {
	if err := p.compile(r.s[1]); err != nil {
		return err
	}

	for s, from := r.s[0], 0; from <= len(s); {
		at := p.find(r.meter, s, from)
		if err := r.meter.Err(); err != nil || at == nil {
			return err
		}
		if err := f(at); err != nil || !p.every {
			return err
		}

		from = at[1]
		if at[0] == at[1] {
			_, size := utf8.DecodeRuneInString(s[from:])
			from += max(size, 1)
		}
	}

	return nil
}

// group returns a group of a match. ok is false if it has no part in it.
func group(s string, at []int, n int) (text string, ok bool) {
	if 2*n >= len(at) || at[2*n] < 0 {
		return "", false
	}
	return s[at[2*n]:at[2*n+1]], true
}

// matching returns regexp_matches or regexp_full_match.
func matching(name string) function {
	return function{2, 3, func(args []*Expr) (*Expr, error) {
		p, id, err := newPattern(name, args[1], args[2:])
		if err != nil {
			return nil, err
		}
		return texts(id, boolean, 2, args[:2], func(r *row) error {
			return p.each(r, func([]int) error { r.out.Ints[r.i] = 1; return nil })
		})
	}}
}

// extracting returns regexp_extract or regexp_extract_all, whose arguments are a text, a pattern, a group and options.
func extracting(name string, t schema.Type) function {
	return function{2, 4, func(args []*Expr) (*Expr, error) {
		n, rest := int64(0), args[2:]
		if len(rest) == 2 || (len(rest) == 1 && rest[0].Type.Kind != schema.String) {
			n = -1
			if rest[0].Const != nil && whole(rest[0].Type) && !rest[0].Const.IsNull(0) {
				n = rest[0].Const.Ints[0]
			}
			rest = rest[1:]
			if n < 0 || n > maxGroups {
				return nil, fmt.Errorf("%s needs the number of a group: %[1]s(x, '(a+)b', 1)", name)
			}
		}

		p, id, err := newPattern(name, args[1], rest)
		if err != nil {
			return nil, err
		}

		p.every = t.Kind == schema.Array
		return texts(fmt.Sprint(id, n), t, 2, args[:2], func(r *row) error {
			l := list{meter: r.meter}
			err := p.each(r, func(at []int) error {
				switch s, ok := group(r.s[0], at, int(n)); {
				case !p.every:
					r.out.Strs[r.i] = s
				case ok:
					l.add(connectors.Text(s))
				default:
					l.add(connectors.NullValue())
				}
				return l.err
			})
			if err != nil || !p.every {
				return err
			}
			return l.put(r.out, r.i)
		})
	}}
}

// regexpReplace replaces the first match, or all of them. \1 in the replacement is the first group.
func regexpReplace(args []*Expr) (*Expr, error) {
	p, id, err := newPattern("regexp_replace", args[1], args[3:])
	if err != nil {
		return nil, err
	}

	return texts(id, text, 3, args[:3], func(r *row) error {
		var b strings.Builder
		s, done := r.s[0], -1 // the end of the last match
		err := p.each(r, func(at []int) error {
			if at[1] == done { // an empty match right after another does not count
				return nil
			}
			b.WriteString(s[max(done, 0):at[0]])
			done = at[1]

			for with := r.s[2]; with != ""; {
				piece, _, _ := strings.Cut(with, `\`)
				switch {
				case piece != "":
					with = with[len(piece):]
				case strings.HasPrefix(with, `\\`):
					piece, with = `\`, with[2:]
				case len(with) > 1 && int(with[1]-'0') < min(10, len(at)/2):
					piece, _ = group(s, at, int(with[1]-'0'))
					with = with[2:]
				default:
					return errors.New(`in a replacement, \ must be followed by \ or by the number of a group of the pattern`)
				}

				if err := r.meter.take(0, int64(len(piece))); err != nil {
					return err
				}
				b.WriteString(piece)
			}

			return nil
		})

		r.out.Strs[r.i] = b.String() + s[max(done, 0):]
		return err
	})
}
