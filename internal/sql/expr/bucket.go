package expr

import (
	"fmt"
	"regexp"
	"time"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/syntax"
)

// timeBucket is time_bucket(width, x): the beginning of the span that x lies in. Spans count from Monday, 2000-01-03, or
// if they are months from 2000-01-01. A third argument is an interval that shifts them, another origin, or a time zone.
func (b *Binder) timeBucket(n *syntax.Call) (*Expr, error) {
	var width *syntax.Interval
	if len(n.Args) == 2 || len(n.Args) == 3 {
		width = intervalOf(n.Args[0])
	}
	if width == nil || width.Months < 0 || width.Micros < 0 || (width.Months == 0) == (width.Micros == 0) {
		return nil, b.fail(n, "time_bucket needs a width above zero and a time: time_bucket(INTERVAL 15 MINUTE, x)")
	}

	of, err := b.Bind(n.Args[1])
	if err != nil {
		return nil, err
	}
	x, err := micros(of)
	if err != nil {
		return b.located(n.Args[1], nil, err)
	}

	s := buckets{months: width.Months, micros: width.Micros, origin: time.Date(2000, 1, 3, 0, 0, 0, 0, time.UTC).UnixMicro(), zone: time.UTC}
	if len(n.Args) == 3 {
		if err := b.align(&s, n.Args[2]); err != nil {
			return b.located(n.Args[2], nil, err)
		}
	}

	name := fmt.Sprint("time_bucket ", s.months, s.micros, s.origin, s.shift.Months, s.shift.Micros, s.zone)
	e, err := overInts(name, x.Type, x, s.begin)
	if err == nil && of.Type.Kind == schema.Date {
		e, err = Cast(e, of.Type)
	}
	return b.located(n, e, err)
}

// intervalOf returns the interval that a node is, also if it is written '15 minutes', or nil.
func intervalOf(n syntax.Node) *syntax.Interval {
	if l, ok := n.(*syntax.Literal); ok && l.Kind == syntax.String && intervalText.MatchString(l.Text) {
		if s, err := syntax.Parse("SELECT INTERVAL '" + l.Text + "'"); err == nil {
			n = s.Items[0].X
		}
	}
	iv, _ := n.(*syntax.Interval)
	return iv
}

var intervalText = regexp.MustCompile(`^\d+ \w+$`)

// buckets are the spans of time_bucket.
type buckets struct {
	months, micros, origin int64
	shift                  syntax.Interval
	zone                   *time.Location
}

// align applies the third argument of time_bucket.
func (b *Binder) align(s *buckets, n syntax.Node) error {
	if iv := intervalOf(n); iv != nil {
		s.shift = *iv
		return nil
	}
	x, err := b.Bind(n)
	if err != nil {
		return err
	}

	origin, err := micros(x)
	switch {
	case err != nil && x.Type.Kind == schema.String:
		s.zone, err = zoneOf(x)
		return err
	case err != nil || origin.Const == nil || origin.Const.IsNull(0):
		return b.fail(n, "the third argument of time_bucket is an interval, a constant time or a time zone")
	}

	s.origin = origin.Const.Ints[0]
	return nil
}

func (s *buckets) begin(us int64) int64 {
	us = addMonths(us, -s.shift.Months) - s.shift.Micros
	if s.zone == time.UTC && s.months == 0 {
		us = s.origin + schema.FloorDiv(us-s.origin, s.micros)*s.micros
		return addMonths(us, s.shift.Months) + s.shift.Micros
	}

	t, origin := time.UnixMicro(us).In(s.zone), time.UnixMicro(s.origin).UTC()
	year, month, day := origin.Date()
	switch {
	case s.months > 0:
		months := int64(t.Year()-year)*12 + int64(t.Month()-month)
		us = time.Date(year, month+time.Month(schema.FloorDiv(months, s.months)*s.months), 1, 0, 0, 0, 0, s.zone).UnixMicro()
	case s.micros%dayMicros == 0: // days of the calendar, which may have 23 hours
		_, offset := t.Zone()
		days := schema.FloorDiv(us+int64(offset)*1e6-s.origin, s.micros) * (s.micros / dayMicros)
		us = time.Date(year, month, day+int(days), 0, 0, 0, 0, s.zone).UnixMicro()
	default:
		first := time.Date(year, month, day, 0, 0, 0, 0, s.zone).UnixMicro()
		us = first + schema.FloorDiv(us-first, s.micros)*s.micros
	}

	return addMonths(us, s.shift.Months) + s.shift.Micros
}
