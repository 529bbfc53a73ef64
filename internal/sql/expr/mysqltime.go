package expr

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/apache/arrow/go/v17/arrow/decimal128"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/syntax"
	"sluice.io/sluice/internal/sql/vec"
	"sluice.io/sluice/internal/text/redact"
)

func instant(us int64) time.Time { return time.UnixMicro(us).UTC() }

// secondDigits returns how many digits of a second MySQL's type for an expression has. Columns have six.
func secondDigits(e *Expr) int {
	switch {
	case e.digits > 0:
		return e.digits - 1
	case e.Type.Kind == schema.Decimal:
		return min(6, e.Type.Scale)
	case e.literal != nil && e.literal.Kind == syntax.String:
		_, frac, _ := strings.Cut(e.literal.Text, ".")
		return min(6, len(frac)-len(strings.TrimLeft(frac, "0123456789")))
	case e.Type.Kind != schema.Timestamp && e.Type.Kind != schema.TimestampNTZ:
		return 0
	case e.Op == Column:
		return 6
	}

	digits := 0
	if e.Const != nil {
		digits = len(strings.TrimRight(fraction(e.Const.Ints[0], 6)[1:], "0"))
	}
	for _, a := range e.Args {
		digits = max(digits, secondDigits(a))
	}
	return digits
}

// fraction returns the point and the first digits of the fraction of a second, or nothing for no digits.
func fraction(us int64, digits int) string {
	if digits == 0 {
		return ""
	}
	return fmt.Sprintf(".%06d", us-schema.FloorDiv(us, 1e6)*1e6)[:1+digits]
}

// withDigits cuts a time off after some digits of its second.
func withDigits(x *Expr, digits int) (*Expr, error) {
	unit := tenTo(6 - digits).Int64()
	e, err := overInts(fmt.Sprint("digits ", digits), x.Type, x, func(us int64) int64 { return schema.FloorDiv(us, unit) * unit })
	if err == nil {
		e.digits = digits + 1
	}
	return e, err
}

// within makes a date or a time NULL if it is not in the years from first to 9999.
func within(x *Expr, first int) (*Expr, error) {
	from, to := time.Date(first, 1, 1, 0, 0, 0, 0, time.UTC).UnixMicro(), time.Date(10000, 1, 1, 0, 0, 0, 0, time.UTC).UnixMicro()
	if x.Type.Kind == schema.Date {
		from, to = from/dayMicros, to/dayMicros
	}

	return computed(fmt.Sprint("since ", first), Other, x.Type, []*Expr{x}, func(v []*vec.Vec, _ int) (*vec.Vec, error) {
		out := &vec.Vec{Ints: v[0].Ints, Null: anyNull(v...)}
		for i, t := range out.Ints {
			if t < from || t >= to {
				out.SetNull(i)
			}
		}
		return out, nil
	})
}

// inCalendar makes the result of adding an interval NULL where MySQL has no such time.
func inCalendar(x *Expr, err error) (*Expr, error) {
	if err != nil {
		return nil, err
	}
	return within(x, 0)
}

// mysqlWeek is week(x [, mode]), or yearweek.
func mysqlWeek(args []*Expr, withYear bool) (*Expr, error) {
	mode := int64(0)
	if len(args) == 2 {
		if args[1].Const == nil || !whole(args[1].Type) {
			return nil, errors.New("the mode of a week is a number from 0 to 7: week(x, 3)")
		}
		mode = args[1].Const.Ints[0] & 7
	}

	x, err := micros(args[0])
	if err != nil {
		return nil, err
	}

	return overInts(fmt.Sprint("week ", mode, withYear), long, x, func(us int64) int64 {
		if withYear {
			year, week := weekOf(instant(us), mode|2)
			return int64(100*year + week)
		}
		_, week := weekOf(instant(us), mode)
		return int64(week)
	})
}

// unixTimestamp has the fraction of the second if the time has one. It is NULL before 1970.
func unixTimestamp(args []*Expr) (*Expr, error) {
	digits := secondDigits(args[0])
	x, err := micros(args[0])
	if err == nil {
		x, err = within(x, 1970)
	}
	if err != nil {
		return nil, err
	}
	if digits == 0 {
		return partOf("epoch", x)
	}

	t, unit := schema.DecimalOf(12+digits, digits), tenTo(6-digits).Int64()
	return computed("unix_timestamp", Other, t, []*Expr{x}, func(v []*vec.Vec, n int) (*vec.Vec, error) {
		out := vec.New(t, n)
		out.Null = anyNull(v...)
		for i, us := range v[0].Ints {
			out.Decs[i] = decimal128.FromI64(us / unit)
		}
		return out, nil
	})
}

