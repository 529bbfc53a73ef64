package capture

import (
	"bytes"
	"errors"
	"math"
	"strconv"
	"time"
)

const (
	debeziumTime = "io.debezium.time."
	connectTime  = "org.apache.kafka.connect.data."
)

// ZonedTimestamp is the type of instants, which are sent as text in UTC.
var ZonedTimestamp = Named("string", debeziumTime+"ZonedTimestamp")

var (
	errTime  = errors.New("the value is not a date or time in ISO format")
	errNanos = errors.New("the value is outside of the years 1678 to 2261, which nanoseconds can hold: set time.precision.mode=microseconds")
)

// moment is a date with a time of day.
type moment struct {
	time.Time
	infinite int  // 1 or -1 for infinity and -infinity
	invalid  bool // a date that no calendar has, such as MySQL's 0000-00-00
}

// number reads the digits at the start of text. Without any, n is -1.
func number(text []byte) (n int, rest []byte) {
	i := 0
	for ; i < len(text) && i < 9 && text[i]-'0' <= 9; i++ {
		n = n*10 + int(text[i]-'0')
	}
	if i == 0 {
		return -1, text
	}
	return n, text[i:]
}

// three reads three numbers with a separator between them.
func three(text []byte, separator byte) (n [3]int, rest []byte, ok bool) {
	for i := range n {
		if i > 0 {
			if len(text) == 0 || text[0] != separator {
				return n, nil, false
			}
			text = text[1:]
		}

		n[i], text = number(text)
		if n[i] < 0 {
			return n, nil, false
		}
	}

	return n, text, true
}

// clock reads HH:MM:SS with an optional fraction.
func clock(text []byte) (d time.Duration, rest []byte, ok bool) {
	n, rest, ok := three(text, ':')
	d = time.Duration(n[0]*3600+n[1]*60+n[2]) * time.Second
	if len(rest) > 0 && rest[0] == '.' {
		nanos, after := number(rest[1:])
		for range 9 - (len(rest) - 1 - len(after)) {
			nanos *= 10
		}
		return d + time.Duration(nanos), after, nanos >= 0
	}

	return d, rest, ok
}

// parseMoment reads a date, perhaps followed by a time, the zone +00, and BC.
func parseMoment(text []byte) (moment, error) {
	switch string(text) {
	case "infinity":
		return moment{infinite: 1}, nil
	case "-infinity":
		return moment{infinite: -1}, nil
	}

	text, bc := bytes.CutSuffix(text, []byte(" BC"))
	n, rest, ok := three(text, '-')
	var d time.Duration
	if ok && len(rest) > 0 {
		d, rest, ok = clock(rest[1:])
	}
	if !ok || (len(rest) > 0 && string(rest) != "+00" && string(rest) != "Z") {
		return moment{}, errTime
	}
	if bc {
		n[0] = 1 - n[0]
	}

	day := time.Date(n[0], time.Month(n[1]), n[2], 0, 0, 0, 0, time.UTC)
	return moment{Time: day.Add(d), invalid: n[1] < 1 || n[1] > 12 || n[2] < 1 || (n[2] > 28 && day.Day() != n[2])}, nil
}

// ofMoments returns the function that appends a finite moment with f, and the infinities as the given JSON.
func ofMoments(infinity, minusInfinity string, f func(dst []byte, t time.Time) ([]byte, error)) Append {
	return func(dst, text []byte) ([]byte, error) {
		switch m, err := parseMoment(text); {
		case err != nil:
			return dst, err
		case m.infinite > 0:
			return append(dst, infinity...), nil
		case m.infinite < 0:
			return append(dst, minusInfinity...), nil
		case m.invalid:
			return append(dst, "null"...), nil
		default:
			return f(dst, m.Time)
		}
	}
}

// asText returns the function that appends a time as a string. As in Java, a year of more than four digits has a sign.
func asText(layout string) func(dst []byte, t time.Time) ([]byte, error) {
	return func(dst []byte, t time.Time) ([]byte, error) {
		dst = append(dst, '"')
		if t.Year() > 9999 {
			dst = append(dst, '+')
		}
		return append(t.AppendFormat(dst, layout), 'Z', '"'), nil
	}
}

const isoSeconds = "2006-01-02T15:04:05"

