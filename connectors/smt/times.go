package smt

import (
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lakeformat/period"
	"sluice.io/sluice/internal/text/timetext"
)

const (
	dayUs = 86_400_000_000
	// minDay and maxDay are the first day of the year 1 and the last of 9999: the range of columns.
	minDay, maxDay = -719162, 2932896
)

func inYears(us int64) bool { return us >= minDay*dayUs && us < (maxDay+1)*dayUs }

// asDate returns a value as days since 1970. A small number is that already; a time must be a midnight where it was written.
func asDate(v connectors.Value) (int64, bool) {
	if v.Kind == schema.String {
		if t, ok := timetext.Parse(v.Str); ok {
			_, offset := t.Zone()
			us := t.UnixMicro() + int64(offset)*1e6
			return schema.FloorDiv(us, dayUs), us%dayUs == 0 && inYears(us)
		}

		n, err := strconv.ParseInt(v.Str, 10, 64)
		v = connectors.Int(schema.Long, n)
		if err != nil {
			return 0, false
		}
	}

	if integral(v.Kind) && v.Int >= minDay && v.Int <= maxDay {
		return v.Int, true
	}
	if integral(v.Kind) && v.Int < 1e8 {
		if t, ok := timetext.Parse(strconv.FormatInt(v.Int, 10)); ok {
			return schema.FloorDiv(t.UnixMicro(), dayUs), true
		}
	}

	us, ok := asTime(v, 0)
	return schema.FloorDiv(us, dayUs), ok && us%dayUs == 0
}

// asTime returns a value as microseconds since 1970. unit is that of numbers, or 0 if their size decides.
func asTime(v connectors.Value, unit time.Duration) (int64, bool) {
	if v.Kind == schema.String {
		if t, ok := timetext.Parse(v.Str); ok && (unit == 0 || !numeral.MatchString(v.Str)) {
			return t.UnixMicro(), inYears(t.UnixMicro())
		}
		if n, err := strconv.ParseInt(v.Str, 10, 64); err == nil {
			v = connectors.Int(schema.Long, n)
		} else if f, err := strconv.ParseFloat(v.Str, 64); err == nil {
			v = connectors.Float(f)
		}
	}

	if t, ok := parseParts(v); ok && (unit == 0 || v.Kind == schema.Array) {
		return t.UnixMicro(), true
	}

	n, fraction := v.Int, 0.0
	switch {
	case v.Kind == schema.Date:
		return v.Int * dayUs, true
	case timeLike(v.Kind):
		return v.Int, true
	case v.Kind == schema.Double && math.Abs(v.Float64()) < 9e18:
		whole, rest := math.Modf(v.Float64())
		n, fraction = int64(whole), rest
	case !integral(v.Kind):
		return 0, false
	}

	if unit == 0 {
		unit = unitOf(n)
		if unit == 0 {
			return 0, false
		}
	}
	us, ok := scaled(n, unit)
	return us + int64(math.Round(fraction*float64(unit)/1000)), ok
}

// scaled returns n units in microseconds, and reports whether a column can hold that time.
func scaled(n int64, unit time.Duration) (int64, bool) {
	if unit == time.Nanosecond {
		return schema.FloorDiv(n, 1000), true
	}
	us := n * unit.Microseconds()
	return us, us/unit.Microseconds() == n && inYears(us)
}

// unitOf returns the unit in which n is between 3 and 316 years from 1970, or 0 if there is none. The first and the last day of the
// calendar, which often mean "always" and "never", are recognised too.
func unitOf(n int64) time.Duration {
	for _, unit := range []time.Duration{time.Second, time.Millisecond, time.Microsecond} {
		if day := schema.FloorDiv(n, int64(24*time.Hour/unit)); day == maxDay || (day <= minDay && day >= minDay-2) {
			return unit
		}
	}

	switch size := max(n, -n); {
	case n == 0, size >= 1e8 && size < 1e10:
		return time.Second
	case size >= 1e11 && size < 1e13:
		return time.Millisecond
	case size >= 1e14 && size < 1e16:
		return time.Microsecond
	case size >= 1e17:
		return time.Nanosecond
	}

	return 0
}

