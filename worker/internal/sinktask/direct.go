package sinktask

import (
	"context"
	"time"

	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/internal/pipe"
)

// maxUncommitted is how long the rows of a direct source wait for a barrier in an object store. That only passes if the source has ended.
const maxUncommitted = time.Hour

// readPipe is read for the topic of a direct source. Its records have no offsets yet, so they get those that follow the table's end.
func (p *pump) readPipe(ctx context.Context, hub *pipe.Hub, part *bronze.Partition) error {
	lake, err := p.u.rt.host.Lake(ctx, p.cfg.LakeURL)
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
	base := part.Base()
	part.Begin(base)
	reader := hub.Read(pipe.Target{Sink: p.cfg.Name, Topic: p.topic.Name}, part.Next()-base)
	defer reader.Close()
	reader.Avoid(lettersEnd - base)
	p.piped.Store(true)
	p.u.rt.stats.partition(p.cfg.Name, p.topic.Name, p.id).startAt(part.Committed())
	p.measure(part, reader, base)
	for {
		p.idle.Store(true)
		b, barrier, err := reader.Next(ctx)
		p.resume()
		switch {
		case err != nil:
			return err
		case barrier != nil:
			err = p.acknowledge(ctx, part, reader, barrier)
		default:
			err = part.Add(ctx, withBase(b, base))
			b.Release()
		}
		if err != nil {
			return err
		}
		p.u.status.Worked(b.Bytes)
	}
}

// startAt forgets the figures beyond the end of a direct source's bronze table. They are of records that were dropped, or of a table that
// was deleted, and would be shown as lag.
func (p *partitionFigures) startAt(committed int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.commit, p.readEnd = nil, nil
	p.end, p.committed = committed, committed
	if p.merged.Load() > committed {
		p.merged.Store(committed)
	}
}

// acknowledge commits all records before a barrier, and then tells the source.
func (p *pump) acknowledge(ctx context.Context, part *bronze.Partition, reader *pipe.Reader, barrier *pipe.Barrier) error {
	p.g.barrier.Store(time.Now().UnixNano())
	defer p.g.barrier.Store(0)
	table, end, err := part.Settle(ctx)
	if err != nil {
		return err
	}
	if t := p.u.rt.tables.Opened(p.g.lake, p.g.path); barrier.Mark && t != nil {
		p.g.feed.marked.Store(t.Cached())
	}
	reader.Acknowledge(barrier, table, end, part.Base())
	return nil
}

// directDue returns when to cut a chunk of a direct source. In an object store only the source's barriers do that, since it spaces
// them by their cost.
func (g *group) directDue(cuts *schedule, first time.Time) time.Time {
	if at := g.barrier.Load(); at != 0 {
		return time.Unix(0, at)
	}
	if cuts.bill == nil {
		return cuts.due(first)
	}
	cuts.bill.billed.Store(true)
	return first.Add(maxUncommitted)
}
