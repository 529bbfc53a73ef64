package expr

import (
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/vec"
)

// dateAdd is date_add('day', n, x): x and n units more. A number that is the same for all rows is written as an INTERVAL, too.
func dateAdd(args []*Expr) (*Expr, error) {
	unit, err := textOf(args[0], "the unit of date_add")
	if err != nil {
		return nil, err
	}
	unit = unitOf(unit)
	size := fixedUnits[unit]
	if unit == "week" {
		size = 7 * dayMicros
	}

	months := map[string]int64{"month": 1, "quarter": 3, "year": 12}[unit]
	if size == 0 && months == 0 {
		return nil, fmt.Errorf("date_add does not support %q: use microsecond to day, week, month, quarter or year", unit)
	}
	if !whole(args[1].Type) && args[1].Type.Kind != schema.Void {
		return nil, fmt.Errorf("date_add needs an integer number of units, not %s", args[1].Type)
	}

	n, err := Cast(args[1], long)
	if err != nil {
		return nil, err
	}

	x, err := micros(args[2])
	if err != nil {
		return nil, err
	}

	const most = 100_000 * 12 // months; years beyond are no times
	e, err := computed("date_add "+unit, Other, x.Type, []*Expr{x, n}, wholes(func(us, n int64) (int64, bool) {
		if months > 0 {
			return addMonths(us, n*months), n >= -most/months && n <= most/months
		}
		if n > math.MaxInt64/size || n < math.MinInt64/size {
			return 0, false
		}
		sum := us + n*size
		return sum, (us^sum)&(n*size^sum) >= 0
	}))
	if err == nil && args[2].Type.Kind == schema.Date && size%dayMicros == 0 {
		return Cast(e, args[2].Type)
	}
	return e, err
}

// epochMillis converts a time to milliseconds since 1970, and these to a time.
func epochMillis(args []*Expr) (*Expr, error) {
	if whole(args[0].Type) {
		thousand := Constant(&vec.Vec{Type: long, Ints: []int64{1000}})
		return computed("epoch_ms", Other, schema.Of(schema.TimestampNTZ), append(args, thousand), wholes(wholeOps["*"]))
	}
	x, err := micros(args[0])
	if err != nil {
		return nil, err
	}
	return overInts("epoch_ms", long, x, func(us int64) int64 { return us / 1000 })
}

// fromUnixtime returns the time of a number of seconds since 1970.
func fromUnixtime(args []*Expr) (*Expr, error) {
	if !numeric(args[0].Type) && args[0].Type.Kind != schema.Void {
		return nil, errNoNumbers
	}
	s, err := Cast(args[0], double)
	if err != nil {
		return nil, err
	}

	t := schema.Of(schema.Timestamp)
	return computed("from_unixtime", Other, t, []*Expr{s}, func(v []*vec.Vec, n int) (*vec.Vec, error) {
		out := vec.New(t, n)
		out.Null = anyNull(v...)
		for i, f := range v[0].Floats {
			if us := math.Round(f * 1e6); math.Abs(us) < 1<<62 {
				out.Ints[i] = int64(us)
			} else {
				out.SetNull(i)
			}
		}

		return out, nil
	})
}

// A piece of a format is a text, or a letter that represents a part of a time.
type piece struct {
	letter byte // 0: text
	text   string
}

const formatLetters = "YymcdejHkhIlifsSpTrMbWaDwuUvVxX%"

// foreign finds the patterns of Java, Spark, Oracle and PostgreSQL, which MySQL would take for text.
var foreign = regexp.MustCompile(`(?i)\b(yy|yyyy|mm|dd|hh|hh24|hh12|mi|ss|mmm|mmmm)\b|yyyy`)

// minutesOfC reports whether a format has the minutes of strftime, which are the name of the month here: %M is the next part after an
// hour, or the last before %S.
func minutesOfC(ps []piece) bool {
	last := byte(0)
	for _, p := range ps {
		if (p.letter == 'M' && strings.IndexByte("HIhkl", last) >= 0) || (p.letter == 'S' && last == 'M') {
			return true
		}
		if p.letter != 0 {
			last = p.letter
		}
	}

	return false
}

// checkFormat refuses a format that is written for another function.
func checkFormat(format string, ps []piece) error {
	if minutesOfC(ps) {
		return errors.New("%M is the name of the month: write %i for minutes")
	}
	if !slices.ContainsFunc(ps, func(p piece) bool { return p.letter != 0 }) ||
		slices.ContainsFunc(ps, func(p piece) bool { return foreign.MatchString(p.text) }) {
		return fmt.Errorf("%q is not a format of MySQL: write each part of a time with %%, as in '%%Y-%%m-%%d %%H:%%i:%%s'", format)
	}
	return nil
}

