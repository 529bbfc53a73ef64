package snapshotstore

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
)

// Entry is what is known of an aggregate: everything, or what has happened since an older entry.
type Entry struct {
	Key string
	// Version is that of the last event.
	Version int64
	// First and Last are the times of the first and the last event, in microseconds. If First is 0 an older entry has
	// it.
	First, Last int64
	// Did are the last commands, the oldest first.
	Did []Did
	// Row is the row of the aggregate at version RowAt; if that is Unknown, an older entry has it. Model identifies the
	// model that the row was computed by. The caller defines the encoding of Row.
	RowAt int64
	Model string
	Row   []byte
	// Places are the offsets of the events that older entries do not have. The last one is that of Version.
	Places Places
}

// Unknown is the RowAt of an entry without row.
const Unknown = -1

// Did are the events of a command: N of them, from the version First on.
type Did struct {
	ID    [16]byte
	First int64
	N     int64
}

// MostDid limits the commands in an entry.
const MostDid = 8

// Places are offsets that grow, written as the steps between them.
type Places struct {
	N, Last int64
	steps   []byte
}

// PlacesOf returns offsets as Places.
func PlacesOf(offsets []int64) Places {
	var p Places
	for _, at := range offsets {
		p.steps = binary.AppendUvarint(p.steps, uint64(at-p.Last))
		p.N, p.Last = p.N+1, at
	}
	return p
}

var errPlaces = fmt.Errorf("event positions cannot be read: %w", ErrDamaged)

// appendedTo returns the places of older followed by those of p.
func (p Places) appendedTo(older Places) (Places, error) {
	if older.N == 0 || p.N == 0 {
		if p.N == 0 {
			return older, nil
		}
		return p, nil
	}

	first, n := binary.Uvarint(p.steps)
	if n <= 0 || int64(first) <= older.Last {
		return p, errPlaces
	}
	steps := binary.AppendUvarint(slices.Clip(older.steps), first-uint64(older.Last))
	return Places{older.N + p.N, p.Last, append(steps, p.steps[n:]...)}, nil
}

// offsets returns the offsets number from (from 0) to below to.
func (p Places) offsets(dst []int64, from, to int64) ([]int64, error) {
	at, rest := int64(0), p.steps
	for i := range min(to, p.N) {
		step, n := binary.Uvarint(rest)
		if n <= 0 {
			return dst, errPlaces
		}
		at, rest = at+int64(step), rest[n:]
		if i >= from {
			dst = append(dst, at)
		}
	}

	return dst, nil
}

// over completes an entry by an older one of the same aggregate.
func (e *Entry) over(older *Entry) error {
	if e.First == 0 {
		e.First = older.First
	}
	if e.RowAt == Unknown {
		e.RowAt, e.Model, e.Row = older.RowAt, older.Model, older.Row
		e.Did = Follow(older.Did, e.Did...)
	}

	var err error
	e.Places, err = e.Places.appendedTo(older.Places)
	return err
}

// Follow returns commands followed by later ones, limited to the last MostDid. Events in both count once, since a
// command may have been split in two.
func Follow(did []Did, later ...Did) []Did {
	out := slices.Clone(did)
	for _, d := range later {
		if len(out) == 0 {
			out = append(out, d)
			continue
		}

		last, end := &out[len(out)-1], d.First+d.N
		switch {
		case end <= last.First+last.N:
		case last.ID == d.ID:
			last.N = end - last.First
		default:
			out = append(out, d)
		}
	}

	return out[max(0, len(out)-MostDid):]
}

// append appends the entry without its places, which are stored separately. The key is followed by everything else as
// one text, so that a search for another key can skip it.
func (e *Entry) append(b []byte, places int64) []byte {
	var body []byte
	for _, n := range []int64{e.Version, e.First, e.Last, e.RowAt, places, int64(len(e.Places.steps)), e.Places.N, e.Places.Last,
		int64(len(e.Did))} {
		body = binary.AppendVarint(body, n)
	}

	for _, d := range e.Did {
		body = appendDid(body, d)
	}
	body = appendText(appendText(body, e.Model), string(e.Row))
	return appendText(appendText(b, e.Key), string(body))
}

func appendText(b []byte, s string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

func appendDid(b []byte, d Did) []byte {
	b = append(b, d.ID[:]...)
	return binary.AppendVarint(binary.AppendVarint(b, d.First), d.N)
}

// decoder reads what append has written. After an error all results are zero.
type decoder struct {
	b     []byte
	fault bool
}

func (d *decoder) take(n uint64) []byte {
	d.fault = d.fault || n > uint64(len(d.b))
	if d.fault {
		return nil
	}
	out := d.b[:n:n]
	d.b = d.b[n:]
	return out
}

func (d *decoder) text() []byte {
	n, size := binary.Uvarint(d.b)
	d.take(uint64(max(size, 0)))
	d.fault = d.fault || size <= 0
	return d.take(n)
}

func (d *decoder) number() int64 {
	n, size := binary.Varint(d.b)
	d.take(uint64(max(size, 0)))
	d.fault = d.fault || size <= 0
	return n
}

func (d *decoder) did() (x Did) {
	copy(x.ID[:], d.take(uint64(len(x.ID))))
	x.First, x.N = d.number(), d.number()
	return x
}

var errEntry = errors.New("an entry cannot be read")

// entry reads an entry, and the location of its places.
func (d *decoder) entry() (*Entry, int64, int64, error) {
	key, body := d.text(), decoder{b: d.text()}
	if d.fault {
		return nil, 0, 0, errEntry
	}
	return body.rest(string(key))
}

// rest reads what follows the key.
func (d *decoder) rest(key string) (e *Entry, places, size int64, err error) {
	e = &Entry{Key: key}
	var did int64
	for _, n := range []*int64{&e.Version, &e.First, &e.Last, &e.RowAt, &places, &size, &e.Places.N, &e.Places.Last, &did} {
		*n = d.number()
	}
	if did < 0 || did > MostDid {
		return nil, 0, 0, errEntry
	}

	for range did {
		e.Did = append(e.Did, d.did())
	}
	e.Model = string(d.text())
	e.Row = slices.Clone(d.text())
	if d.fault || places < 0 || size < 0 {
		return nil, 0, 0, errEntry
	}
	return e, places, size, nil
}
