package usertime

import (
	"strconv"
	"strings"
	"testing"
	"time"
)

func TestSpellingsOfATime(t *testing.T) {
	for want, texts := range map[string][]string{
		"2026-05-15T00:00:00Z": {"2026-05-15", " 2026-05-15\n"},
		"2026-05-15T08:30:00Z": {"2026-05-15 08:30", "2026-05-15 8:30", "2026-05-15T08:30:00", "2026-05-15 08:30:00",
			"2026-05-15T10:30:00+02:00", "2026-05-15 10:30:00+02", "2026-05-15T03:30:00-05:00", "2026-05-15T08:00-00:30"},
		"2024-02-29T08:30:00.12Z":        {"2024-02-29 08:30:00.120Z", "2024-02-29T08:30:00,12Z", "20240229083000120"},
		"2026-05-15T08:30:00.123456789Z": {"2026-05-15T08:30:00.1234567899Z"},
	} {
		for _, text := range texts {
			got, err := Parse(text)
			if err != nil {
				t.Error(err)
			} else if got.UTC().Format(time.RFC3339Nano) != want {
				t.Errorf("%q is %s, want %s", text, got, want)
			}
		}
	}
}

func TestTextsThatAreNoTime(t *testing.T) {
	for _, text := range []string{"", "now", "20260515", "1778803200", "03/04/2026", "2026-02-29", "2026-13-01", "2026-05-00", "2026-05-15-17",
		"2026-05-15 25:00", "2026-05-15 08:60", "2026-05-15 08:30 CET", "2026-05-15T08:30:00 02:00", "2026-05-15T08:30+99"} {
		got, err := Parse(text)
		if err == nil {
			t.Errorf("%q is %s", text, got)
		} else if !strings.HasPrefix(err.Error(), strconv.Quote(text)+" is not a time: write ") {
			t.Error(err)
		}
	}
}
