package expr

import (
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/syntax"
	"sluice.io/sluice/internal/sql/vec"
)

// shift adds an interval to a time, or subtracts it.
func (b *Binder) shift(n, of syntax.Node, iv *syntax.Interval, back bool) (*Expr, error) {
	x, err := b.Bind(of)
	if err != nil {
		return nil, err
	}
	if hasInterval(x) {
		return b.shiftInterval(n, x, iv, back)
	}

	if x.literal != nil && x.literal.Kind == syntax.String {
		v, ok := b.parseAs(x.literal, schema.Of(schema.Timestamp))
		if !ok {
			return nil, b.fail(of, "%q is not a time", x.literal.Text)
		}
		x = Constant(v)
	}

	if !timed(x.Type) {
		return nil, b.fail(of, "an interval can only be added to a time, but this is %s", x.Type)
	}
	if b.Postgres {
		sign := 1 - 2*bit(back)
		e, err := b.pgShift(x, sign*iv.Months, sign*iv.Days, sign*(iv.Micros-iv.Days*dayMicros))
		return b.located(n, e, err)
	}

	if x.Type.Kind == schema.Timestamp && (iv.Months != 0 || iv.Days != 0) {
		b.zoneDiffers()
	}
	if x.Type.Kind == schema.Date && iv.Micros%dayMicros != 0 {
		x, err = Cast(x, schema.Of(schema.TimestampNTZ))
		if err != nil {
			return nil, err
		}
	}

	months, micros := iv.Months, iv.Micros
	if back {
		months, micros = -months, -micros
	}

	e, err := computed(fmt.Sprint("shift ", months, " ", micros), Other, x.Type, []*Expr{x}, func(v []*vec.Vec, n int) (*vec.Vec, error) {
		out := &vec.Vec{Ints: make([]int64, n), Null: v[0].Null}
		for i, t := range v[0].Ints {
			if out.IsNull(i) {
				continue
			}
			if x.Type.Kind == schema.Date {
				out.Ints[i] = schema.FloorDiv(addMonths(t*dayMicros, months), dayMicros) + micros/dayMicros
				continue
			}

			moved := addMonths(t, months)
			out.Ints[i] = moved + micros
			if (moved^out.Ints[i])&(micros^out.Ints[i]) < 0 {
				return nil, errTooLarge
			}
		}

		return out, nil
	})
	if b.MySQL {
		e, err = inCalendar(e, err)
	}
	return b.located(n, e, err)
}

// addMonths keeps the day of the month, or uses the last day if the month is shorter.
func addMonths(us, months int64) int64 {
	if months == 0 {
		return us
	}
	t := time.UnixMicro(us).UTC()
	first := time.Date(t.Year(), t.Month()+time.Month(months), 1, t.Hour(), t.Minute(), t.Second(), t.Nanosecond(), time.UTC)
	last := first.AddDate(0, 1, -1).Day()
	return first.AddDate(0, 0, min(t.Day(), last)-1).UnixMicro()
}

// fixedUnits are the units of time that have a length, in microseconds.
var fixedUnits = map[string]int64{"microsecond": 1, "millisecond": 1000, "second": 1e6, "minute": 60e6, "hour": 3600e6, "day": dayMicros}

func unitOf(name string) string {
	return strings.TrimSuffix(strings.ToLower(name), "s")
}

// truncate returns the function that truncates a time to a unit in a time zone, or nil if there is no such unit.
func truncate(unit string, zone *time.Location) func(us int64) int64 {
	if n, ok := fixedUnits[unit]; ok && (zone == time.UTC || n < 60e6) {
		return func(us int64) int64 { return schema.FloorDiv(us, n) * n }
	}

	begin := map[string]func(t time.Time) time.Time{
		"minute": func(t time.Time) time.Time {
			return t.Add(-time.Duration(t.Second())*time.Second - time.Duration(t.Nanosecond()))
		},
		"hour": func(t time.Time) time.Time {
			return t.Add(-time.Duration(t.Minute())*time.Minute - time.Duration(t.Second())*time.Second - time.Duration(t.Nanosecond()))
		},
		"day": func(t time.Time) time.Time { return time.Date(t.Year(), t.Month(), t.Day(), 0, 0, 0, 0, zone) },
		"week": func(t time.Time) time.Time {
			return time.Date(t.Year(), t.Month(), t.Day()-(int(t.Weekday())+6)%7, 0, 0, 0, 0, zone)
		},
		"month":   func(t time.Time) time.Time { return time.Date(t.Year(), t.Month(), 1, 0, 0, 0, 0, zone) },
		"quarter": func(t time.Time) time.Time { return time.Date(t.Year(), (t.Month()-1)/3*3+1, 1, 0, 0, 0, 0, zone) },
		"year":    func(t time.Time) time.Time { return time.Date(t.Year(), 1, 1, 0, 0, 0, 0, zone) },
	}[unit]
	if begin == nil {
		return nil
	}
	return func(us int64) int64 { return begin(time.UnixMicro(us).In(zone)).UnixMicro() }
}

// part returns the function that extracts a part of a time, or nil if there is no such part.
func part(unit string) func(us int64) int64 {
	of := func(f func(time.Time) int) func(int64) int64 {
		return func(us int64) int64 { return int64(f(time.UnixMicro(us).UTC())) }
	}

	switch unit {
	case "year":
		return of(time.Time.Year)
	case "quarter":
		return of(func(t time.Time) int { return (int(t.Month())-1)/3 + 1 })
	case "month":
		return of(func(t time.Time) int { return int(t.Month()) })
	case "week":
		return of(func(t time.Time) int { _, w := t.ISOWeek(); return w })
	case "day":
		return of(time.Time.Day)
	case "dow", "dayofweek":
		return of(func(t time.Time) int { return int(t.Weekday()) })
	case "isodow":
		return of(func(t time.Time) int { return (int(t.Weekday())+6)%7 + 1 })
	case "doy", "dayofyear":
		return of(time.Time.YearDay)
	case "hour":
		return of(time.Time.Hour)
	case "minute":
		return of(time.Time.Minute)
	case "second":
		return of(time.Time.Second)
	case "epoch":
		return func(us int64) int64 { return schema.FloorDiv(us, 1e6) }
	}

	return nil
}

