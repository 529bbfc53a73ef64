package gold

import (
	"fmt"
	"testing"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestALowCostLimitStatesItsDelay(t *testing.T) {
	t.Parallel()
	notes := func(lake string, limit int64) string {
		return fmt.Sprint(newCostLimit(&config.Gold{LakeURL: lake, CommitCostLimit: limit, CommitCostGiven: true}).notes())
	}

	expect.Contains(t, notes("s3://bucket/lake", 48), "waits at least 1h")
	expect.Equal(t, notes("s3://bucket/lake", 25_000), "[]")
	expect.Equal(t, notes("s3://bucket/lake", 0), "[]")
	expect.Equal(t, notes("file:///lake", 48), "[]")
}
