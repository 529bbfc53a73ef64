package syntax

import (
	"math"
	"math/big"
	"regexp"
	"strconv"
	"strings"
)

const (
	dayMicros = 86400e6
	maxMonths = 100_000 * 12
)

// spans are the units of time.
var spans = map[string]Interval{
	"MICROSECOND": {Micros: 1},
	"MILLISECOND": {Micros: 1000},
	"SECOND":      {Micros: 1e6},
	"MINUTE":      {Micros: 60e6},
	"HOUR":        {Micros: 3600e6},
	"DAY":         {Micros: dayMicros, Days: 1},
	"WEEK":        {Micros: 7 * dayMicros, Days: 7},
	"MONTH":       {Months: 1},
	"QUARTER":     {Months: 3},
	"YEAR":        {Months: 12},
}

// shortUnits are the abbreviations that PostgreSQL accepts in strings.
var shortUnits = map[string]string{
	"US":   "MICROSECOND",
	"MS":   "MILLISECOND",
	"S":    "SECOND",
	"SEC":  "SECOND",
	"SECS": "SECOND",
	"M":    "MINUTE",
	"MIN":  "MINUTE",
	"MINS": "MINUTE",
	"H":    "HOUR",
	"HR":   "HOUR",
	"HRS":  "HOUR",
	"D":    "DAY",
	"W":    "WEEK",
	"MON":  "MONTH",
	"MONS": "MONTH",
	"Y":    "YEAR",
	"YR":   "YEAR",
	"YRS":  "YEAR",
}

// interval reads INTERVAL 1 HOUR, INTERVAL '1' HOUR and INTERVAL '1 hour 30 minutes'.
func (p *parser) interval(at At) (Node, error) {
	minus := p.op("-")
	t := p.next()
	var iv *Interval
	var err error

	if _, notNumber := strconv.ParseFloat(strings.TrimSpace(t.text), 64); t.kind == 's' && notNumber != nil {
		if p.unitAt() {
			return nil, p.fail(p.peek().at, "the interval has two units: remove this one, or write AS before a name")
		}
		iv, err = p.intervalOf(&Literal{At(t.at), String, t.text})
	} else {
		iv, err = p.countedInterval(t)
	}

	if err != nil {
		return nil, err
	}
	if minus {
		return &Interval{At: at, Months: -iv.Months, Micros: -iv.Micros, Days: -iv.Days}, nil
	}
	iv.At = at
	return iv, nil
}

// unitAt reports whether a unit follows, or one of MySQL's pairs of units, such as HOUR_MINUTE.
func (p *parser) unitAt() bool {
	for word := range strings.SplitSeq(strings.ToUpper(p.peek().text), "_") {
		if _, isUnit := spans[word]; !isUnit {
			return false
		}
	}
	return p.peek().kind == 'w'
}

const intervalForm = "an interval is a whole number and a unit: INTERVAL 1 HOUR, or a string such as INTERVAL '1 day 02:30:00'; " +
	"units are microsecond to year, up to 100000 years"

// countedInterval reads the unit after a number.
func (p *parser) countedInterval(number token) (*Interval, error) {
	n, err := strconv.ParseInt(strings.TrimSpace(number.text), 10, 64)
	u, ok := spans[strings.TrimSuffix(strings.ToUpper(p.next().text), "S")]
	most := int64(maxMonths)
	if u.Months > 0 {
		most /= u.Months
	} else if u.Micros > 0 {
		most = math.MaxInt64 / u.Micros
	}

	if err != nil || !ok || n > most || n < -most {
		return nil, p.fail(number.at, intervalForm)
	}
	return &Interval{Months: n * u.Months, Micros: n * u.Micros, Days: n * u.Days}, nil
}

func (p *parser) intervalOf(l *Literal) (*Interval, error) {
	iv, ok := ParseInterval(l.Text)
	if !ok {
		return nil, p.fail(l.Place(), intervalForm)
	}
	iv.At = l.At
	return &iv, nil
}

// intervalPart matches a time such as -02:30:00.5, or a number with a unit.
var intervalPart = regexp.MustCompile(
	`^\s*(?:([+-]?)(\d{1,10}):([0-5]?\d)(?::([0-5]?\d(?:\.\d{1,6})?))?(?:\s|$)|([+-]?\d{1,19}(?:\.\d{1,9})?)\s*([A-Z]+))`)

// ParseInterval parses an interval as PostgreSQL prints it, such as "1 year 2 mons -3 days +04:05:06.5", or with words for all units.
func ParseInterval(text string) (iv Interval, ok bool) {
	var months, days, micros big.Rat // micros does not include the days
	seen := map[string]bool{}
	add := func(number, unit string) bool {
		u, known := spans[unit]
		n, valid := new(big.Rat).SetString(number)
		if !known || !valid || seen[unit] {
			return false
		}
		seen[unit] = true

		switch {
		case u.Months > 0:
			return months.Add(&months, n.Mul(n, big.NewRat(u.Months, 1))).IsInt()
		case u.Days > 0: // a fraction of a day is a time
			n.Mul(n, big.NewRat(u.Days, 1))
			whole := new(big.Rat).SetInt(new(big.Int).Quo(n.Num(), n.Denom()))
			days.Add(&days, whole)
			n.Sub(n, whole)
			u.Micros = dayMicros
		}

		return micros.Add(&micros, n.Mul(n, big.NewRat(u.Micros, 1))).IsInt()
	}

	for rest := strings.ToUpper(strings.TrimSpace(text)); rest != ""; {
		m := intervalPart.FindStringSubmatch(rest)
		switch {
		case m == nil:
			return iv, false
		case m[2] != "":
			ok = add(m[1]+m[2], "HOUR") && add(m[1]+m[3], "MINUTE") && (m[4] == "" || add(m[1]+m[4], "SECOND"))
		case shortUnits[m[6]] != "":
			ok = add(m[5], shortUnits[m[6]])
		default:
			ok = add(m[5], strings.TrimSuffix(m[6], "S"))
		}

		if !ok {
			return iv, false
		}
		rest = rest[len(m[0]):]
	}

	total := new(big.Int).Mul(days.Num(), big.NewInt(dayMicros))
	ok = ok && total.IsInt64() && total.Add(total, micros.Num()).IsInt64() && months.Num().CmpAbs(big.NewInt(maxMonths)) <= 0
	return Interval{Months: months.Num().Int64(), Micros: total.Int64(), Days: days.Num().Int64()}, ok
}
