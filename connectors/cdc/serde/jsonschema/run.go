package jsonschema

import (
	"errors"
	"fmt"
	"strings"

	"sluice.io/sluice/connectors/cdc/internal/js"
	"sluice.io/sluice/connectors/cdc/serde/connect"
)

// Unnamed is the error for a value that has a member which its schema does not name. A schema that is compiled with
// Path in also can read the value.
type Unnamed struct{ Path string }

// Error implements error.
func (u *Unnamed) Error() string { return "field " + dotted(u.Path) + " is not in the schema" }

type run struct {
	s    string
	out  []byte
	err  error
	seen []bool // members seen in the current structs, the outermost first
	r    js.Reader
}

// Append appends the converted value in.
func (p *Program) Append(dst, in []byte) ([]byte, error) {
	r := run{s: js.Text(in), out: dst}
	i := r.value(p.root, js.Space(r.s, 0), "")
	if i >= 0 {
		i = js.Space(r.s, i)
		if i != len(r.s) {
			return dst, fmt.Errorf("byte %d: unexpected data after the value", i)
		}
		return r.out, nil
	}

	if r.err == nil {
		r.err = errors.New("it is not JSON")
	}
	return dst, r.err
}

// value converts the value at i. It returns the index after it, or -1 if there is none.
func (r *run) value(n *node, i int, path string) int {
	if i >= len(r.s) {
		return -1
	}

	c := r.s[i]
	switch {
	case n.op == opPlain || c == 'n':
	case n.op == opText && c != '"':
		end := js.Skip(r.s, i)
		if end >= 0 {
			r.out = connect.AppendString(r.out, js.View(r.s[i:end]))
		}
		return end
	case n.op == opWhole:
		if end, fraction := js.Number(r.s, i); end >= 0 {
			r.out = appendWhole(r.out, r.s[i:end], fraction)
			return end
		}
	case n.op == opStruct && c == '{':
		return r.object(n, i, path)
	case n.op == opMap && c == '{':
		return r.list(i, '}', func(i int) int {
			_, _, at := js.Member(r.s, i)
			if at < 0 {
				return -1
			}
			r.out = append(r.out, r.s[i:at]...)
			return r.value(n.kids[0], at, path+"{}")
		})
	case n.op == opArray && c == '[':
		return r.list(i, ']', func(i int) int { return r.value(n.kids[0], i, path+"[]") })
	case n.op == opPairs && c == '[':
		return r.list(i, ']', func(i int) int { return r.entry(n, i, path) })
	}

	end := js.Skip(r.s, i)
	if end >= 0 {
		r.out = append(r.out, r.s[i:end]...)
	}
	return end
}

// appendWhole appends a number, without its fraction or exponent if it is an integer.
func appendWhole(dst []byte, number string, fraction bool) []byte {
	if fraction {
		if n, scale, ok := js.ParseDecimal(number); ok {
			n, ok = js.Rescale(n, scale, 0)
			if ok {
				return n.Append(dst, 10)
			}
		}
	}
	return append(dst, number...)
}

// list converts the elements between brackets.
func (r *run) list(i int, closing byte, one func(int) int) int {
	r.out = append(r.out, r.s[i])
	i, more := js.Open(r.s, i, closing)
	for first := true; more; first = false {
		if !first {
			r.out = append(r.out, ',')
		}
		i = one(i)
		if i < 0 {
			return -1
		}

		i, more = js.Next(r.s, i, closing)
		if i < 0 {
			return -1
		}
	}

	r.out = append(r.out, closing)
	return i
}

// object converts a struct. Members that are missing become null, since the schema names them.
func (r *run) object(n *node, i int, path string) int {
	base := len(r.seen)
	r.seen = append(r.seen, make([]bool, len(n.names))...)
	start := len(r.out)

	i = r.list(i, '}', func(i int) int {
		name, escaped, at := js.Member(r.s, i)
		if at < 0 {
			return -1
		}
		if escaped {
			name, _ = r.r.Unescape(name)
		}

		k, known := n.fields[name]
		if !known && n.envelope {
			end := js.Skip(r.s, at)
			if end >= 0 {
				r.out = append(r.out, r.s[i:end]...)
			}
			return end
		}

		if !known {
			r.err = &Unnamed{join(path, strings.Clone(name))}
			return -1
		}

		r.seen[base+k] = true
		r.out = append(r.out, r.s[i:at]...)
		inner := ""
		if kid := n.kids[k]; kid.kids != nil || kid.op == opStruct { // only these need the path
			inner = join(path, name)
		}
		return r.value(n.kids[k], at, inner)
	})
	if i < 0 {
		return -1
	}

	r.out = r.out[:len(r.out)-1]
	for k, name := range n.names {
		if !r.seen[base+k] {
			if len(r.out) > start+1 {
				r.out = append(r.out, ',')
			}
			r.out = append(connect.AppendString(r.out, js.View(name)), ":null"...)
		}
	}

	r.out = append(r.out, '}')
	r.seen = r.seen[:base]
	return i
}

// entry converts {"key": …, "value": …} to the pair that JsonConverter writes.
func (r *run) entry(n *node, i int, path string) int {
	if r.s[i] != '{' {
		return -1
	}

	var at [2]int
	i, more := js.Open(r.s, i, '}')
	for more {
		name, _, v := js.Member(r.s, i)
		if v < 0 {
			return -1
		}
		if name == "key" {
			at[0] = v
		} else if name == "value" {
			at[1] = v
		}

		i = js.Skip(r.s, v)
		if i < 0 {
			return -1
		}
		i, more = js.Next(r.s, i, '}')
		if i < 0 {
			return -1
		}
	}

	for k, v := range at {
		r.out = append(r.out, "[,"[k])
		if v == 0 {
			r.out = append(r.out, "null"...)
		} else if r.value(n.kids[k], v, path+"[]") < 0 {
			return -1
		}
	}

	r.out = append(r.out, ']')
	return i
}
