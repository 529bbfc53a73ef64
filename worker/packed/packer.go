package packed

import (
	"bytes"
	"slices"
	"strings"
	"unsafe"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lakeformat/logpos"
)

const (
	// packBytes is the size at which a pack is full. A string that outlives its merge keeps only one pack in memory.
	packBytes = 512 << 10
	// mergeBytes is about what a merge needs for a change that stays packed.
	mergeBytes = 128
	// recentTemplates is the number of templates that are tried before the map.
	recentTemplates = 4
	// maxSamples is the number of updates with a before image whose records a Packer does not strip.
	maxSamples = 16
	// manyParts is the number of nested values from which a change is packed even if it is the first of its kind, and counts with its
	// unpacked size. An element of an int[] takes 4 bytes in an entry, but 40 in a template and during its merge.
	manyParts = 1024

	slotBytes       = int64(unsafe.Sizeof(Slot{}))
	variantBytes    = int64(unsafe.Sizeof(template{}) + unsafe.Sizeof(connectors.Shape{}))
	nameBytes       = int64(unsafe.Sizeof(""))
	timeStreakBytes = int(unsafe.Sizeof(timeStreak{}))
	valueBytes      = int64(unsafe.Sizeof(connectors.Value{}))
)

// Packer copies changes into packs. The zero Packer is ready for use.
type Packer struct {
	// Strip leaves out of records what bronze has in its columns. See Stripped.
	Strip bool
	// Unpacked means that a merge keeps all of these changes unpacked, and so needs more memory for them.
	Unpacked bool

	packs   []*Pack
	bytes   int64
	samples int
	last    lengths // of the last complete pack
	// The templates of the last pack that other changes may use: their indexes, and the newest index for each kind.
	shared []uint32
	byKind map[kind]uint32
	// originals has the templates from which variants are made, by their kinds without the shapes of the images.
	originals map[kind]*template
	// The records of the last pack's templates. They are loaded when the pack is complete, since its memory moves while it grows.
	records []storedRecord
}

// kind is what most often distinguishes templates.
type kind struct {
	source             *connectors.Source
	key, after, before *connectors.Shape
	partition          int32
	op                 connectors.Op
	beforeQuality      connectors.BeforeQuality
}

func kindOf(c *connectors.Change) kind {
	return kind{c.Source, c.Key.Shape, c.After.Shape, c.Before.Shape, c.Record.Partition, c.Op, c.BeforeQuality}
}

func (k kind) withoutImages() kind {
	k.after, k.before = nil, nil
	return k
}

// Of returns packs with copies of some changes and their whole records.
func Of(changes []connectors.Change) []*Pack {
	var w Packer
	w.Add(changes)
	return w.Take()
}

// Bytes returns about how much memory the changes take while they wait and while they are merged.
func (w *Packer) Bytes() int64 { return w.bytes }

// Take returns the packs, none of which is empty, and empties the Packer.
func (w *Packer) Take() []*Pack {
	w.complete()
	packs := w.packs
	w.packs = nil
	w.bytes = 0
	w.samples = 0
	return packs
}

// Join moves the changes of another Packer to the end of w.
func (w *Packer) Join(other *Packer) {
	w.complete()
	w.bytes += other.bytes
	w.packs = append(w.packs, other.Take()...)
}

// Add appends copies of some changes. Those of one record should be added together, so that it is copied only once.
// Sources, shapes, Record.Schemas and Record.ValuePrefix stay shared.
func (w *Packer) Add(changes []connectors.Change) {
	for len(changes) > 0 {
		n := 1
		for n < len(changes) && changes[n].Record == changes[0].Record {
			n++
		}
		w.addRecord(changes[:n])
		changes = changes[n:]
	}
}

// addRecord appends the changes of one record.
func (w *Packer) addRecord(changes []connectors.Change) {
	p := w.current()
	before := p.size()
	strip := w.Strip && len(changes) == 1 && isEnvelope(&changes[0]) && !w.takeSample(&changes[0])

	var record storedRecord
	for i := range changes {
		c := &changes[i]
		t, found := w.findTemplate(p, c, strip)
		if strip && found {
			record = p.appendRecord(c, p.templates[t].stripped)
		} else if i == 0 {
			record = p.appendRecord(c, nil)
		}

		if !found {
			t, found = w.addVariant(p, c, strip)
		}

		parts := countParts(c.Key.Values) + countParts(c.After.Values) + countParts(c.Before.Values)
		if !found && parts >= manyParts && isOrdinary(c) {
			t = w.addTemplate(p, withoutParts(c), false, record)
			found = true
		}

		at := uint32(len(p.entries))
		if found {
			p.appendEntry(c, p.templates[t], record)
		} else {
			t = w.addTemplate(p, c, strip, record)
		}

		p.index = append(p.index, entry{t, at})
		p.times = appendTime(p.times, c.Record.TimestampMs)
		w.bytes += mergeBytes
		if w.Unpacked || isFolded(c) {
			w.bytes += slotBytes + valueBytes*int64(countValues(c)+parts)
		} else if parts >= manyParts {
			w.bytes += valueBytes * int64(parts)
		}
	}

	w.bytes += int64(p.size() - before)
}

