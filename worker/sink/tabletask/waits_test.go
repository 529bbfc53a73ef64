package tabletask

import (
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/task/watchdog"
)

func TestRecordsWaitForARebuildUntilItHasEnded(t *testing.T) {
	withBothRouters(t, "", func(t *testing.T, r *rig) {
		r.beginRebuild("")
		expect.Equal(t, r.task.Watchdog.Progress().Wait.Cause, watchdog.Rebuild)

		r.Must(r.stepUntilIdle())
		expect.Equal(t, r.task.Watchdog.Progress().Wait.Cause == watchdog.Rebuild, false)
	})
}
