package cli

import (
	"strings"
	"testing"
	"time"
)

func TestFutureTimeOfOffsetsIsReported(t *testing.T) {
	t.Parallel()
	now := time.Date(2030, time.January, 31, 8, 0, 0, 0, time.UTC)
	for arg, want := range map[string]bool{"t=2030-02-01": true, "t/0=2030-01-31T09:00:00Z": true, "t=2030-01-31": false, "t/0=5": false} {
		targets, err := parseTargets([]string{arg}, "")
		if err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		warnOfFutureTime(&out, targets, now)
		if strings.Contains(out.String(), "skipped") != want {
			t.Errorf("%s: the warning is %q", arg, out.String())
		}
	}
}
