package correction

import (
	"context"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/apitypes"
)

// A table without a key may have several rows for one value of its new key. If the source has repeated an event, all but one are stale,
// and vanish rightly. If the source really had duplicates, it has removed all but one before it got the key. A merge by key then removes
// the last one too, so the correction begins again, and skips the events of the others.

// maxSkipped limits the events that a table skips, since its properties list them.
const maxSkipped = 2000

// namesakes describes the rows that have had one value of the new key.
type namesakes struct {
	// count is the number of rows that the source has now. isKept reports whether the replacement has one.
	count  int
	isKept bool
	// writes and removals have the IDs of the events of the rows that the source no longer has.
	writes, removals []string
}

// explainDuplicates explains the stale rows that vanish. It sets Next if others do.
func (c *Comparison) explainDuplicates(ctx context.Context) error {
	byKey := map[uint32]*namesakes{}
	for _, ch := range c.vanished.open {
		byKey[ch.key] = &namesakes{}
	}
	if len(byKey) == 0 {
		return nil
	}

	noted := 0
	note := func(ids *[]string, event *connectors.Change) {
		noted++
		if noted <= maxCompared { // D9
			*ids = append(*ids, event.Record.EventID())
		}
	}

	err := c.read(ctx, func(apitypes.RecordPlace) bool { return true }, func(event *connectors.Change, ch change, formerKey uint32) {
		if n := byKey[formerKey]; n != nil && formerKey != 0 {
			n.count--
			note(&n.removals, event)
		}

		switch n := byKey[ch.key]; {
		case n == nil || event.Kind != connectors.RowChange:
		case event.Op == connectors.Delete:
			n.count--
			note(&n.removals, event)
		default:
			n.isKept = n.isKept || c.after.Has(ch.place)
			if event.Op != connectors.Update || formerKey != 0 {
				n.count++
			}
			if !c.before.Has(ch.place) {
				note(&n.writes, event)
			}
		}
	})
	if err != nil {
		return err
	}

	c.vanished.explain(func(key uint32) bool { return byKey[key].isKept || byKey[key].count <= 0 })
	if noted <= maxCompared && len(c.Correction.Key.SkippedRemovals) == 0 {
		c.skipDuplicates(byKey)
	}
	return nil
}

// skipDuplicates sets Next, unless there are no events to skip or too many.
func (c *Comparison) skipDuplicates(byKey map[uint32]*namesakes) {
	next := *c.Correction
	key := &next.Key
	for _, n := range byKey {
		if !n.isKept && n.count > 0 {
			key.SkippedWrites = append(key.SkippedWrites, n.writes...)
			key.SkippedRemovals = append(key.SkippedRemovals, n.removals...)
		}
	}

	if len(key.SkippedRemovals) > 0 && len(key.SkippedWrites)+len(key.SkippedRemovals) <= maxSkipped {
		slices.Sort(key.SkippedWrites)
		slices.Sort(key.SkippedRemovals)
		next.Cause += ", and the source has removed duplicates of it"
		c.Next = &next
	}
}
