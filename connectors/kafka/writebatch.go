package kafka

import (
	"encoding/binary"
	"hash/crc32"
	"math/bits"

	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice.io/sluice/connectors"
)

// writeBatch is a batch of a Writer. All its records have the time of the first.
type writeBatch struct {
	records []byte // in Kafka's format
	count   int
	millis  int64
	packed  []byte // the whole batch, once it has a sequence number
}

func varintSize(n int) int { return (bits.Len64(uint64(n)<<1|1) + 6) / 7 }

func appendField(b, field []byte) []byte {
	if field == nil {
		return binary.AppendVarint(b, -1)
	}
	return append(binary.AppendVarint(b, int64(len(field))), field...)
}

// begin starts a record of which size bytes follow.
func (b *writeBatch) begin(size int) {
	b.records = binary.AppendVarint(b.records, int64(2+varintSize(b.count)+size))
	b.records = binary.AppendVarint(append(b.records, 0, 0), int64(b.count)) // after the attributes and the time's delta
	b.count++
}

// add appends a record and returns its size.
func (b *writeBatch) add(r *connectors.Record) int {
	field := func(n int) int { return varintSize(n) + n }
	size := field(len(r.Key)) + field(len(r.Value)) + varintSize(len(r.Headers))
	for _, h := range r.Headers {
		size += field(len(h.Key)) + field(len(h.Value))
	}

	b.begin(size)
	out := binary.AppendVarint(appendField(appendField(b.records, r.Key), r.Value), int64(len(r.Headers)))
	for _, h := range r.Headers {
		out = appendField(append(binary.AppendVarint(out, int64(len(h.Key))), h.Key...), h.Value)
	}
	b.records = out
	return size
}

// nextRecord returns the first of some records from its key on, and the others.
func nextRecord(records []byte) (body, rest []byte) {
	size, n := binary.Varint(records)
	body, rest = records[n+2:n+int(size)], records[n+int(size):]
	_, n = binary.Varint(body)
	return body[n:], rest
}

// keyOf returns the key of a body from nextRecord, and whether the value is null.
func keyOf(body []byte) (key []byte, tombstone bool) {
	size, n := binary.Varint(body)
	if size >= 0 {
		key = body[n : n+int(size)]
	}
	size, _ = binary.Varint(body[n+len(key):])
	return key, size < 0
}

// split divides a batch near its middle. A tombstone stays with the record of its key before it, so that no reader sees only the first.
// The second half is empty if the batch cannot be divided.
func (b *writeBatch) split() (halves [2]writeBatch) {
	at, former := 0, []byte(nil)
	for i, rest := 0, b.records; len(rest) > 0 && at < (b.count+1)/2; i++ {
		var body []byte
		body, rest = nextRecord(rest)
		key, tombstone := keyOf(body)
		if !tombstone || string(key) != string(former) {
			at = i
		}
		former = key
	}

	for i, rest := 0, b.records; len(rest) > 0; i++ {
		half := &halves[0]
		if at > 0 && i >= at {
			half = &halves[1]
		}
		var body []byte
		body, rest = nextRecord(rest)
		half.begin(len(body))
		half.records, half.millis = append(half.records, body...), b.millis
	}

	return halves
}

// pack returns the first batch in a partition's queue as the broker takes it.
func (w *Writer) pack(p *writePartition) []byte {
	b := &p.queue[0]
	if b.packed == nil {
		header := kmsg.RecordBatch{
			PartitionLeaderEpoch: -1,
			Magic:                2,
			Attributes:           int16(w.c.settings.writerCompression),
			LastOffsetDelta:      int32(b.count - 1),
			FirstTimestamp:       b.millis,
			MaxTimestamp:         b.millis,
			ProducerID:           w.producer,
			ProducerEpoch:        w.epoch,
			FirstSequence:        p.sequence,
			NumRecords:           int32(b.count),
		}

		b.packed = w.compress(header.AppendTo(make([]byte, 0, 256+len(b.records)/32)), b.records)
		binary.BigEndian.PutUint32(b.packed[8:], uint32(len(b.packed)-12))
		binary.BigEndian.PutUint32(b.packed[17:], crc32.Checksum(b.packed[21:], castagnoli))
	}

	return b.packed
}
