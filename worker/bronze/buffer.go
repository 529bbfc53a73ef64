package bronze

import (
	"context"
	"fmt"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/packed"
	"sluice.io/sluice/worker/tableio"
)

// This file adds a partition's records to its buffer. The Appender's flusher later takes the buffers of all partitions as a chunk. The
// *overdraft* is the permission, which one partition has at a time, to exceed the memory limit.

// buffer has the records that one partition contributes to a chunk. It remembers the state from which it has begun, because it must be
// dropped if the partition has to start again from the table's offset meanwhile (a reseek).
type buffer struct {
	partition *Partition
	reseeks   uint64 // these four are the partition's when the buffer was begun
	epoch     uint64
	progress  Progress
	tableID   string

	firstOffset int64 // of the first row, or -1
	endOffset   int64 // where the partition continues after this buffer
	rowCount    int
	filtered    int64 // events that a filter keeps out of silver

	encoded      *encodedRows   // the first rows, if there were enough to encode them before the cut; otherwise nil
	rows         *rows          // the other rows
	packer       *packed.Packer // the decoded changes; nil unless a table task on this node wants them
	output       OutputBuffer   // takes the place of the three above if the Appender has an Output
	excluded     []string       // the names in Options.Excluded of which the partition has removed values
	letters      []connectors.DeadLetter
	hasKeySchema bool // the key of some record has a schema
	inSnapshot   bool // the last row belongs to a snapshot, and does not end it
	hasOverdraft bool // the buffer holds Options.Overdraft

	encodedBytes int64 // the size of the encoded rows
	decodedBytes int64 // their size before encoding
	letterBytes  int64
	bytes        int64 // the result of size, which counts towards Options.MaxBytes and Options.Memory
	encoderBytes int64 // the memory of the encoder, which counts only towards Options.Memory
}

// size returns the memory that the buffer's rows, changes and dead letters take. If it keeps no changes, the table task will decode the
// file, and needs memory for all rows however well they compress. They then count with their size before encoding.
func (buf *buffer) size() int64 {
	size := buf.rows.bytes + buf.letterBytes
	if buf.packer == nil {
		return size + buf.decodedBytes
	}
	return size + buf.encodedBytes + buf.packer.Bytes()
}

// largeRecord is the size from which the limits are checked after every record.
const largeRecord = 16 << 10

// limitCheckInterval is the number of smaller records after which they are checked.
const limitCheckInterval = 64

// addSome adds records until the chunk is full or one of them fails, and returns how many it has consumed. If the caller holds
// Options.Overdraft, addSome takes that over.
func (p *Partition) addSome(records []connectors.Record, hasOverdraft bool) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()

	defer func() { clear(p.scratch[:cap(p.scratch)]) }() // the changes would keep the whole batch in memory
	if hasOverdraft {
		defer p.passOverdraftToBuffer()
	}

	if p.ctx.Err() != nil {
		return 0, context.Cause(p.ctx)
	}
	if err := p.openDecoder(); err != nil {
		return 0, err
	}
	if p.buf == nil {
		p.buf = p.newBuffer()
	}

	bytesBefore := p.buf.bytes
	consumed, err := p.fillBuffer(records)
	p.buf.excluded = p.guard.Excluded()
	p.reportGrowth(p.buf.bytes - bytesBefore)
	return consumed, err
}

// newBuffer returns an empty buffer that continues the partition. The caller holds p.mu.
func (p *Partition) newBuffer() *buffer {
	buf := &buffer{
		partition:   p,
		reseeks:     p.reseeks,
		epoch:       p.epoch,
		progress:    p.progress,
		tableID:     p.tableID,
		firstOffset: -1,
		endOffset:   p.nextOffset,
		rows:        &rows{},
	}

	opts := &p.appender.opts
	// With bronze.enabled=false, an Output takes the rows for silver. Otherwise the ChangeCache may want the decoded changes in a compact form
	// (packed), which spares a table task on this node from reading the file.
	if opts.Output != nil {
		buf.output = opts.Output.NewBuffer(p.id, p.progress.beingReset)
	} else if opts.ChangeCache != nil && opts.ChangeCache.Wanted() {
		buf.packer = &packed.Packer{Strip: true, Unpacked: opts.Unpacked}
	}
	return buf
}

// fillBuffer adds records to p.buf until a limit is reached, and returns how many it has consumed. The caller holds p.mu.
func (p *Partition) fillBuffer(records []connectors.Record) (int, error) {
	a := p.appender
	buf := p.buf
	bytesBefore := buf.bytes
	full := false

	for i := range records {
		rec := &records[i]
		if rec.Offset < p.nextOffset { // a fetch may begin before the offset that was asked for
			continue
		}
		if err := p.addOne(buf, rec); err != nil {
			return i, err
		}
		p.nextOffset = rec.Offset + 1
		buf.endOffset = p.nextOffset

		consumed := i + 1
		if consumed%limitCheckInterval == 0 || len(rec.Value) >= largeRecord {
			grown := buf.bytes - bytesBefore
			full = a.bufferedBytes.Load()+grown >= a.opts.MaxBytes || a.opts.Memory.Used()+grown >= a.opts.Memory.Limit()
		}
		if !full && !a.isUrgent.Load() {
			continue
		}

		// The events of one request to an event store share a timestamp, and Whole keeps them in one commit.
		nextBelongsToIt := a.opts.Whole && consumed < len(records) && records[consumed].TimestampMs == rec.TimestampMs
		if !nextBelongsToIt {
			return consumed, nil
		}
	}

	return len(records), nil
}

