package sinktask

import "time"

// maxUncommitted is how long the rows of a direct source wait for a barrier in an object store. That only passes if the source has ended.
const maxUncommitted = time.Hour

// StartAt forgets the figures beyond the end of a direct source's bronze table. They are of records that were dropped, or of a table that
// was deleted, and would be shown as lag.
func (p *partitionFigures) StartAt(committed int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.commit, p.readEnd = nil, nil
	p.end, p.committed = committed, committed
	if p.merged.Load() > committed {
		p.merged.Store(committed)
	}
}

// directDue returns when to cut a chunk of a direct source. In an object store only the source's barriers do that, since it spaces
// them by their cost.
func (g *AppenderGroup) directDue(cuts *schedule, first time.Time) Pace {
	if at := g.Barrier.Load(); at != 0 {
		return Pace{Cause: AwaitsRound, Until: time.Unix(0, at)}
	}
	if cuts.bill == nil {
		return Pace{Cause: AwaitsRound, Until: cuts.due(first).Until}
	}
	cuts.bill.Billed.Store(true)
	return Pace{Cause: AwaitsRound, Until: first.Add(maxUncommitted)}
}
