package rows

import (
	"bytes"
	"encoding/binary"
	"math"
	"math/big"
	"slices"

	"github.com/valyala/fastjson"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/parquet"
)

// skipper uses statistics to find files and row groups without any row for which a predicate is true. If in doubt it
// keeps them.
type skipper struct {
	where   Predicate
	columns map[string]*boundColumn
	layout  *layout
	parser  fastjson.Parser
	known   []*bounds // columns of the current file; nil: not read yet
	room    []bounds
}

func newSkipper(where Predicate, columns map[string]*boundColumn, l *layout) *skipper {
	return &skipper{where: where, columns: columns, layout: l, known: make([]*bounds, len(columns)), room: make([]bounds, len(columns))}
}

// keep reports whether the predicate may be true for any row within these bounds.
func (k *skipper) keep(read func(*boundColumn) bounds) bool { return k.keepWithout(read, nil) }

// keepWithout is like keep, but also asks lacks, unless it is nil, whether a column is known to have none of some values.
func (k *skipper) keepWithout(read func(*boundColumn) bounds, lacks func(*boundColumn, []connectors.Value) bool) bool {
	clear(k.known)
	var out [1]truths
	err := k.where.eval(out[:], func(t test, out []truths) error {
		c := k.columns[t.term().Column]
		if k.known[c.index] == nil {
			b := read(c)
			if b.hasLo && b.hasHi && compare(b.lo, b.hi, c.typ) > 0 { // such bounds are meaningless
				b.hasLo, b.hasHi = false, false
			}
			k.room[c.index], k.known[c.index] = b, &k.room[c.index]
		}

		out[0] = t.over(k.known[c.index], c.typ)
		if lacks == nil || out[0]&yes == 0 {
			return nil
		}
		if values := soughtValues(t); values != nil && lacks(c, values) {
			out[0] = out[0]&^yes | no
		}
		return nil
	})
	return err != nil || out[0]&yes != 0
}

// keepFile reports whether a file may have a matching row. parts are its partition values.
func (k *skipper) keepFile(a *delta.Add, parts map[int]connectors.Value) bool {
	if k.where == nil {
		return true
	}

	var stats *fastjson.Value
	parsed := false
	return k.keep(func(c *boundColumn) bounds {
		if k.layout.isPart[c.path[0]] {
			return boundsOf(parts[c.path[0]])
		}
		if !parsed {
			parsed = true
			if v, err := k.parser.Parse(a.Stats); err == nil {
				stats = v
			}
		}

		return k.statistics(c, stats)
	})
}

// statistics returns the bounds of a column in the log.
func (k *skipper) statistics(c *boundColumn, stats *fastjson.Value) bounds {
	b := anything
	if stats == nil {
		return b
	}

	keys := make([]string, 1, len(c.path)+1)
	for _, f := range c.fields {
		keys = append(keys, columnar.PhysicalName(f, k.layout.mapping))
	}
	get := func(root string) *fastjson.Value {
		keys[0] = root
		return stats.Get(keys...)
	}

	count := func(v *fastjson.Value) int64 {
		if v != nil {
			if n, err := v.Int64(); err == nil {
				return n
			}
		}
		return -1
	}

	b.rows, b.nulls = count(stats.Get("numRecords")), count(get("nullCount"))
	b.read(c.fields[len(c.fields)-1], get("minValues"), get("maxValues"))
	if c.typ.Kind == schema.Decimal && c.typ.Precision > exactFloatDigits {
		b.lo, b.hi = nudge(b.lo, -1), nudge(b.hi, 1)
	}

	switch c.typ.Kind {
	case schema.Array, schema.Map, schema.Struct, schema.Variant:
		if b.nulls != 0 { // some writers count nulls among the elements
			b.nulls = -1
		}
	}

	return b
}

// exactFloatDigits is the number of decimal digits that a float64 preserves. delta-rs converts the bounds of decimals
// to float64: those with more digits may be off by a few units in the last place, in both directions.
const exactFloatDigits = 15

// nudge widens a decimal bound by more than the error of a float64. sign is the direction.
func nudge(v connectors.Value, sign int64) connectors.Value {
	if v.State != connectors.Present {
		return v
	}
	n := connectors.Unscaled(v.Str)
	slack := new(big.Int).Abs(n)
	slack.Rsh(slack, 50).Add(slack, big.NewInt(1))
	return connectors.Dec(string(connectors.AppendUnscaled(nil, n.Add(n, slack.Mul(slack, big.NewInt(sign))))), int(v.Int))
}

// keyTypeChanges is the metadata key with the former types of a field.
const keyTypeChanges = "delta.typeChanges"

// read sets the bounds from the statistics in the log, widened by their possible errors.
func (b *bounds) read(f *schema.Field, lo, hi *fastjson.Value) {
	b.lo, b.hasLo = statValue(lo, f.Type)
	b.hi, b.hasHi = statValue(hi, f.Type)
	switch f.Type.Kind {
	case schema.Timestamp, schema.TimestampNTZ:
		// Both bounds are truncated to milliseconds, so the upper one covers the whole millisecond.
		if b.hasHi && b.hi.Int > math.MaxInt64-999 {
			b.hasHi = false
		} else if b.hasHi {
			b.hi.Int += 999
		}
	case schema.Float, schema.Double:
		b.nan = true // some writers ignore NaN
		// If it was written while the column was float, 3.4 stands for 3.4000000953674316.
		if bytes.Contains(f.Metadata[keyTypeChanges], []byte(`"float"`)) {
			if x := float64(float32(b.lo.Float64())); b.hasLo && x < b.lo.Float64() {
				b.lo = connectors.Float(x)
			}
			if x := float64(float32(b.hi.Float64())); b.hasHi && x > b.hi.Float64() {
				b.hi = connectors.Float(x)
			}
		}
	}
}

