package config

import (
	"strings"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestAnExplicitPaceOverridesTheCostModeWithAWarning(t *testing.T) {
	t.Parallel()
	for _, key := range []string{"commit.cost.limit", "commit.interval.ms"} {
		sink := expect.Must(Parse(sinkWith("commit.cost.mode=per-table "+key+"=5000"), Defaults{LakeURL: "s3://lake"}))
		expect.Equal(t, sink.CommitCostPerTable, false)
		expect.Contains(t, strings.Join(sink.Warnings, "\n"), "commit.cost.mode is ignored: "+key)
	}
}
