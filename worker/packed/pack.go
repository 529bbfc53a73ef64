// Package packed holds changes that wait for their merge as bytes without pointers. A packed change takes a fraction of the memory of a
// connectors.Change with its record and values, costs the garbage collector nothing, and refers to no memory of its record or decoder,
// which can therefore be reused at once.
//
// Most changes of a stream differ only in their values, position, offset and times. The first of each kind is kept as a template, and the
// others are entries that have only these differences. Packs exist only in memory, so their layout may change at any time.
//
// Rows without a schema may each have other fields. The first change with further such shapes gets a *variant* of a template, which has
// only these shapes and shares all else.
package packed

import (
	"iter"
	"slices"
	"sync"

	"sluice.io/sluice/connectors"
)

// Pack is a sequence of changes. It never changes, and is safe for concurrent use. A nil Pack is empty.
type Pack struct {
	*content
	index []entry
	// times has the Kafka times of the changes. It is nil in a Part.
	times []timeStreak
}

// timeStreak says how many consecutive changes have one Kafka time.
type timeStreak struct {
	ms      int64
	changes int
}

// content is the memory that a pack shares with its parts.
type content struct {
	templates []*template
	entries   []byte // see entry.go; followed by slack
	// Positions and records are apart, because a merge reads only the former for most changes, and the latter hardly ever.
	positions, records []byte
	// longArrays has a longArray for each that was unpacked, by its index in entries.
	longArrays sync.Map
}

// entry locates a change in content.templates and content.entries.
type entry struct{ template, at uint32 }

// template is the first change of its kind in a pack, or a variant of that.
type template struct {
	change *connectors.Change
	// after and before are the shapes of the images. Those of a variant differ from the change's.
	after, before *connectors.Shape
	in            *content
	// at locates the first change, whose record is whole. That of a variant has an entry like any other.
	at        uint32
	isVariant bool
	// stripped is the Schemas of the other changes' records if those are stripped, and otherwise nil.
	stripped *connectors.Schemas
}

// takes reports whether c can be an entry of the template. strip says whether its record is to be stripped.
func (t *template) takes(c *connectors.Change, strip bool) bool {
	return t.after == c.After.Shape && t.before == c.Before.Shape && t.resembles(c, strip)
}

// resembles reports whether c can be an entry of the template or of a variant of it.
func (t *template) resembles(c *connectors.Change, strip bool) bool {
	return (t.stripped != nil) == strip && alike(t.change, c)
}

// Len returns the number of changes.
func (p *Pack) Len() int {
	if p == nil {
		return 0
	}
	return len(p.index)
}

// At returns the change with an index.
func (p *Pack) At(i int) Ref {
	e := p.index[i]
	return Ref{p.templates[e.template], e.at}
}

// Refs yields all changes without unpacking them.
func (p *Pack) Refs() iter.Seq[Ref] {
	return func(yield func(Ref) bool) {
		for i := range p.Len() {
			if !yield(p.At(i)) {
				return
			}
		}
	}
}

// Refs yields the changes of several packs without unpacking them.
func Refs(packs []*Pack) iter.Seq[Ref] {
	return func(yield func(Ref) bool) {
		for _, p := range packs {
			for ref := range p.Refs() {
				if !yield(ref) {
					return
				}
			}
		}
	}
}

// All yields all changes with their indexes. Each is valid until the next one, but its strings stay valid.
func (p *Pack) All() iter.Seq2[int, *connectors.Change] {
	return func(yield func(int, *connectors.Change) bool) {
		var slot Slot
		for i := range p.Len() {
			if !yield(i, p.At(i).Unpack(&slot)) {
				return
			}
		}
	}
}

// Templates yields the templates of the changes, once each. See Ref.Template.
func (p *Pack) Templates() iter.Seq[*connectors.Change] {
	return func(yield func(*connectors.Change) bool) {
		seen := map[*connectors.Change]bool{}
		for t := range p.usedTemplates {
			if !seen[t.change] && !yield(t.change) {
				return
			}
			seen[t.change] = true
		}
	}
}

// Samples is like Templates, but yields a change with its whole record for each shape. It is valid until the next one.
func (p *Pack) Samples() iter.Seq[*connectors.Change] {
	return func(yield func(*connectors.Change) bool) {
		var slot Slot
		for t := range p.usedTemplates {
			if !yield(Ref{t, t.at}.Unpack(&slot)) {
				return
			}
		}
	}
}

// usedTemplates yields the templates and variants of the changes, once each.
func (p *Pack) usedTemplates(yield func(*template) bool) {
	if p == nil {
		return
	}

	seen := make([]bool, len(p.templates))
	for _, e := range p.index {
		if !seen[e.template] && !yield(p.templates[e.template]) {
			return
		}
		seen[e.template] = true
	}
}

