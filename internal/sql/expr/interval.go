package expr

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"strings"
	"time"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/syntax"
	"sluice.io/sluice/internal/sql/vec"
	"sluice.io/sluice/internal/text/redact"
)

// intervalType is the type of intervals. Delta has none, so it exists only within a query, and results have intervals as text.
// Its values are bytes that sort as the intervals do, so the operators of a query need not know about it.
var intervalType = schema.Type{Kind: schema.Binary, Scale: 1}

// IsInterval reports whether a type is that of intervals, such as the difference of two timestamps.
func IsInterval(t schema.Type) bool { return t.Kind == schema.Binary && t.Scale != 0 }

func hasInterval(e *Expr) bool { return IsInterval(e.Type) }

// span is an interval as PostgreSQL has it. Months and days are separate, because their lengths vary.
type span struct{ months, days, micros int64 }

const (
	monthDays   = 30 // for comparisons and fractions, as in PostgreSQL
	encodedSpan = 24
)

var errLongInterval = errors.New("an interval is longer than 100000 years: exclude such rows with WHERE, or use date_diff")

func spanOf(iv *syntax.Interval) span {
	return span{iv.Months, iv.Days, iv.Micros - iv.Days*dayMicros}
}

// length returns the microseconds by which intervals are compared.
func (s span) length() int64 { return (s.months*monthDays+s.days)*dayMicros + s.micros }

// fits reports whether two such intervals can be added without an overflow.
func (s span) fits() bool {
	abs := func(n int64) float64 { return math.Abs(float64(n)) }
	return (abs(s.months)*monthDays+abs(s.days))*dayMicros+abs(s.micros) < 1<<62
}

func (s span) encode() string {
	b := binary.BigEndian.AppendUint64(make([]byte, 0, encodedSpan), uint64(s.length())^1<<63)
	b = binary.BigEndian.AppendUint64(b, uint64(s.months))
	return string(binary.BigEndian.AppendUint64(b, uint64(s.days)))
}

func decodeSpan(value string) span {
	if len(value) != encodedSpan { // the place of a NULL
		return span{}
	}
	word := func(i int) uint64 { return binary.BigEndian.Uint64([]byte(value[8*i : 8*i+8])) }
	s := span{months: int64(word(1)), days: int64(word(2))}
	s.micros = int64(word(0)^1<<63) - s.length()
	return s
}

// String prints an interval as PostgreSQL does by default, such as "1 year 2 mons 3 days 04:05:06.5".
func (s span) String() string {
	var parts []string
	sign := "" // a positive part has a sign only after a negative one
	for i, n := range []int64{s.months / 12, s.months % 12, s.days} {
		if n == 0 {
			continue
		}
		part := fmt.Sprint(n, " ", []string{"year", "mon", "day"}[i])
		if n != 1 {
			part += "s"
		}

		if n > 0 {
			part, sign = sign+part, ""
		} else {
			sign = "+"
		}

		parts = append(parts, part)
	}

	if s.micros != 0 || parts == nil {
		if s.micros < 0 {
			sign = "-"
		}
		us := max(s.micros, -s.micros)
		fraction := strings.TrimRight(strings.TrimRight(fmt.Sprintf(".%06d", us%1e6), "0"), ".")
		parts = append(parts, fmt.Sprintf("%s%02d:%02d:%02d%s", sign, us/3600e6, us/60e6%60, us/1e6%60, fraction))
	}
	return strings.Join(parts, " ")
}

// plus adds another interval, or subtracts it if sign is -1.
func (s span) plus(o span, sign int64) span {
	return span{s.months + sign*o.months, s.days + sign*o.days, s.micros + sign*o.micros}
}

// scaled multiplies or divides each part with f. Fractions of months become days, and fractions of days become time.
func (s span) scaled(f func(float64) float64) (span, error) {
	toMicros := func(x float64) float64 { return math.RoundToEven(x*1e6) / 1e6 }
	months, monthFraction := math.Modf(f(float64(s.months)))
	days, dayFraction := math.Modf(f(float64(s.days)))
	moreDays, moreFraction := math.Modf(toMicros(monthFraction * monthDays))
	seconds := toMicros((dayFraction + moreFraction) * 86400)
	days += moreDays + math.Trunc(seconds/86400)
	micros := math.RoundToEven(f(float64(s.micros)) + float64(math.Mod(seconds, 86400)*1e6))
	if size := math.Abs(months) + math.Abs(days) + math.Abs(micros); !finite(size) || size >= 1<<62 {
		return span{}, errLongInterval
	}
	return span{int64(months), int64(days), int64(micros)}, nil
}

