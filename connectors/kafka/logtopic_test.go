package kafka

import (
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"sluice.io/sluice/internal/testkit/broker"
)

// TestReplicasWhileBrokersAreDown has a controller that places replicas on brokers which metadata does not list, as KRaft's does with
// those that are down.
func TestReplicasWhileBrokersAreDown(t *testing.T) {
	t.Parallel()
	for _, registered := range []int16{1, 2, 3, 5} {
		b := broker.Start(t)
		b.Topic("log", 1) // the controller below only answers
		var made atomic.Int32
		b.ControlKey(kmsg.CreateTopics.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
			b.KeepControl()
			asked := r.(*kmsg.CreateTopicsRequest).Topics[0]
			topic := kmsg.CreateTopicsResponseTopic{Topic: asked.Topic, ErrorCode: kerr.InvalidReplicationFactor.Code}
			if asked.ReplicationFactor <= registered {
				topic.ErrorCode = 0
				made.Store(int32(asked.ReplicationFactor))
			}

			resp := r.ResponseKind().(*kmsg.CreateTopicsResponse)
			resp.Topics = append(resp.Topics, topic)
			return resp, nil, true
		})

		if err := dial(t, b).CreateLog(context10(t), "log", 1); err != nil || made.Load() != int32(min(registered, 3)) {
			t.Errorf("%d brokers, of which one runs: %d replicas, %v", registered, made.Load(), err)
		}
	}
}

// TestLogWaitsForMissingBrokers has a controller that knows running brokers only, as with ZooKeeper.
func TestLogWaitsForMissingBrokers(t *testing.T) {
	t.Parallel()
	b := broker.Start(t)
	c := dial(t, b)
	own, err := kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), b.Client())
	if err != nil {
		t.Fatal(err)
	}

	b.ControlKey(kmsg.Metadata.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		b.KeepControl()
		resp := r.ResponseKind().(*kmsg.MetadataResponse)
		resp.Brokers = own.Brokers
		resp.Topics = []kmsg.MetadataResponseTopic{{
			Topic:      new("other"),
			Partitions: []kmsg.MetadataResponseTopicPartition{{Replicas: []int32{own.Brokers[0].NodeID, 11, 12}}},
		}}
		return resp, nil, true
	})

	if err := c.CreateLog(context10(t), "log", 1); err == nil || !strings.Contains(err.Error(), "needs 3 replicas") {
		t.Error(err)
	}
}

// TestCreatedTopicIsServed has a broker that learns of a topic only after the controller has answered, as with KRaft.
func TestCreatedTopicIsServed(t *testing.T) {
	t.Parallel()
	b := broker.Start(t)
	var refusals atomic.Int32
	b.ControlKey(kmsg.ListOffsets.Int16(), func(r kmsg.Request) (kmsg.Response, error, bool) {
		b.KeepControl()
		if refusals.Add(1) > 4 {
			return nil, nil, false
		}

		resp := r.ResponseKind().(*kmsg.ListOffsetsResponse)
		resp.Topics = []kmsg.ListOffsetsResponseTopic{{
			Topic:      "keys",
			Partitions: []kmsg.ListOffsetsResponseTopicPartition{{ErrorCode: kerr.NotLeaderForPartition.Code}},
		}}
		return resp, nil, true
	})

	c := dial(t, b)
	if err := c.CreateKeyed(context10(t), "keys"); err != nil {
		t.Fatal(err)
	}
	if _, err := c.AllOffsets(context10(t), "keys"); err != nil {
		t.Error(err)
	}
}