// DateOf returns the type of dates, and the function for their text. A date that no calendar has is null. The infinities are
// Debezium's numbers for them.
func (m Modes) DateOf() (Type, Append) {
	t := Named("int32", debeziumTime+"Date")
	switch m.Time {
	case "isostring":
		return Named("string", debeziumTime+"IsoDate"), ofMoments(`"+5877611-06-21Z"`, `"-5877611-06-22Z"`, asText(time.DateOnly))
	case "connect":
		t.Name = connectTime + "Date"
	}

	return t, ofMoments("2146033979", "-2147472691", func(dst []byte, t time.Time) ([]byte, error) {
		return strconv.AppendInt(dst, t.Unix()/86400, 10), nil
	})
}

// TimeOf returns the type of times with that many digits after the second, and the function for their text. A time may be negative
// or above 24 hours.
func (m Modes) TimeOf(digits int) (Type, Append) {
	t, unit := Named("int64", debeziumTime+"MicroTime"), time.Microsecond
	switch {
	case m.Time == "isostring":
		return Named("string", debeziumTime+"IsoTime"), func(dst, text []byte) ([]byte, error) {
			if bytes.IndexByte(text, '.') >= 0 {
				text = bytes.TrimSuffix(bytes.TrimRight(text, "0"), []byte("."))
			}
			dst = AppendString(dst, text)
			return append(dst[:len(dst)-1], 'Z', '"'), nil
		}
	case m.Time == "connect":
		t, unit = Named("int32", connectTime+"Time"), time.Millisecond
	case m.Time == "nanoseconds":
		t, unit = Named("int64", debeziumTime+"NanoTime"), time.Nanosecond
	case (m.Time == "" || m.Time == "adaptive") && digits <= 3:
		t, unit = Named("int32", debeziumTime+"Time"), time.Millisecond
	}

	return t, func(dst, text []byte) ([]byte, error) {
		text, negative := bytes.CutPrefix(text, []byte("-"))
		d, rest, ok := clock(text)
		if !ok || len(rest) > 0 {
			return dst, errTime
		}
		if negative {
			d = -d
		}
		return strconv.AppendInt(dst, int64(d/unit), 10), nil
	}
}

// TimestampOf is like DateOf, for timestamps without a zone that have that many digits after the second.
func (m Modes) TimestampOf(digits int) (Type, Append) {
	const largest, smallest = "9223372036854775807", "-9223372036854775808"
	millis := ofMoments("9223372036825200000", "-9223372036832400000", func(dst []byte, t time.Time) ([]byte, error) {
		return strconv.AppendInt(dst, t.UnixMilli(), 10), nil
	})

	switch {
	case m.Time == "isostring":
		return Named("string", debeziumTime+"IsoTimestamp"),
			ofMoments(`"+292278994-08-16T23:00:00Z"`, `"-292275055-05-16T23:00:00Z"`, asText(isoSeconds+".999999999"))
	case m.Time == "connect":
		return Named("int64", connectTime+"Timestamp"), millis
	case m.Time == "nanoseconds":
		return Named("int64", debeziumTime+"NanoTimestamp"), ofMoments(largest, smallest, func(dst []byte, t time.Time) ([]byte, error) {
			if s := t.Unix(); s <= math.MinInt64/int64(time.Second) || s >= math.MaxInt64/int64(time.Second) {
				return dst, errNanos
			}
			return strconv.AppendInt(dst, t.UnixNano(), 10), nil
		})
	case m.Time != "microseconds" && digits <= 3:
		return Named("int64", debeziumTime+"Timestamp"), millis
	}

	return Named("int64", debeziumTime+"MicroTimestamp"), ofMoments(largest, smallest, func(dst []byte, t time.Time) ([]byte, error) {
		if t.Unix() >= math.MaxInt64/1_000_000 { // PostgreSQL's last 30 years
			return append(dst, largest...), nil
		}
		return strconv.AppendInt(dst, t.UnixMicro(), 10), nil
	})
}

// ZonedOf returns ZonedTimestamp, and the function for text in UTC, which appends exactly that many digits after the second.
func ZonedOf(digits int) (Type, Append) {
	layout := isoSeconds
	if digits > 0 {
		layout += ".000000000"[:min(digits, 9)+1]
	}
	return ZonedTimestamp, ofMoments(`"infinity"`, `"-infinity"`, asText(layout))
}
