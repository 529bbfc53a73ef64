package expr

import (
	"errors"
	"fmt"
	"time"

	"github.com/apache/arrow/go/v17/arrow/decimal128"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/internal/numeral"
	"sluice.io/sluice/internal/sql/syntax"
	"sluice.io/sluice/internal/sql/vec"
)

// takesIntervals reports whether an arithmetic operator is one of intervalArithmetic.
func takesIntervals(op string, args []*Expr) bool {
	l, r := args[0], args[1]
	isTimestamp := func(e *Expr) bool { return timed(e.Type) && e.Type.Kind != schema.Date }
	isTime := func(e *Expr) bool { return timed(e.Type) || isStringLiteral(e) }
	if hasInterval(l) || hasInterval(r) {
		return true
	}
	mayInvolveInterval := op == "-" || (op == "+" && isStringLiteral(r))
	return mayInvolveInterval && ((isTimestamp(l) && isTime(r)) || (isTime(l) && isTimestamp(r)))
}

func isStringLiteral(e *Expr) bool { return e.literal != nil && e.literal.Kind == syntax.String }

// intervalArithmetic binds the difference of two times, and the operators that have an interval as an operand.
func (b *Binder) intervalArithmetic(n syntax.Node, op string, l, r *Expr) (_ *Expr, err error) {
	if (op == "+" && timed(r.Type)) || (op == "*" && !hasInterval(l)) {
		l, r = r, l
	}

	adds := op == "+" || op == "-"
	if adds && (isStringLiteral(r) || r.Type.Kind == schema.Void) && (op == "+" || hasInterval(l)) {
		r, err = toInterval(r, false)
		if err != nil {
			return nil, err
		}
	}

	sign := int64(1)
	if op == "-" {
		sign = -1
	}

	switch {
	case op == "-" && !hasInterval(l) && !hasInterval(r):
		return b.timeDifference(n, l, r)
	case adds && hasInterval(l) && hasInterval(r):
		return intervals("interval "+op, []*Expr{l, r}, func(v []*vec.Vec, i int) (span, error) {
			return decodeSpan(v[0].Strs[i]).plus(decodeSpan(v[1].Strs[i]), sign), nil
		})
	case adds && timed(l.Type) && hasInterval(r):
		return b.movedBy(l, r, sign)
	case (op == "*" || op == "/") && hasInterval(l) && (numeric(r.Type) || r.Type.Kind == schema.Void):
		return b.scaledInterval(op, l, r)
	}

	return nil, fmt.Errorf("%s is not supported for these operands: an interval can be added to a time or an interval, and multiplied or "+
		"divided by a number. extract(epoch FROM x) returns its seconds", op)
}

// shiftInterval adds an INTERVAL to another interval, or subtracts it.
func (b *Binder) shiftInterval(n syntax.Node, x *Expr, iv *syntax.Interval, back bool) (*Expr, error) {
	by, err := b.intervalValue(iv)
	if err != nil {
		return nil, err
	}

	op := "+"
	if back {
		op = "-"
	}
	e, err := b.intervalArithmetic(n, op, x, by)
	return b.located(n, e, err)
}

// timeDifference is l - r, in days of 24 hours and a time.
func (b *Binder) timeDifference(n syntax.Node, l, r *Expr) (*Expr, error) {
	args := []*Expr{l, r}
	if _, err := b.unify([]syntax.Node{n, n}, args); err != nil {
		return nil, err
	}

	return intervals("time between", args, func(v []*vec.Vec, i int) (span, error) {
		us, ok := wholeOps["-"](v[0].Ints[i], v[1].Ints[i])
		if !ok {
			return span{}, errLongInterval
		}
		return span{days: us / dayMicros, micros: us % dayMicros}, nil
	})
}

// age is a - b in years, months and days of the calendar.
func (b *Binder) age(n *syntax.Call, args []*Expr) (*Expr, error) {
	t, err := b.unify(n.Args, args)
	if err != nil {
		return nil, err
	}
	if !timed(t) {
		return nil, fmt.Errorf("age needs times, not %s", t)
	}

	for i := range args {
		args[i], err = b.convert(args[i], schema.Of(schema.TimestampNTZ), false)
		if err != nil {
			return nil, err
		}
	}

	return intervals("age", args, func(v []*vec.Vec, i int) (span, error) {
		late, early := v[0].Ints[i], v[1].Ints[i]
		if late < early {
			return span{}.plus(calendarSpan(late, early), -1), nil
		}
		return calendarSpan(early, late), nil
	})
}

// calendarSpan subtracts each field of a time from that of a later one. Like PostgreSQL, it borrows days from the earlier month.
func calendarSpan(early, late int64) span {
	fields := func(us int64) span {
		t := time.UnixMicro(us).UTC()
		return span{int64(t.Year())*12 + int64(t.Month()), int64(t.Day()), us - schema.FloorDiv(us, dayMicros)*dayMicros}
	}
	s := fields(late).plus(fields(early), -1)
	if s.micros < 0 {
		s.micros += dayMicros
		s.days--
	}

	if s.days < 0 {
		t := time.UnixMicro(early).UTC()
		s.days += int64(time.Date(t.Year(), t.Month()+1, 0, 0, 0, 0, 0, time.UTC).Day())
		s.months--
	}

	return s
}

