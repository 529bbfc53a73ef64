package worker

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice.io/sluice/internal/lake/objstore/mem"
)

func TestGroupOffsetsAreSentAgainWithoutNewRecords(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := startObservedNode(t, mem.New("lake"))
		accept := n.refuseOffsets()
		pass(time.Minute)
		n.catchUp()

		accept()
		pass(time.Minute)
		if got := n.groupOffset(); got != 1 {
			t.Errorf("the group has the offset %d, want 1", got)
		}
	})
}

// groupOffset returns the offset of partition 0 in the sink's consumer group.
func (n *observedNode) groupOffset() int64 {
	client, err := n.access.Kafka(n.ctx, nil)
	n.must(err)
	offset, err := client.GroupOffset(n.ctx, "connect-c", topic, 0, "")
	n.must(err)
	return offset
}

// refuseOffsets makes the broker refuse all commits of group offsets until accept is called.
func (n *observedNode) refuseOffsets() (accept func()) {
	var accepts atomic.Bool
	n.broker.ControlKey(int16(kmsg.OffsetCommit), func(req kmsg.Request) (kmsg.Response, error, bool) {
		n.broker.KeepControl()
		if accepts.Load() {
			return nil, nil, false
		}

		resp := req.ResponseKind().(*kmsg.OffsetCommitResponse)
		resp.Topics = []kmsg.OffsetCommitResponseTopic{{
			Topic:      topic,
			Partitions: []kmsg.OffsetCommitResponseTopicPartition{{ErrorCode: kerr.CoordinatorNotAvailable.Code}},
		}}
		return resp, nil, true
	})
	return func() { accepts.Store(true) }
}

func TestAFormerOwnerDropsItsGroupOffsets(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := startObservedNode(t, mem.New("lake"))
		stays := partitionTask(1, 1) // it keeps the node's Kafka client open
		n.set(func() { n.mine = own(2, partitionTask(0, 0), stays, tableTask()) })
		n.catchUp()
		accept := n.refuseOffsets()
		n.catchUp()

		n.set(func() { n.mine = own(2, stays, tableTask()) })
		synctest.Wait()
		accept()
		successor, err := n.access.Kafka(n.ctx, nil)
		n.must(err)
		n.must(successor.SetGroupOffset(n.ctx, "connect-c", topic, 0, 4000, ""))

		pass(2 * time.Minute)
		if got := n.groupOffset(); got != 4000 {
			t.Errorf("the group has the offset %d, want the successor's 4000", got)
		}
	})
}

func TestANewOwnerWritesTheGroupOffsetsThatWereDropped(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := startObservedNode(t, mem.New("lake"))
		n.catchUp()
		accept := n.refuseOffsets()
		n.catchUp()
		n.run(n.tasks[0])
		accept()

		n.run()
		pass(time.Minute)
		if got := n.groupOffset(); got != 2 {
			t.Errorf("the group has the offset %d, want the table's 2", got)
		}
	})
}

func TestTheOwnerCorrectsAGroupOffsetThatArrivesLate(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := startObservedNode(t, mem.New("lake"))
		n.catchUp()
		n.catchUp()
		pass(time.Minute)

		formerOwner, err := n.access.Kafka(n.ctx, nil)
		n.must(err)
		n.must(formerOwner.MirrorOffsets(n.ctx, "connect-c", map[string]map[int32]int64{topic: {0: 1}}))

		pass(3 * time.Minute)
		if got := n.groupOffset(); got != 2 {
			t.Errorf("the group has the offset %d, want the table's 2", got)
		}
	})
}