func mysqlFromUnixtime(args []*Expr) (*Expr, error) {
	digits := secondDigits(args[0])
	if floating(args[0].Type) {
		digits = 6
	}

	x, err := fromUnixtime(args)
	if err == nil {
		x, err = within(x, 1970)
	}
	if err != nil {
		return nil, err
	}
	return withDigits(x, digits)
}

// strToDate refuses formats for which MySQL returns a time of day, or a date with zeros.
func strToDate(args []*Expr) (*Expr, error) {
	format, err := textOf(args[1], "the format of str_to_date")
	if err != nil {
		return nil, err
	}
	ps, err := pieces(format)
	if err != nil {
		return nil, err
	}

	for _, letters := range []string{"Yy", "mcMb", "de"} {
		if !slices.ContainsFunc(ps, func(p piece) bool { return strings.IndexByte(letters, p.letter) >= 0 }) {
			return nil, errors.New("the format needs a year, a month and a day: add what is missing, as in " +
				"str_to_date(concat(x, '-01'), '%Y-%m-%d')")
		}
	}

	e, err := dateParse(args)
	if err == nil && strings.Contains(format, "%f") {
		return withDigits(e, 6)
	}
	return e, err
}

// longestTime is the limit of MySQL's type TIME, 838:59:59.999999, in microseconds.
const longestTime = 839*3600e6 - 1

// timeDiff returns the span between two times as the text of a TIME: -25:00:00.
func timeDiff(args []*Expr) (*Expr, error) {
	digits := max(secondDigits(args[0]), secondDigits(args[1]))
	for i, a := range args {
		if a.Type.Kind == schema.Date || (a.literal != nil && !strings.Contains(a.literal.Text, ":")) {
			return nil, errors.New("timediff needs two dates with a time of day: use datediff(a, b) for dates")
		}
		var err error
		args[i], err = micros(a)
		if err != nil {
			return nil, err
		}
	}

	return computed(fmt.Sprint("timediff ", digits), Other, text, args, func(v []*vec.Vec, n int) (*vec.Vec, error) {
		out := vec.New(text, n)
		out.Null = anyNull(v...)

		for i := range n {
			us, sign := v[0].Ints[i]-v[1].Ints[i], ""
			if us < 0 {
				us, sign = -us, "-"
			}
			us = min(us, longestTime)
			out.Strs[i] = fmt.Sprintf("%s%02d:%02d:%02d%s", sign, us/3600e6, us/60e6%60, us/1e6%60, fraction(us, digits))
		}

		return out, nil
	})
}

var timeText = regexp.MustCompile(`^(?:(-?)(\d{1,3})|\d{4}-\d\d-\d\d (\d\d)):([0-5]\d)(?::([0-5]\d)(?:\.(\d{1,6}))?)?$`)

// timeFormat formats the text of a TIME, or the time of day of a time.
func timeFormat(args []*Expr) (*Expr, error) {
	format, err := textOf(args[1], "the format of time_format")
	if err != nil {
		return nil, err
	}
	ps, err := pieces(strings.ReplaceAll(format, "%T", "%H:%i:%s"))
	if err != nil {
		return nil, err
	}

	for _, p := range ps {
		if p.letter != 0 && strings.IndexByte("HkhIlisSfpr", p.letter) < 0 {
			return nil, fmt.Errorf("a time of day has no %%%c: use date_format", p.letter)
		}
	}

	if err := asTexts("time_format", args[:1]); err != nil {
		return nil, err
	}

	return textFunc("time_format "+format, 1, args[:1], func(s []string, _ []int64) (string, error) {
		m := timeText.FindStringSubmatch(s[0])
		number := func(digits string) int { n, _ := strconv.Atoi(digits); return n } // a part that is missing is 0
		if m == nil || number(m[2]) > 838 {
			return "", redact.Errorf("%q is not a time such as 13:05:00", redact.Value(s[0]))
		}

		hours := number(m[2] + m[3])
		t := time.Date(1970, 1, 1, hours%24, number(m[4]), number(m[5]), 1000*number((m[6] + "000000")[:6]), time.UTC)
		b := []byte(m[1])
		for _, p := range ps {
			switch p.letter {
			case 'H':
				b = fmt.Appendf(b, "%02d", hours)
			case 'k':
				b = fmt.Append(b, hours)
			default:
				b = p.append(b, t)
			}
		}

		return string(b), nil
	})
}
