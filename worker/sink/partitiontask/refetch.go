package partitiontask

import (
	"context"
	"errors"

	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/erase"
)

// seekDistance is the number of offsets that a refetch reads and discards rather than start a new reader. Transactions and compaction
// leave many small holes without records.
const seekDistance = 1000

// refetch carries out the reset of the reader's partition, and then returns bronze.ErrReseek.
func (p *partitionReader) refetch(ctx context.Context, writer *bronze.Partition) error {
	p.refetching.Store(true)
	defer p.refetching.Store(false)

	r, err := writer.OpenRefetch(ctx, func() { p.searched.Store(true) })
	if err != nil {
		return err
	}

	first, err := p.refetchStart(ctx, r)
	if err != nil {
		return err
	}
	if err := r.Begin(ctx, writer.Base()+first); err != nil {
		return err
	}

	if _, more := r.Next(); more {
		erased, err := erase.LoadErasedRows(ctx, p.group.Lake, p.cfg, p.topic.Name)
		if err != nil {
			return err
		}
		r.Omit(erased.Has)
	}

	for next, more := r.Next(); more; next, more = r.Next() {
		err := p.refetchFrom(ctx, r, next, writer.Base())
		if errors.Is(err, kafka.ErrRetentionLoss) { // the next attempt begins where the log does now
			return errors.Join(r.Settle(ctx), bronze.ErrReseek)
		}
		if err != nil {
			return err
		}
	}

	if err := r.End(ctx); err != nil {
		return err
	}
	p.env.Log.Info("the reset of a partition's offset is complete", "partition", p.partition)
	return bronze.ErrReseek
}

// refetchStart returns Kafka's offset below which a reset fetches nothing. If the offset was removed, auto.offset.reset decides,
// except for latest: a reset never skips records, so that would leave it without an effect.
func (p *partitionReader) refetchStart(ctx context.Context, r *bronze.Refetch) (int64, error) {
	if r.AwaitsStart() && !p.client.BeginsAtLatest() {
		return p.client.Begin(ctx, p.topic.Name, p.partition)
	}
	log, err := p.client.Offsets(ctx, p.topic.Name, p.partition)
	return log[p.partition].Start, err
}

// refetchFrom reads from an offset of bronze on, until no further missing offset is near.
func (p *partitionReader) refetchFrom(ctx context.Context, r *bronze.Refetch, from, base int64) error {
	reader := p.client.Read(p.topic.Name, p.partition, from-base, p.topic.ID)
	p.reader.Store(reader)
	defer reader.Close()

	for {
		p.idle.Store(true)
		batch, err := reader.Next(ctx)
		p.noteRecords()
		if err != nil {
			return err
		}

		batch = toBronzeOffsets(batch, base)
		err = r.Add(ctx, batch)
		batch.Release()
		if err != nil {
			return err
		}

		p.searched.Store(true)
		p.env.Status.Worked(batch.Bytes)
		if next, more := r.Next(); !more || next-batch.Next > seekDistance {
			return nil
		}
	}
}
