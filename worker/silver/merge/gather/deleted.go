package gather

import (
	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/silver/merge/fold"
)

// Under silver.sequence.by a stamp has no log position, so neither has a tombstone. But a delete is never beyond the highest position of
// its partition. An event that has reached that position is therefore later in the log than any delete before it.

// noteEarlyRead records a snapshot's row whose position is below that of its partition.
func (g *Gatherer) noteEarlyRead(c *connectors.Change, p *Partition, epoch uint32) {
	if c.Op != connectors.Read || g.Merged || !hasPosition(c) {
		return
	}
	if epoch >= p.lin.Epoch && string(c.Position) >= p.lin.MaxPos {
		return
	}

	if g.earlyReads == nil {
		g.earlyReads = map[string]bool{}
	}
	g.earlyReads[c.Record.EventID()] = true
}

// followsLog reports whether a snapshot's row has a later log position than the changes before it in its partition.
func (g *Gatherer) followsLog(c *connectors.Change) bool {
	return hasPosition(c) && (g.earlyReads == nil || !g.earlyReads[c.Record.EventID()])
}

// IsResent reports whether a change under silver.sequence.by has arrived after later ones of the log. sequence marks that in its stamp.
func (g *Gatherer) IsResent(e *Event) bool {
	return (e.Stamp.Exact || e.Stamp.Epoch < fold.FirstEpoch) && g.Table.Sequenced()
}

// Predates reports whether an event belongs to the row that a delete has removed, and not to a new one with its key. That takes an
// earlier log position, or a snapshot's row that is not known to be newer. deletedMs is the Kafka time of the delete.
func (g *Gatherer) Predates(e *Event, deleted fold.Stamp, deletedMs int64) bool {
	c := g.Peek(e)
	wasReadLater := c.SourceTsNs/1e6 > deletedMs
	switch {
	case !g.Table.Sequenced():
		return fold.Compare(e.Stamp, deleted) <= 0 && (e.Stamp.Pos != "" || !wasReadLater)
	case e.Op != connectors.Read:
		return g.IsResent(e)
	case deleted.Pos != "" && e.Stamp.Pos > deleted.Pos:
		return false
	case hasPosition(c):
		return !g.followsLog(c)
	}

	return !wasReadLater || e.Stamp.Pos == deleted.Pos
}
