package bronze

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/tableio"
)

// With bronze.enabled=false, an Appender gives its records to an Output, which adds their rows to silver. The table at Options.Path then
// never gets a row. It is the topic's offsets table, which has what the log of a bronze table has: the id of the topic, its gaps,
// generations and resets, and its offsets.
//
// If the topic has one silver table, that moves the offsets in the commit with the rows (D1), and the offsets table is left alone. A
// partition continues at the higher of the two. If the topic has several, each of them stores its own offsets, and the offsets table
// follows when all have committed. After a crash in between, the records are read again, and each table skips those that it has.

// Output stores the rows of an Appender's records in the place of bronze. It must be safe for concurrent use.
type Output interface {
	// Offsets reads the next offsets of the topic's partitions from its silver table. There are none if it has several.
	Offsets(ctx context.Context) (map[int32]int64, error)
	// NewBuffer returns an empty buffer for a partition. It sends no requests. isLate means that its records are read again for a reset.
	NewBuffer(partition int32, isLate bool) OutputBuffer
	// Encode ends the buffers of a chunk, which reach up to some offsets.
	Encode(ctx context.Context, buffers []OutputBuffer, ends []int64) (Delivery, error)
}

// OutputBuffer has the rows that one partition contributes to a chunk.
type OutputBuffer interface {
	// Add adds the changes of a record, and keeps no reference to them. If one has no table, it adds none and says why.
	Add(changes []connectors.Change) (reason string, err error)
	// Bytes returns the memory that the buffer takes.
	Bytes() int64
	// IsUrgent reports whether the chunk should be cut before it is due. All partitions then wait for its commit.
	IsUrgent() bool
}

// Delivery is a chunk on its way to silver. Both methods may be called again after an error. A chunk has the buffers of all partitions that
// are committed together.
type Delivery interface {
	Upload(ctx context.Context) error
	// Commit adds the rows to their tables, unless these have them. It returns ErrReseek if the records must be read again.
	Commit(ctx context.Context) (Receipt, error)
}

// Receipt is the result of a Delivery.
type Receipt struct {
	// HasOffsets reports that Output.Offsets now returns the ends of the chunk, except for those of late records.
	HasOffsets bool
	// Marks are the names of txns that the offsets table must have.
	Marks []string
	// Bytes is the size of the new files.
	Bytes int64
}

// withOutput returns the progress of a partition in the offsets table, raised to that in the Output if there is one.
func (a *Appender) withOutput(ctx context.Context, p Progress, partition int32) (Progress, error) {
	if a.opts.Output == nil {
		return p, nil
	}

	offsets, err := a.opts.Output.Offsets(ctx)
	if next, ok := offsets[partition]; ok {
		p.Next = max(p.Next, next)
	}
	return p, err
}

// addToOutput is addRow for an Appender with an Output. The changes are empty for a record that has no row.
func (p *Partition) addToOutput(buf *buffer, rec *connectors.Record, changes []connectors.Change) error {
	reason, err := buf.output.Add(changes)
	if err != nil {
		return tableio.Permanent(fmt.Errorf("encode the rows of %s: %w", rec.EventID(), err))
	}

	if reason != "" {
		letter := connectors.DeadLetter{
			Record:    rec.Clone(),
			Connector: p.appender.opts.Connector,
			Stage:     connectors.StageApply,
			Class:     connectors.ClassApply,
			Reason:    reason,
		}
		if isSkipped := p.skipped != nil && p.skipped.Offset == rec.Offset; p.appender.opts.FailOnPoison && !isSkipped {
			return &undecodableError{letter}
		}

		buf.letters = append(buf.letters, letter)
		buf.letterBytes += recordBytes + int64(len(rec.Key)+len(rec.Value)+len(reason))
	}

	if buf.firstOffset < 0 {
		buf.firstOffset = rec.Offset
	}

	buf.rowCount++
	buf.bytes = buf.output.Bytes() + buf.letterBytes
	if buf.output.IsUrgent() {
		p.appender.isUrgent.Store(true)
		p.appender.Flush()
	}
	return nil
}

