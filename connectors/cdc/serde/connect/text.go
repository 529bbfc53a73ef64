package connect

import (
	"encoding/json"
	"strconv"
	"time"

	"sluice.io/sluice/connectors/cdc/internal/js"
)

// MaxDepth limits the nesting of a value whose type contains itself.
const MaxDepth = 1000

// AsString replaces the JSON in dst[from:] by a string that holds it.
func AsString(dst []byte, from int) []byte {
	end := len(dst)
	dst = AppendString(dst, dst[from:end])
	return dst[:from+copy(dst[from:], dst[end:])]
}

// Within adds the name of a member in front of the path of an error. A long path loses its end.
func Within(name, path string) string {
	switch {
	case path == "":
		return name
	case len(path) > 200:
		path = path[:200] + "…"
	}
	return name + "." + path
}

// clock describes a type of dates or timestamps.
type clock struct {
	time   func(int64) time.Time
	layout string
}

const (
	local   = `"2006-01-02T15:04:05.999999999"`
	instant = `"2006-01-02T15:04:05.999999999Z"`
)

func fromDays(n int64) time.Time  { return time.Unix(n*86400, 0) }
func fromNanos(n int64) time.Time { return time.Unix(0, n) }

var clocks = map[string]clock{
	Date:                         {fromDays, `"2006-01-02"`},
	"io.debezium.time.Date":      {fromDays, `"2006-01-02"`},
	MilliTimestamp:               {time.UnixMilli, local},
	"io.debezium.time.Timestamp": {time.UnixMilli, local},
	MicroTimestamp:               {time.UnixMicro, local},
	NanoTimestamp:                {fromNanos, local},
	MilliInstant:                 {time.UnixMilli, instant},
	MicroInstant:                 {time.UnixMicro, instant},
	NanoInstant:                  {fromNanos, instant},
}

// Opaque reports whether JsonConverter's text of a value says little without the schema, as for decimals and dates.
func (s *Schema) Opaque() bool {
	_, timed := clocks[s.Name]
	return timed || s.Name == Decimal || s.Name == VariableDecimal
}

// Plain replaces the text of an opaque value in dst[from:] by one that needs no schema: a number for a decimal, and
// ISO 8601 for a date or timestamp. A text that does not have the type's form stays.
func (s *Schema) Plain(dst []byte, from int) []byte {
	text := dst[from:]
	if c, ok := clocks[s.Name]; ok {
		n, err := strconv.ParseInt(string(text), 10, 64)
		if err != nil {
			return dst
		}
		return c.time(n).UTC().AppendFormat(dst[:from], c.layout)
	}

	var d struct {
		Scale int
		Value []byte
	}
	var err error

	if s.Name == VariableDecimal {
		err = json.Unmarshal(text, &d)
	} else {
		d.Scale, err = strconv.Atoi(s.Parameters["scale"])
		if err == nil {
			err = json.Unmarshal(text, &d.Value)
		}
	}

	if err != nil || len(d.Value) == 0 {
		return dst
	}
	return js.AppendDecimal(dst[:from], string(d.Value), d.Scale)
}
