package snapshotstore

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"iter"
	"slices"
	"strings"

	"sluice.io/sluice/internal/lake/objstore"
)

// ErrDamaged means that an object of the snapshot differs from what was written.
var ErrDamaged = errors.New("the object is damaged")

// info describes a segment in a manifest. The segment ends with the index of its blocks and the filter.
type info struct {
	Name  string `json:"name"`
	Size  int64  `json:"size"`
	Index int64  `json:"index"` // start of the index
	Keys  int64  `json:"keys"`
	Sum   uint32 `json:"sum"` // of index and filter
}

// segment is an object with entries in the order of their keys.
type segment struct {
	info
	b      objstore.Bucket
	dir    string
	blocks []block
	filter filter
}

// block is a part of a segment: the places of events start at start, and the entries are between entries and end.
type block struct {
	first               string // key
	start, entries, end int64
	sum                 uint32 // of the entries
}

// blockSize is approximately the size of the entries in a block, which is what a look-up reads.
const blockSize = 16 << 10

// mergeRead is how much of a segment a merge reads with one request.
const mergeRead = 512 << 10

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// writeSegment writes entries, whose keys must ascend, as a segment. most is an upper bound for their number.
func writeSegment(ctx context.Context, b objstore.Bucket, dir, name string, most int64, entries iter.Seq2[*Entry, error]) (*segment,
	error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	object, err := b.Create(ctx, dir+name)
	if err != nil {
		return nil, err
	}

	s := &segment{Name: name, b: b, dir: dir, filter: newFilter(most)}
	w := bufio.NewWriterSize(object, 256<<10)
	err = s.write(w, entries)
	if err == nil {
		err = w.Flush()
	}
	if err != nil {
		cancel() // leaves no object
	}

	if closed := object.Close(); err == nil {
		err = closed
	}
	if err != nil {
		return nil, fmt.Errorf("write %s%s: %w", dir, name, err)
	}
	return s, nil
}

func (s *segment) write(w *bufio.Writer, entries iter.Seq2[*Entry, error]) error {
	var places, text []byte
	now := block{}
	finish := func() error {
		if len(text) == 0 {
			return nil
		}

		now.entries = now.start + int64(len(places))
		now.end = now.entries + int64(len(text))
		now.sum = crc32.Checksum(text, castagnoli)
		s.blocks = append(s.blocks, now)
		_, err := w.Write(places)
		if err == nil {
			_, err = w.Write(text)
		}

		places, text, now = places[:0], text[:0], block{start: now.end}
		return err
	}

	for e, err := range entries {
		if err != nil {
			return err
		}
		if len(text) == 0 {
			now.first = strings.Clone(e.Key)
		}

		s.filter.add(e.Key)
		s.Keys++
		text = e.append(text, now.start+int64(len(places)))
		places = append(places, e.Places.steps...)
		if len(text) >= blockSize {
			if err := finish(); err != nil {
				return err
			}
		}
	}

	if err := finish(); err != nil {
		return err
	}

	s.Index = now.start
	tail := binary.AppendUvarint(nil, uint64(len(s.blocks)))
	for _, b := range s.blocks {
		tail = appendText(tail, b.first)
		for _, n := range []int64{b.entries - b.start, b.end - b.entries, int64(b.sum)} {
			tail = binary.AppendVarint(tail, n)
		}
	}

	tail = append(tail, s.filter...)
	s.Size, s.Sum = s.Index+int64(len(tail)), crc32.Checksum(tail, castagnoli)
	_, err := w.Write(tail)
	return err
}

// openSegment reads the index and the filter of a segment.
func openSegment(ctx context.Context, b objstore.Bucket, dir string, i info) (*segment, error) {
	s := &segment{info: i, b: b, dir: dir}
	tail, err := b.ReadRange(ctx, dir+i.Name, i.Index, i.Size-i.Index)
	if err != nil {
		return nil, fmt.Errorf("read %s%s: %w", dir, i.Name, err)
	}
	if crc32.Checksum(tail, castagnoli) != i.Sum {
		return nil, s.damaged()
	}

	n, size := binary.Uvarint(tail)
	d := decoder{b: tail[max(size, 0):], fault: size <= 0}
	at := int64(0)
	for i := uint64(0); i < n && !d.fault; i++ {
		x := block{first: string(d.text()), start: at}
		x.entries = x.start + d.number()
		x.end = x.entries + d.number()
		x.sum = uint32(d.number())
		s.blocks, at = append(s.blocks, x), x.end
	}

	if d.fault || at != i.Index || len(d.b) == 0 {
		return nil, s.damaged()
	}
	s.filter = filter(d.b)
	return s, nil
}

func (s *segment) damaged() error { return fmt.Errorf("%s%s: %w", s.dir, s.Name, ErrDamaged) }

