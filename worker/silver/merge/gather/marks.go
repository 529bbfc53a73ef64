package gather

import (
	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/silver/merge/fold"
)

// Mark is a truncate, or a run of snapshot rows that have the same source table and the same snapshot marker.
type Mark struct {
	// Change is the first of the run.
	Change *connectors.Change
	// Stamp is the highest of the run.
	Stamp fold.Stamp
}

// mark adds a truncate or a row of a snapshot to Marks.
func (g *Gatherer) mark(c *connectors.Change, st fold.Stamp) {
	if n := len(g.Marks); n > 0 {
		last := &g.Marks[n-1]
		if last.Change.Source == c.Source && last.Change.Snapshot == c.Snapshot {
			if fold.Compare(st, last.Stamp) > 0 {
				last.Stamp = st
			}
			return
		}
	}

	g.Marks = append(g.Marks, Mark{Change: g.retain(c), Stamp: st})
}
