package worker

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore/mem"
)

// If the log has lost records that the table has, and has grown again since, reading does not simply continue, not even
// in a new process. An operator accepts the loss by restarting the task.
func TestLogThatLostRecordsAndGrew(t *testing.T) {
	w := newWorld(t, mem.New("lake"))
	w.b.Topic(topic, 1)
	w.produce(0, 0, 10)
	task := partitionTask(0, 0)
	owner := func(epoch uint64) {
		w.c.set(func() { w.c.conns, w.c.mine = []cluster.Connector{connector("c")}, own(epoch, task) })
	}
	w.start()
	owner(5)
	until(t, "ten rows, and the group knows", func() bool { return w.rows() == 10 && w.groupOffset("connect-c", 0) == 10 })
	w.end()

	w.b.ControlKey(23, func(kreq kmsg.Request) (kmsg.Response, error, bool) { // the end offset of the epoch of the last record
		w.b.KeepControl()
		req := kreq.(*kmsg.OffsetForLeaderEpochRequest)
		resp := req.ResponseKind().(*kmsg.OffsetForLeaderEpochResponse)
		for _, t := range req.Topics {
			rt := kmsg.NewOffsetForLeaderEpochResponseTopic()
			rt.Topic = t.Topic
			for _, p := range t.Partitions {
				rp := kmsg.NewOffsetForLeaderEpochResponseTopicPartition()
				rp.Partition = p.Partition
				rp.LeaderEpoch = p.LeaderEpoch
				rp.EndOffset = 7
				rt.Partitions = append(rt.Partitions, rp)
			}

			resp.Topics = append(resp.Topics, rt)
		}

		return resp, nil, true
	})

	w.produce(0, 10, 10)
	w.start()
	owner(6)
	until(t, "FAILED with the loss", func() bool {
		s := w.c.status(task.ID)
		return s.State == cluster.Failed && strings.Contains(s.Trace, "at offset 10") && strings.Contains(s.Trace, "from offset 7 on")
	})

	if n := w.rows(); n != 10 {
		t.Errorf("%d rows", n)
	}
	owner(7)
	until(t, "reading resumes after a restart", func() bool { return w.rows() == 20 })
}

// With auto.offset.reset=none, partitions without progress are not read.
func TestNoOffsetToBeginFrom(t *testing.T) {
	w := newWorld(t, mem.New("lake"))
	w.b.Topic(topic, 1)
	w.produce(0, 0, 10)
	task := partitionTask(0, 0)
	w.start()
	w.c.set(func() {
		w.c.conns, w.c.mine = []cluster.Connector{connector("c", "consumer.override.auto.offset.reset", "none")}, own(5, task)
	})
	until(t, "FAILED with the way out", func() bool {
		s := w.c.status(task.ID)
		return s.State == cluster.Failed && strings.Contains(s.Trace, "auto.offset.reset=none") && strings.Contains(s.Trace, topic+"-0")
	})

	if n := w.rows(); n > 0 {
		t.Errorf("%d rows", n)
	}
}