// pieces reads a format as MySQL, Trino and Presto have it: %Y-%m-%d %H:%i:%s.
func pieces(format string) ([]piece, error) {
	var out []piece
	for rest := format; rest != ""; {
		at := strings.IndexByte(rest, '%')
		if at < 0 || at == len(rest)-1 {
			out = append(out, piece{text: rest})
			break
		}
		if at > 0 {
			out = append(out, piece{text: rest[:at]})
		}

		c := rest[at+1]
		switch {
		case strings.IndexByte(formatLetters, c) < 0:
			return nil, fmt.Errorf("the format has %%%c, which is not supported: use %%Y %%m %%d %%H %%i %%s %%f and others", c)
		case c == '%':
			out = append(out, piece{text: "%"})
		default:
			out = append(out, piece{letter: c})
		}

		rest = rest[at+2:]
	}

	return out, checkFormat(format, out)
}

func dateFormat(args []*Expr) (*Expr, error) {
	format, err := textOf(args[1], "the format of date_format")
	if err != nil {
		return nil, err
	}
	ps, err := pieces(format)
	if err != nil {
		return nil, err
	}
	return formatted("date_format "+format, args[0], ps)
}

// named returns the function that formats a time with one letter.
func named(format string) function {
	return function{1, 1, func(a []*Expr) (*Expr, error) { return dateFormat(append(a, textConstant(format))) }}
}

// lettersOfC has the parts of a format of strftime, with the letters that MySQL has for them.
var lettersOfC = map[string]byte{
	"Y":  'Y',
	"y":  'y',
	"m":  'm',
	"-m": 'c',
	"d":  'd',
	"-d": 'e',
	"H":  'H',
	"-H": 'k',
	"I":  'I',
	"-I": 'l',
	"M":  'i',
	"S":  'S',
	"f":  'f',
	"p":  'p',
	"T":  'T',
	"B":  'M',
	"b":  'b',
	"A":  'W',
	"a":  'a',
	"j":  'j',
	"w":  'w',
	"U":  'U',
	"V":  'v',
	"G":  'x',
}

var partOfC = regexp.MustCompile(`(?s)%-?.?|[^%]+`)

// strftime is date_format with the formats of C and DuckDB: %Y-%m-%d %H:%M:%S.
func strftime(args []*Expr) (*Expr, error) {
	format, err := textOf(args[1], "the format of strftime")
	if err != nil || !strings.Contains(format, "%") {
		return nil, errors.New("strftime needs a time, and then a quoted format with %: strftime(x, '%Y-%m')")
	}

	var ps []piece
	for _, p := range partOfC.FindAllString(format, -1) {
		switch letter := lettersOfC[p[1:]]; {
		case p[0] != '%' || p == "%%":
			ps = append(ps, piece{text: strings.TrimPrefix(p, "%")})
		case letter == 0:
			return nil, fmt.Errorf("the format has %s, which is not supported: use %%Y %%m %%d %%H %%M %%S %%f and others", p)
		default:
			ps = append(ps, piece{letter: letter})
		}
	}

	return formatted("strftime "+format, args[0], ps)
}

func formatted(name string, x *Expr, ps []piece) (*Expr, error) {
	x, err := micros(x)
	if err != nil {
		return nil, err
	}

	return computed(name, Other, text, []*Expr{x}, func(v []*vec.Vec, n int) (*vec.Vec, error) {
		out := vec.New(text, n)
		out.Null = anyNull(v...)
		var b []byte
		for i, us := range v[0].Ints {
			if out.IsNull(i) {
				continue
			}
			b = b[:0]
			for _, p := range ps {
				b = p.append(b, time.UnixMicro(us).UTC())
			}
			out.Strs[i] = string(b)
		}

		return out, nil
	})
}

// layouts are the letters that Go formats as MySQL does.
var layouts = map[byte]string{
	'Y': "2006",
	'y': "06",
	'm': "01",
	'c': "1",
	'd': "02",
	'e': "2",
	'H': "15",
	'h': "03",
	'I': "03",
	'l': "3",
	'i': "04",
	's': "05",
	'S': "05",
	'p': "PM",
	'T': "15:04:05",
	'r': "03:04:05 PM",
	'M': "January",
	'b': "Jan",
	'W': "Monday",
	'a': "Mon",
}

func (p piece) append(b []byte, t time.Time) []byte {
	if l, ok := layouts[p.letter]; ok {
		return t.AppendFormat(b, l)
	}

	switch p.letter {
	case 'j':
		return fmt.Appendf(b, "%03d", t.YearDay())
	case 'k':
		return fmt.Append(b, t.Hour())
	case 'f':
		return fmt.Appendf(b, "%06d", t.Nanosecond()/1000)
	case 'w':
		return fmt.Append(b, int(t.Weekday()))
	case 'U', 'u', 'V', 'v':
		_, week := weekOf(t, int64(strings.IndexByte("UuVv", p.letter)))
		return fmt.Appendf(b, "%02d", week)
	case 'X', 'x':
		year, _ := weekOf(t, int64(2+strings.IndexByte("Xx", p.letter)))
		return fmt.Appendf(b, "%04d", year)
	case 'D':
		suffix := "th"
		if d := t.Day(); d/10 != 1 && d%10 >= 1 && d%10 <= 3 {
			suffix = []string{"st", "nd", "rd"}[d%10-1]
		}
		return fmt.Appendf(b, "%d%s", t.Day(), suffix)
	}

	return append(b, p.text...)
}