// after returns the time that is the interval after another one. Months and days are those of the calendar in a zone.
func (s span) after(us int64, zone *time.Location) (int64, error) {
	if max(us, -us) >= 1<<62 {
		return 0, errTooLarge
	}
	if s.months != 0 {
		us = instantIn(addMonths(wallClockIn(us, zone), s.months), zone)
	}
	if s.days != 0 {
		us = instantIn(wallClockIn(us, zone)+s.days*dayMicros, zone)
	}
	return us + s.micros, nil
}

// parseInterval returns a column with the interval that a literal is.
func parseInterval(l *syntax.Literal) (*vec.Vec, bool) {
	v := vec.New(intervalType, 1)
	if l.Kind == syntax.Null {
		v.SetNull(0)
		return v, true
	}
	iv, ok := syntax.ParseInterval(l.Text)
	v.Strs[0] = spanOf(&iv).encode()
	return v, ok && l.Kind == syntax.String && spanOf(&iv).fits()
}

// intervalValue binds an INTERVAL that is not simply added to a time.
func (b *Binder) intervalValue(n *syntax.Interval) (*Expr, error) {
	switch s := spanOf(n); {
	case b.MySQL:
		return nil, b.fail(n, "an interval can only be added to or subtracted from a time: for a multiple write date_add('minute', 30 * n, x)")
	case !s.fits():
		return nil, b.fail(n, "%s", errLongInterval)
	default:
		e := Constant(&vec.Vec{Type: intervalType, Strs: []string{s.encode()}})
		e.meter = b.Meter
		return e, nil
	}
}

// eachRow returns an expression whose value put sets for each row in which no argument is NULL.
func eachRow(name string, t schema.Type, args []*Expr, put func(v []*vec.Vec, i int, out *vec.Vec) error) (*Expr, error) {
	return computed(name, Other, t, args, func(v []*vec.Vec, n int) (*vec.Vec, error) {
		out := vec.New(t, n)
		out.Null = anyNull(v...)

		for i := range n {
			if out.IsNull(i) {
				continue
			}
			if err := put(v, i, out); err != nil {
				return nil, err
			}
		}

		return out, nil
	})
}

// intervals is eachRow for a function that returns an interval.
func intervals(name string, args []*Expr, f func(v []*vec.Vec, i int) (span, error)) (*Expr, error) {
	return eachRow(name, intervalType, args, func(v []*vec.Vec, i int, out *vec.Vec) error {
		s, err := f(v, i)
		if err == nil && !s.fits() {
			err = errLongInterval
		}
		out.Strs[i] = s.encode()
		return err
	})
}

// toInterval casts text to an interval.
func toInterval(x *Expr, try bool) (*Expr, error) {
	switch {
	case hasInterval(x):
		return x, nil
	case x.Type.Kind == schema.Void:
		return Cast(x, intervalType)
	case x.Type.Kind != schema.String:
		return nil, fmt.Errorf("%s can't become an interval: multiply a number with one, as in n * INTERVAL '1 second'", x.Type)
	}

	return eachRow(fmt.Sprint("to interval ", try), intervalType, []*Expr{x}, func(v []*vec.Vec, i int, out *vec.Vec) error {
		one, ok := parseInterval(&syntax.Literal{Kind: syntax.String, Text: v[0].Strs[i]})
		out.Strs[i] = one.Strs[0]
		return misfit(ok, try, v[0].Strs[i], "an interval, such as '1 day 02:30:00'", out, i)
	})
}

// misfit handles a value that a cast could not convert, unless ok is set: it is NULL for TRY_CAST, and otherwise an error.
func misfit(ok, try bool, value, what string, out *vec.Vec, i int) error {
	switch {
	case ok:
	case try:
		out.SetNull(i)
	default:
		return redact.Errorf("%.60q is not %s; TRY_CAST returns NULL for it", redact.Value(value), what)
	}
	return nil
}
