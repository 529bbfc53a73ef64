package partitiontask

import (
	"context"
	"time"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/sink/sinktask"
	"sluice.io/sluice/worker/source/pipe"
)

// readPipe is read for the topic of a direct source. Its records have no offsets yet, so they get those that follow the table's end.
func (p *partitionReader) readPipe(ctx context.Context, hub *pipe.Hub, writer *bronze.Partition) error {
	lake, err := p.env.Runner.Host.Lake(ctx, p.cfg.LakeURL)
	if err != nil {
		return err
	}
	if err := p.awaitSilver(ctx, lake); err != nil {
		return err
	}

	lettersEnd, err := p.lettersEnd(ctx, lake)
	if err != nil {
		return err
	}
	base := writer.Base()
	writer.Begin(base)
	reader := hub.Read(pipe.Target{Sink: p.cfg.Name, Topic: p.topic.Name}, writer.Next()-base)
	defer reader.Close()

	reader.Avoid(lettersEnd - base)
	p.piped.Store(true)
	p.env.Runner.Statistics.Partition(p.cfg.Name, p.topic.Name, p.partition).StartAt(writer.Committed())
	p.trackLag(writer, reader, base)

	for {
		p.idle.Store(true)
		batch, barrier, err := reader.Next(ctx)
		p.noteRecords()

		switch {
		case err != nil:
			return err
		case barrier != nil:
			err = p.acknowledge(ctx, writer, reader, barrier)
		default:
			err = writer.Add(ctx, toBronzeOffsets(batch, base))
			batch.Release()
		}

		if err != nil {
			return err
		}
		p.env.Status.Worked(batch.Bytes)
	}
}

// acknowledge commits all records before a barrier, and then tells the source.
func (p *partitionReader) acknowledge(ctx context.Context, writer *bronze.Partition, reader *pipe.Reader, barrier *pipe.Barrier) error {
	p.group.Barrier.Store(time.Now().UnixNano())
	defer p.group.Barrier.Store(0)

	table, end, err := writer.Settle(ctx)
	if err != nil {
		return err
	}
	if t := p.env.Runner.Tables.Opened(p.group.Lake, p.group.Path); barrier.Mark && t != nil {
		p.group.ChangeCache.Marked.Store(t.Cached())
	}
	reader.Acknowledge(barrier, table, end, writer.Base())
	return nil
}

// Dead letters are known by their offsets, but a record of a direct source gets a new offset whenever it is sent again.

// lettersEnd returns the offset after the last dead letter of the reader's topic. It is beyond bronze's end if the table has stopped at a
// record, or was deleted or restored. A new letter at such an offset would be taken for the old one, and not be stored.
func (p *partitionReader) lettersEnd(ctx context.Context, lake objstore.Bucket) (int64, error) {
	l, err := p.env.Runner.Letters.Indexes.Of(lake).Read(ctx, p.cfg.Name, time.Now())
	if err != nil && !sinktask.IsUnusable(err) { // a damaged table of letters must not keep good records back
		return 0, err
	}
	_, end := l.All.Of(p.topic.Name).Span()
	return end, nil
}