// awaitsUrgentChunk reports whether the partitions must wait for a chunk that the Output has called urgent. That is the first one of a
// backlog, which creates the table. Rows that were added before its commit would cost twice as much as those after it.
func (a *Appender) awaitsUrgentChunk() bool {
	return a.isUrgent.Load() && a.bufferedBytes.Load()+a.inFlightBytes.Load() > 0
}

// uploadOutput is upload for an Appender with an Output.
func (a *Appender) uploadOutput(ctx context.Context, c *chunk) error {
	var buffers []OutputBuffer
	var ends []int64
	for _, buf := range c.buffers {
		buffers = append(buffers, buf.output)
		ends = append(ends, buf.endOffset)
	}

	start := a.opts.Now()
	delivery, err := a.opts.Output.Encode(ctx, buffers, ends)
	if err != nil {
		return fmt.Errorf("encode the rows of %s: %w", a.opts.Topic, tableio.Permanent(err))
	}
	c.took.encode = a.opts.Now().Sub(start)

	a.opts.Crash(PhaseBeforeUpload)
	start = a.opts.Now()
	if err := a.retry(ctx, "upload the rows of "+a.opts.Topic, func() error { return delivery.Upload(ctx) }); err != nil {
		return err
	}
	c.took.store = a.opts.Now().Sub(start)
	a.opts.Crash(PhaseBeforeCommit)

	c.delivery = delivery
	kept := int64(0)
	for _, buf := range c.buffers {
		kept += buf.output.Bytes() + buf.letterBytes
	}
	c.releaseAllBut(a, kept)
	return nil
}

// tryDeliver is tryCommit for an Appender with an Output.
func (a *Appender) tryDeliver(ctx context.Context, c *chunk, outcome *commitOutcome) error {
	table, err := a.openOffsets(ctx)
	if errors.Is(err, delta.ErrReplaced) {
		outcome.refused = true
		return nil
	}
	if err != nil {
		return err
	}

	offsets, err := a.opts.Output.Offsets(ctx)
	if err != nil {
		return err
	}
	outcome.tableID, outcome.version = table.Cached().Metadata.ID, table.Cached().Version
	// The chunk is dropped if the table was replaced or another writer has moved the offsets. Its partitions then continue from the stored
	// offsets, which is called a reseek.
	if c.isForOtherTable(outcome.tableID) || !a.continues(c, table.Cached(), offsets) {
		outcome.refused = true
		return nil
	}

	c.wasTried = true
	receipt, err := c.delivery.Commit(ctx)
	if errors.Is(err, ErrReseek) {
		outcome.outdated = true
		return nil
	}
	if err != nil {
		return err
	}

	c.file.Size += receipt.Bytes
	return a.commitOffsets(ctx, table, c, receipt)
}

// openOffsets returns the offsets table, with the id of the topic. It sends requests only until that is so.
func (a *Appender) openOffsets(ctx context.Context) (*delta.Table, error) {
	table, err := a.opts.Tables.OpenOrCreate(ctx, a.opts.Bucket, a.opts.Path, a.createOptions())
	if err != nil {
		return nil, err
	}

	topicID := func(s *delta.Snapshot) []tableio.Step { return a.progressSteps(&chunk{}, s) }
	if s := table.Cached(); s != nil && len(topicID(s)) == 0 {
		return table, nil
	}
	return table, commitSteps(ctx, table, opStoreStarts, "the id of the topic", topicID)
}

