package avro

import (
	"encoding/binary"
	"fmt"
	"math"
	"strconv"
	"uuid"

	"sluice.io/sluice/connectors/cdc/serde/connect"
)

// textLimit limits the text of a value: a schema may turn few bytes into much text.
func textLimit(in int) int { return 64<<20 + 32*in }

// run is the state of one execution of a program.
type run struct {
	in    []byte
	at    int
	out   []byte
	limit int // of len(out)
	depth int
	// why and path describe the error; the outermost member comes first.
	why  string
	path string
}

// Append appends the text of the value in, all of which must be used. The error names the member and the byte.
func (p *Program) Append(dst, in []byte) ([]byte, error) {
	r := run{in: in, out: dst, limit: len(dst) + textLimit(len(in))}
	ok := r.value(p.root)
	if ok && r.at != len(in) {
		ok = r.fail(strconv.Itoa(len(in)-r.at) + " bytes remain: it was written with another schema")
	}
	if ok {
		return r.out, nil
	}
	if r.path != "" {
		return dst, fmt.Errorf("%s, byte %d: %s", r.path, r.at, r.why)
	}
	return dst, fmt.Errorf("byte %d: %s", r.at, r.why)
}

func (r *run) fail(why string) bool {
	if r.why == "" {
		r.why = why
	}
	return false
}

func (r *run) short() bool { return r.fail("the value ends too early") }

// within adds the name of a member to the path of an error.
func (r *run) within(name string) bool {
	r.path = connect.Within(name, r.path)
	return false
}

func (r *run) long() (int64, bool) {
	if r.at < len(r.in) && r.in[r.at] < 0x80 { // the common case
		u := uint64(r.in[r.at])
		r.at++
		return int64(u>>1) ^ -int64(u&1), true
	}

	u, n := binary.Uvarint(r.in[r.at:])
	if n <= 0 {
		if n < 0 {
			return 0, r.fail("a number has more than 64 bits")
		}
		return 0, r.short()
	}
	r.at += n
	return int64(u>>1) ^ -int64(u&1), true
}

func (r *run) bytes() ([]byte, bool) {
	n, ok := r.long()
	if !ok {
		return nil, false
	}
	return r.take(n)
}

func (r *run) take(n int64) ([]byte, bool) {
	if n < 0 {
		return nil, r.fail("a length is negative")
	}
	if n > int64(len(r.in)-r.at) {
		return nil, r.short()
	}
	b := r.in[r.at : r.at+int(n)]
	r.at += int(n)
	return b, true
}

func (r *run) value(n *node) bool {
	switch n.op {
	case opOptional:
		b, ok := r.long()
		if !ok {
			return false
		}
		if b < 0 || b >= int64(len(n.kids)) {
			return r.fail("branch " + strconv.FormatInt(b, 10) + " of " + strconv.Itoa(len(n.kids)))
		}
		if int(b) == n.null {
			r.out = append(r.out, "null"...)
			return true
		}
		return r.value(n.kids[b])
	case opText:
		b, ok := r.bytes()
		if ok {
			r.out = connect.AppendString(r.out, b)
		}
		return ok
	case opLong:
		v, ok := r.long()
		if ok {
			r.out = strconv.AppendInt(r.out, v, 10)
		}
		return ok
	case opInt:
		v, ok := r.long()
		if ok && v != int64(int32(v)) {
			return r.fail("an int has more than 32 bits")
		}
		r.out = strconv.AppendInt(r.out, v, 10)
		return ok
	case opRecord:
		return r.record(n)
	case opPresent:
		r.out = append(r.out, connect.Present...)
	case opNull:
		r.out = append(r.out, "null"...)
	case opBoolean:
		b, ok := r.take(1)
		switch {
		case !ok:
			return false
		case b[0] > 1:
			return r.fail("a boolean is " + strconv.Itoa(int(b[0])))
		}
		r.out = strconv.AppendBool(r.out, b[0] == 1)
	case opFloat:
		b, ok := r.take(4)
		if !ok {
			return false
		}
		r.out = connect.AppendFloat(r.out, float64(math.Float32frombits(binary.LittleEndian.Uint32(b))), 32)
	case opDouble:
		b, ok := r.take(8)
		if !ok {
			return false
		}
		r.out = connect.AppendFloat(r.out, math.Float64frombits(binary.LittleEndian.Uint64(b)), 64)
	case opBytes:
		b, ok := r.bytes()
		if !ok {
			return false
		}
		r.out = connect.AppendBytes(r.out, b)
	case opFixed, opUUID:
		b, ok := r.take(int64(n.size))
		if !ok {
			return false
		}
		if n.op == opUUID {
			r.out = appendUUID(r.out, b)
		} else {
			r.out = connect.AppendBytes(r.out, b)
		}
	case opEnum:
		i, ok := r.long()
		switch {
		case !ok:
			return false
		case i < 0 || i >= int64(len(n.texts)):
			return r.fail("symbol " + strconv.FormatInt(i, 10) + " of " + strconv.Itoa(len(n.texts)))
		}
		r.out = append(r.out, n.texts[i]...)
	case opArray:
		return r.items(n, '[', ']')
	case opPairs:
		if n.size == 1 { // without schema: an object
			return r.items(n, '{', '}')
		}
		return r.items(n, '[', ']')
	case opMap:
		return r.items(n, '{', '}')
	case opUnion:
		return r.union(n)
	case opAnything:
		return r.anything(n)
	case opRest:
		r.out = connect.AppendBytes(r.out, r.in[r.at:])
		r.at = len(r.in)
	case opAsText, opPlain, opAgain:
		return r.text(n)
	}

	return true
}