// countParts returns the number of values that are nested in some values.
func countParts(values []connectors.Value) (n int) {
	for i := range values {
		if values[i].Kind >= schema.Array {
			n += len(values[i].Kids()) + countParts(values[i].Kids())
		}
	}
	return n
}

// withoutParts returns a copy of a change whose arrays, maps and structs are NULL.
func withoutParts(c *connectors.Change) *connectors.Change {
	bare := *c
	for _, row := range [...]*connectors.Row{&bare.Key, &bare.After, &bare.Before} {
		row.Values = slices.Clone(row.Values)
		for i := range row.Values {
			if row.Values[i].Kind >= schema.Array {
				row.Values[i] = connectors.NullValue()
			}
		}
	}

	return &bare
}

// takeSample reports whether a change is one of the first updates with a before image. Decoders skip those images, so silver needs the
// whole records to compare some of them with its rows.
func (w *Packer) takeSample(c *connectors.Change) bool {
	if w.samples == maxSamples || c.Op != connectors.Update || c.BeforeQuality < connectors.BeforePartial {
		return false
	}
	w.samples++
	return true
}

// isFolded reports whether a merge is likely to combine a change with other rows, for which it keeps all its values unpacked.
func isFolded(c *connectors.Change) bool {
	if c.Op == connectors.Update {
		for i := range c.After.Values {
			if c.After.Values[i].State == connectors.Unavailable {
				return true
			}
		}
	}
	return c.Kind == connectors.RowChange && (c.Key.IsZero() || c.Omitted == connectors.OmittedUnchanged)
}

func (p *Pack) size() int {
	return len(p.entries) + len(p.positions) + len(p.records) + timeStreakBytes*len(p.times)
}

// current returns the pack that takes the next record.
func (w *Packer) current() *Pack {
	if isOpen := len(w.records) > 0; isOpen && w.packs[len(w.packs)-1].size() < packBytes {
		return w.packs[len(w.packs)-1]
	}
	w.complete()

	// Most commits have few changes, so the first pack grows. Later ones resemble the last, also after Take.
	p := &Pack{content: &content{}}
	p.index = roomFor[entry](w.last.index)
	p.times = roomFor[timeStreak](w.last.times)
	p.entries = roomFor[byte](w.last.entries)
	p.positions = roomFor[byte](w.last.positions)
	p.records = roomFor[byte](w.last.records) // not nil, which would turn an empty key into a null
	w.packs = append(w.packs, p)
	return p
}

func roomFor[T any](n int) []T { return make([]T, 0, n+n/16) }

// lengths are those of the slices of a pack.
type lengths struct{ index, times, entries, positions, records int }

// lengthsAfter returns what to expect of the pack that follows p. Large records say nothing about that.
func lengthsAfter(p *Pack) lengths {
	if p.size() >= packBytes+packBytes/16 {
		return lengths{}
	}
	return lengths{len(p.index), len(p.times), len(p.entries), len(p.positions), len(p.records)}
}

// complete ends the last pack.
func (w *Packer) complete() {
	if len(w.records) == 0 {
		return
	}

	p := w.packs[len(w.packs)-1]
	w.last = lengthsAfter(p)
	records := w.records
	for _, t := range p.templates {
		if !t.isVariant {
			records[0].load(t.change.Record, p.content)
			records = records[1:]
		}
	}

	w.records = w.records[:0]
	w.shared = w.shared[:0]
	clear(w.byKind)
	clear(w.originals)
}

// findTemplate returns the index of a template that is like c.
func (w *Packer) findTemplate(p *Pack, c *connectors.Change, strip bool) (uint32, bool) {
	if !isOrdinary(c) {
		return 0, false
	}
	for _, i := range w.shared[max(0, len(w.shared)-recentTemplates):] {
		if t := p.templates[i]; t.change.Op == c.Op && t.takes(c, strip) {
			return i, true
		}
	}

	i, ok := w.byKind[kindOf(c)]
	return i, ok && p.templates[i].takes(c, strip)
}