// dateParse parses a time with a format. The result is a date if the format has no time of day, and NULL if the text
// does not match.
func dateParse(args []*Expr) (*Expr, error) {
	format, err := textOf(args[1], "the format of date_parse")
	if err != nil {
		return nil, err
	}
	ps, err := pieces(format)
	if err != nil {
		return nil, err
	}

	t := schema.Of(schema.Date)
	for _, p := range ps {
		switch {
		case p.letter == 0:
		case strings.IndexByte("HkhIlisSfpT", p.letter) >= 0:
			t = schema.Of(schema.TimestampNTZ)
		case strings.IndexByte("YymcdeMb", p.letter) < 0:
			return nil, fmt.Errorf("date_parse can't read %%%c", p.letter)
		}
	}

	if args[0].Type.Kind != schema.String && args[0].Type.Kind != schema.Void {
		return nil, errors.New("date_parse needs text")
	}
	s, err := Cast(args[0], text)
	if err != nil {
		return nil, err
	}

	return computed("date_parse "+format, Other, t, []*Expr{s}, func(v []*vec.Vec, n int) (*vec.Vec, error) {
		out := vec.New(t, n)
		out.Null = anyNull(v...)

		for i, s := range v[0].Strs {
			if out.IsNull(i) {
				continue
			}

			us, ok := parseTime(ps, s)
			if !ok {
				out.SetNull(i)
				continue
			}
			if t.Kind == schema.Date {
				us = schema.FloorDiv(us, dayMicros)
			}
			out.Ints[i] = us
		}

		return out, nil
	})
}

// parseTime parses a text with the pieces of a format. Parts that the format lacks have their lowest value, and so has a
// time of day that the text lacks.
func parseTime(ps []piece, s string) (us int64, ok bool) {
	year := 1970
	month := 1
	day := 1
	hour := 0
	minute := 0
	second := 0
	micro := 0
	pm := ""
	digits := func(most int) (n, count int) {
		for count < most && count < len(s) && s[count] >= '0' && s[count] <= '9' {
			n = 10*n + int(s[count]-'0')
			count++
		}
		s = s[count:]
		return n, count
	}

	if s == "" {
		return 0, false
	}

	twelve := false // the hour is one of 1 to 12
	for _, p := range ps {
		s = strings.TrimLeft(s, " \t\n")
		if s == "" {
			if p.letter != 0 && strings.IndexByte("YymcdeMb", p.letter) >= 0 {
				return 0, false
			}
			continue
		}

		count := 1
		switch p.letter {
		case 0:
			for word := range strings.FieldsSeq(p.text) {
				s, ok = strings.CutPrefix(strings.TrimLeft(s, " \t\n"), word)
				if !ok {
					return 0, false
				}
			}
		case 'Y', 'y':
			year, count = digits(2 + 2*strings.IndexByte("yY", p.letter))
			if count <= 2 {
				year = 1970 + (year+30)%100
			}
		case 'm', 'c':
			month, count = digits(2)
		case 'd', 'e':
			day, count = digits(2)
		case 'H', 'k', 'h', 'I', 'l':
			hour, count = digits(2)
			twelve = p.letter != 'H' && p.letter != 'k'
		case 'i':
			minute, count = digits(2)
		case 's', 'S':
			second, count = digits(2)
		case 'f':
			micro, count = digits(6)
			if count > 0 {
				for range 6 - count {
					micro *= 10
				}
			}
		case 'p':
			if len(s) < 2 {
				return 0, false
			}
			pm, s = strings.ToUpper(s[:2]), s[2:]
		case 'T':
			n := min(8, len(s))
			t, err := time.Parse(time.TimeOnly, s[:n]) // which takes 1:02:03, too
			if err != nil {
				return 0, false
			}
			hour = t.Hour()
			minute = t.Minute()
			second = t.Second()
			s = s[n:]
		case 'M', 'b':
			for month = 1; month <= 12; month++ {
				name := time.Month(month).String()
				if p.letter == 'b' {
					name = name[:3]
				}
				if len(s) >= len(name) && strings.EqualFold(s[:len(name)], name) {
					s = s[len(name):]
					break
				}
			}
		}

		if count == 0 {
			return 0, false
		}
	}

	if pm != "" || twelve {
		if hour < 1 || hour > 12 || (pm != "" && pm != "AM" && pm != "PM") {
			return 0, false
		}
		hour %= 12
		if pm == "PM" {
			hour += 12
		}
	}

	t := time.Date(year, time.Month(month), day, hour, minute, second, micro*1000, time.UTC)
	return t.UnixMicro(), t.Day() == day && int(t.Month()) == month && hour < 24 && minute < 60 && second < 60
}
