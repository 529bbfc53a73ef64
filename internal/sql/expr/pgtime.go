package expr

import (
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/apache/arrow/go/v17/arrow/decimal128"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/syntax"
	"sluice.io/sluice/internal/sql/vec"
)

// This file has the times of the PostgreSQL dialect, where a timestamptz has its date and its hour in the time zone of the database.

// zone returns the time zone of the database.
func (b *Binder) zone() (*time.Location, error) {
	switch len(b.Zones) {
	case 0:
		return time.UTC, nil
	case 1:
		zone, err := time.LoadLocation(b.Zones[0])
		if err != nil || b.Zones[0] == "Local" || b.Zones[0] == "localtime" {
			return nil, fmt.Errorf("the time zone %q of the database is unknown here: write x AT TIME ZONE 'Europe/Berlin'", b.Zones[0])
		}
		return zone, nil
	}

	return nil, fmt.Errorf("the tables have the time zones %s: choose one with x AT TIME ZONE 'UTC'", strings.Join(b.Zones, " and "))
}

// pgTimeCaster converts between dates, timestamps and text.
func (b *Binder) pgTimeCaster(from, to schema.Type) (func(v *vec.Vec, i int, out *vec.Vec) bool, error) {
	zone := time.UTC
	if from.Kind == schema.Timestamp || to.Kind == schema.Timestamp {
		var err error
		zone, err = b.zone()
		if err != nil {
			return nil, err
		}
	}

	switch {
	case from.Kind == schema.String:
		return func(v *vec.Vec, i int, out *vec.Vec) (ok bool) {
			out.Ints[i], ok = pgParseTime(v.Strs[i], to, zone)
			return ok
		}, nil
	case from.Kind == schema.Timestamp && to.Kind == schema.String:
		return func(v *vec.Vec, i int, out *vec.Vec) bool { out.Strs[i] = pgInstant(v.Ints[i], zone); return true }, nil
	case zone == time.UTC:
		return nil, nil
	}

	return func(v *vec.Vec, i int, out *vec.Vec) bool {
		x := v.Ints[i]
		switch {
		case from.Kind == schema.Date:
			out.Ints[i] = instantIn(x*dayMicros, zone)
			return max(x, -x) < 100_000_000 // days, which microseconds can hold
		case from.Kind == schema.TimestampNTZ:
			out.Ints[i] = instantIn(x, zone)
		case to.Kind == schema.Date:
			out.Ints[i] = schema.FloorDiv(wallClockIn(x, zone), dayMicros)
		default:
			out.Ints[i] = wallClockIn(x, zone)
		}

		return true
	}, nil
}

// pgInstant prints a timestamptz. Its offset has minutes and seconds only if they are not zero.
func pgInstant(us int64, zone *time.Location) string {
	t := time.UnixMicro(us).In(zone)
	offset := strings.TrimSuffix(strings.TrimSuffix(t.Format("-07:00:00"), ":00"), ":00")
	return t.Format("2006-01-02 15:04:05.999999") + offset
}

// isoTime matches a date, its time, the fraction of its second, and its zone.
var isoTime = regexp.MustCompile(`^(\d{4}-\d\d?-\d\d?)(?:[ T](\d\d?:\d\d)(?:(:\d\d)(\.\d{1,6})?)?)?\s*` +
	`(Z|UTC|[+-]\d\d(?::?\d\d)?|[A-Z]\w+/[\w/-]+)?$`)

// hasOffset reports whether the text of a time names its zone.
func hasOffset(s string) bool {
	m := isoTime.FindStringSubmatch(strings.TrimSpace(s))
	return m != nil && m[5] != ""
}

// pgParseTime reads a time in ISO format as a value of a type. Only a timestamptz heeds a zone in the text.
func pgParseTime(s string, t schema.Type, zone *time.Location) (value int64, ok bool) {
	m := isoTime.FindStringSubmatch(strings.TrimSpace(s))
	if m == nil {
		return 0, false
	}
	clock := "0:00:00"
	if m[2] != "" {
		clock = m[2] + (m[3] + ":00")[:3] + m[4]
	}

	wall, err := time.Parse("2006-1-2 15:04:05", m[1]+" "+clock)
	switch us := wall.UnixMicro(); {
	case err != nil || wall.Year() == 0:
		return 0, false
	case t.Kind == schema.Date:
		return schema.FloorDiv(us, dayMicros), true
	case t.Kind == schema.TimestampNTZ || m[5] == "Z" || m[5] == "UTC":
		return us, true
	case m[5] == "":
		return instantIn(us, zone), true
	case m[5][0] == '+' || m[5][0] == '-':
		digits := strings.ReplaceAll(m[5], ":", "") + "00"
		hours, _ := strconv.Atoi(digits[:3]) // the pattern has checked them
		minutes, _ := strconv.Atoi(digits[:1] + digits[3:5])
		return us - int64(hours*60+minutes)*60e6, true
	}

	named, err := time.LoadLocation(m[5])
	if err != nil {
		return 0, false
	}
	return instantIn(wall.UnixMicro(), named), true
}

