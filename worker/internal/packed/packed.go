// Package packed holds changes that wait for their merge as bytes without pointers. A packed change takes about an eighth of the memory
// of a connectors.Change with its record and values, and refers to neither, so their memory can be reused at once.
package packed

import (
	"bytes"
	"encoding/binary"
	"math/bits"
	"slices"
	"strings"
	"unsafe"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/logpos"
)

// Pack is a run of changes of one partition. It does not change once its Packer has handed it on.
type Pack struct {
	// Heads are complete changes. Each other change has the kind, operation, source, shapes and generation of one of them.
	Heads []connectors.Change
	// Times has the Kafka time of each change.
	Times []int64
	// Next is the offset after the last change.
	Next int64
	// SnapshotRows counts the changes that belong to a snapshot.
	SnapshotRows int

	data []byte // with slack after its end
	// Positions are apart, because deciding reads only them, and they may outlive the merge.
	positions []byte
}

const (
	packBytes = 248 << 10
	// An entry begins with the index of its head, and flags.
	isHead, hasTx = 1, 2
	entryStart    = 5
	// fixedBytes follow unless it is a head: the offset, three times, and the bounds of the position.
	fixedBytes = 40
	// slack allows reading and writing a whole word for a short integer.
	slack = 16
	// longText as the length of a text means that four bytes with the real length follow.
	longText = 255
	// mergeBytes is counted for each change, for the memory that its merge needs.
	mergeBytes = 128
	// recentHeads limits the search for a head.
	recentHeads = 8
)

var order = binary.LittleEndian

// stripped marks the records of unpacked changes.
var stripped = new(connectors.Schemas)

// Stripped reports whether a record has lost its key and value by packing. Bronze has them.
func Stripped(r *connectors.Record) bool { return r.Schemas == stripped }

// Packer appends changes to packs. Each change must have its own record.
type Packer struct {
	Packs []*Pack
	// Bytes is about the memory that they take.
	Bytes int64
}

// Add appends a copy of c.
func (w *Packer) Add(c *connectors.Change) {
	p := w.packFor(c.Record)
	before := len(p.data) + len(p.positions)
	p.Times = append(p.Times, c.Record.TimestampMs)
	p.Next = c.Record.Offset + 1
	if c.Snapshot != connectors.NotSnapshot {
		p.SnapshotRows++
	}
	if head := p.headOf(c); head >= 0 {
		p.add(c, head)
	} else {
		p.data = append(order.AppendUint32(p.data, uint32(len(p.Heads))), isHead)
		p.Heads = append(p.Heads, complete(c))
		w.Bytes += int64(unsafe.Sizeof(Slot{})) + 3*int64(len(c.Record.Key)+len(c.Record.Value))
	}
	p.data = slices.Grow(p.data, slack)
	w.Bytes += int64(len(p.data)+len(p.positions)-before) + mergeBytes
}

func (w *Packer) packFor(r *connectors.Record) *Pack {
	var last *Pack
	if n := len(w.Packs); n > 0 {
		last = w.Packs[n-1]
		if first := last.Heads[0].Record; len(last.data) < packBytes && first.Partition == r.Partition && first.Topic == r.Topic {
			return last
		}
	}
	p := &Pack{}
	if last != nil && len(last.data) >= packBytes { // most commits have few changes, so the first pack grows
		p.data = make([]byte, 0, packBytes+8<<10)
		p.positions = make([]byte, 0, len(last.positions)*17/16)
		p.Times = make([]int64, 0, len(last.Times)*17/16)
	}
	w.Packs = append(w.Packs, p)
	return p
}

// complete returns a copy of a change with its whole record.
func complete(c *connectors.Change) connectors.Change {
	x := c.Own()
	x.Raw.Source = strings.Clone(c.Raw.Source) // it shows that Debezium has written the event
	r := x.Record
	r.Value, r.ValuePrefix = bytes.Clone(c.Record.Value), c.Record.ValuePrefix
	r.Schemas, r.Headers = c.Record.Schemas, CloneHeaders(c.Record.Headers)
	return *x
}

// CloneHeaders returns a deep copy.
func CloneHeaders(headers []connectors.Header) []connectors.Header {
	out := slices.Clone(headers)
	for i, h := range out {
		out[i] = connectors.Header{Key: strings.Clone(h.Key), Value: bytes.Clone(h.Value)}
	}
	return out
}

