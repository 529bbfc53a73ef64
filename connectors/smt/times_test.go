package smt

import (
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestWhichValuesAreTimes(t *testing.T) {
	t.Parallel()

	number := func(n int64) connectors.Value { return connectors.Int(schema.Long, n) }
	parts := func(hour connectors.Value) connectors.Value {
		return connectors.Nested(schema.Array, []connectors.Value{number(2025), number(12), number(21), hour, number(30)})
	}

	for _, c := range []struct {
		name  string
		value connectors.Value
		unit  time.Duration
		want  string
	}{
		{"digits of the parts", number(20251221103000), 0, "2025-12-21 10:30:00"},
		{"the same as text", connectors.Text("20251221103000"), 0, "2025-12-21 10:30:00"},
		{"digits of a date", connectors.Text("20251221"), 0, "2025-12-21 00:00:00"},
		{"a unit comes first", number(20251221103000), time.Microsecond, "1970-08-23 09:20:21"},
		{"also in text", connectors.Text("20251221"), time.Second, "1970-08-23 09:20:21"},
		{"ISO beside a unit", connectors.Text("2025-12-21T10:30:00Z"), time.Second, "2025-12-21 10:30:00"},
		{"array", parts(number(10)), time.Second, "2025-12-21 10:30:00"},
		{"array with NULL", parts(connectors.NullValue()), 0, ""},
		{"array with text", parts(connectors.Text("10")), 0, ""},
		{"struct", connectors.Nested(schema.Struct, parts(number(10)).Kids()), 0, ""},
		{"timestamp", connectors.Int(schema.Timestamp, 20251221103000), 0, "1970-08-23 09:20:21"},
		{"small number", number(20251221), 0, ""},
		{"first day", number(-62135596800000), 0, "0001-01-01 00:00:00"},
		{"milliseconds before 1970", number(-315619200000), 0, "1960-01-01 00:00:00"},
	} {
		got := ""
		if us, ok := asTime(c.value, c.unit); ok {
			got = time.UnixMicro(us).UTC().Format(time.DateTime)
		}
		expect.Equal(t, got, c.want, c.name)
	}

	_, isExact := ConvertExactly(connectors.Text("20251221"), schema.Of(schema.Date))
	expect.Equal(t, isExact, false, "digits may be a code")
}
