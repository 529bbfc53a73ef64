package timetext

import (
	"encoding/json"
	"time"
)

// Some serializers write a time as its parts, such as [2026,3,14,9,26] or {"seconds":1773480360,"nanos":0}. This file reads those forms.

// FromParts returns the time for a year, a month and a day, which may be followed by the hour and the minute, the second, and the
// nanosecond. Jackson writes Java's LocalDate and LocalDateTime as such an array.
func FromParts(parts []int) (time.Time, bool) {
	var want [7]int
	if len(parts) < 3 || len(parts) == 4 || len(parts) > len(want) {
		return time.Time{}, false
	}
	copy(want[:], parts)

	// Date carries a part that is out of range over to the next one.
	t := time.Date(want[0], time.Month(want[1]), want[2], want[3], want[4], want[5], want[6], time.UTC)
	got := [7]int{t.Year(), int(t.Month()), t.Day(), t.Hour(), t.Minute(), t.Second(), t.Nanosecond()}
	return t, got == want && t.Year() >= 1000 && t.Year() <= 9999
}

func parseArray(text string) (time.Time, bool) {
	var parts []int
	if json.Unmarshal([]byte(text), &parts) != nil {
		return time.Time{}, false
	}
	return FromParts(parts)
}

// parseObject reads the members of Protobuf's Timestamp or of Java's Instant, which serializers write if they do not know these types.
func parseObject(text string) (time.Time, bool) {
	var members map[string]int64
	if json.Unmarshal([]byte(text), &members) != nil {
		return time.Time{}, false
	}

	for _, names := range [][2]string{{"seconds", "nanos"}, {"epochSecond", "nano"}} {
		seconds, hasSeconds := members[names[0]]
		nanos, hasNanos := members[names[1]]
		isComplete := len(members) == 1 || (len(members) == 2 && hasNanos)

		// A smaller number of seconds is more likely a duration.
		if hasSeconds && isComplete && seconds >= 1e8 && seconds < 1e10 && nanos >= 0 && nanos < 1e9 {
			return time.Unix(seconds, nanos).UTC(), true
		}
	}

	return time.Time{}, false
}
