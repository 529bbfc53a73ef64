package gather

import (
	"strconv"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/text/spelling"
	"sluice.io/sluice/internal/text/timetext"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/table/memo"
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
	for i, name := range g.Table.Config.SilverSequenceBy {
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

		if bound, isInfinite := infinityIn(row, name); isInfinite && g.Table.HasSecondRules() {
			v = bound
		}
		if v.Kind == schema.String && v.Str != "" {
			v.Str = g.sortableText(i, v.Str)
		}
		pos = fold.AppendOrdered(pos, &v)
	}

	g.noteEarlyRead(c, p, epoch)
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

// infinityIn returns the time that stands for a column's value, and reports whether that is infinite.
func infinityIn(row connectors.Row, name string) (connectors.Value, bool) {
	for _, r := range row.Rescued() {
		if row.Shape.Types != nil && r.Column == spelling.Index(row.Shape.Names, name) {
			return fold.Infinite(row.Shape.Types[r.Column].Kind, columnar.TextJSON(r.Text))
		}
	}

	return connectors.Value{}, false
}

// textOrder says how the texts of a column of silver.sequence.by are compared.
type textOrder uint8

const (
	undecided textOrder = iota
	byBytes
	byLength // and then by bytes
)

// sortableText returns a text of the i-th column of silver.sequence.by in a form whose bytes have the right order.
func (g *Gatherer) sortableText(i int, text string) string {
	if g.textOrders == nil {
		g.textOrders = make([]textOrder, len(g.Table.Config.SilverSequenceBy))
	}
	if g.textOrders[i] == undecided {
		g.textOrders[i] = g.chooseTextOrder(g.Table.Config.SilverSequenceBy[i], text)
	}

	if g.Table.OrdersTimes() && (g.textOrders[i] == byBytes || !IsDigits(text)) {
		text = sortableTime(text)
	}
	if g.textOrders[i] == byBytes {
		return text
	}

	// All texts of the column get their length, so that IDs of one width keep their order even if only some of them have letters.
	text = strings.TrimLeft(text, "0")
	return string(rune(len(text))) + text // UTF-8 sorts like the number that it encodes.
}

// chooseTextOrder returns the order of a column's texts. The first one that the table gets decides it.
func (g *Gatherer) chooseTextOrder(column, text string) textOrder {
	if g.Table.HasSecondRules() && !memo.Has(g.State.Findings, memo.SequenceDigits, strings.ToLower(column)) {
		g.StateChanged = memo.SequenceDigits.Put(&g.State.Findings, strings.ToLower(column), strconv.FormatBool(IsDigits(text)))
	}
	if g.OrdersByLength(column) {
		return byLength
	}
	return byBytes
}

// OrdersByLength reports whether the texts of a column of silver.sequence.by are compared by their lengths first.
func (g *Gatherer) OrdersByLength(column string) bool {
	isDigits, _ := memo.SequenceDigits.Get(g.State.Findings, strings.ToLower(column))
	return isDigits == "true"
}

// IsDigits reports whether a text consists of decimal digits.
func IsDigits(text string) bool { return text != "" && strings.Trim(text, "0123456789") == "" }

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
