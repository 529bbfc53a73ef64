// Package usertime parses the times that users give to commands and routes. Package timetext parses those in records.
package usertime

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// The groups of both forms are the year, month, day, hour, minute, second and fraction, and the zone's sign, hours and minutes.
var (
	isoForm = regexp.MustCompile(`(?i)^(\d{4})-(\d\d?)-(\d\d?)` +
		`(?:(?:T| +)(\d\d?):(\d\d?)(?::(\d\d?)(?:[.,](\d+))?)? ?(?:Z|UTC|([-+])(\d\d)(?::?(\d\d))?)?)?$`)
	// deltaForm is Delta Lake's syntax for time travel, as in orders@20260131120000000.
	deltaForm = regexp.MustCompile(`^(\d{4})(\d\d)(\d\d)(\d\d)(\d\d)(\d\d)(\d{3})()()()$`)
)

// Parse parses a date, which means its first moment, or a date and a time. Without a zone, it is in UTC.
// The error begins with the quoted text, so that callers can put the name of their flag or parameter in front.
func Parse(text string) (time.Time, error) {
	for _, form := range []*regexp.Regexp{isoForm, deltaForm} {
		if t, ok := parseForm(form, strings.TrimSpace(text)); ok {
			return t, nil
		}
	}
	return time.Time{}, notATime(text)
}

// lostPlus matches a time whose zone has a space for its sign, which is what + means in the query of a URL.
var lostPlus = regexp.MustCompile(`:[\d.,]+ +\d\d(:?\d\d)?$`)

func notATime(text string) error {
	if lostPlus.MatchString(text) {
		return fmt.Errorf("%q is not a time: write + or - before its zone. In a URL, write %%2B for +, which otherwise means a space", text)
	}
	return fmt.Errorf("%q is not a time: write 2026-01-31 or 2026-01-31T12:00:00 for UTC, or add a zone, as in "+
		"2026-01-31T12:00:00-05:00", text)
}

// ParseJSON is like Parse for a JSON string.
func ParseJSON(value []byte) (time.Time, error) {
	var text string
	if err := json.Unmarshal(value, &text); err != nil {
		return time.Time{}, notATime(string(value))
	}
	return Parse(text)
}

func parseForm(form *regexp.Regexp, text string) (time.Time, bool) {
	groups := form.FindStringSubmatch(text)
	if groups == nil {
		return time.Time{}, false
	}

	year, month, day := number(groups[1]), time.Month(number(groups[2])), number(groups[3])
	hour, minute, second := number(groups[4]), number(groups[5]), number(groups[6])
	nanosecond := number((groups[7] + "000000000")[:9])
	zoneHours, zoneMinutes := number(groups[9]), number(groups[10])

	isDate := time.Date(year, month, day, 0, 0, 0, 0, time.UTC).Month() == month
	isClock := hour <= 24 && minute <= 59 && second <= 60 // ISO 8601 has 24:00 and leap seconds.
	isZone := zoneHours <= 24 && zoneMinutes <= 60        // These are the limits of time.Parse.

	zone := time.UTC
	if offset := zoneHours*3600 + zoneMinutes*60; offset != 0 {
		zone = time.FixedZone("", number(groups[8]+"1")*offset)
	}
	return time.Date(year, month, day, hour, minute, second, nanosecond, zone), isDate && isClock && isZone
}

func number(digits string) int {
	n, _ := strconv.Atoi(digits) // A part that is left out counts as 0.
	return n
}
