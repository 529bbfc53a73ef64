package smt

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/internal/destination"
	"sluice.io/sluice/connectors/schema"
)

// timestampConverter is TimestampConverter. Like Java's Date it has milliseconds.
type timestampConverter struct {
	target string
	format datePattern
	unit   time.Duration
	// timestamp is the kind of the target Timestamp. The Iceberg sink stores it as an instant.
	timestamp schema.Kind
}

func newTimestampConverter(s settings, ofKey bool) (editor, error) {
	x := timestampConverter{
		target: s.get("target.type"),
		unit: map[string]time.Duration{
			"seconds":      time.Second,
			"milliseconds": time.Millisecond,
			"microseconds": time.Microsecond,
			"nanoseconds":  time.Nanosecond,
		}[cmp.Or(s.get("unix.precision"), "milliseconds")],
		timestamp: schema.TimestampNTZ,
	}
	if s.config[destination.Key] != "" {
		x.timestamp = schema.Timestamp
	}

	to, ok := map[string]conversion{
		"string":    {to: schema.Of(schema.String)},
		"unix":      {to: schema.Of(schema.Long)},
		"Date":      {to: schema.Of(schema.Date), form: connectors.FormDays},
		"Time":      {to: schema.Of(schema.Long), form: connectors.FormMillis},
		"Timestamp": {to: schema.Of(x.timestamp), form: connectors.FormMillis},
	}[x.target]

	field := s.get("field")
	var err error
	x.format, err = parseDatePattern(s.get("format"))
	switch {
	case err != nil:
		return nil, wrong("format", "%w", err)
	case !ok:
		return nil, wrong("target.type", "it must be string, unix, Date, Time or Timestamp")
	case x.unit == 0:
		return nil, wrong("unix.precision", "it must be seconds, milliseconds, microseconds or nanoseconds")
	case x.target == "string" && x.format == nil:
		return nil, wrong("format", "target.type=string needs a format, such as yyyy-MM-dd HH:mm:ss")
	case field == "" && !ofKey:
		return nil, wrong("field", "field is missing, and only a key can be a single value")
	}

	return converting(func(sh *connectors.Shape, i int) (*conversion, error) {
		if field == "" && len(sh.Names) > 1 {
			return nil, errWholeKey
		}
		if field != "" && !means(field, sh, i) {
			return nil, nil
		}

		c, timeOfDay := to, isTimeOfDay(sh, i)
		c.do = func(_ *connectors.Change, v connectors.Value) (connectors.Value, error) {
			if timeOfDay {
				v.Kind = schema.TimestampNTZ
			}
			ms, err := x.read(v)
			if err == nil && (ms < minDay*dayUs/1000 || ms >= (maxDay+1)*dayUs/1000) {
				err = errors.New("the time is not within the years 1 to 9999; check unix.precision")
			}
			return x.write(ms), err
		}
		return &c, nil
	}), nil
}

// read returns a value as milliseconds since 1970.
func (x *timestampConverter) read(v connectors.Value) (int64, error) {
	switch {
	case v.Kind == schema.Date:
		return v.Int * (dayUs / 1000), nil
	case timeLike(v.Kind):
		return schema.FloorDiv(v.Int, 1000), nil
	case v.Kind == schema.Long && x.unit == time.Second:
		return min(max(v.Int, -1e15), 1e15) * 1000, nil
	case v.Kind == schema.Long:
		return v.Int / int64(time.Millisecond/x.unit), nil
	case v.Kind != schema.String:
		return 0, fmt.Errorf("a value of type %s is not a time; %s reads more", v.Kind, TypesKey)
	case x.format == nil:
		return 0, errors.New("the value is a text, which needs the transform's format")
	}

	t, ok := x.format.parse(v.Str)
	if !ok {
		return 0, errors.New("the text does not match the transform's format")
	}
	return t.UnixMilli(), nil
}

func (x *timestampConverter) write(ms int64) connectors.Value {
	days := schema.FloorDiv(ms, dayUs/1000)
	switch x.target {
	case "string":
		return connectors.Text(x.format.format(time.UnixMilli(ms).UTC()))
	case "Date":
		return connectors.Int(schema.Date, days)
	case "Time":
		return connectors.Int(schema.Long, ms*1000-days*dayUs)
	case "Timestamp":
		return connectors.Int(x.timestamp, ms*1000)
	}

	if x.unit == time.Second {
		return connectors.Int(schema.Long, ms/1000)
	}
	return connectors.Int(schema.Long, ms*int64(time.Millisecond/x.unit))
}