// get returns the entry of a key and the location of its places, or nil. The entry has the places if those of its block are few.
func (s *segment) get(ctx context.Context, key string) (e *Entry, places, size int64, err error) {
	if !s.filter.has(key) {
		return nil, 0, 0, nil
	}

	i, found := slices.BinarySearchFunc(s.blocks, key, func(b block, key string) int { return strings.Compare(b.first, key) })
	if !found {
		i--
	}
	if i < 0 {
		return nil, 0, 0, nil
	}

	b := s.blocks[i]
	from := b.start
	if b.entries-b.start > blockSize {
		from = b.entries
	}
	read, err := s.b.ReadRange(ctx, s.dir+s.Name, from, b.end-from)
	if err != nil {
		return nil, 0, 0, fmt.Errorf("read %s%s: %w", s.dir, s.Name, err)
	}

	text := read[b.entries-from:]
	if crc32.Checksum(text, castagnoli) != b.sum {
		return nil, 0, 0, s.damaged()
	}

	for d := (decoder{b: text}); len(d.b) > 0; {
		k, body := d.text(), decoder{b: d.text()}
		if d.fault {
			return nil, 0, 0, s.damaged()
		}
		if string(k) != key {
			continue
		}

		e, places, size, err = body.rest(key)
		if err == nil && places >= from && places+size <= b.entries {
			e.Places.steps = read[places-from:][:size:size]
		}
		return e, places, size, err
	}

	return nil, 0, 0, nil
}

// places returns the offsets of a key's events in this segment.
func (s *segment) places(ctx context.Context, key string) (Places, error) {
	e, at, size, err := s.get(ctx, key)
	if e == nil || err != nil || size == 0 {
		return Places{}, err
	}
	if e.Places.steps != nil {
		return e.Places, nil
	}

	steps, err := s.b.ReadRange(ctx, s.dir+s.Name, at, size)
	if err != nil {
		return Places{}, fmt.Errorf("read %s%s: %w", s.dir, s.Name, err)
	}
	e.Places.steps = steps
	return e.Places, nil
}

// all returns all entries, with their places.
func (s *segment) all(ctx context.Context) iter.Seq2[*Entry, error] {
	return func(yield func(*Entry, error) bool) {
		var ahead []byte // from the start of the next block on
		for _, b := range s.blocks {
			var err error
			length := b.end - b.start
			if int64(len(ahead)) < length {
				ahead, err = s.b.ReadRange(ctx, s.dir+s.Name, b.start, min(max(length, mergeRead), s.Index-b.start))
			}
			if errors.Is(err, objstore.ErrNotFound) {
				err = fmt.Errorf("%w: %w", ErrDamaged, err) // merging the segment would fail, too
			}
			if err != nil {
				yield(nil, fmt.Errorf("read %s%s: %w", s.dir, s.Name, err))
				return
			}

			text := ahead[:length]
			ahead = ahead[length:]
			d := decoder{b: text[b.entries-b.start:]}
			if crc32.Checksum(d.b, castagnoli) != b.sum {
				yield(nil, s.damaged())
				return
			}

			for len(d.b) > 0 {
				e, at, size, err := d.entry()
				if err != nil || at < b.start || at+size > b.entries {
					yield(nil, s.damaged())
					return
				}
				e.Places.steps = text[at-b.start : at-b.start+size : at-b.start+size]
				if !yield(e, nil) {
					return
				}
			}
		}
	}
}

// merge returns the entries of several segments, the oldest first, in the order of their keys: one for each key.
func merge(ctx context.Context, segments []*segment) iter.Seq2[*Entry, error] {
	return func(yield func(*Entry, error) bool) {
		type head struct {
			e    *Entry
			next func() (*Entry, error, bool)
		}

		heads := make([]head, len(segments))
		for i, s := range segments {
			next, stop := iter.Pull2(s.all(ctx))
			defer stop()
			heads[i].next = next
		}

		advance := func(h *head) error {
			e, err, _ := h.next()
			h.e = e
			return err
		}

		for i := range heads {
			if err := advance(&heads[i]); err != nil {
				yield(nil, err)
				return
			}
		}

		for {
			var least *Entry
			for i := range heads {
				if e := heads[i].e; e != nil && (least == nil || e.Key < least.Key) {
					least = e
				}
			}

			if least == nil {
				return
			}

			key := least.Key
			var out *Entry
			for i := range heads {
				if heads[i].e == nil || heads[i].e.Key != key {
					continue
				}
				e := heads[i].e

				if out != nil {
					if err := e.over(out); err != nil {
						yield(nil, err)
						return
					}
				}

				out = e
				if err := advance(&heads[i]); err != nil {
					yield(nil, err)
					return
				}
			}

			if !yield(out, nil) {
				return
			}
		}
	}
}
