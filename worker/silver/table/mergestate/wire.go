package mergestate

import (
	"encoding/binary"
	"fmt"
	"math"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/worker/silver/merge/fold"
)

// enc appends the values that sections and segments consist of.
type enc struct {
	b []byte
	// sources collects the source tables of the encoded rows for sectionRowTables.
	sources *rowSources
}

// rowSources lists the rows that name a source table. Rows are numbered in the order in which they are encoded.
type rowSources struct {
	rows   uint64
	at     []uint64
	tables []string
}

func (e *enc) u(v uint64) { e.b = binary.AppendUvarint(e.b, v) }
func (e *enc) i(v int64)  { e.b = binary.AppendVarint(e.b, v) }
func (e *enc) str(s string) {
	e.u(uint64(len(s)))
	e.b = append(e.b, s...)
}

// hashBytes is the size of an encoded hash.
const hashBytes = 12

func (e *enc) hash(h fold.Hash) {
	e.b = binary.BigEndian.AppendUint64(e.b, h.Lo)
	e.b = binary.BigEndian.AppendUint32(e.b, h.Hi)
}

// Kinds of stamp, encoded before the sequence. Older readers treat values that they do not know as 0.
const (
	stampExact  = 1
	stampLifted = 2
	stampTimed  = 3 // plus Stamp.Ts, which orders changes without a position across partitions
)

func (e *enc) stamp(s fold.Stamp) {
	switch {
	case s.Lifted:
		e.u(stampLifted)
		s.Lifted = false // already encoded in the kind
	case s.Pos == "" && s.Ts > 0:
		e.u(stampTimed + uint64(s.Ts))
	default:
		e.flag(s.Exact)
	}

	e.str(string(s.Seq()))
}

// dec reads what enc wrote. It keeps the first error, after which reads return zero values.
type dec struct {
	b    string
	err  error
	rows *[]*Row // the rows decoded so far, for sectionRowTables
}

func (d *dec) fail(what string) {
	if d.err == nil {
		d.err = fmt.Errorf("%w: %s", ErrFormat, what)
	}
	d.b = ""
}

func (d *dec) u() uint64 {
	v, n := binary.Uvarint([]byte(d.b[:min(len(d.b), 10)]))
	if n <= 0 {
		d.fail("number cut off")
		return 0
	}
	d.b = d.b[n:]
	return v
}

func (d *dec) i() int64 {
	v, n := binary.Varint([]byte(d.b[:min(len(d.b), 10)]))
	if n <= 0 {
		d.fail("number cut off")
		return 0
	}
	d.b = d.b[n:]
	return v
}

// n reads a count of items that take at least one byte each.
func (d *dec) n() int {
	v := d.u()
	if v > uint64(len(d.b)) {
		d.fail("count is beyond the end")
		return 0
	}
	return int(v)
}

func (d *dec) str() string {
	n := d.n()
	s := d.b[:n]
	d.b = d.b[n:]
	return s
}

func (d *dec) hash() fold.Hash {
	if len(d.b) < hashBytes {
		d.fail("hash cut off")
		return fold.Hash{}
	}
	b := []byte(d.b[:hashBytes])
	d.b = d.b[hashBytes:]
	return fold.Hash{Lo: binary.BigEndian.Uint64(b), Hi: binary.BigEndian.Uint32(b[8:])}
}

func (d *dec) stamp() fold.Stamp {
	is := d.u()
	s, err := fold.Parse(d.str())
	if err != nil && d.err == nil {
		d.fail(err.Error())
	}

	s.Exact, s.Lifted = is == stampExact, is == stampLifted
	if is > stampTimed {
		s.Ts = int64(is - stampTimed)
	}
	return s
}

func (e *enc) truncate(t *Truncate) {
	e.str(t.Topic)
	e.str(t.Table)
	e.stamp(t.Stamp)
	e.i(t.AtMs)
}

func (d *dec) truncate() Truncate {
	return Truncate{Topic: d.str(), Table: d.str(), Stamp: d.stamp(), AtMs: d.i()}
}

func (e *enc) segment(g Segment) {
	e.str(g.Name)
	e.i(g.Count)
	e.i(g.Size)
	e.i(g.NewestMs)
}

