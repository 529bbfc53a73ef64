package gather

import (
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/lakeformat/period"
	"sluice.io/sluice/internal/text/timetext"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/merge/fold"
)

// In a column without a time zone, Iceberg's sink stores 03:00+05:00 as 03:00. A continued table must do the same, or its times would shift
// at the switch. This applies to its fixed columns, which silver.continue has taken over from that sink's table.

// wallClock returns a text without its offset from UTC. It reports false unless the text has one, and is for such a column.
func (g *Gatherer) wallClock(v connectors.Value, col int) (connectors.Value, bool) {
	m := g.Table
	if v.Kind != schema.String || m.Columns.Source[col].Type.Kind != schema.TimestampNTZ || !m.Columns.IsFixed(col) || m.IsKeyCol(col) {
		return v, false
	}

	t, isTime := timetext.Parse(v.Str)
	_, offset := t.Zone()
	clock := connectors.Int(schema.TimestampNTZ, t.UnixMicro()+int64(offset)*1e6)
	return clock, isTime && offset != 0 && t.Year() >= 1 && t.Year() <= 9999
}

// alignPeriods derives the periods of a column, such as the partition value for day(at), from its value in the converted row img. The
// transforms have derived them in UTC, and readers of Iceberg would not find a row in the partition of another day.
func (g *Gatherer) alignPeriods(img *fold.Image, col int) {
	columns := g.Table.Columns.Source
	for _, entry := range g.Table.Config.PartitionEntries() {
		source, periodType := period.Source(entry)
		if periodType.Kind == schema.Void || !strings.EqualFold(source, columns[col].Source) {
			continue
		}

		name := period.Columns([]string{entry})[0]
		at := slices.IndexFunc(columns, func(c evolve.Column) bool { return strings.EqualFold(c.Source, name) })
		if at < 0 {
			continue
		}
		if v, fits := evolve.Convert(smt.Period(entry, img.Vals[col]), columns[at].Type); fits {
			img.Vals[at] = v
		}
	}
}

// timeOfDay returns a number as the text of a time of day, if it is for a column that had Iceberg's type time. A time with a schema is
// decoded as microseconds, and Iceberg's sink takes any other number for milliseconds.
func (g *Gatherer) timeOfDay(v connectors.Value, of *connectors.Shape, col int) connectors.Value {
	columns := g.Table.Columns
	isInteger := v.Kind == schema.Integer || v.Kind == schema.Long
	if !isInteger || columns.Schema.Fields[columns.Source[col].At].Metadata[lakeformat.ColumnTimeOfDay] == nil {
		return v
	}

	unit := time.Millisecond
	if of.Types != nil && v.Kind == schema.Long {
		unit = time.Microsecond
	}
	if v.Int < 0 || v.Int >= int64(24*time.Hour/unit) {
		return v
	}
	return connectors.Text(lakeformat.FormatTimeOfDay(v.Int * unit.Microseconds()))
}
