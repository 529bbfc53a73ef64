package tabletask

import (
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/sink/sinktest"
)

func TestAQuietTableReportsAMissingChangeAlthoughItsTaskHasRestarted(t *testing.T) {
	sinktest.Simulate(t, manyTables, func(c *sinktest.Cluster) {
		c.StartBroker()
		r := newRig(c)
		r.send("t", 0, "a1 b1")
		r.mergeAll("")

		r.send("t", 0, "+b2")
		r.mergeAll("")
		r.WantNotices("")

		r.start("")
		sinktest.Pass(time.Minute)
		expect.Equal(c.T, r.task.Report().Failures, nil)
		r.WantNotices("source-table-incomplete:s/b")
	})
}
