package partitiontask

import (
	"context"
	"testing"
	"time"

	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/sink/sinktest"
)

const latest = " consumer.override.auto.offset.reset=latest "

// rig runs a task for the topic t, with a broker.
type rig struct {
	*sinktest.Cluster
	ctx  context.Context
	node *sinktest.Node
	task *sinktest.Run
}

func simulate(t *testing.T, settings string, test func(t *testing.T, r *rig)) {
	t.Helper()

	sinktest.Simulate(t, settings, func(c *sinktest.Cluster) {
		c.StartBroker()
		test(c.T, &rig{Cluster: c, ctx: c.T.Context(), node: c.NewNode("n1")})
	})
}

// simulateCase is simulate for a subtest.
func simulateCase(t *testing.T, name, settings string, test func(t *testing.T, r *rig)) {
	t.Run(name, func(t *testing.T) { simulate(t, settings, test) })
}

// start restarts the task with some partitions, or by default with all, and lets it commit what they have. A new reader may first wait half
// a second for the fetch of the others, which the pauses of all tests allow for.
func (r *rig) start(partitions ...int32) {
	if r.task != nil {
		r.task.Stop()
	}
	if len(partitions) == 0 {
		partitions = []int32{0, 1, 2}
	}

	r.task = r.node.Start(sinktest.PartitionTask("t", partitions...), Run)
	sinktest.Pass(2100 * time.Millisecond) // The test does not act at the same instant as a poll.
}

// send produces records (see sinktest.Cluster.Record), and lets the task commit them.
func (r *rig) send(partition int32, words string) {
	r.Produce("t", partition, words)
	sinktest.Pass(2 * time.Second)
}

// trim makes Kafka delete the records of a partition below an offset.
func (r *rig) trim(partition int32, below int64) {
	r.Must(r.Broker.DeleteRecords("t", partition, below))
}

// recreateTopic replaces the topic with an empty one.
func (r *rig) recreateTopic(settings map[string]string) {
	r.Must(r.Broker.DeleteTopic("t"))
	r.Must(r.Broker.CreateTopic("t", sinktest.Partitions, settings))
	r.Broker.Forget()
}

func (r *rig) client() *kafka.Client {
	client, release, err := r.node.Host.Kafka(r.ctx, nil)
	r.Must(err)
	r.T.Cleanup(release)
	return client
}

// wantStored checks that the task has not failed, and that bronze has the records of some words of the form PARTITION:OFFSET.
func (r *rig) wantStored(want string) {
	r.T.Helper()
	r.Must(r.task.Report().Err)
	r.WantRows("bronze/t", want, "partition", "offset")
}

func (r *rig) wantGroupOffsets(want string) {
	r.T.Helper()
	expect.Prints(r.T, r.Broker.GroupOffsets("connect-c")["t"], want, "the offsets of the group")
}

// wantHealthy lets time pass, and checks that the task does not count as stalled, and what it waits for.
func (r *rig) wantHealthy(waiting string) {
	r.T.Helper()

	sinktest.Pass(2 * sinktest.StallAfter)
	r.Must(r.task.Report().Err)
	expect.Contains(r.T, r.task.Report().Waiting, waiting)
	expect.Equal(r.T, r.task.Watchdog.Check().Stalled, false, "the task is stalled")
}

// wantStalled lets time pass, and checks that the task counts as stalled, and what it is doing.
func (r *rig) wantStalled(doing activity) {
	r.T.Helper()

	sinktest.Pass(3 * sinktest.StallAfter)
	verdict := r.task.Watchdog.Check()
	expect.Equal(r.T, []any{verdict.Stalled, verdict.Doing}, []any{true, activityTexts[doing]})
}

// joinReaders returns a partitionReader for each partition. They have joined the Appender, but read nothing.
func (r *rig) joinReaders() (readers []*partitionReader) {
	client := r.client()
	topic := expect.Must(client.Topics(r.ctx, "t"))[0]
	run := r.node.NewRun(sinktest.PartitionTask("t", 0, 1, 2))
	group := expect.Must(r.node.Groups.Join(run.TaskRun, run.Config, client, topic))
	r.T.Cleanup(func() { r.node.Groups.Leave(group) })

	for _, partition := range run.Task.Partitions {
		writer := expect.Must(group.Appender.Join(run.Ctx, partition, run.Epoch))
		r.T.Cleanup(writer.Drop)

		p := &partitionReader{env: run.TaskRun, cfg: run.Config, group: group, client: client, topic: topic, partition: partition}
		p.writer.Store(writer)
		readers = append(readers, p)
	}

	return readers
}
