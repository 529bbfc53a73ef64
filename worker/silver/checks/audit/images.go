package audit

import (
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/worker/packed"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/merge/routed"
)

// wantsBeforeImages reports whether before images are to be compared. A computed column may replace any other, and depend on its event.
func (x *check) wantsBeforeImages() bool {
	return x.wants(contradiction) && x.wants(unlogged) && x.table.Config.Raw["silver.columns.computed"] == ""
}

// hasBeforeImage reports whether an event is an update whose before image can be decoded from its record.
func (x *check) hasBeforeImage(e *gather.Event) bool {
	c := e.Prototype()
	return e.Op == connectors.Update && c.BeforeQuality >= connectors.BeforePartial && fromDebezium(c) && !packed.Stripped(x.w.Peek(e).Record)
}

// findContradiction compares the before image of an update with the row that it replaces. next is its after image.
func (x *check) findContradiction(e *gather.Event, row, next *fold.Image) {
	if !x.hasBeforeImage(e) || !x.wantsBeforeImages() || !follows(e, row, next) {
		return
	}
	c := x.topics.Decode(x.w.Peek(e).Record)
	if c == nil || c.Before.IsZero() {
		return
	}

	// The Iceberg sink's transforms may add facts about the event, such as its offset, which are then the same in both images.
	transforms := x.table.Config.Transforms
	mayDescribeEvents := c.Source.Origin != nil && (len(transforms) != 1 || transforms[0].Options["add.fields"] != "")

	typed, _ := x.table.Columns.Typed(c.Before)
	before := x.w.Image(c, typed, c.Key)
	differing := ""
	for col, column := range x.table.Columns.Source {
		if before.Rescue[col] != "" || !x.isComparable(row, col, c.Before.Shape) || looksUnmasked(row.At(col), before.At(col)) {
			continue
		}

		stored, old, now := row.At(col), before.At(col), next.At(col)
		blanked := isEmpty(old) && stored.State == connectors.Present && !isEmpty(stored)
		switch {
		case mayDescribeEvents && !blanked && !distinct(old, now):
		case blanked && isEmpty(now) && routed.InDatabase(c.Source).Connector == "oracle":
			s := x.suspectAfter(unlogged, e, row, column.Name)
			s.Confirmed = slices.ContainsFunc(c.Before.Values, isEmptyText) // Oracle has none, so Debezium has made it up
			x.auditState.add(s)
			return
		case blanked && (c.BeforeQuality != connectors.BeforeFull || !distinct(stored, now)):
			return // the image has placeholders, which can also be the defaults of columns
		case differ(stored, old, row.Meta.Op == 'r') && (row.Meta.Op != 'r' || differ(stored, now, true)): // a snapshot may be read late
			differing = column.Name
		}
	}

	if differing != "" {
		x.auditState.add(x.suspectAfter(contradiction, e, row, differing))
	}
}

// follows reports whether an event is certainly from a later transaction than a row. Within one, rows may share a key or a position.
func follows(e *gather.Event, row, next *fold.Image) bool {
	if row.Stamp.Pos == "" || comparePositions(e.Stamp, row.Stamp) <= 0 || next.Meta.TsUs < row.Meta.TsUs {
		return false
	}
	n := min(fold.TxLen(e.Prototype().Source), len(e.Stamp.Pos))
	return n == 0 || row.Meta.Op == 'r' || !strings.HasPrefix(row.Stamp.Pos, e.Stamp.Pos[:n])
}

// isComparable reports whether a shape has a column, and a row has the value that its own event had in it.
func (x *check) isComparable(row *fold.Image, col int, shape *connectors.Shape) bool {
	m := x.table
	c := &m.Columns.Source[col]
	if _, carried := row.From[col]; carried || (c.Backfill != nil && gather.Backfills(c.Backfill, row.Stamp, row.Meta.TsUs)) {
		return false
	}

	fromEvent := shape.Index(c.Source) >= 0 && !c.Default && c.Names == nil && m.Columns.Wants(c.Source, shape)
	if !fromEvent || slices.Contains(m.Inserted, c.Source) {
		return false
	}
	return !m.Columns.Calls(m.Lists().Masked, c.Source, shape) && !x.mayBeCovered(c.Source)
}

func isEmptyText(v connectors.Value) bool {
	return v.State == connectors.Present && v.Kind == schema.String && v.Str == ""
}

// isEmpty reports whether a value is NULL, or one that Debezium sends in place of a missing value that must not be NULL.
func isEmpty(v connectors.Value) bool {
	if v.State != connectors.Present {
		return v.State == connectors.Null
	}
	switch v.Kind {
	case schema.String:
		return strings.Trim(v.Str, "0.") == "" || v.Str == "AA==" || strings.HasPrefix(v.Str, "1970-01-01T00:00:00")
	case schema.Decimal, schema.Binary:
		return strings.Trim(v.Str, "\x00") == ""
	}

	return v.Int == 0 && len(v.Kids()) == 0
}

// formatted matches the beginning of JSON, a date or a time.
var formatted = regexp.MustCompile(`^\s*[{\["]|^-?\d+[-:]\d+[-:]\d`)

// differ reports whether two values of a column differ by more than their spelling, which migrations change, and in which snapshots
// differ from the log. A NULL differs from nothing: it is what older rows have in a column that was added with a value.
func differ(a, b connectors.Value, ofSnapshot bool) bool {
	if !distinct(a, b) {
		return false
	}

	switch a.Kind {
	case schema.Boolean, schema.Byte, schema.Short, schema.Integer, schema.Long, schema.Decimal:
		return true
	case schema.Date, schema.Timestamp, schema.TimestampNTZ:
		return !ofSnapshot
	case schema.Float, schema.Double:
		return farApart(a.Float64(), b.Float64())
	case schema.String:
		m, errA := strconv.ParseFloat(a.Str, 64)
		n, errB := strconv.ParseFloat(b.Str, 64)
		if errA == nil && errB == nil {
			return farApart(m, n)
		}
		return !formatted.MatchString(a.Str) && !strings.EqualFold(strings.TrimSpace(a.Str), strings.TrimSpace(b.Str))
	}

	return false
}

// farApart reports whether two numbers differ within the six digits that databases print of a float.
func farApart(a, b float64) bool { return math.Abs(a-b) > 1e-5*math.Abs(a) }
