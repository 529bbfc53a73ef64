// Package timetext reads the dates and times that producers write as text, if they have only one reading. 03/04/2025 has two.
package timetext

import (
	"regexp"
	"strconv"
	"strings"
	"time"
)

// maxLength is more than any time needs.
const maxLength = 100

// commonLayouts are tried first, since nearly all times have one of them.
var commonLayouts = []string{time.RFC3339, "2006-01-02T15:04:05", time.DateTime, time.DateOnly}

// layouts are the spellings that a time zone may follow. Fractions of seconds need no layout.
var layouts = func() (out []string) {
	dates := []string{"2006-01-02", "2006/01/02", "2.1.2006", "2 Jan 2006", "2-Jan-2006", "Jan 2, 2006", "January 2, 2006", "2 January 2006"}
	for _, date := range dates {
		for _, clock := range []string{"", " 15:04:05", " 15:04", " 3:04:05 PM"} {
			out = append(out, date+clock)
		}
	}

	return append(out, "2006-01-02T15:04:05", "2006-01-02T15:04", "20060102", "20060102T150405",
		"Mon, 2 Jan 2006 15:04:05", // HTTP and mail
		"2/Jan/2006:15:04:05",      // access logs
		"Jan 2, 2006, 3:04:05 PM",  // Gson
		"Mon Jan 2 2006 15:04:05",  // JavaScript
	)
}()

// wholeLayouts are the spellings in which the year comes last. A zone's name other than UTC and GMT is ambiguous.
var wholeLayouts = []string{time.ANSIC, time.RubyDate, "Mon Jan _2 15:04:05 UTC 2006", "Mon Jan _2 15:04:05 GMT 2006"}

// zoneSuffix matches the time zone after a time, perhaps with the name that Go, Java or JavaScript adds to the offset.
//
// For "2025-03-04 10:00:00 -0330 NST", its groups are "2025-03-04 10:00:00", "-", "03" and "30".
var zoneSuffix = regexp.MustCompile(`^(.*(?::\d\d|T\d{6})(?:[.,]\d+)?(?: [AP]M)?|\d{4}-\d\d-\d\d) ?` +
	`(?:Z|UTC|GMT|(?:GMT)?([-+])(\d\d):?(\d\d)?(?: [A-Z]{3,5}| \([\w ]+\))?)(?:\[[\w/+-]+\])?$`)

// Parse reads a date or a time. Without a zone it is in UTC.
func Parse(text string) (time.Time, bool) {
	if t, ok := parseAny(commonLayouts, text, time.UTC); ok {
		return t, true
	}
	if len(text) < len("2.1.2006") || len(text) > maxLength {
		return time.Time{}, false
	}

	switch {
	case isDigits(text):
		return parseDigits(text)
	case text[0] == '{':
		return parseObject(text)
	case text[0] == '[' && strings.Contains(text, "/"): // an access log's brackets
		return parseWords(strings.TrimSuffix(text[1:], "]"))
	case text[0] == '[':
		return parseArray(text)
	}

	return parseWords(text)
}

// ParseISO is like Parse, but only reads texts that begin with a date in ISO 8601.
func ParseISO(text string) (time.Time, bool) {
	isBasic := len(text) > 8 && text[8] == 'T' && isDigits(text[:8])
	if !isBasic && !HasISODate(text) {
		return time.Time{}, false
	}
	return Parse(text)
}

// HasISODate reports whether a text begins with the form YYYY-MM-DD.
func HasISODate(text string) bool {
	return len(text) >= len(time.DateOnly) && text[4] == '-' && text[7] == '-' && isDigits(text[:4]) && isDigits(text[5:7]) &&
		isDigits(text[8:10])
}

func isDigits(text string) bool {
	return !strings.ContainsFunc(text, func(r rune) bool { return r < '0' || r > '9' })
}

// parseWords reads a time that has one of the layouts, and perhaps a zone.
func parseWords(text string) (time.Time, bool) {
	if len(text) > len(time.DateOnly) && text[len(time.DateOnly)] == 't' && HasISODate(text) { // RFC 3339 allows t and z
		text = strings.ToUpper(text)
	}
	text = strings.ReplaceAll(text, "\u202f", " ") // Java 20 and later put a narrow space before AM and PM.

	parts := zoneSuffix.FindStringSubmatch(text)
	if parts == nil {
		if t, ok := parseAny(layouts, text, time.UTC); ok {
			return t, true
		}
		return parseAny(wholeLayouts, text, time.UTC)
	}

	// The sign applies to both parts, so -03:30 is -3 hours and -30 minutes. A missing part does not parse, and counts as 0.
	hours, _ := strconv.Atoi(parts[2] + parts[3])
	minutes, _ := strconv.Atoi(parts[2] + parts[4])
	if max(hours, -hours) > 18 {
		return time.Time{}, false
	}
	return parseAny(layouts, parts[1], time.FixedZone("", hours*3600+minutes*60))
}

func parseAny(layouts []string, text string, zone *time.Location) (time.Time, bool) {
	for _, layout := range layouts {
		if t, err := time.ParseInLocation(layout, text, zone); err == nil {
			return t, true
		}
	}
	return time.Time{}, false
}

// parseDigits reads a date, or a time to the second or millisecond, without separators. Ten or twelve digits are left to the caller,
// since they may also be a Unix time.
func parseDigits(text string) (time.Time, bool) {
	const seconds = "20060102150405"
	switch {
	case len(text) == len("20060102"):
		return parseAny([]string{"20060102"}, text, time.UTC)
	case !strings.HasPrefix(text, "19") && !strings.HasPrefix(text, "20"):
		return time.Time{}, false
	case len(text) == len(seconds):
		return parseAny([]string{seconds}, text, time.UTC)
	case len(text) == len(seconds)+3:
		return parseAny([]string{seconds}, text[:len(seconds)]+"."+text[len(seconds):], time.UTC)
	}

	return time.Time{}, false
}