// statValue parses a bound in the log.
func statValue(v *fastjson.Value, t schema.Type) (connectors.Value, bool) {
	if v == nil {
		return connectors.Value{}, false
	}

	var text string
	switch v.Type() {
	case fastjson.TypeString:
		text = string(v.GetStringBytes())
		if t.Kind == schema.String {
			return connectors.Text(text), true
		}
		if t.Kind == schema.Float || t.Kind == schema.Double {
			return connectors.Value{}, false // "NaN" and the like
		}
	case fastjson.TypeNumber, fastjson.TypeTrue, fastjson.TypeFalse:
		text = v.String()
		if t.Kind == schema.String || t.Kind == schema.Binary {
			return connectors.Value{}, false
		}
	default:
		return connectors.Value{}, false
	}

	if t.Kind == schema.Binary {
		return connectors.Value{}, false
	}
	return parseLiteral(text, t)
}

// keepGroups returns the row groups of a file that may have a matching row, or nil for all.
func (k *skipper) keepGroups(f *columnar.File) []int {
	m := f.Meta()
	if k.where == nil || len(m.RowGroups) == 0 {
		return nil
	}

	out := []int{}
	for g := range m.RowGroups {
		if k.keep(func(c *boundColumn) bounds { return k.footer(c, m, g) }) {
			out = append(out, g)
		}
	}

	return out
}

// leaf returns the leaf of a file that stores a top-level column, or nil.
func (k *skipper) leaf(c *boundColumn, m *parquet.Meta) *parquet.Node {
	if len(c.path) != 1 || k.layout.isPart[c.path[0]] {
		return nil
	}

	name := columnar.PhysicalName(c.fields[0], k.layout.mapping)
	id, hasID := columnar.ColumnID(c.fields[0])
	for _, n := range m.Root.Children {
		matches := n.Name == name
		if k.layout.mapping == columnar.MapID {
			matches = hasID && n.HasFieldID && n.FieldID == id
		}
		if matches && n.IsLeaf() && n.MaxRep == 0 {
			return n
		}
	}

	return nil
}

// footer returns the bounds of a column in a row group.
func (k *skipper) footer(c *boundColumn, m *parquet.Meta, g int) bounds {
	n := k.leaf(c, m)
	if n == nil {
		return anything
	}
	parse := footerValue
	if writtenBySluice(m) {
		parse = ownFooterValue
	}

	cc := &m.RowGroups[g].Columns[n.Column]
	b := bounds{nulls: cc.NullCount, rows: m.RowGroups[g].NumRows, nan: c.typ.Kind == schema.Float || c.typ.Kind == schema.Double}
	b.lo, b.hasLo = parse(cc.Min, n, c.typ)
	b.hi, b.hasHi = parse(cc.Max, n, c.typ)
	return b
}

// ownFooterValue is footerValue for a file that Sluice wrote, whose bounds of decimals and floats are reliable too.
func ownFooterValue(b []byte, n *parquet.Node, t schema.Type) (connectors.Value, bool) {
	floating := t.Kind == schema.Float || t.Kind == schema.Double
	switch {
	case t.Kind == schema.Decimal && n.Logical == parquet.LogicalDecimal && len(b) > 0:
		unscaled := slices.Clone(b)
		if n.Type != parquet.FixedLenByteArray { // Integers are little-endian.
			slices.Reverse(unscaled)
		}
		return connectors.Dec(string(unscaled), int(n.Scale)), true
	case floating && n.Type == parquet.Float && len(b) == 4:
		return connectors.Float(float64(math.Float32frombits(binary.LittleEndian.Uint32(b)))), true
	case floating && n.Type == parquet.Double && len(b) == 8:
		return connectors.Float(math.Float64frombits(binary.LittleEndian.Uint64(b))), true
	}

	return footerValue(b, n, t)
}

// footerValue parses a bound in a footer. It supports only types whose bounds are reliable.
func footerValue(b []byte, n *parquet.Node, t schema.Type) (connectors.Value, bool) {
	var x int64
	switch {
	case b == nil:
		return connectors.Value{}, false
	case n.Type == parquet.Int32 && len(b) == 4:
		x = int64(int32(binary.LittleEndian.Uint32(b)))
	case n.Type == parquet.Int64 && len(b) == 8:
		x = int64(binary.LittleEndian.Uint64(b))
	case n.Type == parquet.ByteArray && n.Logical == parquet.LogicalString && t.Kind == schema.String:
		return connectors.Text(string(b)), true
	default:
		return connectors.Value{}, false
	}

	if n.Logical == parquet.LogicalInt && !n.Signed {
		return connectors.Value{}, false
	}

	switch t.Kind {
	case schema.Byte, schema.Short, schema.Integer, schema.Long:
		if n.Logical == parquet.NoLogical || n.Logical == parquet.LogicalInt {
			return connectors.Int(t.Kind, x), true
		}
	case schema.Date:
		if n.Type == parquet.Int32 {
			return connectors.Int(t.Kind, x), true
		}
	case schema.Timestamp, schema.TimestampNTZ:
		if n.Type == parquet.Int64 && n.Logical == parquet.LogicalTimestamp && n.Unit == parquet.Micros {
			return connectors.Int(t.Kind, x), true
		}
	}

	return connectors.Value{}, false
}
