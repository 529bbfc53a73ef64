package capture

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"
)

// conversion is a type with the function for its values.
type conversion struct {
	of     Type
	append Append
}

func convert(t Type, f Append) conversion { return conversion{t, f} }

func binaryIn(mode string) conversion {
	t, f := Modes{Binary: mode}.BinaryOf()
	return conversion{t, func(dst, raw []byte) ([]byte, error) { return f(dst, raw), nil }}
}

// The types and values are those of Debezium's manual. "error" stands for any error, and "lost" for null with ErrNotFinite.
func TestModes(t *testing.T) {
	const debezium, connect = " io.debezium.time.", " org.apache.kafka.connect.data."
	times := func(mode string) Modes { return Modes{Time: mode} }
	decimals := func(mode string) Modes { return Modes{Decimal: mode} }
	for _, c := range []struct {
		conversion
		schema string
		values []string // texts alternate with their JSON
	}{
		{convert(times("").DateOf()), "int32" + debezium + "Date", []string{"1970-01-01", "0", "2000-02-29", "11016", "1970-12-31", "364",
			"infinity", "2146033979", "2026-13-01", "null", "2026-00-01", "null", "2026-01-00", "null", "2026-02-29", "null",
			"2026-01", "error", "2026-01-", "error", "", "error"}},
		{convert(times("connect").DateOf()), "int32" + connect + "Date", []string{"1970-01-03", "2"}},
		{convert(times("isostring").DateOf()), "string" + debezium + "IsoDate", []string{"9999-12-31", `"9999-12-31Z"`,
			"10000-01-01", `"+10000-01-01Z"`, "infinity", `"+5877611-06-21Z"`, "-infinity", `"-5877611-06-22Z"`}},

		{convert(times("").TimeOf(3)), "int32" + debezium + "Time", []string{"01:02:03.004", "3723004", "01:02", "error",
			"01:02:03x", "error", "01:02:03.", "error"}},
		{convert(times("adaptive").TimeOf(0)), "int32" + debezium + "Time", []string{"00:00:01", "1000"}},
		{convert(times("adaptive").TimeOf(4)), "int64" + debezium + "MicroTime", []string{"00:00:01.0001", "1000100"}},
		{convert(times("microseconds").TimeOf(0)), "int64" + debezium + "MicroTime", []string{"00:00:01", "1000000"}},
		{convert(times("nanoseconds").TimeOf(6)), "int64" + debezium + "NanoTime", []string{"00:00:01.123456789", "1123456789"}},
		{convert(times("connect").TimeOf(6)), "int32" + connect + "Time", []string{"00:00:01.234567", "1234"}},
		{convert(times("isostring").TimeOf(6)), "string" + debezium + "IsoTime", []string{"04:05:10", `"04:05:10Z"`,
			"04:05:10.50", `"04:05:10.5Z"`}},

		{convert(times("").TimestampOf(3)), "int64" + debezium + "Timestamp", []string{"1970-01-01T00:00:01Z", "1000",
			"infinity", "9223372036825200000", "-infinity", "-9223372036832400000", "1970-01-01 00:00", "error"}},
		{convert(times("").TimestampOf(4)), "int64" + debezium + "MicroTimestamp", []string{"-infinity", "-9223372036854775808",
			"294276-12-31 23:59:59", "9223372036854775807", "9999-12-31 23:59:59", "253402300799000000", "0000-00-00 00:00:00", "null"}},
		{convert(times("microseconds").TimestampOf(0)), "int64" + debezium + "MicroTimestamp", []string{"1970-01-01 00:00:01", "1000000"}},
		{convert(times("connect").TimestampOf(6)), "int64" + connect + "Timestamp", []string{"1970-01-01 00:00:01.234567", "1234"}},
		{convert(times("nanoseconds").TimestampOf(0)), "int64" + debezium + "NanoTimestamp", []string{"1600-01-01 00:00:00", "error",
			"2262-04-11 23:47:16.9", "error", "infinity", "9223372036854775807", "-infinity", "-9223372036854775808"}},
		{convert(times("isostring").TimestampOf(6)), "string" + debezium + "IsoTimestamp", []string{
			"2026-01-02 15:04:05.60", `"2026-01-02T15:04:05.6Z"`, "infinity", `"+292278994-08-16T23:00:00Z"`,
			"-infinity", `"-292275055-05-16T23:00:00Z"`}},
		{convert(ZonedOf(0)), "string" + debezium + "ZonedTimestamp", []string{"2026-01-02 15:04:05+00", `"2026-01-02T15:04:05Z"`,
			"infinity", `"infinity"`, "-infinity", `"-infinity"`}},
		{convert(ZonedOf(1)), "string" + debezium + "ZonedTimestamp", []string{"2026-01-02 15:04:05+00", `"2026-01-02T15:04:05.0Z"`}},
		{convert(ZonedTimestamp, appendZoned), "string" + debezium + "ZonedTimestamp", []string{"infinity", `"infinity"`,
			"-infinity", `"-infinity"`}},

		{convert(decimals("").DecimalOf(5, 2)), "bytes" + connect + "Decimal scale 2 connect.decimal.precision 5", []string{
			"1.27", `"fw=="`, "1.28", `"AIA="`, "-1.28", `"gA=="`, "-1.29", `"/38="`, "-2.56", `"/wA="`, "1.270", `"fw=="`, "-0.00", `"AA=="`,
			"NaN", "lost", "Infinity", "lost", "-Infinity", "lost", "", "error", "1x", "error", "1/", "error",
			strings.Repeat("x", 40), "error"}},
		{convert(decimals("precise").DecimalOf(0, 0)), "bytes" + connect + "Decimal scale 0", []string{
			"340282366920938463463374607431768211456", `"AQAAAAAAAAAAAAAAAAAAAAA="`}}, // 2 to the power of 128
		{convert(decimals("").VariableDecimal()), "struct io.debezium.data.VariableScaleDecimal", []string{
			"5", `{"scale":0,"value":"BQ=="}`, "NaN", "lost", "x", "error"}},
		{convert(decimals("string").VariableDecimal()), "string", []string{"NaN", `"NaN"`}},
		{convert(decimals("double").DecimalOf(5, 2)), "double", []string{"0.1234567890123", "0.1234567890123", "1e400", `"Infinity"`,
			"-1e400", `"-Infinity"`, "NaN", `"NaN"`, "1000000000000000000000000", "1e+24", "x", "error"}},

		{binaryIn(""), "bytes", []string{"\xfb\xff", `"+/8="`}},
		{binaryIn("base64"), "string", []string{"\xfb\xff", `"+/8="`}},
		{binaryIn("base64-url-safe"), "string", []string{"\xfb\xff", `"-_8="`}},
		{binaryIn("hex"), "string", []string{"\xfb\xff", `"fbff"`}},
	} {
		schema := strings.TrimSpace(c.of.Base + " " + c.of.Name + " " + strings.Join(c.of.Parameters, " "))
		if schema != c.schema {
			t.Errorf("got the type %s, want %s", schema, c.schema)
		}

		for i := 0; i < len(c.values); i += 2 {
			text, want := c.values[i], c.values[i+1]
			out, err := c.append([]byte("before "), []byte(text))
			got := string(out)
			switch {
			case errors.Is(err, ErrNotFinite):
				got = strings.Replace(got, "null", "lost", 1)
			case err != nil:
				got = "before error"
			}

			if got != "before "+want {
				t.Errorf("%s: %q gives %q, want %s", c.schema, text, got, want)
			}
		}
	}
}

func TestTimestampsKeepEveryMicrosecond(t *testing.T) {
	_, appendTimestamp := Modes{}.TimestampOf(6)
	first := time.Date(1, 1, 1, 0, 0, 0, 0, time.UTC).UnixMicro()
	last := time.Date(9999, 12, 31, 0, 0, 0, 0, time.UTC).UnixMicro()
	rapid.Check(t, func(t *rapid.T) {
		micros := rapid.Int64Range(first, last).Draw(t, "micros")
		text := time.UnixMicro(micros).UTC().Format("2006-01-02 15:04:05.999999")
		got, err := appendTimestamp(nil, []byte(text))
		if err != nil || string(got) != fmt.Sprint(micros) {
			t.Fatalf("%s became %s, %v", text, got, err)
		}
	})
}

func TestEscapesAreThoseOfKafkaConnect(t *testing.T) {
	got := string(AppendString(nil, []byte("\"\\\b\t\n\f\r\x00 ~\x7f\uffff\U00010000\U0010FFFF")))
	if want := `"\"\\\b\t\n\f\r\u0000 ~` + "\x7f\uffff" + `\uD800\uDC00\uDBFF\uDFFF"`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}
