package kafka

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"unsafe"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/recordbuf"
	"sluice.io/sluice/internal/sys/memshare"
)

const (
	// targetBytes is the size up to which stored batches are combined in a Batch. It fits into the processor's cache.
	targetBytes = 256 << 10
	// maxWhole is the size up to which a stored batch is decompressed at once. A larger one is returned in parts.
	maxWhole = 4 << 20
	// unreserved is the size up to which a Batch needs no reservation, so that a slow stream never waits for the backlog of another.
	unreserved = 16 << 10
	// streamRecords limits the records in a part of a large batch.
	streamRecords = 2048
	recordSize    = int(unsafe.Sizeof(connectors.Record{}))
)

// unlimited lets an unpacker decode without a reservation. It is for Sluice's own logs: a task may need them while it holds a Batch, so
// reading them must not wait for the memory of other Batches.
var unlimited = NewBudget(0)

// unpacker turns the segments of a partition into Batches. It reserves memory before it decompresses anything (D9). If that turns out to
// be too little, it releases all of it and starts again with more, because waiting with a reservation could deadlock.
type unpacker struct {
	topic     string
	partition int32
	budget    *Budget
	next      int64 // the next offset to return

	ratio  float64        // decompressed bytes for each compressed one, as last seen
	grant  memshare.Grant // for the last Batch and the stream
	stream *recordStream  // nil unless a large batch is partly read
}

// recordStream is the unread part of a large batch.
type recordStream struct {
	*bufio.Reader
	done func()
	left int32 // records
	room int   // the bytes that are reserved for a Batch
}

// unpack returns the next records of a segment that precede the offset limit. The error is that of ctx, or a *PartitionError.
func (u *unpacker) unpack(ctx context.Context, s *segment, limit int64) (Batch, error) {
	d := decoder{topic: u.topic, partition: u.partition, from: u.next, limit: limit, out: Batch{Next: u.next, HighWater: s.highWater}}
	if len(s.batches) > 0 {
		if err := u.fill(ctx, &d, s); err != nil {
			u.release()
			return Batch{}, u.explain(ctx, err, &s.batches[0])
		}
		d.out.Records = d.out.Memory.Records
	}

	if len(s.batches) == 0 {
		d.out.Next = s.next
	}
	d.out.Next = min(d.out.Next, limit)
	u.next = d.out.Next
	return d.out, nil
}

// closeStream stops reading a large batch. If more of it is needed, it is decompressed again from its start.
func (u *unpacker) closeStream() {
	if u.stream != nil {
		u.stream.done()
		u.stream = nil
	}
}

// release returns all reserved memory.
func (u *unpacker) release() {
	u.closeStream()
	u.grant.Release()
}

// reserve replaces the reservation with one of n bytes.
func (u *unpacker) reserve(ctx context.Context, n int) (err error) {
	u.release()
	if n <= unreserved {
		return nil
	}

	pool := u.budget.ordinary
	if int64(n) > pool.Size()/4 {
		pool = u.budget.large
	}
	u.grant, err = pool.Reserve(ctx, int64(n))
	return err
}

// fill decodes the first batches of a segment, or a part of the first one, and removes those that it finishes.
func (u *unpacker) fill(ctx context.Context, d *decoder, s *segment) error {
	if u.stream != nil {
		return u.fillFromStream(ctx, d, s)
	}
	first := &s.batches[0]
	largest := maxWhole
	if first.legacy() { // the offsets of its records are known only at its end
		largest = u.budget.maxRecord
	}

	batches, records, room := u.plan(s)
	for records*recordSize <= maxWhole {
		room = recordbuf.Capacity(min(room, largest))
		if err := u.reserve(ctx, room+records*recordSize); err != nil {
			return err
		}
		d.out.Memory = recordbuf.Get(room)
		if err := u.fillWhole(d, s, batches); !errors.Is(err, errNoRoom) {
			return err
		}

		d.out.Release()
		if room >= largest {
			break
		}
		room *= 4
	}

	if first.legacy() {
		return u.tooLarge(u.next, first.next, 2*largest)
	}
	if err := u.openStream(ctx, first, targetBytes); err != nil {
		return err
	}
	return u.fillFromStream(ctx, d, s)
}

// plan returns how many stored batches the next Batch should have, with their records and their estimated size.
func (u *unpacker) plan(s *segment) (batches, records, bytes int) {
	for i := range s.batches {
		b := &s.batches[i]
		size := len(b.body)
		if b.codec != compressionNone {
			size = int(float64(size) * max(u.ratio*1.05, 2))
		}
		if i > 0 && (bytes+size > targetBytes || records+int(b.count) > streamRecords) {
			break
		}

		batches++
		records += int(b.count)
		bytes += size
	}

	return batches, records, bytes
}