func (d *dec) segment() Segment { return Segment{d.str(), d.i(), d.i(), d.i()} }

func (e *enc) tomb(t *Tomb) {
	e.hash(t.Hash)
	e.str(string(t.Seq))
	e.str(string(t.Add))
	e.i(t.AtMs)
}

func (d *dec) tomb() Tomb {
	return Tomb{Hash: d.hash(), Seq: fold.Seq(d.str()), Add: fold.Seq(d.str()), AtMs: d.i()}
}

func (e *enc) flag(b bool) {
	if b {
		e.u(1)
	} else {
		e.u(0)
	}
}

// Kinds of row. Older readers treat any value other than rowDeleted as 0.
const (
	rowDeleted    = 1
	rowUnresolved = 2
)

func (e *enc) row(r *Row) {
	if r == nil {
		e.u(0)
		return
	}
	e.u(1)
	if r.Table != "" {
		e.sources.at, e.sources.tables = append(e.sources.at, e.sources.rows), append(e.sources.tables, r.Table)
	}

	e.sources.rows++
	e.stamp(r.Stamp)
	e.u(uint64(r.Meta.Op))
	e.i(r.Meta.TsUs)
	e.str(r.Meta.EventID)
	e.str(r.Origin)

	if r.Unresolved && !r.Deleted {
		e.u(rowUnresolved)
	} else {
		e.flag(r.Deleted)
	}

	e.flag(r.Guess)
	e.u(uint64(len(r.Names)))

	for i, n := range r.Names {
		e.str(n)
		e.value(r.Values[i])
		if r.Rescue == nil {
			e.str("")
		} else {
			e.str(r.Rescue[i])
		}

		if r.From == nil || r.From[i] == nil {
			e.u(0)
		} else {
			e.u(1)
			e.stamp(*r.From[i])
		}
	}
}

func (d *dec) row() *Row {
	if d.u() == 0 {
		return nil
	}

	r := &Row{Stamp: d.stamp()}
	*d.rows = append(*d.rows, r)
	r.Meta = fold.Meta{Op: byte(d.u()), TsUs: d.i(), EventID: d.str()}
	r.Origin = d.str()
	is := d.u()
	r.Deleted = is == rowDeleted
	r.Unresolved = is == rowUnresolved
	r.Guess = d.u() == 1
	n := d.n()
	r.Names = slices.Grow(r.Names, n)
	r.Values = slices.Grow(r.Values, n)
	r.Rescue = slices.Grow(r.Rescue, n)

	r.From = slices.Grow(r.From, n)
	for ; n > 0 && d.err == nil; n-- {
		r.Names = append(r.Names, d.str())
		r.Values = append(r.Values, d.value(0))
		r.Rescue = append(r.Rescue, d.str())
		var from *fold.Stamp
		if d.u() == 1 {
			s := d.stamp()
			from = &s
		}
		r.From = append(r.From, from)
	}

	return r
}

func (e *enc) value(v connectors.Value) {
	e.u(uint64(v.State))
	if v.State != connectors.Present {
		return
	}
	e.u(uint64(v.Kind))

	switch v.Kind {
	case schema.Array, schema.Map, schema.Struct:
		kids := v.Kids()
		e.u(uint64(len(kids)))
		for _, k := range kids {
			e.value(k)
		}
	case schema.String, schema.Binary, schema.Decimal:
		e.i(v.Int)
		e.str(v.Str)
	default:
		e.i(v.Int)
	}
}

func (d *dec) value(depth int) connectors.Value {
	v := connectors.Value{State: connectors.State(d.u())}
	if v.State != connectors.Present {
		return v
	}
	k := d.u()
	if k > math.MaxUint8 || depth > 200 {
		d.fail("value")
		return v
	}

	v.Kind = schema.Kind(k)
	switch v.Kind {
	case schema.Array, schema.Map, schema.Struct:
		kids := make([]connectors.Value, 0, 4)
		for n := d.n(); n > 0 && d.err == nil; n-- {
			kids = append(kids, d.value(depth+1))
		}
		return connectors.Nested(v.Kind, kids)
	case schema.String, schema.Binary, schema.Decimal:
		v.Int = d.i()
		v.Str = d.str()
	default:
		v.Int = d.i()
	}

	return v
}
