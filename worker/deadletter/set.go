package deadletter

import (
	"cmp"
	"encoding/json"
	"iter"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/worker/packed"
)

type partition struct {
	topic string
	id    int32
}

// Set is a set of records. Only Add and AddAll change one, and they need it not to be nil. It has no empty bitmaps.
type Set map[partition]*roaring64.Bitmap

// PlaceOf returns the place of a record.
func PlaceOf(r *connectors.Record) apitypes.RecordPlace {
	return apitypes.RecordPlace{Topic: r.Topic, Partition: r.Partition, Offset: r.Offset}
}

func (s Set) bitmap(p partition) *roaring64.Bitmap {
	b := s[p]
	if b == nil {
		b = roaring64.New()
		s[partition{strings.Clone(p.topic), p.id}] = b // the text may be part of a large buffer
	}
	return b
}

// Add adds a record.
func (s Set) Add(p apitypes.RecordPlace) {
	s.bitmap(partition{p.Topic, p.Partition}).Add(uint64(p.Offset))
}

// AddAll adds the records of another set.
func (s Set) AddAll(o Set) {
	for p, b := range o {
		s.bitmap(p).Or(b)
	}
}

// Has reports whether the set has a record.
func (s Set) Has(p apitypes.RecordPlace) bool {
	b := s[partition{p.Topic, p.Partition}]
	return b != nil && b.Contains(uint64(p.Offset))
}

// Len returns the number of records.
func (s Set) Len() (n int64) {
	for _, b := range s {
		n += int64(b.GetCardinality())
	}
	return n
}

// With returns the records that are in either set.
func (s Set) With(o Set) Set {
	out := Set{}
	out.AddAll(s)
	out.AddAll(o)
	return out
}

// Without returns the records that o does not have.
func (s Set) Without(o Set) Set {
	out := Set{}
	for p, b := range s {
		if other := o[p]; other != nil {
			b = roaring64.AndNot(b, other)
		} else {
			b = b.Clone()
		}
		if !b.IsEmpty() {
			out[p] = b
		}
	}

	return out
}

// Among returns the records that o has, too.
func (s Set) Among(o Set) Set { return s.Without(s.Without(o)) }

// Of returns the records of some topics. The result shares memory with s, and must not be changed.
func (s Set) Of(topics ...string) Set {
	out := Set{}
	for p, b := range s {
		if slices.Contains(topics, p.topic) {
			out[p] = b
		}
	}
	return out
}

func (s Set) partitions() []partition {
	return slices.SortedFunc(maps.Keys(s), func(a, b partition) int { return cmp.Or(cmp.Compare(a.topic, b.topic), cmp.Compare(a.id, b.id)) })
}

// Topics returns the topics of the records, sorted.
func (s Set) Topics() (topics []string) {
	for _, p := range s.partitions() {
		topics = append(topics, p.topic)
	}
	return slices.Compact(topics)
}

// Places yields the records in order.
func (s Set) Places() iter.Seq[apitypes.RecordPlace] {
	return func(yield func(apitypes.RecordPlace) bool) {
		for _, p := range s.partitions() {
			for it := s[p].Iterator(); it.HasNext(); {
				if !yield(apitypes.RecordPlace{Topic: p.topic, Partition: p.id, Offset: int64(it.Next())}) {
					return
				}
			}
		}
	}
}

// Span returns the range [from, to) that has the offsets of all records.
func (s Set) Span() (from, to int64) {
	from = math.MaxInt64
	for _, b := range s {
		from, to = min(from, int64(b.Minimum())), max(to, int64(b.Maximum())+1)
	}
	return from, to
}

// Find yields the changes whose records are in the set. It costs little for records that are newer than all of those.
// Each change is valid until the next one.
func (s Set) Find(p *packed.Pack) iter.Seq[*connectors.Change] {
	return func(yield func(*connectors.Change) bool) {
		var at partition
		var b *roaring64.Bitmap
		last := int64(-1)

		var slot packed.Slot
		for ref := range p.Refs() {
			r := ref.Template().Record
			if r.Partition != at.id || r.Topic != at.topic {
				at, last = partition{r.Topic, r.Partition}, -1
				b = s[at]
				if b != nil {
					last = int64(b.Maximum())
				}
			}

			if last >= 0 && ref.Offset() <= last && b.Contains(uint64(ref.Offset())) && !yield(ref.Unpack(&slot)) {
				return
			}
		}
	}
}

// storedPartition has the offsets of a partition in the portable format of 64-bit Roaring bitmaps.
type storedPartition struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Offsets   []byte `json:"offsets"`
}

// MarshalJSON implements json.Marshaler.
func (s Set) MarshalJSON() ([]byte, error) {
	out := []storedPartition{}
	for _, p := range s.partitions() {
		b := s[p].Clone()
		b.RunOptimize()
		data, err := b.ToBytes()
		if err != nil {
			return nil, err
		}
		out = append(out, storedPartition{p.topic, p.id, data})
	}

	return json.Marshal(out)
}

// UnmarshalJSON implements json.Unmarshaler.
func (s *Set) UnmarshalJSON(text []byte) error {
	var in []storedPartition
	if err := json.Unmarshal(text, &in); err != nil {
		return err
	}
	*s = Set{}

	for _, p := range in {
		b := roaring64.New()
		if err := b.UnmarshalBinary(p.Offsets); err != nil {
			return err
		}
		if !b.IsEmpty() {
			(*s)[partition{p.Topic, p.Partition}] = b
		}
	}

	return nil
}