// fillWhole decodes up to n whole batches. Only the first can cause an error: another one that fails is the first of the next call.
func (u *unpacker) fillWhole(d *decoder, s *segment, n int) error {
	for i := 0; i < n && d.out.Next < d.limit; i++ {
		b := &s.batches[0]
		size, err := b.codec.decompress(d.out.Memory.Free(), b.body)
		if err == nil {
			err = d.batch(b, d.out.Memory.Take(size))
		}
		if err != nil && i == 0 {
			return err
		}
		if err != nil {
			break
		}

		u.ratio = float64(size) / float64(max(len(b.body), 1))
		d.finish(s)
	}

	return nil
}

// openStream starts to read a batch in parts of at least room bytes.
func (u *unpacker) openStream(ctx context.Context, b *storedBatch, room int) error {
	window := b.codec.window(b.body)
	if b.codec == compressionSnappy && window > u.budget.maxRecord { // a block cannot be decompressed in parts
		return u.tooLarge(u.next, b.next, window)
	}
	room = recordbuf.Capacity(room)
	if err := u.reserve(ctx, window+room+streamRecords*recordSize); err != nil {
		return err
	}

	r, done, err := b.codec.open(b.body)
	if err != nil {
		return err
	}
	u.stream = &recordStream{Reader: bufio.NewReader(r), done: done, left: b.count, room: room}
	return nil
}

// fillFromStream decodes the next part of the segment's first batch.
func (u *unpacker) fillFromStream(ctx context.Context, d *decoder, s *segment) error {
	b, stream := &s.batches[0], u.stream
	buffer := recordbuf.Get(stream.room)
	d.out.Memory = buffer

	for ; stream.left > 0; stream.left-- {
		size, delta, err := stream.peek()
		if err != nil {
			return err
		}

		offset := b.first + delta
		fits := size <= min(len(buffer.Free()), u.budget.maxRecord) && len(buffer.Records) < streamRecords
		switch {
		case offset < d.from:
			_, err = stream.Discard(size)
		case offset >= d.limit, !fits && len(buffer.Records) > 0:
			d.out.Next = offset
			return nil
		case fits:
			err = stream.decode(d, b, buffer.Take(size))
		case size > u.budget.maxRecord:
			return u.tooLarge(offset, offset+1, size)
		default:
			buffer.Release()
			if err := u.openStream(ctx, b, size); err != nil {
				return err
			}
			return u.fillFromStream(ctx, d, s)
		}

		if err != nil {
			return err
		}
	}

	u.closeStream()
	d.finish(s)
	return nil
}

// peek returns the size of the next record, including its length, and its offset within the batch.
func (s *recordStream) peek() (size int, delta int64, err error) {
	head, err := s.Peek(1 + 3*binary.MaxVarintLen64)
	if err != nil && !errors.Is(err, io.EOF) {
		return 0, 0, err
	}

	r := cursor{b: head}
	length := r.varint()
	prefix := len(head) - len(r.b)
	at := r.deltas()
	if r.bad || length < 0 || length != int64(int32(length)) {
		return 0, 0, errTruncatedRecords
	}
	return prefix + int(length), at.offset, nil
}

// decode reads the next record into dst, which has its size.
func (s *recordStream) decode(d *decoder, b *storedBatch, dst []byte) error {
	if _, err := io.ReadFull(s, dst); err != nil {
		return err
	}
	return d.records(b, dst, 1)
}

// tooLarge returns the error for the offsets from offset up to next, which take size bytes.
func (u *unpacker) tooLarge(offset, next int64, size int) error {
	return &PartitionError{
		Topic:     u.topic,
		Partition: u.partition,
		Offset:    offset,
		Start:     -1,
		End:       next,
		Err:       &memshare.RecordError{Size: int64(size), Max: int64(u.budget.maxRecord)},
	}
}

// explain adds the position to an error of decoding b.
func (u *unpacker) explain(ctx context.Context, err error, b *storedBatch) error {
	if _, explained := errors.AsType[*PartitionError](err); explained || errors.Is(err, ctx.Err()) {
		return err
	}

	return &PartitionError{
		Topic:     u.topic,
		Partition: u.partition,
		Offset:    u.next,
		Start:     -1,
		End:       b.next,
		Err:       fmt.Errorf("%w: %w", ErrCorrupt, err),
	}
}

// unpackUpTo returns the first records of a segment in one Batch of about maxBytes, which the caller may keep.
func (u *unpacker) unpackUpTo(ctx context.Context, s *segment, maxBytes int64) (Batch, error) {
	defer u.release()

	all := Batch{Next: u.next, HighWater: s.highWater}
	for all.Next < s.next && (all.Bytes < maxBytes || u.stream != nil) {
		b, err := u.unpack(ctx, s, NoLimit)
		if err != nil {
			return all, err
		}
		all.Records = append(all.Records, b.Records...)
		all.Next = b.Next
		all.Bytes += b.Bytes
	}

	return all, nil
}
