package protobuf

import (
	"fmt"
	"math"
	"math/big"
	"strconv"
	"sync"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"sluice.io/sluice/connectors/cdc/serde/connect"
)

// run is the state of one execution of a program. Indexes refer to in.
type run struct {
	out   []byte
	limit int
	depth int
	spots []spot // fields of the current messages, the outermost first
	err   error
	path  string
}

// spot locates the last value of a field. n counts the occurrences of the field.
type spot struct {
	val []byte
	num uint64 // value of varints and fixed numbers
	n   int
}

// spare pools slices of spots.
var spare sync.Pool

// Append appends the text of the message in.
func (p *Program) Append(dst, in []byte) ([]byte, error) {
	spots, _ := spare.Get().(*[]spot)
	if spots == nil {
		spots = new([]spot)
	}

	r := run{out: dst, limit: len(dst) + 64<<20 + 32*len(in), spots: (*spots)[:0]}
	ok := r.message(p.root, in)
	r.spots = r.spots[:cap(r.spots)]
	clear(r.spots) // they point into the record
	*spots = r.spots
	spare.Put(spots)

	if !ok {
		if r.path != "" {
			return dst, fmt.Errorf("%s: %w", r.path, r.err)
		}
		return dst, r.err
	}

	return r.out, nil
}

func (r *run) fail(format string, args ...any) bool {
	if r.err == nil {
		r.err = fmt.Errorf(format, args...)
	}
	return false
}

func (r *run) within(name string) bool {
	r.path = connect.Within(name, r.path)
	return false
}

func (n *node) place(num protowire.Number) int {
	if num < 64 && n.places[num] > 0 {
		return int(n.places[num]) - 1
	}
	if i, ok := n.more[num]; ok {
		return i
	}
	return -1
}

// message converts a message. Fields may come in any order and more than once: the last value counts, and messages are
// merged.
func (r *run) message(n *node, in []byte) bool {
	switch n.op {
	case opMessage:
	case opEmptyStruct:
		r.out = append(r.out, n.empty...)
		return true
	case opAsText, opPlain:
		from := len(r.out)
		if !r.message(n.inner, in) {
			return false
		}
		if n.op == opPlain {
			r.out = n.opaque.Plain(r.out, from)
		} else {
			r.out = connect.AsString(r.out, from)
		}

		return true
	case opJSONObject, opJSONArray, opJSONValue:
		return r.json(n.op, in)
	default: // the whole record is one value, such as a wrapper or a decimal
		return r.single(n, in)
	}

	r.depth++
	if r.depth > connect.MaxDepth {
		return r.fail("nested deeper than %d", connect.MaxDepth)
	}
	base := len(r.spots)
	for range n.fields {
		r.spots = append(r.spots, spot{})
	}

	for rest := in; len(rest) > 0; {
		num, typ, size := protowire.ConsumeTag(rest)
		if size < 0 {
			return r.fail("the message is invalid %d bytes before its end", len(rest))
		}
		rest = rest[size:]
		val, x, size := consume(num, typ, rest)
		if size < 0 {
			return r.fail("field %d ends too early", num)
		}

		rest = rest[size:]
		i := n.place(num)
		if i < 0 { // a field that the schema does not have
			continue
		}

		f, s := &n.fields[i], &r.spots[base+i]
		if f.node.wire != typ && !(f.repeated && typ == protowire.BytesType) {
			return r.fail("field %s is of another kind: it was written with another schema", f.name)
		}
		if s.n > 0 && !f.repeated && f.node.merges {
			val = append(append(make([]byte, 0, len(s.val)+len(val)), s.val...), val...)
		}
		s.val, s.num = val, x
		s.n++
	}

	for i := range n.shown {
		m := &n.shown[i]
		r.out = append(r.out, m.text...)
		if m.field >= 0 {
			if !r.field(n, base, m.field, in) {
				return r.within(n.fields[m.field].name)
			}
		} else if !r.oneof(n, base, m, in) {
			return false
		}
	}

	r.out = append(r.out, '}')
	r.spots = r.spots[:base]
	r.depth--
	return len(r.out) <= r.limit || r.fail("the value expands to more than %d MiB of text", r.limit>>20)
}

