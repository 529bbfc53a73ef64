package timetext

import (
	"testing"
	"time"
)

func TestParse(t *testing.T) {
	for want, texts := range map[string][]string{
		"2025-12-21T00:00:00Z": {"2025-12-21", "20251221", "21.12.2025", "Dec 21, 2025", "[2025,12,21]", "[2025, 12, 21, 0, 0]"},
		"2025-12-21T09:26:53Z": {
			"2025-12-21t09:26:53z", "2025-12-21T10:26:53+01:00[Europe/Berlin]", "2025-12-21 10:26:53 +0100 CET", "20251221092653",
			"21/Dec/2025:04:26:53 -0500", "[21/Dec/2025:09:26:53 +0000]", "Sun, 21 Dec 2025 09:26:53 GMT", "Sun Dec 21 09:26:53 UTC 2025",
			"2025/12/21 05:56:53 -0330", "2025/12/21 15:11:53 +05:45",
			"Sun Dec 21 09:26:53 2025", "Sun Dec 21 11:26:53 +0200 2025", "Dec 21, 2025, 9:26:53\u202fAM", "[2025,12,21,9,26,53]",
			"Sun Dec 21 2025 10:26:53 GMT+0100 (Central European Standard Time)", `{"seconds":1766309213}`,
		},
		"2025-12-21T09:26:53.12Z": {
			"20251221092653120", "[2025,12,21,9,26,53,120000000]", `{"seconds":1766309213,"nanos":120000000}`,
			`{"nano":120000000,"epochSecond":1766309213}`,
		},
	} {
		for _, text := range texts {
			if got, ok := Parse(text); !ok || got.UTC().Format(time.RFC3339Nano) != want {
				t.Errorf("%s is %v (%v), want %s", text, got, ok, want)
			}
		}
	}
}

func TestParseDoesNotGuess(t *testing.T) {
	for _, text := range []string{
		"", "03/04/2025", "2025122110", "202512211030", "1766309213", "Sun Dec 21 09:26:53 CST 2025", "2025-12-21 09:26:53 IST", "[2025,13,1]",
		"[2025,2,30]", "[2025,12,21,9]", "[10,11,12]", "[2025,12,21,9,26,53.5]", `{"seconds":90,"nanos":0}`, `{"seconds":1766309213,"zone":2}`,
	} {
		if got, ok := Parse(text); ok {
			t.Errorf("%s is read as %v", text, got)
		}
	}
}
