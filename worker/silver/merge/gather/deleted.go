package gather

import (
	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/silver/index"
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

// Predates reports whether an event belongs to the row that a delete has removed, and not to a new one with its key. That takes an
// earlier log position, or a snapshot's row that is not known to be newer.
func (g *Gatherer) Predates(e *Event, deleted *index.Tombstone) bool {
	c := g.Peek(e)
	wasReadLater := c.SourceTsNs/1e6 > deleted.AtMs
	switch {
	case !g.Table.Sequenced():
		return fold.Compare(e.Stamp, deleted.Stamp) <= 0 && (e.Stamp.Pos != "" || !wasReadLater)
	case e.Op != connectors.Read:
		return e.Stamp.Exact || e.Stamp.Epoch < fold.FirstEpoch // That is how sequence marks a resent event.
	case deleted.Stamp.Pos != "" && e.Stamp.Pos > deleted.Stamp.Pos:
		return false
	case hasPosition(c):
		return !g.followsLog(c)
	}

	return !wasReadLater || e.Stamp.Pos == deleted.Stamp.Pos
}