// consume reads the value after a tag. It returns its bytes or its number.
func consume(num protowire.Number, typ protowire.Type, b []byte) (val []byte, x uint64, size int) {
	switch typ {
	case protowire.VarintType:
		x, size = protowire.ConsumeVarint(b)
	case protowire.Fixed32Type:
		var v uint32
		v, size = protowire.ConsumeFixed32(b)
		x = uint64(v)
	case protowire.Fixed64Type:
		x, size = protowire.ConsumeFixed64(b)
	case protowire.BytesType:
		val, size = protowire.ConsumeBytes(b)
	default:
		size = protowire.ConsumeFieldValue(num, typ, b)
	}

	return val, x, size
}

func (r *run) oneof(n *node, base int, m *member, in []byte) bool {
	set := false
	for _, k := range m.oneof {
		set = set || r.spots[base+k.field].n > 0
	}
	if !set {
		r.out = append(r.out, "null"...)
		return true
	}

	for _, k := range m.oneof {
		r.out = append(r.out, k.text...)
		if !r.field(n, base, k.field, in) {
			return r.within(n.fields[k.field].name)
		}
	}

	r.out = append(r.out, '}')
	return true
}

func (r *run) field(n *node, base, i int, in []byte) bool {
	f, s := &n.fields[i], r.spots[base+i]
	switch {
	case f.repeated:
		return r.items(f, in)
	case s.n == 0 && f.presence:
		r.out = append(r.out, "null"...)
		return true
	case s.n == 0:
		r.out = append(r.out, f.node.zero...)
		return true
	}

	return r.value(f.node, s.val, s.num)
}

// items converts the values of a repeated field, which may be packed.
func (r *run) items(f *field, in []byte) bool {
	open, closing := byte('['), byte(']')
	if f.entry != nil && !f.pairs {
		open, closing = '{', '}'
	}

	r.out = append(r.out, open)
	first := true
	one := func(val []byte, x uint64) bool {
		if !first {
			r.out = append(r.out, ',')
		}
		first = false
		if f.entry != nil {
			return r.entry(f, val)
		}
		return r.value(f.node, val, x)
	}

	for rest := in; len(rest) > 0; {
		num, typ, size := protowire.ConsumeTag(rest)
		rest = rest[size:]
		val, x, size := consume(num, typ, rest)
		rest = rest[size:]
		if num != f.number {
			continue
		}

		if typ == f.node.wire {
			if !one(val, x) {
				return false
			}
			continue
		}

		for len(val) > 0 { // packed
			_, x, size := consume(num, f.node.wire, val)
			if size < 0 {
				return r.fail("its packed values end too early")
			}
			val = val[size:]
			if !one(nil, x) {
				return false
			}
		}
	}

	r.out = append(r.out, closing)
	return true
}

// entry converts an entry of a map. A missing key or value is the zero value of its type.
func (r *run) entry(f *field, in []byte) bool {
	var key, value spot
	for rest := in; len(rest) > 0; {
		num, typ, size := protowire.ConsumeTag(rest)
		if size < 0 {
			return r.fail("a map entry is not a message")
		}
		rest = rest[size:]
		val, x, size := consume(num, typ, rest)
		if size < 0 {
			return r.fail("a map entry ends too early")
		}

		rest = rest[size:]
		switch num {
		case f.entry.fields[0].number:
			key = spot{val, x, 1}
		case f.entry.fields[1].number:
			value = spot{val, x, 1}
		}
	}

	between := byte(':')
	if f.pairs {
		r.out = append(r.out, '[')
		between = ','
	}

	for i, s := range [...]spot{key, value} {
		if i == 1 {
			r.out = append(r.out, between)
		}

		x := &f.entry.fields[i]
		switch {
		case x.repeated:
			if !r.items(x, in) {
				return false
			}
		case s.n > 0:
			if !r.value(x.node, s.val, s.num) {
				return false
			}
		case x.node.merges:
			if !r.message(x.node, nil) {
				return false
			}
		default:
			r.out = append(r.out, x.node.zero...)
		}
	}

	if f.pairs {
		r.out = append(r.out, ']')
	}
	return true
}

