package agg

import (
	"encoding/binary"
	"iter"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/vec"
)

// Collect is the name of the aggregate that keeps all binary values of a group, for results such as the median that
// no less state can give. Collected reads its result.
const Collect = "collect"

// Collected returns the different values in a result of Collect, in the order of their bytes and with their numbers of rows.
func Collected(result string) iter.Seq2[string, int64] {
	return func(yield func(string, int64) bool) {
		for rest := result; rest != ""; {
			n, end := binary.BigEndian.Uint64([]byte(rest[:8])), 12+int(binary.BigEndian.Uint32([]byte(rest[8:12])))
			if !yield(rest[12:end], int64(n)) {
				return
			}
			rest = rest[end:]
		}
	}
}

// collect appends each change to its group, and adds up those of equal values whenever their number has doubled.
type collect struct {
	groups []changes
	bytes  int64
}

type changes struct {
	all    []counted[string]
	merged int // so many are in order and different
}

func (c *collect) Type() schema.Type { return schema.Of(schema.Binary) }
func (c *collect) Bytes() int64      { return 32*int64(cap(c.groups)) + c.bytes }
func (c *collect) Grow(n int)        { c.groups = grow(c.groups, n) }

func (c *collect) Add(groups []int32, v *vec.Vec, sign int64) error {
	for i, g := range groups {
		if v.IsNull(i) {
			continue
		}
		of := &c.groups[g]
		of.all = append(of.all, counted[string]{strings.Clone(v.Strs[i]), sign})
		c.bytes += size(v.Strs[i])
		if len(of.all) >= 2*of.merged {
			c.merge(of)
		}
	}

	return nil
}

func (c *collect) merge(of *changes) {
	if len(of.all) == of.merged {
		return
	}

	slices.SortFunc(of.all, func(a, b counted[string]) int { return strings.Compare(a.value, b.value) })
	kept := of.all[:0]
	for _, x := range of.all {
		last := len(kept) - 1
		if last < 0 || kept[last].value != x.value {
			kept = append(kept, x)
			continue
		}

		c.bytes -= size(x.value)
		kept[last].n += x.n
		if kept[last].n == 0 {
			c.bytes -= size(x.value)
			kept = kept[:last]
		}
	}

	clear(of.all[len(kept):])
	if len(kept) < cap(kept)/4 {
		kept = append([]counted[string](nil), kept...)
	}
	of.all, of.merged = kept, len(kept)
}

func (c *collect) Result(groups []int32) (*vec.Vec, error) {
	out := vec.New(c.Type(), len(groups))
	for i, g := range groups {
		c.merge(&c.groups[g])
		var head [12]byte // the number of rows, and the length of the value
		length := 0
		for _, x := range c.groups[g].all {
			if x.n < 0 {
				return nil, &GroupError{g, ErrNegative}
			}
			length += len(head) + len(x.value)
		}

		var b strings.Builder
		b.Grow(length)
		for _, x := range c.groups[g].all {
			b.Write(binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(head[:0], uint64(x.n)), uint32(len(x.value))))
			b.WriteString(x.value)
		}

		out.Strs[i] = b.String()
		if length == 0 {
			out.SetNull(i)
		}
	}

	return out, nil
}