// text reads a value that is, or is part of, the JSON text of a type that contains itself.
func (r *run) text(n *node) bool {
	r.depth++
	if r.depth > connect.MaxDepth {
		return r.fail("nested deeper than " + strconv.Itoa(connect.MaxDepth))
	}
	from := len(r.out)
	if !r.value(n.kids[0]) {
		return false
	}

	if n.op == opAsText {
		r.out = connect.AsString(r.out, from)
	} else if n.op == opPlain {
		r.out = n.opaque.Plain(r.out, from)
	}

	r.depth--
	return true
}

func (r *run) record(n *node) bool {
	if len(r.out) > r.limit {
		return r.fail("the value expands to more than " + strconv.Itoa(r.limit>>20) + " MiB of text")
	}
	if len(n.kids) == 0 {
		r.out = append(r.out, '{')
	}

	for i, k := range n.kids {
		r.out = append(r.out, n.texts[i]...)
		if !r.value(k) {
			return r.within(n.names[i])
		}
	}

	r.out = append(r.out, '}')
	return true
}

// items reads the blocks of an array or a map.
func (r *run) items(n *node, open, closing byte) bool {
	r.out = append(r.out, open)
	kid, least := n.kids[0], n.kids[0].min
	if n.op == opMap {
		least++
	}

	for first := true; ; {
		count, ok := r.long()
		if !ok {
			return false
		}
		if count == 0 {
			break
		}

		if count < 0 { // a negative count is followed by the size of the block
			_, ok = r.long()
			if !ok {
				return false
			}
			count = -count
		}

		// Do not trust a count that the remaining bytes cannot hold: a few bytes may claim billions of items.
		if count < 0 || least == 0 || count > int64((len(r.in)-r.at)/least) {
			return r.fail(strconv.FormatInt(count, 10) + " items are in " + strconv.Itoa(len(r.in)-r.at) + " bytes")
		}

		for ; count > 0; count-- {
			if !first {
				r.out = append(r.out, ',')
			}
			first = false
			if !r.item(n, kid) {
				return false
			}
		}

		if len(r.out) > r.limit {
			return r.fail("the value expands to more than " + strconv.Itoa(r.limit>>20) + " MiB of text")
		}
	}

	r.out = append(r.out, closing)
	return true
}

func (r *run) item(n, kid *node) bool {
	switch {
	case n.op == opMap:
		name, ok := r.bytes()
		if !ok {
			return false
		}
		r.out = append(connect.AppendString(r.out, name), ':')
		return r.value(kid)
	case n.op == opPairs && n.size == 1:
		at := len(r.out)
		if !r.value(kid.kids[0]) {
			return false
		}
		if r.out[at] != '"' { // names are strings, whatever the key's type was
			r.out = append(r.out[:at], connect.Quote(string(r.out[at:]))...)
		}
		r.out = append(r.out, ':')
		return r.value(kid.kids[1])
	case n.op == opPairs:
		r.out = append(r.out, '[')
		if !r.value(kid.kids[0]) {
			return false
		}

		r.out = append(r.out, ',')
		if !r.value(kid.kids[1]) {
			return false
		}
		r.out = append(r.out, ']')
		return true
	}

	return r.value(kid)
}

func (r *run) union(n *node) bool {
	b, ok := r.long()
	if !ok {
		return false
	}
	if b < 0 || b >= int64(len(n.kids)) {
		return r.fail("branch " + strconv.FormatInt(b, 10) + " of " + strconv.Itoa(len(n.kids)))
	}
	if int(b) == n.null {
		r.out = append(r.out, "null"...)
		return true
	}

	for i, k := range n.kids {
		if i == n.null {
			continue
		}
		r.out = append(r.out, n.texts[i]...)
		if i != int(b) {
			r.out = append(r.out, "null"...)
		} else if !r.value(k) {
			return false
		}
	}

	r.out = append(r.out, '}')
	return true
}

func (r *run) anything(n *node) bool {
	r.depth++
	if r.depth > maxDepth {
		return r.fail("nested deeper than " + strconv.Itoa(maxDepth))
	}
	start := len(r.out)

	for i, k := range n.kids {
		at := len(r.out)
		if !r.value(k) {
			return r.within(n.names[i])
		}
		if string(r.out[at:]) == "null" {
			r.out = r.out[:at]
		}
	}

	if len(r.out) == start {
		r.out = append(r.out, "null"...)
	}
	r.depth--
	return true
}

func appendUUID(dst, b []byte) []byte {
	dst = append(dst, '"')
	dst, _ = uuid.UUID(b).AppendText(dst) // It cannot fail.
	return append(dst, '"')
}
