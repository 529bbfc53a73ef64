package partitiontask

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/sink/sinktest"
)

// The tasks of a topic share the writer of its tables on each node, so each of them sees the commits of the others.
func TestABusyTaskDoesNotHideTheStallOfItsNeighbor(t *testing.T) {
	simulate(t, sinktest.NoBronze+sinktest.ManyAppended, func(t *testing.T, r *rig) {
		r.Broker.Fault(kfake.Fault{Keys: []kmsg.Key{kmsg.Fetch}, Partitions: []int32{1}, Err: kerr.KafkaStorageError, Count: -1})
		stuck := r.node.Start(sinktest.PartitionTask("t", 1, 2), Run)
		r.start(0)
		for began := time.Now(); time.Since(began) < 3*sinktest.StallAfter; {
			r.send(0, "a1 b2")
		}

		expect.Equal(t, r.task.Watchdog.Check().Stalled, false, "the busy task is stalled")
		expect.Equal(t, stuck.Watchdog.Check().Stalled, true, "the task of the refused partition is stalled")
	})
}