// addVariant adds a variant for c, whose entry must follow, and returns its index. It reports false if no template resembles c.
func (w *Packer) addVariant(p *Pack, c *connectors.Change, strip bool) (uint32, bool) {
	original := w.originals[kindOf(c).withoutImages()]
	if original == nil || !isOrdinary(c) || !original.resembles(c, strip) {
		return 0, false
	}

	variant := *original
	variant.isVariant = true
	variant.after, variant.before = c.After.Shape, c.Before.Shape
	variant.at = uint32(len(p.entries))

	i := uint32(len(p.templates))
	p.templates = append(p.templates, &variant)
	w.byKind[kindOf(c)] = i
	w.shared = append(w.shared, i)
	w.bytes += variantBytes + nameBytes*int64(countValues(c))
	return i, true
}

// addTemplate appends a change as a template, and returns its index.
func (w *Packer) addTemplate(p *Pack, c *connectors.Change, strip bool, record storedRecord) uint32 {
	t := &template{change: c.Own(), after: c.After.Shape, before: c.Before.Shape, in: p.content, at: uint32(len(p.entries))}
	if strip {
		t.stripped = strippedLike(c)
		w.bytes += int64(len(t.stripped.Key))
	}

	t.change.Raw.Source = strings.Clone(c.Raw.Source) // it shows that Debezium has written the event
	r := t.change.Record
	r.ValuePrefix = c.Record.ValuePrefix
	r.Schemas = c.Record.Schemas
	r.Headers = connectors.CloneHeaders(c.Record.Headers)
	p.appendFixed(c)
	i := uint32(len(p.templates))
	p.templates = append(p.templates, t)
	w.records = append(w.records, record)
	w.bytes += slotBytes + int64(len(c.Raw.Source)) + sizeOf(c.Key.Values) + sizeOf(c.After.Values) + sizeOf(c.Before.Values)
	for _, h := range r.Headers {
		w.bytes += int64(len(h.Key) + len(h.Value))
	}

	if isOrdinary(c) {
		if w.byKind == nil {
			w.byKind = map[kind]uint32{}
			w.originals = map[kind]*template{}
		}
		w.originals[kindOf(c).withoutImages()] = t
		w.byKind[kindOf(c)] = i
		w.shared = append(w.shared, i)
	}

	return i
}

func sizeOf(values []connectors.Value) (n int64) {
	for i := range values {
		n += valueBytes + int64(len(values[i].Str))
		if values[i].Kind >= schema.Array {
			n += sizeOf(values[i].Kids())
		}
	}
	return n
}

// isOrdinary reports whether a change can be an entry, or the template of others.
func isOrdinary(c *connectors.Change) bool {
	return c.ControlKind != connectors.Description && !c.HasHint() &&
		c.Key.Rescued() == nil && c.After.Rescued() == nil && c.Before.Rescued() == nil
}

// alike reports whether c differs from the template t only in what an entry or a variant holds.
func alike(t, c *connectors.Change) bool {
	a, b := t.Record, c.Record
	sameKind := t.Kind == c.Kind && t.Op == c.Op && t.ControlKind == c.ControlKind && t.Snapshot == c.Snapshot && t.Source == c.Source
	sameRows := sameKind && alikeRow(&t.Key, &c.Key) && alikeImage(&t.After, &c.After) && alikeImage(&t.Before, &c.Before)
	if !sameRows {
		return false
	}

	sameQuality := t.PosQuality == c.PosQuality && t.BeforeQuality == c.BeforeQuality && t.Omitted == c.Omitted && t.Filtered == c.Filtered
	sameLabels := t.SourceTsDigits == c.SourceTsDigits && t.Lineage == c.Lineage && t.Route == c.Route && t.OpText == c.OpText
	if !sameQuality || !sameLabels {
		return false
	}
	sameOrigin := a.Partition == b.Partition && a.Topic == b.Topic && a.Schemas == b.Schemas && a.ValuePrefix == b.ValuePrefix
	return sameOrigin && slices.EqualFunc(a.Headers, b.Headers, alikeHeader)
}

func alikeRow(a, b *connectors.Row) bool { return a.Shape == b.Shape && len(a.Values) == len(b.Values) }

// alikeImage reports whether two images have the same shape, or have no schema and differ only in their fields.
func alikeImage(t, c *connectors.Row) bool {
	if t.Shape == c.Shape || t.IsZero() || c.IsZero() {
		return alikeRow(t, c)
	}
	return t.Shape.Types == nil && c.Shape.Types == nil && t.Shape.Record == c.Shape.Record && len(c.Values) == len(c.Shape.Names)
}

func alikeHeader(a, b connectors.Header) bool {
	return a.Key == b.Key && (a.Value == nil) == (b.Value == nil) && (a.Key != logpos.HeaderGeneration || bytes.Equal(a.Value, b.Value))
}