// Times yields the Kafka times of the changes, each with a number of changes that have it. That is faster than asking every Ref.
func (p *Pack) Times() iter.Seq2[int64, int] {
	return func(yield func(int64, int) bool) {
		for _, run := range p.timeStreaks() {
			if !yield(run.ms, run.changes) {
				return
			}
		}
	}
}

func (p *Pack) timeStreaks() (runs []timeStreak) {
	if p != nil && p.times != nil {
		return p.times
	}
	for ref := range p.Refs() {
		runs = appendTime(runs, ref.TimestampMs())
	}
	return runs
}

func appendTime(runs []timeStreak, ms int64) []timeStreak {
	if last := len(runs) - 1; last >= 0 && runs[last].ms == ms {
		runs[last].changes++
		return runs
	}
	return append(runs, timeStreak{ms, 1})
}

// End is the offset after some changes of a partition.
type End struct {
	Topic     string
	Partition int32
	Next      int64
}

// Ends returns the end of each run of changes from one partition.
func (p *Pack) Ends() (ends []End) {
	first := 0
	if p.Len() > 0 && p.hasOnePartition() {
		first = p.Len() - 1
	}

	for i := first; i < p.Len(); i++ {
		r := p.At(i).Template().Record
		if i+1 < p.Len() {
			if next := p.At(i + 1).Template().Record; next.Partition == r.Partition && next.Topic == r.Topic {
				continue
			}
		}
		ends = append(ends, End{r.Topic, r.Partition, p.At(i).Offset() + 1})
	}

	return ends
}

func (p *content) hasOnePartition() bool {
	first := p.templates[0].change.Record
	return !slices.ContainsFunc(p.templates, func(t *template) bool {
		return t.change.Record.Partition != first.Partition || t.change.Record.Topic != first.Topic
	})
}

// Part returns the changes with some indexes. It does not copy them.
func (p *Pack) Part(indexes []int) *Pack {
	if len(indexes) == 0 {
		return nil
	}
	part := &Pack{content: p.content, index: make([]entry, len(indexes))}
	for k, i := range indexes {
		part.index[k] = p.index[i]
	}
	return part
}

// Filter returns the Part with the changes that keep accepts.
func (p *Pack) Filter(keep func(*connectors.Change) bool) *Pack {
	var indexes []int
	for i, c := range p.All() {
		if keep(c) {
			indexes = append(indexes, i)
		}
	}
	return p.Part(indexes)
}

// Ref is a change in a pack.
type Ref struct {
	template *template
	at       uint32
}

// Template returns a change that differs from this one at most in the values of its rows, Position, Sub, the times, the transaction,
// and the offset, key, value and header values of its record. The header logpos.HeaderGeneration is the same, though.
// A connectors.Description, and a change with key hints or rescued values, is its own template. A template's record is whole.
// Images without a schema may have other fields in the template, so use Shapes for their names.
func (r Ref) Template() *connectors.Change { return r.template.change }

// Shapes returns the shapes of the change's images.
func (r Ref) Shapes() (after, before *connectors.Shape) { return r.template.after, r.template.before }

// Slot is memory for one unpacked change. The zero Slot is ready for use.
type Slot struct {
	template *template
	change   connectors.Change
	record   connectors.Record
	tx       connectors.Tx
	values   []connectors.Value // of key, after image and before image
	headers  []connectors.Header
}

// become makes the slot's change a copy of a template, with its own record and room for values.
func (s *Slot) become(t *template) {
	c := &s.change
	s.template = t
	*c = *t.change
	s.record = *c.Record
	c.Record = &s.record
	if len(s.record.Headers) > 0 {
		s.headers = append(s.headers[:0], s.record.Headers...)
		s.record.Headers = slices.Clip(s.headers)
	}

	key, after, before := len(c.Key.Values), width(&c.After, t.after), width(&c.Before, t.before)
	c.After.Shape, c.Before.Shape = t.after, t.before
	s.values = slices.Grow(s.values[:0], key+after+before)[:key+after+before]
	setValues(&c.Key, s.values[:key])
	setValues(&c.After, s.values[key:key+after])
	setValues(&c.Before, s.values[key+after:])
}

// width returns the number of values that a template's row has in a variant with a shape.
func width(row *connectors.Row, shape *connectors.Shape) int {
	if shape == row.Shape {
		return len(row.Values)
	}
	return len(shape.Names)
}

// setValues replaces the values of a row. If there are none, nil stays nil.
func setValues(row *connectors.Row, values []connectors.Value) {
	if len(row.Values)+len(values) > 0 {
		row.Values = slices.Clip(values)
	}
}

func countValues(c *connectors.Change) int {
	return len(c.Key.Values) + len(c.After.Values) + len(c.Before.Values)
}
