package smt

import (
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config/props"
	"sluice.io/sluice/connectors/schema"
)

// The period day(at) adds the column at_day. An event may have a field of that name too. The column must hold the period, or readers would
// skip the wrong partitions. If the field has another value, that goes to the column at_day_original.

// storedPeriodsKey lists the periods that stored rows already have, and that are not fields of their events. It is not a property of
// connectors.
const storedPeriodsKey = "stored periods"

// originals are the fields of a shape that periods replace.
type originals struct {
	at []int
	// shape has the periods, and then a copy of each of those fields.
	shape *connectors.Shape
	// inAllRows means that rows have the copies even if they need none, since a database's column would seem to come and go otherwise.
	inAllRows bool
}

// findOriginals returns the fields of old that are among the columns of some periods. withPeriods is old with those columns.
//
// Both shapes are lists of columns, and columns has indexes into withPeriods. A masked or excluded field gets no copy, which
// would reveal it.
func findOriginals(config map[string]string, old, withPeriods *connectors.Shape, columns []int) (o originals) {
	notCopied := slices.Concat(list(config[storedPeriodsKey]), list(config[maskKey]), list(config[excludeKey]))
	o.shape = copyShape(withPeriods)
	for _, i := range columns {
		if i >= len(old.Names) || lists(notCopied, old, i) {
			continue
		}

		name := props.OriginalPath(old.Names[i])
		for o.shape.Index(name) >= 0 {
			name = props.OriginalPath(name)
		}

		take(o.shape, old, i, name)
		delete(o.shape.Declared, name) // The field's former names still mean the period's column.
		o.at = append(o.at, i)
	}

	o.inAllRows = len(o.at) > 0 && !hasPlainEvents(config)
	return o
}

// keep adds the fields of an event to its row with the periods, unless those have the same values.
func (o originals) keep(event, row connectors.Row) connectors.Row {
	differs := func(i int) bool { return differsFromPeriod(event.Values[i], row.Values[i]) }
	areNeeded := slices.ContainsFunc(o.at, differs)
	if !areNeeded && !o.inAllRows {
		return row
	}

	row.Shape = o.shape
	for _, i := range o.at {
		v := event.Values[i]
		if !areNeeded && v.State == connectors.Present {
			v = connectors.NullValue()
		}
		row.Values = append(row.Values, v)
	}
	return row
}

func differsFromPeriod(field, period connectors.Value) bool {
	if field.State != connectors.Present || field.Equal(period) {
		return false
	}

	converted, isExact := ConvertExactly(field, schema.Of(period.Kind))
	return !isExact || !converted.Equal(period)
}