// micros converts a column of times to microseconds.
func micros(x *Expr) (*Expr, error) {
	if x.literal != nil && x.literal.Kind == syntax.String {
		v, ok := parseAs(x.literal, schema.Of(schema.Timestamp))
		if !ok {
			return nil, fmt.Errorf("%q is not a time", x.literal.Text)
		}
		return Constant(v), nil
	}

	if !timed(x.Type) {
		return nil, fmt.Errorf("expected a time, but this is %s", x.Type)
	}
	if x.Type.Kind == schema.Date {
		return Cast(x, schema.Of(schema.TimestampNTZ))
	}
	return x, nil
}

func zoneOf(x *Expr) (*time.Location, error) {
	name, err := textOf(x, "a time zone")
	if err != nil {
		return nil, err
	}
	zone, err := time.LoadLocation(name)
	if err != nil || name == "Local" {
		return nil, fmt.Errorf("unknown time zone %q", name)
	}
	return zone, nil
}

// dateTrunc is date_trunc('day', x) and date_trunc('day', x, 'Europe/Berlin').
func dateTrunc(args []*Expr) (*Expr, error) {
	unit, err := textOf(args[0], "the unit of date_trunc")
	if err != nil {
		return nil, err
	}
	zone := time.UTC

	if len(args) == 3 {
		zone, err = zoneOf(args[2])
		if err != nil {
			return nil, err
		}
	}

	f := truncate(unitOf(unit), zone)
	if f == nil {
		return nil, fmt.Errorf("date_trunc does not support %q: use second, minute, hour, day, week, month, quarter or year", unit)
	}
	x, err := micros(args[1])
	if err != nil {
		return nil, err
	}

	e, err := overInts("date_trunc "+unitOf(unit)+" "+zone.String(), x.Type, x, f)
	if err == nil && args[1].Type.Kind == schema.Date {
		return Cast(e, args[1].Type)
	}
	return e, err
}

func datePart(args []*Expr) (*Expr, error) { return datePartWith(exactPartOf, args) }

func datePartWith(part func(unit string, x *Expr) (*Expr, error), args []*Expr) (*Expr, error) {
	unit, err := textOf(args[0], "the part of a time")
	if err != nil {
		return nil, err
	}
	return part(unit, args[1])
}

// exactPartOf is partOf, except that the epoch has the fraction of its second.
func exactPartOf(unit string, x *Expr) (*Expr, error) {
	if unitOf(unit) != "epoch" {
		return partOf(unit, x)
	}

	x, err := micros(x)
	if err != nil {
		return nil, err
	}

	e, err := converted("epoch", x, double, false, func(v *vec.Vec, i int, out *vec.Vec) bool {
		out.Floats[i] = float64(v.Ints[i]) / 1e6
		return true
	}, nil)
	if err != nil {
		return nil, err
	}

	// Queries make keys of its text, which must not have the exponent of other large doubles.
	e.asText, err = converted("epoch as text", e, text, false, func(v *vec.Vec, i int, out *vec.Vec) bool {
		out.Strs[i] = strconv.FormatFloat(v.Floats[i], 'f', -1, 64)
		return true
	}, nil)
	return e, err
}

func partOf(unit string, x *Expr) (*Expr, error) {
	f := part(unitOf(unit))
	if f == nil {
		return nil, fmt.Errorf("a time has no part %q: use year, quarter, month, week, day, dow, doy, hour, minute, second or epoch", unit)
	}
	x, err := micros(x)
	if err != nil {
		return nil, err
	}
	return overInts("part "+unitOf(unit), long, x, f)
}

// dateDiff returns the number of boundaries of a unit between two times.
func dateDiff(args []*Expr) (*Expr, error) {
	unit, err := textOf(args[0], "the unit of date_diff")
	if err != nil {
		return nil, err
	}

	unit = unitOf(unit)
	months := map[string]int64{"month": 1, "quarter": 3, "year": 12}[unit]
	size := fixedUnits[unit]
	if months == 0 && size == 0 {
		return nil, fmt.Errorf("date_diff does not support %q: use microsecond to day, month, quarter or year", unit)
	}

	at := func(us int64) int64 {
		if size > 0 {
			return schema.FloorDiv(us, size)
		}
		t := time.UnixMicro(us).UTC()
		return schema.FloorDiv(int64(t.Year())*12+int64(t.Month())-1, months)
	}

	var xs [2]*Expr
	for i := range xs {
		xs[i], err = micros(args[i+1])
		if err != nil {
			return nil, err
		}
	}

	return computed("date_diff "+unit, Other, long, xs[:], wholes(func(a, b int64) (int64, bool) { return at(b) - at(a), true }))
}

func overInts(name string, t schema.Type, x *Expr, f func(int64) int64) (*Expr, error) {
	return computed(name, Other, t, []*Expr{x}, func(v []*vec.Vec, n int) (*vec.Vec, error) {
		out := &vec.Vec{Ints: make([]int64, n), Null: v[0].Null}
		last, was := int64(math.MinInt64), int64(0)
		for i, y := range v[0].Ints {
			if out.IsNull(i) {
				continue
			}
			if y != last || i == 0 {
				last, was = y, f(y)
			}
			out.Ints[i] = was
		}

		return out, nil
	})
}
