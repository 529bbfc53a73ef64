package rebuild

import (
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
)

func TestHowToKeepRowsFromANewRetention(t *testing.T) {
	t.Parallel()

	for old, want := range map[rebuildlog.Retention]string{
		{}:                        "do not set silver.retention.ms",
		{Ms: 5, Column: "at"}:     "at gets other values",
		{Ms: 9, Column: "at"}:     "set silver.retention.ms=9",
		{Ms: 5}:                   "column=_kafka_timestamp",
		{Ms: 5, Column: "signup"}: "column=signup",
	} {
		expect.Contains(t, retentionAdvice(old, rebuildlog.Retention{Ms: 5, Column: "at"}), want)
	}
}