// reportGrowth charges the new bytes of p.buf to the Appender, and wakes the flusher if that may change when it cuts. The caller holds
// p.mu.
func (p *Partition) reportGrowth(bytes int64) {
	a := p.appender
	// A direct source sends its records without Kafka. Its chunks may fill for longer while it sends a snapshot.
	if a.isDirect() {
		wasInSnapshot := a.inSnapshot.Swap(p.buf.inSnapshot)
		if wasInSnapshot != p.buf.inSnapshot {
			a.wakeFlusher()
		}
	}

	a.opts.Memory.Add(bytes)
	buffered := a.bufferedBytes.Add(bytes)
	if buffered >= a.opts.MaxBytes {
		a.wakeFlusher()
	}

	if p.buf.rowCount > 0 {
		isFirstRow := a.firstRowAt.CompareAndSwap(0, a.opts.Now().UnixNano())
		if isFirstRow {
			a.wakeFlusher()
		}
	}
}

// passOverdraftToBuffer lets p.buf hold Options.Overdraft until its commit, which is hurried because other partitions may be waiting. If
// nothing was buffered, the overdraft is released. The caller holds p.mu.
func (p *Partition) passOverdraftToBuffer() {
	if p.buf == nil || p.buf.rowCount == 0 {
		p.appender.releaseOverdraft()
		return
	}

	p.buf.hasOverdraft = true
	p.appender.Flush()
}

// addOne decodes a record, and adds its bronze row to buf. It also packs the changes if a table task on this node wants them.
// Otherwise the table task decodes the record again from the bronze file.
func (p *Partition) addOne(buf *buffer, original *connectors.Record) error {
	// A decoder that may keep the record gets a copy of it.
	rec := p.lender.lend(original)
	defer p.lender.reclaim(rec)

	// A poison record is one that can never be decoded. It becomes a dead letter, and bronze stores it nevertheless (D6).
	rec, changes, err := p.guard.Admit(rec)
	poison, isPoison := connectors.IsPoison(err)
	if err != nil && !isPoison {
		return err
	}
	if rec == nil {
		return p.addErased(buf, original)
	}

	// A Refetch reads old records, which must not bring an erased row back.
	erased, alsoOfOtherRows := p.ofErasedRow(changes)
	if alsoOfOtherRows {
		return tableio.Permanent(fmt.Errorf("%s has the changes of an erased row and of others, so it cannot be stored: stop the connector, "+
			"and set the partition's offset to the next record", rec.EventID()))
	}
	if erased {
		return p.addErased(buf, rec)
	}

	if isPoison {
		deadLetter := poison.Letter(rec.Clone(), p.appender.opts.Connector)
		// With errors.tolerance=none, the partition stops here, unless an operator has decided to skip this record.
		if p.appender.opts.FailOnPoison && original != p.skipped {
			return &undecodableError{deadLetter}
		}

		buf.letters = append(buf.letters, deadLetter)
		buf.letterBytes += recordBytes + int64(len(rec.Key)+len(rec.Value)+len(deadLetter.Reason))
		p.appender.stats.poison.Add(1)
		if poison.Stage != connectors.StageTransform { // a record that only a transform refused has its ordinary row
			changes = nil
		}
	}

	for i := range changes {
		if changes[i].Filtered && !isPoison {
			buf.filtered++
		}
	}

	if buf.output != nil {
		return p.addToOutput(buf, rec, changes)
	}

	newRow := rowFor(rec, changes)
	if buf.packer != nil {
		buf.packer.Add(changes)
	}
	return p.addRow(buf, newRow)
}

// rowFor returns the row of a record. Its columns describe the first change. Unless they are enough to restore the record, its whole value
// is stored too.
func rowFor(rec *connectors.Record, changes []connectors.Change) row {
	if len(changes) == 0 {
		return row{record: rec}
	}
	return row{record: rec, change: &changes[0], whole: len(changes) == 1 && (changes[0].Raw.Complete || rec.Value == nil)}
}

// decode returns the changes of a record, which are valid until the next call. A dead letter may have both changes and an error.
func (p *Partition) decode(rec *connectors.Record) ([]connectors.Change, error) {
	if _, accepts := p.decoder.(connectors.PrefixDecoder); !accepts {
		rec.JoinValue()
	}
	changes, err := p.decoder.Decode(p.scratch[:0], rec)
	p.scratch = changes
	if _, isPoison := connectors.IsPoison(err); err != nil && !isPoison {
		return nil, tableio.Retry(fmt.Errorf("decode %s: %w", rec.EventID(), err))
	}
	return changes, err
}

// addErased adds the row of a record whose content must not be stored.
func (p *Partition) addErased(buf *buffer, rec *connectors.Record) error {
	if buf.output != nil {
		return p.addToOutput(buf, rec, nil)
	}

	empty := &connectors.Record{Topic: rec.Topic, Partition: rec.Partition, Offset: rec.Offset, TimestampMs: rec.TimestampMs}
	return p.addRow(buf, row{record: empty, erased: true})
}

// addRow appends a row to buf, and encodes the buffered rows if there are enough of them.
func (p *Partition) addRow(buf *buffer, newRow row) error {
	if buf.firstOffset < 0 {
		buf.firstOffset = newRow.record.Offset
	}

	buf.rowCount++
	buf.inSnapshot = newRow.change != nil && newRow.change.Snapshot == connectors.SnapshotTrue
	buf.hasKeySchema = buf.hasKeySchema || (newRow.record.Schemas != nil && newRow.record.Schemas.Key != "")
	buf.rows.add(p.builder, newRow)
	if buf.rows.n >= encodeRows || buf.rows.bytes >= encodeBytes {
		if err := p.encode(buf); err != nil {
			return tableio.Permanent(fmt.Errorf("encode bronze rows of %s: %w", p.appender.opts.Topic, err))
		}
	}

	buf.bytes = buf.size()
	return nil
}
