package packed

import (
	"bytes"
	"encoding/binary"
	"math/bits"
	"slices"
	"unsafe"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
)

// An entry begins with these fields. Unless it is that of a template, they are followed by the values of key, after image and before
// image, the transaction if there is one, and the values of the headers.
const (
	atOffset      = 0
	atTimestamp   = 8
	atSourceTime  = 16
	atCaptureTime = 24
	atPosition    = 32 // a span of content.positions
	atRecord      = 40 // a span of content.records, which has the key and then the value
	atKeyLength   = 48
	atSub         = 52
	atFlags       = 56
	fixedBytes    = 57
)

// Flags of an entry.
const (
	hasTx = 1 << iota
	hasKey
	hasValue
)

const (
	// slack is room after the last entry, which allows reading and writing a whole word for a short integer.
	slack = 16
	// longText as the length of a text means that four bytes with the real length follow.
	longText = 255
	// hasKids is a flag beside the size of a value's integer.
	hasKids = 1 << 7
)

var order = binary.LittleEndian

// span is a range of bytes, with its beginning in the low half and its end in the high half.
type span uint64

func spanOf(from, to int) span    { return span(from) | span(to)<<32 }
func (s span) in(b []byte) []byte { return b[uint32(s) : s>>32 : s>>32] }

// share returns the span of b[from:]. If the same bytes precede it, as in the rows of a snapshot, it drops them and returns that span.
func share(b []byte, from int) ([]byte, span) {
	if before := 2*from - len(b); before >= 0 && bytes.Equal(b[before:from], b[from:]) {
		return b[:from], spanOf(before, from)
	}
	return b, spanOf(from, len(b))
}

// appendFixed begins the entry of c, and returns its fixed fields, which are valid until more is appended.
func (p *content) appendFixed(c *connectors.Change) *[fixedBytes]byte {
	at := len(p.entries)
	p.entries = slices.Grow(p.entries, fixedBytes)[:at+fixedBytes]
	fixed := (*[fixedBytes]byte)(p.entries[at:])
	order.PutUint64(fixed[atOffset:], uint64(c.Record.Offset))
	order.PutUint64(fixed[atTimestamp:], uint64(c.Record.TimestampMs))
	order.PutUint64(fixed[atSourceTime:], uint64(c.SourceTsNs))
	order.PutUint64(fixed[atCaptureTime:], uint64(c.CaptureTsNs))
	order.PutUint32(fixed[atSub:], uint32(c.Sub))
	return fixed
}

// appendEntry appends the entry of a change that is like t.
func (p *content) appendEntry(c *connectors.Change, t *template, record storedRecord) {
	var position span
	p.positions, position = share(append(p.positions, c.Position...), len(p.positions))
	flags := record.flags
	tx := c.Tx()
	if tx != (connectors.Tx{}) {
		flags |= hasTx
	}

	fixed := p.appendFixed(c)
	order.PutUint64(fixed[atPosition:], uint64(position))
	order.PutUint64(fixed[atRecord:], uint64(record.span))
	order.PutUint32(fixed[atKeyLength:], record.keyLength)
	fixed[atFlags] = flags

	b := appendValues(p.entries, c.Key.Values)
	b = appendValues(b, c.After.Values)
	b = appendValues(b, c.Before.Values)
	if flags&hasTx != 0 {
		b = appendValues(b, []connectors.Value{{Str: tx.ID, Int: tx.TotalOrder}, {Str: tx.Group, Int: tx.CollectionOrder}})
	}

	for i, h := range c.Record.Headers {
		if bytes.Equal(h.Value, t.change.Record.Headers[i].Value) {
			b = append(b, 0)
		} else {
			b = append(binary.AppendUvarint(b, uint64(len(h.Value))+1), h.Value...)
		}
	}

	p.entries = slices.Grow(b, slack)
}

func (r Ref) fixed() *[fixedBytes]byte { return (*[fixedBytes]byte)(r.template.in.entries[r.at:]) }

// Offset returns the offset of the change's record.
func (r Ref) Offset() int64 { return int64(order.Uint64(r.fixed()[atOffset:])) }

// TimestampMs returns the Kafka time of the change's record.
func (r Ref) TimestampMs() int64 { return int64(order.Uint64(r.fixed()[atTimestamp:])) }

