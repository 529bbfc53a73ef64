package runs

import (
	"cmp"
	"encoding/binary"
	"hash/crc32"
	"sort"

	"sluice.io/sluice/worker/silver/merge/fold"
)

// Class is the kind of an entry. The values are stored, and order the entries of a hash as package index does.
type Class uint8

// The classes. A bare row or version has a sequence without a position.
const (
	BareRow Class = iota
	Row
	Undone
	Waiting
	Dead
	BareEnded
	Ended
)

// Tombstone reports whether entries of the class have a Tombstone instead of a Row.
func (c Class) Tombstone() bool { return c >= Undone && c <= Dead }

// Key is what entries are sorted by. Prefix and SeqHash are the mark of a sequence (index.Mark).
type Key struct {
	Hash    fold.Hash
	Prefix  uint64
	SeqHash uint32
	Class   Class
}

// Compare orders keys by hash, class and mark.
func (k *Key) Compare(o *Key) int {
	if k.Hash.Lo != o.Hash.Lo {
		return cmp.Compare(k.Hash.Lo, o.Hash.Lo)
	}
	return cmp.Or(cmp.Compare(k.Hash.Hi, o.Hash.Hi), cmp.Compare(k.Class, o.Class), cmp.Compare(k.Prefix, o.Prefix),
		cmp.Compare(k.SeqHash, o.SeqHash))
}

// Entry is a row of a data file or a tombstone of a segment.
type Entry struct {
	Key
	// Source is an index into the run's Sources.
	Source  uint32
	Row     uint32
	Carried bool
	// Tombstone is the content of a tombstone, which this package does not interpret.
	Tombstone string
}

// A block is a count of 2 bytes, that many records, the data of its tombstones, and a checksum. A record is a key and two numbers of
// 3 and 4 bytes. In a leaf, they are the source and the row, or the offset of the tombstone after the records. In the levels above, they
// are the length and the offset of the block that begins with the key. All numbers are big-endian.
type block []byte

const (
	countSize  = 2
	keySize    = 25
	recordSize = 32
	carriedBit = 1 << 31
	// maxSources is the number of sources that a record can tell apart.
	maxSources = 1 << 24
)

func appendKey(b []byte, k *Key) []byte {
	b = binary.BigEndian.AppendUint64(b, k.Hash.Lo)
	b = binary.BigEndian.AppendUint32(b, k.Hash.Hi)
	b = append(b, byte(k.Class))
	b = binary.BigEndian.AppendUint64(b, k.Prefix)
	return binary.BigEndian.AppendUint32(b, k.SeqHash)
}

func decodeKey(b []byte) Key {
	return Key{
		Hash:    fold.Hash{Lo: binary.BigEndian.Uint64(b), Hi: binary.BigEndian.Uint32(b[8:])},
		Class:   Class(b[12]),
		Prefix:  binary.BigEndian.Uint64(b[13:]),
		SeqHash: binary.BigEndian.Uint32(b[21:]),
	}
}

func appendRecord(b []byte, k *Key, short, long uint32) []byte {
	b = appendKey(b, k)
	b = append(b, byte(short>>16), byte(short>>8), byte(short))
	return binary.BigEndian.AppendUint32(b, long)
}

func (b block) count() int { return int(binary.BigEndian.Uint16(b)) }

func (b block) record(i int) []byte { return b[countSize+i*recordSize:][:recordSize] }

func (b block) numbers(i int) (short, long uint32) {
	r := b.record(i)
	return binary.BigEndian.Uint32(r[keySize-1:]) & (maxSources - 1), binary.BigEndian.Uint32(r[keySize+3:])
}

// child returns the place of the block that a record above the leaves points to.
func (b block) child(i int) Extent {
	length, offset := b.numbers(i)
	return Extent{Offset: int64(offset), Length: int64(length)}
}

// entry decodes a record of a leaf.
func (b block) entry(i int, e *Entry) {
	source, number := b.numbers(i)
	*e = Entry{Key: decodeKey(b.record(i)), Source: source}
	if !e.Class.Tombstone() {
		e.Row, e.Carried = number&^carriedBit, number&carriedBit != 0
		return
	}
	tombstone := b[countSize+b.count()*recordSize+int(number):]
	length, n := binary.Uvarint(tombstone)
	e.Tombstone = string(tombstone[n:][:length])
}

// below returns the number of records whose keys are below k.
func (b block) below(k *Key) int {
	return sort.Search(b.count(), func(i int) bool {
		r := b.record(i)
		if lo := binary.BigEndian.Uint64(r); lo != k.Hash.Lo {
			return lo > k.Hash.Lo
		}
		key := decodeKey(r)
		return key.Compare(k) >= 0
	})
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// checksum returns the checksum of a block's content. It depends on the block's place, so that a block of another place does not pass.
func checksum(seed uint32, offset int64, content []byte) uint32 {
	return crc32.Update(seed^uint32(offset), castagnoli, content)
}

// seedOf returns the seed for the checksums of the part with a name.
func seedOf(name string) uint32 { return crc32.Checksum([]byte(name), castagnoli) }

// intact reports whether b is the block that was written at an offset. The zeros of a hole in a file never are.
func (b block) intact(seed uint32, offset int64) bool {
	end := len(b) - crc32.Size
	return end > countSize && b.count() > 0 && binary.BigEndian.Uint32(b[end:]) == checksum(seed, offset, b[:end])
}