// continues reports whether each partition of a chunk begins where the tables end (D2), or an earlier attempt may have committed it (D3).
// offsets are those of the Output.
func (a *Appender) continues(c *chunk, s *delta.Snapshot, offsets map[int32]int64) bool {
	for _, buf := range c.buffers {
		if buf.progress.beingReset {
			if !(&chunk{buffers: []*buffer{buf}}).continuesProgressOf(s) {
				return false
			}
			continue
		}

		stored, err := ProgressOf(s, a.opts.Connector, a.opts.Topic, a.opts.TopicID, buf.partition.id)
		if err != nil {
			return false // Reseek reports it
		}
		if next, ok := offsets[buf.partition.id]; ok {
			stored.Next = max(stored.Next, next)
		}
		if stored.Next != buf.progress.Next && (stored.Next != buf.endOffset || !c.wasTried) {
			return false
		}
	}

	return true
}

// commitOffsets stores in the offsets table what the silver tables of a chunk do not show. Usually that is nothing.
func (a *Appender) commitOffsets(ctx context.Context, table *delta.Table, c *chunk, receipt Receipt) error {
	s := table.Cached()
	var steps []tableio.Step
	for _, buf := range c.buffers {
		steps = append(steps, a.exclusionSteps(buf, s)...)

		switch {
		case buf.progress.beingReset:
			steps = append(steps, buf.progress.Steps(buf.endOffset)...)
		case !receipt.HasOffsets:
			steps = append(steps, raiseSteps(s, a.opts.Connector, a.opts.Topic, map[int32]int64{buf.partition.id: buf.endOffset})...)
		}
	}

	// A mark lists one of the topic's silver tables. It is a txn, a named number in the Delta log, and From: -1 requires that it is new.
	for _, mark := range receipt.Marks {
		if _, ok := s.Txn(mark); !ok {
			steps = append(steps, tableio.Step{App: mark, From: -1, To: 0})
		}
	}
	if len(steps) == 0 {
		return nil
	}

	info := delta.CommitInfo{Operation: "STREAMING UPDATE", OperationParameters: map[string]string{"queryId": a.opts.Connector}}
	_, err := a.opts.Tables.Append(ctx, table, tableio.Append{Steps: steps, Info: info})
	if errors.Is(err, tableio.ErrLost) || errors.Is(err, delta.ErrReplaced) { // the next attempt finds out what has happened
		return tableio.Retry(err)
	}
	return err
}

// raiseSteps returns the steps that move those partitions of a topic forward that are below some offsets.
func raiseSteps(s *delta.Snapshot, connector, topic string, offsets map[int32]int64) (steps []tableio.Step) {
	for _, partition := range slices.Sorted(maps.Keys(offsets)) {
		p, err := ProgressOf(s, connector, topic, "", partition)
		if err == nil && p.Next < offsets[partition] { // whoever reads the partition reports the error
			steps = append(steps, p.Steps(offsets[partition])...)
		}
	}
	return steps
}

// OffsetsTableOptions returns the options for creating the offsets table of a topic.
func OffsetsTableOptions(topic string) delta.CreateOptions {
	options := TableOptions(topic)
	options.Description = "Offsets and gaps of the Kafka topic " + topic + ", which has no bronze table; it has no rows"
	return options
}

// KafkaOffsetsWith is KafkaOffsets for an offsets table, together with the offsets that silver has reached.
func KafkaOffsetsWith(s *delta.Snapshot, connector, topic string, silver map[int32]int64) map[int32]int64 {
	// Tables store Kafka's offsets plus a base, which rises when the topic is recreated.
	offsets, base := KafkaOffsets(s, connector, topic), CurrentBase(s, topic)
	for partition, next := range silver {
		if next > base {
			offsets[partition] = max(offsets[partition], next-base)
		}
	}
	return offsets
}

// CursorsWith is Cursors in the same way.
func CursorsWith(s *delta.Snapshot, connector, topic string, silver map[int32]int64) map[int32]int64 {
	resets := pendingResets(s, topic)
	cursors := Cursors(s, connector, topic)
	for partition, next := range KafkaOffsetsWith(s, connector, topic, silver) {
		if resets[partition] == nil {
			cursors[partition] = next
		}
	}
	return cursors
}

// TopicNumber returns the number under which tables store Kafka's id of a topic.
func TopicNumber(id string) int64 { return topicNumber(id) }
