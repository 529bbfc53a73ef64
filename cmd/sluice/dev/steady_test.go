package dev

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"sluice.io/sluice/internal/demo/devbroker"
	"sluice.io/sluice/worker/sink/sinktask"
)

func TestCustomersStopWhenTheStoreIsFull(t *testing.T) {
	half := sinktask.PartitionStats{Committed: shopStoreEvents / 2}
	topics := []sinktask.TopicStats{
		{Connector: connector, Partitions: []sinktask.PartitionStats{half}},
		{Connector: storeConnector, Partitions: []sinktask.PartitionStats{half, {Committed: -1}}},
	}
	if storeIsFull(topics) {
		t.Error("the store is full at half of its limit")
	}

	topics[1].Partitions[1] = half
	if !storeIsFull(topics) {
		t.Error("the store is not full at its limit")
	}
}

func TestTrimKeepsTheLastRecordsAndWhatIsUnread(t *testing.T) {
	b, err := devbroker.Open(devbroker.Options{})
	must(t, err)
	defer b.Close()
	client, err := kgo.NewClient(kgo.SeedBrokers(b.Addr()), kgo.AllowAutoTopicCreation(), kgo.RecordPartitioner(kgo.ManualPartitioner()))
	must(t, err)
	defer client.Close()

	want := map[string]int64{"alone": 15, "shared": 5, "foreign": 0}
	for topic := range want {
		for range 20 {
			must(t, client.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: []byte("v")}).FirstErr())
		}
	}

	read := func(connector, topic string, offset int64) sinktask.TopicStats {
		return sinktask.TopicStats{Connector: connector, Topic: topic, Partitions: []sinktask.PartitionStats{{Committed: offset}}}
	}
	topics := []sinktask.TopicStats{read("shop", "alone", 20), read("shop", "shared", 20), read("own", "shared", 10),
		read("own", "foreign", 20)}
	must(t, trimTopics(b, topics, "shop", 5))

	for topic, offset := range want {
		starts, err := kadm.NewClient(client).ListStartOffsets(t.Context(), topic)
		must(t, err)
		if got := starts[topic][0].Offset; got != offset {
			t.Errorf("topic %s starts at %d, want %d", topic, got, offset)
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