// ordinary reports whether an entry can hold all that a merge needs of c.
func ordinary(c *connectors.Change) bool {
	if c.HasHint() || c.Key.Rescued() != nil || c.After.Rescued() != nil || c.Before.Rescued() != nil {
		return false
	}
	return c.Kind == connectors.RowChange || c.Kind == connectors.Tombstone && len(c.Key.Values) > 0 && c.Key.Values[0].Kind != schema.Binary
}

// headOf returns the index of a head that is like c, or -1.
func (p *Pack) headOf(c *connectors.Change) int {
	if !ordinary(c) {
		return -1
	}
	for i := len(p.Heads) - 1; i >= max(0, len(p.Heads)-recentHeads); i-- {
		if h := &p.Heads[i]; h.Op == c.Op && alike(h, c) && ordinary(h) {
			return i
		}
	}
	return -1
}

func alike(a, b *connectors.Change) bool {
	return a.Kind == b.Kind && a.Snapshot == b.Snapshot && a.Sub == b.Sub && a.Source == b.Source &&
		a.Key.Shape == b.Key.Shape && a.After.Shape == b.After.Shape && a.Before.Shape == b.Before.Shape &&
		a.PosQuality == b.PosQuality && a.BeforeQuality == b.BeforeQuality && a.Omitted == b.Omitted && a.Filtered == b.Filtered &&
		a.SourceTsDigits == b.SourceTsDigits && a.Lineage == b.Lineage && a.Route == b.Route && a.OpText == b.OpText &&
		slices.EqualFunc(a.Record.Headers, b.Record.Headers, alikeHeader)
}

func alikeHeader(a, b connectors.Header) bool {
	return a.Key == b.Key && (a.Value == nil) == (b.Value == nil) && (a.Key != logpos.HeaderGeneration || bytes.Equal(a.Value, b.Value))
}

func (p *Pack) add(c *connectors.Change, head int) {
	at := len(p.data)
	b := slices.Grow(p.data, entryStart+fixedBytes)[:at+entryStart+fixedBytes]
	order.PutUint32(b[at:], uint32(head))
	b[at+4] = 0
	fixed := (*[fixedBytes]byte)(b[at+entryStart:])
	order.PutUint64(fixed[0:], uint64(c.Record.Offset))
	order.PutUint64(fixed[8:], uint64(c.Record.TimestampMs))
	order.PutUint64(fixed[16:], uint64(c.SourceTsNs))
	order.PutUint64(fixed[24:], uint64(c.CaptureTsNs))
	if n := len(p.positions) - len(c.Position); n < 0 || text(p.positions[n:]) != string(c.Position) { // a snapshot has only one
		p.positions = append(p.positions, c.Position...)
	}
	order.PutUint32(fixed[32:], uint32(len(p.positions)-len(c.Position)))
	order.PutUint32(fixed[36:], uint32(len(p.positions)))
	b = appendValues(appendValues(appendValues(b, c.Key.Values), c.After.Values), c.Before.Values)
	if tx := c.Tx(); tx != (connectors.Tx{}) {
		b[at+4] = hasTx
		b = appendValues(b, []connectors.Value{{Str: tx.ID, Int: tx.TotalOrder}, {Str: tx.Group, Int: tx.CollectionOrder}})
	}
	for i, h := range c.Record.Headers {
		if bytes.Equal(h.Value, p.Heads[head].Record.Headers[i].Value) {
			b = append(b, 0)
		} else {
			b = append(binary.AppendUvarint(b, uint64(len(h.Value))+1), h.Value...)
		}
	}
	p.data = b
}

// appendValues writes for each value: its state and kind, the sizes of its integer and its text, and then these two.
func appendValues(b []byte, values []connectors.Value) []byte {
	for i := range values {
		v, at := &values[i], len(b)
		if cap(b)-at < slack {
			b = slices.Grow(b, slack)
		}
		to := (*[slack]byte)(b[at : at+slack])
		size := (bits.Len64(uint64(v.Int)) + 7) >> 3
		to[0], to[1], to[2] = byte(v.State)<<6|byte(v.Kind), byte(size), byte(min(len(v.Str), longText))
		order.PutUint64(to[3:], uint64(v.Int))
		b = b[:at+3+size]
		if len(v.Str) > 0 {
			if len(v.Str) >= longText {
				b = order.AppendUint32(b, uint32(len(v.Str)))
			}
			b = append(b, v.Str...)
		}
		if v.Kind >= schema.Array && v.State == connectors.Present {
			b = appendValues(order.AppendUint32(b, uint32(len(v.Kids()))), v.Kids())
		}
	}
	return b
}

