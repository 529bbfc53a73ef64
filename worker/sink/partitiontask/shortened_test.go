package partitiontask

import (
	"errors"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/sink/sinktest"
)

func TestARecreatedTopicWithoutAnIDStillFailsWhenItHasOutgrownTheOldOne(t *testing.T) {
	for _, settings := range []string{"", sinktest.NoBronze + sinktest.Appended} {
		sinktest.Simulate(t, settings, func(c *sinktest.Cluster) {
			c.Broker = broker.StartSimulated(c.T, broker.WithoutTopicIDs())
			c.Broker.Topic("t", sinktest.Partitions)
			t, r := c.T, &rig{Cluster: c, ctx: c.T.Context(), node: c.NewNode("n1")}
			r.Produce("t", 1, "a1 a2")
			r.Produce("t", 2, "a3")
			r.start()
			r.task.Stop()

			r.recreateTopic(nil)
			r.Produce("t", 1, "a4")
			r.node.Requests.Fail(storetest.Write, "", errors.New("the lake is away"))
			r.start(1)
			sinktest.Pass(5 * time.Second)
			r.node.Requests.Unhook()
			sinktest.Pass(time.Minute)
			expect.Error(t, r.task.Report().Err, notice.ContinueAdvice("c"), settings)

			r.Produce("t", 1, "a5 a6")
			r.Produce("t", 2, "a7 a8")
			for _, partition := range []int32{1, 2} {
				r.start(partition)
				expect.Error(t, r.task.Report().Err, notice.ContinueAdvice("c"), settings, partition)
			}

			progress, topic := r.Snapshot(r.Config.ProgressTable("t")).Table(), expect.Must(r.client().Topics(r.ctx, "t"))[0]
			expect.Equal(t, topic.ID, "")
			expect.Must(bronze.BeginGeneration(r.ctx, progress, bronze.Continuation{Connector: "c", Topic: topic, Restarted: true}))
			r.start()
			r.wantHealthy("")
			r.wantGroupOffsets("map[1:3 2:2]")
		})
	}
}