// Unpack returns the change, which must not be modified. It is valid until s is used again, but its strings stay valid.
// Of Raw it has only the Source of its template, and its record may be Stripped.
func (r Ref) Unpack(s *Slot) *connectors.Change {
	t := r.template
	if r.at == t.at && !t.isVariant {
		return t.change
	}
	if s.template != t {
		s.become(t)
	}

	if t.stripped != nil && r.at != t.at {
		s.record.Schemas = t.stripped
	} else {
		s.record.Schemas = t.change.Record.Schemas
	}

	c, fixed := &s.change, r.fixed()
	s.record.Offset = int64(order.Uint64(fixed[atOffset:]))
	s.record.TimestampMs = int64(order.Uint64(fixed[atTimestamp:]))
	c.SourceTsNs = int64(order.Uint64(fixed[atSourceTime:]))
	c.CaptureTsNs = int64(order.Uint64(fixed[atCaptureTime:]))
	c.Sub = int32(order.Uint32(fixed[atSub:]))
	c.Position = connectors.Position(text(span(order.Uint64(fixed[atPosition:])).in(t.in.positions)))
	record := storedRecord{span(order.Uint64(fixed[atRecord:])), order.Uint32(fixed[atKeyLength:]), fixed[atFlags]}
	record.load(&s.record, t.in)

	b := t.in.entries
	at := t.in.readValues(int(r.at)+fixedBytes, s.values)
	s.tx = connectors.Tx{}
	if fixed[atFlags]&hasTx != 0 {
		var v [2]connectors.Value
		at = t.in.readValues(at, v[:])
		s.tx = connectors.Tx{ID: v[0].Str, TotalOrder: v[0].Int, Group: v[1].Str, CollectionOrder: v[1].Int}
	}

	c.SetTx(&s.tx)
	for i := range s.record.Headers {
		n, size := binary.Uvarint(b[at:])
		at += size
		value := t.change.Record.Headers[i].Value
		if n > 0 {
			value = slices.Clip(b[at : at+int(n)-1])
			at += len(value)
		}
		s.record.Headers[i].Value = value
	}

	return c
}

// appendValues writes for each value: its state and kind, the sizes of its integer and its text, these two, and its parts if it has any.
func appendValues(b []byte, values []connectors.Value) []byte {
	for i := range values {
		v, at := &values[i], len(b)
		if cap(b)-at < slack {
			b = slices.Grow(b, slack)
		}

		to := (*[slack]byte)(b[at : at+slack])
		size := (bits.Len64(uint64(v.Int)) + 7) / 8
		to[0] = byte(v.State)<<6 | byte(v.Kind)
		to[1] = byte(size)
		to[2] = byte(min(len(v.Str), longText))
		order.PutUint64(to[3:], uint64(v.Int))
		b = b[:at+3+size]
		if len(v.Str) >= longText {
			b = order.AppendUint32(b, uint32(len(v.Str)))
		}

		if len(v.Str) > 0 {
			b = append(b, v.Str...)
		}
		if v.Kind >= schema.Array && v.Kids() != nil {
			b[at+1] |= hasKids
			b = appendValues(order.AppendUint32(b, uint32(len(v.Kids()))), v.Kids())
		}
	}

	return b
}

// readValues is the inverse of appendValues. It returns the index after the values.
func (p *content) readValues(at int, values []connectors.Value) int {
	b := p.entries
	for i := 0; i < len(values); i++ {
		read, end := readShort(b[:cap(b)], at, values[i:])
		i, at = i+read, end
		if i == len(values) {
			break
		}

		v, from := &values[i], (*[slack]byte)(b[at:at+slack])
		size := from[1] &^ hasKids
		at += 3 + int(size)
		n := int(from[2])
		if n == longText {
			n = int(order.Uint32(b[at:]))
			at += 4
		}

		str := text(b[at : at+n])
		at += n

		if from[1]&hasKids != 0 {
			*v = connectors.Value{} // the parts of the previous value may be large
			var kids []connectors.Value
			kids, at = p.readParts(at+4, int(order.Uint32(b[at:])))
			*v = connectors.Nested(schema.Array, kids)
		} else if v.Kind >= schema.Array {
			*v = connectors.Value{} // drops the parts of the previous value
		}

		v.State = connectors.State(from[0] >> 6)
		v.Kind = schema.Kind(from[0] & 63)
		v.Int = int64(order.Uint64(from[3:]) & integerMasks[size])
		v.Str = str
	}

	return at
}

// readShort is like readValues, but stops at a long text and where parts must be set or dropped. It also returns the number of values that
// it has read. Its loop has no calls, and no branch that depends on whether a value is NULL.
func readShort(b []byte, at int, values []connectors.Value) (read, end int) {
	for i := range values {
		v := &values[i]
		_ = b[at+slack-1] // This is the only check of bounds, so b must include the slack.
		from := (*[slack]byte)(unsafe.Pointer(&b[at]))
		size, length := int(from[1]), int(from[2])
		if size >= len(integerMasks) || length == longText || v.Kind >= schema.Array {
			return i, at
		}

		v.State = connectors.State(from[0] >> 6)
		v.Kind = schema.Kind(from[0] & 63)
		v.Int = int64(order.Uint64(from[3:]) & integerMasks[size])

		// An empty text must not keep the pack in memory.
		first := [2]*byte{nil, &from[3+size]}[(length+255)>>8&1]
		v.Str = unsafe.String(first, length)
		at += 3 + size + length
	}

	return len(values), at
}

// integerMasks has the bits of an integer of each size.
var integerMasks = [...]uint64{0, 1<<8 - 1, 1<<16 - 1, 1<<24 - 1, 1<<32 - 1, 1<<40 - 1, 1<<48 - 1, 1<<56 - 1, 1<<64 - 1}

// text returns b as a string without copying it.
func text(b []byte) string {
	if len(b) == 0 {
		return "" // which does not keep the pack in memory
	}
	return unsafe.String(&b[0], len(b))
}