// movedBy adds an interval to a time, or subtracts it if sign is -1.
func (b *Binder) movedBy(x, interval *Expr, sign int64) (*Expr, error) {
	x, err := micros(x)
	if err != nil {
		return nil, err
	}

	zone, err := b.calendarZone(x.Type)
	if err != nil {
		return nil, err
	}
	return eachRow(fmt.Sprint("moved ", sign, zone), x.Type, []*Expr{x, interval}, func(v []*vec.Vec, i int, out *vec.Vec) (err error) {
		out.Ints[i], err = span{}.plus(decodeSpan(v[1].Strs[i]), sign).after(v[0].Ints[i], zone)
		return err
	})
}

func (b *Binder) scaledInterval(op string, interval, number *Expr) (*Expr, error) {
	number, err := Cast(number, double)
	if err == nil && op == "/" && !b.Postgres { // a division by zero is NULL
		zero := &syntax.Literal{Kind: syntax.Number, Text: "0"}
		number, err = b.Compose(&syntax.Call{Name: "nullif", Args: []syntax.Node{Given(0, number), zero}})
	}
	if err != nil {
		return nil, err
	}

	return intervals("interval "+op, []*Expr{interval, number}, func(v []*vec.Vec, i int) (span, error) {
		s, factor := decodeSpan(v[0].Strs[i]), v[1].Floats[i]
		switch {
		case op == "*":
			return s.scaled(func(x float64) float64 { return x * factor })
		case factor == 0:
			return s, errors.New("an interval is divided by zero: write nullif(n, 0)")
		}
		return s.scaled(func(x float64) float64 { return x / factor })
	})
}

func negativeInterval(x *Expr) (*Expr, error) {
	return intervals("negative", []*Expr{x}, func(v []*vec.Vec, i int) (span, error) { return span{}.plus(decodeSpan(v[0].Strs[i]), -1), nil })
}

// comparableIntervals replaces intervals by their lengths, so that 1 day equals 24 hours.
func (b *Binder) comparableIntervals(nodes []syntax.Node, args []*Expr) (_ schema.Type, err error) {
	for i, a := range args {
		if !hasInterval(a) && !isStringLiteral(a) && a.Type.Kind != schema.Void {
			way := "INTERVAL '2 days', or extract(epoch FROM x)"
			if a.Type.Kind == schema.String && !numeral.Is(a.Type) {
				way = "x::interval"
			}
			return long, b.fail(nodes[i], "an interval cannot be compared with %s: write %s", a.Type, way)
		}

		a, err = toInterval(a, false)
		if err == nil {
			args[i], err = intervalField("length", long, a, span.length)
		}
		if err != nil {
			return long, b.fail(nodes[i], "%s", err)
		}
	}

	return long, nil
}

// intervalField returns a number that f computes from an interval. For a decimal type, f returns the digits without the point.
func intervalField(name string, t schema.Type, x *Expr, f func(span) int64) (*Expr, error) {
	return eachRow("interval "+name, t, []*Expr{x}, func(v []*vec.Vec, i int, out *vec.Vec) error {
		if n := f(decodeSpan(v[0].Strs[i])); out.Decs != nil {
			out.Decs[i] = decimal128.FromI64(n)
		} else {
			out.Ints[i] = n
		}
		return nil
	})
}

// intervalParts are the parts of an interval for extract. epoch and second are in microseconds. A year has 365.25 days.
var intervalParts = map[string]func(span) int64{
	"epoch":  func(s span) int64 { return s.length() + s.months/12*(5*dayMicros+dayMicros/4) },
	"year":   func(s span) int64 { return s.months / 12 },
	"month":  func(s span) int64 { return s.months % 12 },
	"day":    func(s span) int64 { return s.days },
	"hour":   func(s span) int64 { return s.micros / 3600e6 },
	"minute": func(s span) int64 { return s.micros / 60e6 % 60 },
	"second": func(s span) int64 { return s.micros % 60e6 },
}

// intervalPart is extract(unit FROM x), which returns a decimal, or else date_part(unit, x), which returns a double.
func intervalPart(unit, x *Expr, extract bool) (*Expr, error) {
	name, err := textOf(unit, "the part of an interval")
	if err != nil {
		return nil, err
	}
	name = unitOf(name)
	if intervalParts[name] == nil {
		return nil, fmt.Errorf("an interval has no part %q: use epoch, year, month, day, hour, minute or second", name)
	}

	t := schema.DecimalOf(19, 0)
	if name == "epoch" || name == "second" {
		t.Scale = 6
	}
	e, err := intervalField(name, t, x, intervalParts[name])
	if err != nil || extract {
		return e, err
	}
	return Cast(e, double)
}

// totalInterval is sum and avg of intervals. It adds months, days and times separately.
func (a *aggregate) totalInterval() (*Expr, error) {
	if a.distinct {
		return nil, fmt.Errorf("%s(DISTINCT x) is not supported for intervals: use extract(epoch FROM x)", a.name)
	}

	var totals []*Expr
	for i, f := range []func(span) int64{
		func(s span) int64 { return s.months },
		func(s span) int64 { return s.days },
		func(s span) int64 { return s.micros },
		func(span) int64 { return 1 },
	} {
		e, err := intervalField(fmt.Sprint("field ", i), long, a.args[0], f)
		if err == nil {
			e, err = a.add("sum", false, e)
		}
		if err != nil {
			return nil, err
		}
		totals = append(totals, e)
	}

	mean := a.name == "avg"
	return intervals("interval "+a.name, totals, func(v []*vec.Vec, i int) (span, error) {
		sum := span{v[0].Ints[i], v[1].Ints[i], v[2].Ints[i]}
		if !mean {
			return sum, nil
		}
		return sum.scaled(func(x float64) float64 { return x / float64(v[3].Ints[i]) })
	})
}