// readValues is the inverse of appendValues. It returns the index after the values.
func readValues(b []byte, at int, values []connectors.Value) int {
	for i := range values {
		v, from := &values[i], (*[slack]byte)(b[at:at+slack])
		if v.Kind >= schema.Array {
			*v = connectors.Value{}
		}
		v.State, v.Kind = connectors.State(from[0]>>6), schema.Kind(from[0]&63)
		v.Int = int64(order.Uint64(from[3:]) & (uint64(1)<<(8*uint(from[1])) - 1))
		at += 3 + int(from[1])
		n := int(from[2])
		if n == longText {
			n, at = int(order.Uint32(b[at:])), at+4
		}
		v.Str = text(b[at : at+n])
		at += n
		if v.Kind >= schema.Array && v.State == connectors.Present {
			kids := make([]connectors.Value, order.Uint32(b[at:]))
			at = readValues(b, at+4, kids)
			*v = connectors.Nested(v.Kind, kids)
		}
	}
	return at
}

func text(b []byte) string {
	if len(b) == 0 {
		return "" // which does not keep the pack in memory
	}
	return unsafe.String(&b[0], len(b))
}

// Slot is memory for one unpacked change.
type Slot struct {
	head    *connectors.Change
	change  connectors.Change
	record  connectors.Record
	tx      connectors.Tx
	values  []connectors.Value
	headers []connectors.Header
}

// become makes the slot's change a copy of a head, with its own record and room for values.
func (s *Slot) become(h *connectors.Change) {
	s.head, s.change = h, *h
	key, after, before := len(h.Key.Values), len(h.After.Values), len(h.Before.Values)
	n := key + after + before
	s.values = slices.Grow(s.values[:0], n)[:n]
	s.headers = append(s.headers[:0], h.Record.Headers...)
	c, r := &s.change, &s.record
	c.Key.Values, c.After.Values, c.Before.Values = s.values[:key:key], s.values[key:key+after:key+after], s.values[key+after:n:n]
	r.Topic, r.Partition, r.Headers, r.Schemas = h.Record.Topic, h.Record.Partition, s.headers, stripped
	c.Record = r
}

// Head returns the head of the entry at an index. The first entry is at 0.
func (p *Pack) Head(at uint32) *connectors.Change { return &p.Heads[order.Uint32(p.data[at:])] }

// TimestampMs returns the Kafka time of an entry that is not a head.
func (p *Pack) TimestampMs(at uint32) int64 { return int64(order.Uint64(p.data[at+entryStart+8:])) }

// Touch brings an entry into the processor's cache. The result is meaningless.
func (p *Pack) Touch(at uint32) uint64 {
	last := uint32(len(p.data) - 1)
	return uint64(p.data[at] + p.data[min(at+64, last)] + p.data[min(at+128, last)])
}

// Unpack returns the change at an index, and the index of the next one. The change is valid until s is used again, but its strings
// stay valid.
func (p *Pack) Unpack(index uint32, s *Slot) (*connectors.Change, uint32) {
	b, h := p.data, p.Head(index)
	flags, at := b[index+4], int(index)+entryStart
	if flags == isHead {
		return h, uint32(at)
	}
	if s.head != h {
		s.become(h)
	}
	c, fixed := &s.change, (*[fixedBytes]byte)(b[at:])
	s.record.Offset, s.record.TimestampMs = int64(order.Uint64(fixed[0:])), int64(order.Uint64(fixed[8:]))
	c.SourceTsNs, c.CaptureTsNs = int64(order.Uint64(fixed[16:])), int64(order.Uint64(fixed[24:]))
	c.Position = connectors.Position(text(p.positions[order.Uint32(fixed[32:]):order.Uint32(fixed[36:])]))
	at = readValues(b, at+fixedBytes, s.values)
	s.tx = connectors.Tx{}
	if flags == hasTx {
		var v [2]connectors.Value
		at = readValues(b, at, v[:])
		s.tx = connectors.Tx{ID: v[0].Str, TotalOrder: v[0].Int, Group: v[1].Str, CollectionOrder: v[1].Int}
	}
	c.SetTx(&s.tx)
	for i := range s.headers {
		n, size := binary.Uvarint(b[at:])
		at += size
		s.headers[i].Value = h.Record.Headers[i].Value
		if n > 0 {
			s.headers[i].Value = slices.Clip(b[at : at+int(n)-1])
			at += int(n) - 1
		}
	}
	return c, uint32(at)
}

// Expand returns all changes.
func (p *Pack) Expand() []connectors.Change {
	out, at := make([]connectors.Change, len(p.Times)), uint32(0)
	for i := range out {
		var c *connectors.Change
		c, at = p.Unpack(at, new(Slot))
		out[i] = *c
	}
	return out
}
