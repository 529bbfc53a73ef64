package delta

import (
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestWhichPropertiesLimitTheVersions(t *testing.T) {
	t.Parallel()

	for _, c := range []struct {
		properties map[string]string
		want       bool
	}{
		{nil, false},
		{map[string]string{PropVersionsMax: "5"}, true},
		{map[string]string{PropVersionsRetention: "1"}, true},
		{map[string]string{PropVersionsMax: "5", PropEnableLogCleanup: "false"}, false},
	} {
		_, got := newTestTable(t, mem.New("lake"), c.properties).Cached().VersionLimit()
		expect.Equal(t, got, c.want, c.properties)
	}
}

func TestTheLogBeginsWithTheNewestCheckpointThatTheLimitAllows(t *testing.T) {
	t.Parallel()

	// The versions 1 to 4 are 4 to 1 hours old.
	table, _, now := clocked(t, nil)
	for _, file := range []string{"a", "b", "c", "d"} {
		expect.Must(table.Checkpoint(t.Context(), appendOne(t, table, file), CheckpointOptions{}))
		*now = now.Add(time.Hour)
	}

	for limit, want := range map[VersionLimit]int64{
		{Max: 9}:                                   -1,
		{Max: 2}:                                   3,
		{Max: 2, MinAge: 3 * time.Hour}:            2,
		{MaxAge: 2 * time.Hour}:                    3,
		{Max: 2, MaxAge: 4 * time.Hour}:            3,
		{MaxAge: time.Hour, MinAge: 3 * time.Hour}: 2,
	} {
		plan, _, err := table.PlanExpiry(t.Context(), table.Cached(), limit, *now)
		expect.NoError(t, err)
		expect.Equal(t, plan.Keep, want, limit)
	}
}
