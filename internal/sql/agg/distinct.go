package agg

import (
	"encoding/binary"

	"github.com/zeebo/xxh3"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/vec"
)

// distinct passes each different value of a group to another aggregate once. It identifies values by 128 bits of their
// hash.
type distinct struct {
	of   Acc
	seen map[member]int32
}

type member struct {
	value xxh3.Uint128
	group int32
}

func newDistinct(of Acc) Acc { return &distinct{of: of, seen: map[member]int32{}} }

func (d *distinct) Type() schema.Type { return d.of.Type() }
func (d *distinct) Bytes() int64      { return 56*int64(len(d.seen)) + d.of.Bytes() }
func (d *distinct) Grow(n int)        { d.of.Grow(n) }

func (d *distinct) Result(groups []int32) (*vec.Vec, error) { return d.of.Result(groups) }

func (d *distinct) Add(groups []int32, v *vec.Vec, sign int64) error {
	v = v.Canonical()
	var rows, in []int32 // values that appeared or disappeared
	for i, g := range groups {
		if v.IsNull(i) {
			continue
		}

		m := member{hash(v, i), g}
		was := d.seen[m]
		now := was + int32(sign)
		switch {
		case now < 0:
			return &GroupError{g, ErrNegative}
		case now == 0:
			delete(d.seen, m)
		default:
			d.seen[m] = now
		}

		if was == 0 || now == 0 {
			rows, in = append(rows, int32(i)), append(in, g)
		}
	}

	if len(rows) == 0 {
		return nil
	}
	return d.of.Add(in, v.Take(rows), sign)
}

func hash(v *vec.Vec, i int) xxh3.Uint128 {
	var b [16]byte
	switch {
	case v.Strs != nil:
		return xxh3.HashString128(v.Strs[i])
	case v.Ints != nil:
		binary.LittleEndian.PutUint64(b[:], uint64(v.Ints[i]))
	case v.Floats != nil:
		binary.LittleEndian.PutUint64(b[:], uint64(vec.FloatKey(v.Floats[i])))
	default:
		binary.LittleEndian.PutUint64(b[:], v.Decs[i].LowBits())
		binary.LittleEndian.PutUint64(b[8:], uint64(v.Decs[i].HighBits()))
	}

	return xxh3.Hash128(b[:])
}
