package layout

import (
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestTopicsWithAndWithoutRawRecords(t *testing.T) {
	t.Parallel()

	cfg := sinkWith(t, "topics=t,u topic.override.u.bronze.enabled=false")
	expect.Equal(t, NoneHasRawRecords(cfg, []string{"u"}), true)
	expect.Equal(t, NoneHasRawRecords(cfg, []string{"u", "t"}), false)
	expect.Equal(t, AllHaveRawRecords(cfg, []string{"t"}), true)
	expect.Equal(t, AllHaveRawRecords(cfg, []string{"t", "u"}), false)
}
