package sinktest

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/cdctest"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/bronze"
)

// Record returns the record for a word, in the format of the sink. Its key has the id.
//
//	a1          inserts the id 1 into the source table a, or is an event with that id and the kind a
//	a1,"n":5    has further members
//	+a1         updates the row
//	-a1         deletes the row
//	~1          is a tombstone
//	{...        is the value itself, which need not be valid JSON
//	KEY|VALUE   is the key and the value
func (c *Cluster) Record(word string) (key, value string) {
	if key, value, hasKey := strings.Cut(word, "|"); hasKey {
		return key, value
	}
	if strings.HasPrefix(word, "{") {
		return "", word
	}

	word, isDelete := strings.CutPrefix(word, "-")
	word, isUpdate := strings.CutPrefix(word, "+")
	table, members := word[:1], `"id":`+word[1:]
	id, _, _ := strings.Cut(members, ",")
	key = "{" + id + "}"

	c.position++
	event := cdctest.Event{Table: table, LSN: c.position, TsMs: time.Now().UnixMilli()}
	switch {
	case table == "~":
		return key, ""
	case c.Config.Format != "debezium":
		return key, fmt.Sprintf(`{%s,"kind":%q}`, members, table)
	case isDelete:
		event.Op = "d"
		event.Before = key
	case isUpdate:
		event.Op = "u"
		event.After = "{" + members + "}"
	default:
		event.After = "{" + members + "}"
	}

	return key, event.String()
}

// StartBroker starts a broker with both topics. It must be called before NewNode.
func (c *Cluster) StartBroker() {
	c.Broker = broker.StartSimulated(c.T)
	c.Broker.Topic("t", Partitions)
	c.Broker.Topic("u", Partitions)
}

// Produce writes the records for some words to the broker.
func (c *Cluster) Produce(topic string, partition int32, words string) {
	for word := range strings.FieldsSeq(words) {
		key, value := c.Record(word)
		c.Broker.Put(broker.Rec(topic, partition, key, value))
	}
}

// Append commits the records for some words as a partition task would, but needs no broker.
func (n *Node) Append(topic string, partition int32, words string) {
	n.cluster.T.Helper()

	err := n.TryAppend(topic, partition, words)
	if errors.Is(err, bronze.ErrReseek) { // A partition task would read the records again.
		err = n.TryAppend(topic, partition, words)
	}
	n.cluster.Must(err)
}

// TryAppend is like Append, but returns the error.
func (n *Node) TryAppend(topic string, partition int32, words string) error {
	time.Sleep(time.Millisecond) // Files are ordered by their times.
	run := n.NewRun(PartitionTask(topic, partition))
	defer run.Stop()

	if reason := expect.Must(n.HandOver(run.Ctx, n.lake, run.Config, topic)); reason != "" {
		return errors.New(reason)
	}

	group := expect.Must(n.Groups.Join(run.TaskRun, run.Config, nil, kafka.Topic{Name: topic, Partitions: Partitions}))
	defer n.Groups.Leave(group)
	writer := expect.Must(group.Appender.Join(run.Ctx, partition, run.Epoch))
	writer.Begin(0)

	batch := kafka.Batch{Next: writer.Next()}
	for word := range strings.FieldsSeq(words) {
		key, value := n.cluster.Record(word)
		sent := broker.Rec(topic, partition, key, value)
		batch.Records = append(batch.Records, connectors.Record{
			Topic:       topic,
			Partition:   partition,
			Offset:      batch.Next,
			TimestampMs: time.Now().UnixMilli(),
			Key:         sent.Key,
			Value:       sent.Value,
		})
		batch.Next++
	}

	return errors.Join(writer.Add(run.Ctx, batch), writer.Leave(run.Ctx))
}
