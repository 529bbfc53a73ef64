package cli

import (
	"strings"
	"testing"
)

func TestAMirrorIsOneEntryOfTheStatus(t *testing.T) {
	all := []overview{
		{Name: "shop", State: "RUNNING", Tasks: 1, Running: 1, Health: "ok", MirrorSink: "shop-lake"},
		{
			Name:    "shop-lake",
			State:   "RUNNING",
			Tasks:   4,
			Running: 3,
			Failed:  1,
			Lag:     new(int64(7)),
			Trouble: "the disk is full",
			Health:  "failed",
			Notices: 1,
		},
		{Name: "totals", State: "RUNNING", Health: "ok"},
	}

	text := strings.Join(strings.Fields(strings.Join((&status{Connectors: all}).lines(0), " ")), " ")
	for _, want := range []string{"shop RUNNING 4 of 5 running, 1 failed 7 0 failed", "shop: the disk is full", "`sluice status shop`"} {
		if !strings.Contains(text, want) || strings.Contains(text, "shop-lake") {
			t.Errorf("the status must contain %q and no sink: %s", want, text)
		}
	}
}