// parseParts reads a time that is given as the digits of its parts in one number, or as an array of its parts.
func parseParts(v connectors.Value) (time.Time, bool) {
	if integral(v.Kind) && unitOf(v.Int) == 0 && v.Int >= 1e13 {
		return timetext.Parse(strconv.FormatInt(v.Int, 10))
	}
	if v.Kind != schema.Array {
		return time.Time{}, false
	}

	var parts []int
	for _, part := range v.Kids() {
		if part.State != connectors.Present || !integral(part.Kind) {
			return time.Time{}, false
		}
		parts = append(parts, int(part.Int))
	}

	return timetext.FromParts(parts)
}

const partitionKey = "silver.partition.by"

// periodColumns returns the columns that the periods among some entries of silver.partition.by add.
func periodColumns(entries []string) []string {
	return slices.DeleteFunc(period.Columns(entries), func(column string) bool { return slices.Contains(entries, column) })
}

// TimeOf returns a time, a date, a number or a text as microseconds since 1970, and reports whether the value is a time.
func TimeOf(v connectors.Value) (us int64, ok bool) {
	if v.State != connectors.Present {
		return 0, false
	}
	if us, ok := asTime(v, 0); ok {
		return us, true
	}
	days, ok := asDate(v)
	return days * dayUs, ok
}

// addPeriods compiles the functions in silver.partition.by, and the generated columns. Each adds a column to the rows that have its source.
func (c *Chain) addPeriods(config map[string]string) error {
	columns, err := generatedColumns(config)
	if err != nil {
		return err
	}

	for _, entry := range list(config[partitionKey]) {
		function, of := period.Parse(entry)
		if function == "" {
			continue
		}
		if slices.ContainsFunc(list(config[maskKey]), func(name string) bool { return strings.EqualFold(name, of) }) {
			return wrong(partitionKey, "%s would reveal a part of a column that %s hides: partition by another column", entry, maskKey)
		}

		value := func(v connectors.Value) connectors.Value { return periodOf(function, v) }
		_, typ := period.Source(entry)
		columns = append(columns, timeColumn{name: of + "_" + function, source: of, typ: typ, value: value})
	}

	if columns == nil {
		return nil
	}
	type added struct {
		value    func(connectors.Value) connectors.Value
		from, at int
	}

	type plan struct {
		shape     *connectors.Shape
		adds      []added
		originals originals
	}

	derive := func(old *connectors.Shape) (plan, error) {
		p := plan{shape: copyShape(old)}
		for _, derived := range columns {
			for i := range old.Names {
				if means(derived.source, old, i) {
					p.adds = append(p.adds, added{derived.value, i, put(p.shape, derived.name, derived.typ)})
					declare(p.shape, derived.name, connectors.Declaration{Type: derived.typ})
				}
			}
		}

		var filled []int
		for _, a := range p.adds {
			filled = append(filled, a.at)
		}
		p.originals = findOriginals(config, old, p.shape, filled)
		return p, nil
	}

	var known plans[plan]
	c.periods = func(_ *connectors.Change, r connectors.Row) (connectors.Row, error) {
		p, _ := known.get(r.Shape, derive)
		out := connectors.NewRow(p.shape, make([]connectors.Value, len(p.shape.Names)), r.Rescued())
		copy(out.Values, r.Values)
		for _, a := range p.adds {
			out.Values[a.at] = a.value(r.Values[a.from])
		}
		return p.originals.keep(r, out), nil
	}
	return nil
}

// Period returns the value that an entry of silver.partition.by, which must be a period, has for a time.
func Period(entry string, v connectors.Value) connectors.Value {
	function, _ := period.Parse(entry)
	return periodOf(function, v)
}

// periodOf returns the period in UTC that a value is in. It is NULL if the value is no time.
func periodOf(function string, v connectors.Value) connectors.Value {
	if v.State != connectors.Present {
		return connectors.Value{State: v.State}
	}

	us, ok := TimeOf(v)
	if !ok {
		return connectors.NullValue()
	}
	return period.Of(function, connectors.Int(schema.Timestamp, us))
}
