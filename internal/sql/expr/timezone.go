package expr

import (
	"fmt"
	"strings"
	"time"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/sql/syntax"
	"sluice.io/sluice/internal/sql/vec"
	"sluice.io/sluice/internal/text/redact"
)

func offsetMicros(us int64, zone *time.Location) int64 {
	_, seconds := time.UnixMicro(us).In(zone).Zone()
	return int64(seconds) * 1e6
}

// wallClockIn returns what the clocks of a zone show at an instant.
func wallClockIn(us int64, zone *time.Location) int64 { return us + offsetMicros(us, zone) }

// instantIn returns the instant at which the clocks of a zone show a time. As in PostgreSQL, a time that the clocks skip has the
// offset before the change, and one that they show twice has the offset after it.
func instantIn(wall int64, zone *time.Location) int64 {
	after := offsetMicros(wall+dayMicros, zone)
	if offsetMicros(wall-after, zone) == after {
		return wall - after
	}
	return wall - offsetMicros(wall-dayMicros, zone)
}

// calendarZone returns the zone whose days and months are added to the values of a type.
func (b *Binder) calendarZone(t schema.Type) (*time.Location, error) {
	if b.Postgres && t.Kind == schema.Timestamp {
		return b.zone()
	}
	return time.UTC, nil
}

// abbreviations has the offsets in hours of the common abbreviations. PostgreSQL takes CET as one, without summer time, although a zone
// has that name, too.
var abbreviations = map[string]int{
	"UTC":  0,
	"GMT":  0,
	"Z":    0,
	"WET":  0,
	"BST":  1,
	"CET":  1,
	"MET":  1,
	"CEST": 2,
	"EET":  2,
	"EEST": 3,
	"JST":  9,
	"EST":  -5,
	"EDT":  -4,
	"CST":  -6,
	"CDT":  -5,
	"MST":  -7,
	"MDT":  -6,
	"PST":  -8,
	"PDT":  -7,
}

// namedZone returns the zone after AT TIME ZONE. Offsets such as '+02' are refused, because PostgreSQL takes them as west of Greenwich.
func namedZone(name string) (*time.Location, error) {
	if hours, ok := abbreviations[strings.ToUpper(name)]; ok {
		return time.FixedZone(name, hours*3600), nil
	}
	zone, err := time.LoadLocation(name)
	if err != nil || name == "" || name == "Local" {
		return nil, redact.Errorf("unknown time zone %.60q: write a name such as 'Europe/Berlin' or 'UTC'", redact.Value(name))
	}
	return zone, nil
}

// atTimeZone is x AT TIME ZONE zone. It turns an instant into the time on the clocks of the zone, and such a time into an instant.
func (b *Binder) atTimeZone(n *syntax.Call, args []*Expr) (_ *Expr, err error) {
	name, x := args[0], args[1]
	if name.Type.Kind != schema.String {
		return nil, fmt.Errorf("a time zone is a name such as 'Europe/Berlin', not %s", name.Type)
	}

	if x.Type.Kind == schema.Date || x.Type.Kind == schema.Void || isStringLiteral(x) {
		x, err = b.cast(&syntax.Cast{At: n.At, Type: schema.Of(schema.Timestamp), Name: "timestamptz", Size: -1}, x)
		if err != nil {
			return nil, err
		}
	}

	if !timed(x.Type) {
		return nil, fmt.Errorf("AT TIME ZONE needs a time, but this is %s", x.Type)
	}

	t, convert := schema.Of(schema.TimestampNTZ), wallClockIn
	if x.Type.Kind == schema.TimestampNTZ {
		t, convert = schema.Of(schema.Timestamp), instantIn
	}
	if constant, notConstant := textOf(name, ""); notConstant == nil {
		if _, err := namedZone(constant); err != nil {
			return nil, err
		}
	}

	const mostZones = 1000 // a zone has many names, such as Europe/./Berlin
	zones := map[string]*time.Location{}
	return eachRow("AT TIME ZONE", t, []*Expr{name, x}, func(v []*vec.Vec, i int, out *vec.Vec) (err error) {
		zone := zones[v[0].Strs[i]]
		if zone == nil {
			zone, err = namedZone(v[0].Strs[i])
			if err != nil {
				return err
			}
			if len(zones) < mostZones {
				zones[strings.Clone(v[0].Strs[i])] = zone
			}
		}

		out.Ints[i] = convert(v[1].Ints[i], zone)
		return nil
	})
}

// dateOf is date(x), another spelling of CAST(x AS date).
func (b *Binder) dateOf(n *syntax.Call, args []*Expr) (*Expr, error) {
	return b.cast(&syntax.Cast{At: n.At, X: n.Args[0], Type: schema.Of(schema.Date), Name: "date", Size: -1}, args[0])
}
