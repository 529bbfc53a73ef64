package gather

import (
	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/text/timetext"
	"sluice.io/sluice/worker/silver/merge/fold"
)

// sequence returns the stamp of a change under silver.sequence.by. The position is the row's values in those columns; a delete uses
// those of the removed row. Ties, and events that omit the values, are ordered by partition and offset. A resent event changes nothing:
// with equal values it is the same event, and without values it is older than all others.
func (g *Gatherer) sequence(c *connectors.Change, p *Partition, epoch uint32) fold.Stamp {
	s := fold.Stamp{Epoch: fold.FirstEpoch, Part: uint32(c.Record.Partition) & fold.PartitionMask, Off: c.Record.Offset}
	row := c.After
	if c.Op == connectors.Delete && !c.Filtered {
		row = c.Before
		if !beforeIsReliable(c, g.Table.Config.SilverSequenceBy) {
			row = connectors.Row{}
		}
	}

	var pos []byte
	for _, name := range g.Table.Config.SilverSequenceBy {
		if row.IsZero() {
			pos = nil
			break
		}

		v := valueOf(row, name)
		if v.State == connectors.Absent && c.Op != connectors.Delete && !g.Table.WarnedOrder {
			g.Table.WarnedOrder = true
			g.Table.Log.Warn("rows are missing a column of silver.sequence.by; they are ordered by partition and offset",
				"column", name, "event", c.Record.EventID())
		}

		if fold.Unknown(&v) {
			pos = nil
			break
		}

		if v.Kind == schema.String && g.Table.OrdersTimes() {
			v.Str = sortableTime(v.Str)
		}
		pos = fold.AppendOrdered(pos, &v)
	}

	again := !g.Merged && c.Kind == connectors.RowChange && c.Snapshot == connectors.NotSnapshot && p.lin.Passed(c, epoch)
	s.Pos = string(pos)
	if s.Pos != "" {
		s.Exact = again
		return s
	}

	s.Part |= p.gen << fold.PartitionBits
	if again {
		s.Epoch = fold.FirstEpoch - 1
	}
	return s
}

// sortableTime returns a time in ISO 8601 as a text that sorts like the time: in UTC, and with all digits of the fraction. It returns any
// other text as it is. The result is still a text, so that it can be compared with the stamps that earlier releases write.
func sortableTime(text string) string {
	t, isTime := timetext.ParseISO(text)
	if !isTime {
		return text
	}

	const layout = "2006-01-02T15:04:05.000000000Z"
	t = t.UTC()
	if t.Year() > 9999 { // A fifth digit would sort it before all others.
		return "9999-12-31T23:59:59.999999999Z"
	}
	return t.Format(layout)
}