// onWall returns a timestamptz as the timestamp that the database shows for it, and other values as they are.
func (b *Binder) onWall(x *Expr) (*Expr, error) {
	if x.Type.Kind != schema.Timestamp {
		return x, nil
	}
	return b.convert(x, localTime, false)
}

// pgShift adds an interval to a time. A date becomes a timestamp. The months and then the days of a timestamptz are those of the
// calendar, so that a day can have 23 hours.
func (b *Binder) pgShift(x *Expr, months, days, micros int64) (*Expr, error) {
	if x.Type.Kind == schema.Date {
		x, err := Cast(x, localTime)
		if err != nil {
			return nil, err
		}
		return b.pgShift(x, months, days, micros)
	}

	zone := time.UTC
	if x.Type.Kind == schema.Timestamp && (months != 0 || days != 0) {
		var err error
		zone, err = b.zone()
		if err != nil {
			return nil, err
		}
	}

	return converted(fmt.Sprint("shift ", months, " ", days, " ", micros), x, x.Type, false, func(v *vec.Vec, i int, out *vec.Vec) bool {
		t := v.Ints[i]
		if months != 0 {
			t = instantIn(addMonths(wallClockIn(t, zone), months), zone)
		}

		ok := true
		if days != 0 {
			t, ok = wholeOps["+"](wallClockIn(t, zone), days*dayMicros)
			t = instantIn(t, zone)
		}
		if ok {
			out.Ints[i], ok = wholeOps["+"](t, micros)
		}
		return ok
	}, func(error) error { return errTooLarge })
}

// pgDateTrunc is date_trunc. The result for a date is a timestamptz.
func (b *Binder) pgDateTrunc(args []*Expr) (*Expr, error) {
	x := args[1]
	if x.Type.Kind == schema.TimestampNTZ && len(args) == 2 {
		return dateTrunc(args)
	}
	unit, err := textOf(args[0], "the unit of date_trunc")
	if err != nil {
		return nil, err
	}

	unit = unitOf(unit)
	cut := truncate(unit, time.UTC)
	if cut == nil || !timed(x.Type) {
		return dateTrunc(args) // it has the errors
	}

	zone, err := b.zone()
	if len(args) == 3 {
		zone, err = zoneOf(args[2])
	}
	if err != nil {
		return nil, err
	}

	x, err = b.convert(x, instantTime, false)
	if err != nil {
		return nil, err
	}

	keepsOffset := fixedUnits[unit] > 0 && unit != "day"
	return overInts("date_trunc "+unit+" on the clock of "+zone.String(), instantTime, x, func(us int64) int64 {
		offset := offsetMicros(us, zone)
		if keepsOffset {
			return cut(us+offset) - offset
		}
		return instantIn(cut(us+offset), zone)
	})
}

// pgPart is EXTRACT, whose result is a numeric, or date_part, whose result is a double. Seconds have their fraction.
func (b *Binder) pgPart(extract bool, args []*Expr) (*Expr, error) {
	unit, err := textOf(args[0], "the part of a time")
	if err != nil {
		return nil, err
	}
	unit = unitOf(unit)
	x, isDate := args[1], args[1].Type.Kind == schema.Date
	if extract && isDate && fixedUnits[unit] > 0 && unit != "day" {
		return nil, fmt.Errorf("a date has no %s: cast it to timestamp", unit)
	}

	if unit != "epoch" {
		x, err = b.onWall(x)
		if err != nil {
			return nil, err
		}
	}

	var e *Expr
	if timed(x.Type) && !isDate && (unit == "epoch" || unit == "second") {
		e, err = converted("exact "+unit, x, schema.DecimalOf(19, 6), false, func(v *vec.Vec, i int, out *vec.Vec) bool {
			us := v.Ints[i]
			if unit == "second" {
				us -= schema.FloorDiv(us, 60e6) * 60e6
			}
			out.Decs[i] = decimal128.FromI64(us)
			return true
		}, nil)
	} else {
		e, err = partOf(unit, x)
	}

	switch {
	case err != nil:
		return nil, err
	case extract:
		return Cast(e, asDecimal(e.Type))
	}
	return Cast(e, double)
}

// pgCurrentDate is current_date.
func (b *Binder) pgCurrentDate(n *syntax.Call) (*Expr, error) {
	now, err := b.now(n, "now")
	if err != nil {
		return nil, err
	}
	return b.convert(now, schema.Of(schema.Date), false)
}

// pgDateBin is date_bin, whose origin has the type of the time.
func (b *Binder) pgDateBin(n *syntax.Call) (*Expr, error) {
	if len(n.Args) != 3 {
		return b.call(n)
	}
	times, err := b.all(n.Args[1:])
	if err != nil {
		return nil, err
	}

	t, err := b.unify(n.Args[1:], times)
	if err != nil {
		return nil, err
	}
	if t.Kind == schema.Date {
		return nil, errors.New("date_bin needs timestamps: cast the dates to timestamp")
	}

	call := *n
	call.Args = []syntax.Node{n.Args[0], Given(n.Args[1].Place(), times[0]), Given(n.Args[2].Place(), times[1])}
	return b.call(&call)
}
