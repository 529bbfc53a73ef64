package export

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"math"
	"math/big"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/iceberg/avroread"
)

// A manifest list has the lowest and highest partition value of each manifest, which this file computes. A query for March 5 then need not
// open a manifest that spans March 1 to 3.

// partitionSummary describes the values that a partition field has in a manifest. Readers skip manifests by it, and take one without
// bounds to have only nulls and NaN.
type partitionSummary struct {
	hasNull, hasNaN bool
	lower, upper    *partitionValue
}

// partitionValue is a value in Iceberg's single-value serialization. Numbers are ordered by one of the other fields.
type partitionValue struct {
	serialized []byte
	integer    *big.Int
	float      float64
}

func (v *partitionValue) compare(other *partitionValue) int {
	if v.integer != nil {
		return v.integer.Cmp(other.integer)
	}
	return cmp.Or(cmp.Compare(v.float, other.float), v.compareBytes(other))
}

// compareBytes orders texts, binary values and booleans. Of two zeros, it puts the negative one first, as Java does.
func (v *partitionValue) compareBytes(other *partitionValue) int {
	if math.Signbit(v.float) != math.Signbit(other.float) {
		return cmp.Compare(math.Copysign(1, v.float), math.Copysign(1, other.float))
	}
	return bytes.Compare(v.serialized, other.serialized)
}

// add reads one file's partition value from a manifest, and widens the summary to include it. An optional value in Avro begins with a
// number that says whether it is null or present.
func (s *partitionSummary) add(r *avroread.Reader, t schema.Type) {
	if r.Long() == null {
		s.hasNull = true
		return
	}

	v := readPartitionValue(r, t)
	if math.IsNaN(v.float) {
		s.hasNaN = true
		return
	}
	if s.lower == nil || v.compare(s.lower) < 0 {
		s.lower = v
	}
	if s.upper == nil || v.compare(s.upper) > 0 {
		s.upper = v
	}
}

func readPartitionValue(r *avroread.Reader, t schema.Type) *partitionValue {
	var v partitionValue
	switch t.Kind {
	case schema.Boolean:
		v.serialized = r.Take(1)
	case schema.String, schema.Binary:
		v.serialized = r.Take(r.Long())
	case schema.Float:
		v.serialized = r.Take(4)
		v.float = float64(math.Float32frombits(binary.LittleEndian.Uint32(v.serialized)))
	case schema.Double:
		v.serialized = r.Take(8)
		v.float = math.Float64frombits(binary.LittleEndian.Uint64(v.serialized))
	case schema.Decimal:
		v.integer = connectors.Unscaled(string(r.Take(int64(decimalSize(t)))))
		v.serialized = connectors.AppendUnscaled(nil, v.integer)
	default:
		n := r.Long()
		// Integers, dates and timestamps are serialized in the same way as the bounds of columns.
		text, _ := bound(connectors.Value{State: connectors.Present, Int: n}, t)
		v.serialized, v.integer = []byte(text), big.NewInt(n)
	}

	return &v
}

// appendTo encodes the summary as a record of a manifest list.
func (s *partitionSummary) appendTo(a *avro) {
	a.boolean(s.hasNull)
	a.long(present)
	a.boolean(s.hasNaN)

	for _, v := range []*partitionValue{s.lower, s.upper} {
		if v == nil {
			a.long(null)
		} else {
			a.long(present)
			a.text(string(v.serialized))
		}
	}
}

func (a *avro) boolean(b bool) {
	if b {
		*a = append(*a, 1)
	} else {
		*a = append(*a, 0)
	}
}
