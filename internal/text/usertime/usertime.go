// Package usertime parses the times that users give to commands and routes. Package timetext parses those in records.
package usertime

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"time"
)

// layouts are the accepted forms. time.Parse also accepts a fraction after the seconds.
var layouts = []string{
	time.DateOnly,
	"2006-01-02T15:04",
	"2006-01-02T15:04Z07:00",
	"2006-01-02T15:04:05",
	time.RFC3339,
	"2006-01-02T15:04:05Z07", // as PostgreSQL prints it
	"20060102150405.000",     // deltaForm, with a point
}

// deltaForm is Delta Lake's syntax for time travel, as in orders@20260131120000000.
var deltaForm = regexp.MustCompile(`^(\d{14})(\d{3})$`)

// Parse parses a date, which means its first moment, or a date and a time, with a T or a space between them. Without a zone, it is in UTC.
// The error begins with the quoted text, so that callers can put the name of their flag or parameter in front.
func Parse(text string) (time.Time, error) {
	plain := strings.Replace(strings.TrimSpace(text), " ", "T", 1)
	plain = deltaForm.ReplaceAllString(plain, "$1.$2")

	for _, layout := range layouts {
		if t, err := time.ParseInLocation(layout, plain, time.UTC); err == nil {
			return t, nil
		}
	}
	return time.Time{}, notATime(text)
}

func notATime(text string) error {
	return fmt.Errorf("%q is not a time: write 2026-01-31 or 2026-01-31T12:00:00 for UTC, or add a zone, as in "+
		"2026-01-31T12:00:00-05:00 (in a URL, write %%2B for +)", text)
}

// ParseJSON is like Parse for a JSON string.
func ParseJSON(value []byte) (time.Time, error) {
	var text string
	if err := json.Unmarshal(value, &text); err != nil {
		return time.Time{}, notATime(string(value))
	}
	return Parse(text)
}
