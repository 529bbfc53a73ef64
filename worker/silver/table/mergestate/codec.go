package mergestate

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"

	"sluice.io/sluice/worker/silver/merge/fold"
)

// ErrFormat is returned for an object that is not a state, is corrupt, or has a newer format version.
var ErrFormat = errors.New("not a readable merge state")

// ErrNewer is the ErrFormat of an intact object that a newer release wrote.
var ErrNewer = fmt.Errorf("%w", ErrFormat)

const (
	magicState   = "SLUSTATE"
	magicSegment = "SLUTOMBS"
	magicPending = "SLUPENDS"
	// Version is the format version of states and segments. A reader rejects higher versions.
	Version = 1
)

// The sections of a state object, in the order in which they are written. The numbers are stored: never change or reuse one.
// Items within a section have no length prefix, so a new field needs a new section, which older readers skip.
const (
	sectionLineages          = 1  // epochs of sources, and of partitions in the first source's log
	sectionTopics            = 2  // State.Topics
	sectionTruncates         = 3  // State.Truncates, except complete snapshots
	sectionDeletes           = 4  // State.Deletes
	sectionShared            = 5  // recent pending events of the kinds Base and Shared
	sectionLeft              = 6  // recent pending events of the kind Left
	sectionSegments          = 7  // State.Segments
	sectionTombs             = 8  // State.Tombs
	sectionWatermarks        = 9  // State.Watermarks
	sectionUnmatched         = 10 // recent pending events of the kind Unmatched
	sectionTruncateTimes     = 11 // Truncate.Us, by index in sectionTruncates
	sectionReached           = 12 // highest position and time of each partition
	sectionEpochs            = 13 // highest position and epoch start times of each source
	sectionRepeats           = 14 // fold.Again of each partition
	sectionTopicTables       = 15 // Topic.Table, Mixed and Apart, by index in sectionTopics
	sectionRowTables         = 16 // Row.Table, by index among the rows of all preceding sections
	sectionOtherSources      = 17 // places of partitions in the logs of sources other than the first
	sectionSnapshots         = 18 // the complete snapshots in State.Truncates
	sectionSnapshotPositions = 19 // positions of the snapshots seen in each partition
	sectionWaits             = 20 // State.Waits
	sectionUnresolved        = 21 // State.Unresolved
	sectionPendingSegments   = 22 // the segments of pending events
	sectionSettled           = 23 // keys whose pending events in those segments are gone
	sectionSweeps            = 24 // State.Sweeps
	sectionFindings          = 25 // State.Findings
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Kinds of topic, encoded after its first source table. Older readers treat any value other than topicMixed as 0.
const (
	topicMixed = 1
	topicApart = 2
)

// Encode returns the bytes of a state object: magic, version, the non-empty sections, each with its number and length, and a
// CRC-32C of all of these.
func (s *State) Encode() []byte {
	e := begin(magicState, 1024)
	section := e.section
	var pending []keyEvents
	for _, h := range s.Pending.recent.keys() {
		pending = append(pending, keyEvents{h, s.Pending.Of(h)})
	}

	// Snapshots have their own section, which older readers skip. In sectionTruncates they would mistake them for truncates.
	var truncates, snapshots []Truncate
	for _, t := range s.Truncates {
		if t.Snapshot {
			snapshots = append(snapshots, t)
		} else {
			truncates = append(truncates, t)
		}
	}

	section(sectionLineages, func(e *enc) { encodeLineages(e, s.Lineages) })
	section(sectionTopics, func(e *enc) {
		for _, t := range s.Topics {
			e.str(t.Name)
			e.u(uint64(t.Generation))
			e.i(int64(t.MaxPartition))
		}
	})

	section(sectionTruncates, func(e *enc) {
		for _, t := range truncates {
			e.truncate(&t)
		}
	})

	section(sectionDeletes, func(e *enc) {
		for _, x := range s.Deletes {
			e.str(x.Topic)
			e.i(int64(x.Partition))
			e.i(x.Offset)
			e.hash(x.Hash)
		}
	})

	section(sectionShared, func(e *enc) { encodeShared(e, pending) })
	section(sectionLeft, func(e *enc) { encodeLeft(e, pending) })
	section(sectionSegments, func(e *enc) {
		for _, g := range s.Segments {
			e.segment(g)
		}
	})

	section(sectionTombs, func(e *enc) {
		for i := range s.Tombs {
			e.tomb(&s.Tombs[i])
		}
	})

	section(sectionWatermarks, func(e *enc) {
		for _, k := range sortedParts(s.Watermarks) {
			e.str(k.Topic)
			e.i(int64(k.Partition))
			e.i(s.Watermarks[k])
		}
	})

	section(sectionUnmatched, func(e *enc) { encodeUnmatched(e, pending) })
	section(sectionTruncateTimes, func(e *enc) {
		for i, t := range truncates {
			if t.Us != 0 {
				e.u(uint64(i))
				e.i(t.Us)
			}
		}
	})

	section(sectionReached, func(e *enc) { encodeReached(e, s.Lineages) })
	section(sectionEpochs, func(e *enc) { encodeEpochs(e, s.Lineages) })
	section(sectionRepeats, func(e *enc) { encodeAgain(e, s.Lineages) })
	section(sectionTopicTables, func(e *enc) {
		for i, t := range s.Topics {
			if t.Table != "" {
				e.u(uint64(i))
				e.str(t.Table)
				switch {
				case t.Apart:
					e.u(topicApart)
				default:
					e.flag(t.Mixed)
				}
			}
		}
	})

	section(sectionRowTables, encodeRowTables)
	section(sectionOtherSources, func(e *enc) { encodeOthers(e, s.Lineages) })
	section(sectionSnapshots, func(e *enc) {
		for _, t := range snapshots {
			e.truncate(&t)
			e.i(t.Us)
			e.flag(t.Loose)
		}
	})

	section(sectionSnapshotPositions, func(e *enc) { encodeSnapshots(e, s.Lineages) })
	section(sectionWaits, func(e *enc) { encodeWaits(e, s.Waits) })
	section(sectionUnresolved, func(e *enc) {
		for _, h := range s.Unresolved {
			e.hash(h)
		}
	})

	section(sectionPendingSegments, func(e *enc) {
		for _, g := range s.Pending.segments {
			e.segment(g.Segment)
		}
	})

	section(sectionSettled, func(e *enc) {
		for _, k := range pending {
			if len(k.events) == 0 {
				e.hash(k.key)
			}
		}
	})

	section(sectionSweeps, func(e *enc) { encodeSweeps(e, s.Sweeps) })
	section(sectionFindings, s.Findings.encode)
	return e.end()
}

// Decode reads what Encode wrote. The segments of pending events are only listed; Store.Load reads them.
func Decode(data []byte) (*State, error) {
	d, err := open(data, magicState)
	if err != nil {
		return nil, err
	}

	s, pending := New(), map[fold.Hash][]Event{}
	d.sections(func(in *dec, id uint64) { s.item(in, id, pending) })
	if len(pending) > 0 {
		s.Pending.recent = records{}
	}
	for h, events := range pending {
		s.Pending.recent[h] = encodeRecord(h, events)
	}
	return s, d.err
}

// item decodes the next item of section id into s, or into pending.
func (s *State) item(in *dec, id uint64, pending map[fold.Hash][]Event) {
	switch id {
	case sectionLineages:
		decodeLineages(in, s.Lineages)
	case sectionTopics:
		s.Topics = append(s.Topics, Topic{Name: in.str(), Generation: uint32(in.u()), MaxPartition: int32(in.i())})
	case sectionTruncates:
		s.Truncates = append(s.Truncates, in.truncate())
	case sectionDeletes:
		s.Deletes = append(s.Deletes, Delete{in.str(), int32(in.i()), in.i(), in.hash()})
	case sectionSegments:
		s.Segments = append(s.Segments, in.segment())
	case sectionTombs:
		s.Tombs = append(s.Tombs, in.tomb())
	case sectionWatermarks:
		if s.Watermarks == nil {
			s.Watermarks = map[fold.PartKey]int64{}
		}
		k := fold.PartKey{Topic: in.str(), Partition: int32(in.i())}
		s.Watermarks[k] = in.i()
	case sectionTruncateTimes:
		i, us := in.u(), in.i()
		if i < uint64(len(s.Truncates)) {
			s.Truncates[i].Us = us
		}
	case sectionReached:
		p := s.Lineages.Place(fold.PartKey{Topic: in.str(), Partition: int32(in.i())})
		p.MaxPos, p.MaxTs = in.str(), in.i()
	case sectionEpochs:
		decodeEpochs(in, s.Lineages)
	case sectionRepeats:
		p := s.Lineages.Place(fold.PartKey{Topic: in.str(), Partition: int32(in.i())})
		p.Again = fold.Again{Since: in.i(), Seen: in.i(), OnceMore: in.i()}
	case sectionTopicTables:
		i, table, is := in.u(), in.str(), in.u()
		if i < uint64(len(s.Topics)) {
			s.Topics[i].Table = table
			s.Topics[i].Mixed = is == topicMixed
			s.Topics[i].Apart = is == topicApart
		}
	case sectionOtherSources:
		decodeOthers(in, s.Lineages)
	case sectionSnapshots:
		t := in.truncate()
		t.Us, t.Snapshot, t.Loose = in.i(), true, in.u() == 1
		s.Truncates = append(s.Truncates, t)
	case sectionSnapshotPositions:
		s.Lineages.Place(fold.PartKey{Topic: in.str(), Partition: int32(in.i()), Source: in.str()}).Snapshots = in.str()
	case sectionWaits:
		s.Waits = append(s.Waits, decodeWait(in))
	case sectionSweeps:
		s.Sweeps = append(s.Sweeps, Sweep{decodeWait(in), in.i(), in.i()})
	case sectionFindings:
		s.Findings = append(s.Findings, decodeFinding(in))
	case sectionUnresolved:
		s.Unresolved = append(s.Unresolved, in.hash())
	case sectionPendingSegments:
		s.Pending.segments = append(s.Pending.segments, pendingSegment{Segment: in.segment()})
	case sectionSettled:
		pending[in.hash()] = nil
	default:
		if h, events := in.pending(id); len(events) > 0 {
			pending[h] = append(pending[h], events...)
		}
	}
}

// section appends the section that f writes, unless it is empty.
func (e *enc) section(id uint64, f func(*enc)) {
	in := enc{sources: e.sources}
	f(&in)
	if len(in.b) > 0 {
		e.u(id)
		e.str(string(in.b))
	}
}

// sections calls item until it has read all items of all remaining sections.
func (d *dec) sections(item func(in *dec, id uint64)) {
	var rows []*Row
	for d.err == nil && d.b != "" {
		id, body := d.u(), d.str()
		in := &dec{b: body, err: d.err, rows: &rows}
		for in.err == nil && in.b != "" {
			item(in, id)
		}
		d.err = in.err
	}
}

// begin starts an object of about size bytes with its magic and version.
func begin(magic string, size int) *enc {
	e := &enc{b: append(make([]byte, 0, size), magic...), sources: &rowSources{}}
	e.u(Version)
	return e
}

// end returns the object with its checksum.
func (e *enc) end() []byte {
	return binary.BigEndian.AppendUint32(e.b, crc32.Checksum(e.b, castagnoli))
}

// open verifies an object's magic, checksum and version, and returns a decoder for its body.
func open(data []byte, magic string) (*dec, error) {
	if len(data) < len(magic)+5 || string(data[:len(magic)]) != magic {
		return nil, fmt.Errorf("%w: it does not begin with %s", ErrFormat, magic)
	}
	body := data[:len(data)-4]
	if crc32.Checksum(body, castagnoli) != binary.BigEndian.Uint32(data[len(data)-4:]) {
		return nil, fmt.Errorf("%w: checksum is wrong", ErrFormat)
	}

	d := &dec{b: string(body[len(magic):])}
	if v := d.u(); d.err == nil && v > Version {
		return nil, fmt.Errorf("%w: it is of format %d, this release knows %d", ErrNewer, v, Version)
	}
	return d, d.err
}

func sortedParts[V any](m map[fold.PartKey]V) []fold.PartKey {
	parts := make([]fold.PartKey, 0, len(m))
	for k := range m {
		parts = append(parts, k)
	}

	slices.SortFunc(parts, func(a, b fold.PartKey) int {
		if c := strings.Compare(a.Topic, b.Topic); c != 0 {
			return c
		}
		return cmp.Or(int(a.Partition)-int(b.Partition), strings.Compare(a.Source, b.Source))
	})
	return parts
}

// EncodeTombs returns the bytes of a segment.
func EncodeTombs(tombs []Tomb) []byte {
	const frameBytes, fixedBytes = 32, 24 // A tombstone has a hash, a time, and the lengths of its sequences.
	size := frameBytes
	for i := range tombs {
		size += fixedBytes + len(tombs[i].Seq) + len(tombs[i].Add)
	}

	e := begin(magicSegment, size)
	for i := range tombs {
		e.tomb(&tombs[i])
	}
	return e.end()
}

// DecodeTombs reads what EncodeTombs wrote.
func DecodeTombs(data []byte) ([]Tomb, error) {
	d, err := open(data, magicSegment)
	if err != nil {
		return nil, err
	}

	var out []Tomb
	for d.err == nil && d.b != "" {
		before := len(d.b)
		t := d.tomb()
		if size := before - len(d.b); out == nil && size > 0 { // The tombstones of a table are about equally long.
			out = make([]Tomb, 0, before/size+before/size/16)
		}
		out = append(out, t)
	}

	return out, d.err
}