func (r *run) value(n *node, val []byte, x uint64) bool {
	switch n.op {
	case opBool:
		r.out = strconv.AppendBool(r.out, x != 0)
	case opInt32:
		r.out = strconv.AppendInt(r.out, int64(int32(x)), 10)
	case opSint32, opSint64:
		r.out = strconv.AppendInt(r.out, protowire.DecodeZigZag(x), 10)
	case opUint32:
		r.out = strconv.AppendUint(r.out, uint64(uint32(x)), 10)
	case opUint64:
		r.out = strconv.AppendUint(r.out, x, 10)
	case opInt64:
		r.out = strconv.AppendInt(r.out, int64(x), 10)
	case opFloat:
		r.out = connect.AppendFloat(r.out, float64(math.Float32frombits(uint32(x))), 32)
	case opDouble:
		r.out = connect.AppendFloat(r.out, math.Float64frombits(x), 64)
	case opText:
		r.out = connect.AppendString(r.out, val)
	case opBytes:
		r.out = connect.AppendBytes(r.out, val)
	case opEnum:
		name, ok := n.enum[int32(x)]
		if !ok { // written with a newer version of the schema
			name = `"` + strconv.Itoa(int(int32(x))) + `"`
		}
		r.out = append(r.out, name...)
	default:
		return r.message(n, val)
	}

	return true
}

// each calls f for the fields of a message until it returns false.
func (r *run) each(in []byte, f func(protowire.Number, spot) bool) bool {
	for rest := in; len(rest) > 0; {
		num, typ, size := protowire.ConsumeTag(rest)
		if size < 0 {
			return r.fail("the message is invalid %d bytes before its end", len(rest))
		}

		rest = rest[size:]
		val, x, size := consume(num, typ, rest)
		if size < 0 {
			return r.fail("field %d ends too early", num)
		}
		rest = rest[size:]
		if !f(num, spot{val, x, 1}) {
			return false
		}
	}

	return true
}

// last sets s, by field number, to the last value of each field.
func (r *run) last(in []byte, s []spot) bool {
	return r.each(in, func(num protowire.Number, x spot) bool {
		if int(num) < len(s) {
			s[num] = x
		}
		return true
	})
}

// single converts a message that stands for a single value.
func (r *run) single(n *node, in []byte) bool {
	var s [5]spot
	if !r.last(in, s[:]) {
		return false
	}

	part := func(i int) int64 { return int64(s[i].num) }
	switch n.op {
	case opWrapper:
		inner := n.fields[0].node
		if s[1].n == 0 {
			r.out = append(r.out, inner.zero...)
			return true
		}
		return r.value(inner, s[1].val, s[1].num)
	case opTimestamp:
		if part(1) > math.MaxInt64/1000000 || part(1) < math.MinInt64/1000000 {
			return r.fail("the time is %d seconds from 1970", part(1))
		}
		r.out = strconv.AppendInt(r.out, part(1)*1e6+part(2)/1000, 10)
	case opDate:
		day := time.Date(int(int32(part(1))), time.Month(int32(part(2))), int(int32(part(3))), 0, 0, 0, 0, time.UTC)
		r.out = strconv.AppendInt(r.out, day.Unix()/86400, 10)
		if day.Unix()%86400 != 0 {
			return r.fail("no date")
		}
	case opTimeOfDay:
		r.out = strconv.AppendInt(r.out, ((part(1)*60+part(2))*60+part(3))*1e6+part(4)/1000, 10)
	case opVarDecimal:
		r.out = append(r.out, `{"scale":`...)
		r.out = strconv.AppendInt(r.out, int64(int32(part(3))), 10)
		r.out = append(r.out, `,"value":`...)
		r.out = append(connect.AppendBytes(r.out, s[1].val), '}')
	case opDecimal:
		val, ok := rescale(s[1].val, int(int32(part(3))), n.scale)
		if !ok {
			return r.fail("a decimal of scale %d does not fit scale %d", int32(part(3)), n.scale)
		}
		r.out = connect.AppendBytes(r.out, val)
	}

	return true
}

// rescale converts an unscaled number to another scale. It returns false if digits would be lost.
func rescale(b []byte, from, to int) ([]byte, bool) {
	if from == to {
		return b, true
	}
	if from > to || to-from > 1000 {
		return nil, false
	}

	n := new(big.Int).SetBytes(b)
	if len(b) > 0 && b[0] >= 0x80 {
		n.Sub(n, new(big.Int).Lsh(big.NewInt(1), uint(8*len(b))))
	}

	n.Mul(n, new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(to-from)), nil))
	size := n.BitLen()/8 + 1
	if n.Sign() < 0 {
		n.Add(n, new(big.Int).Lsh(big.NewInt(1), uint(8*size)))
	}
	return n.FillBytes(make([]byte, size)), true
}
