package eventstore

import (
	"context"
	"errors"
	"fmt"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/worker/class"
)

// Plan implements class.Connector. It creates the topics of the store if necessary.
func (c *connector) Plan(ctx context.Context, n class.Node) ([]cluster.Topic, []cluster.Task, error) {
	s := c.EventStore
	cl, err := n.Kafka(ctx, s.Kafka)
	if err != nil {
		return nil, nil, err
	}
	found, err := cl.Topics(ctx, s.Topic)
	if err != nil {
		return nil, nil, err
	}

	if len(found) == 0 {
		found, err = makeLog(ctx, cl, s)
		if err != nil {
			return nil, nil, err
		}
	}

	faults, err := cl.CheckLog(ctx, s.Topic)
	if err != nil {
		return nil, nil, err
	}
	secrets, err := keepKeys(ctx, cl, s)
	if err != nil {
		return nil, nil, err
	}

	faults = append(faults, secrets...)
	t := found[0]
	if t.Partitions < s.Partitions {
		faults = append(faults, fmt.Sprintf("topic %s has %d partitions but the event store has %d: set events.partitions to what it was when "+
			"the first event was written",
			t.Name, t.Partitions, s.Partitions))
	}

	elsewhere, err := beyond(ctx, cl, t, s.Partitions)
	if err != nil {
		return nil, nil, err
	}
	faults = append(faults, elsewhere...)
	if len(faults) > 0 {
		return nil, nil, class.Invalidf("%s", faults[0])
	}

	var tasks []cluster.Task
	for p := range s.Partitions {
		tasks = append(tasks, CommandTask(s, p))
	}
	tasks = append(tasks, lakeTasks(s)...)
	topics, relays, err := outboxTasks(ctx, cl, s)
	if err == nil && s.Outbox != "" && len(topics) == 0 {
		err = fmt.Errorf("waiting for a topic that matches %s %q: no such topic exists yet", config.OutboxTopics, s.Outbox)
	}

	// Without its id the cluster does not fail the tasks when the topic is a new one. They know whether it was restored.
	return append([]cluster.Topic{{Name: t.Name, Partitions: t.Partitions}}, topics...), append(tasks, relays...), err
}

// keepKeys creates the topic for the keys of personal data if a store needs one, and returns its faults.
func keepKeys(ctx context.Context, cl *kafka.Client, s *config.EventStore) (faults []string, err error) {
	if len(s.Keys.Masters) == 0 {
		return nil, nil
	}

	faults, err = cl.CheckKeyed(ctx, s.Keys.Topic)
	if !errors.Is(err, kafka.ErrUnknownTopic) {
		return faults, err
	}
	if err = cl.CreateKeyed(ctx, s.Keys.Topic); errors.Is(err, kafka.ErrTopicExists) {
		err = nil
	}
	return nil, err
}

// makeLog creates the topic of a store and waits until the brokers show it.
func makeLog(ctx context.Context, cl *kafka.Client, s *config.EventStore) ([]kafka.Topic, error) {
	if err := cl.CreateLog(ctx, s.Topic, s.Partitions); err != nil && !errors.Is(err, kafka.ErrTopicExists) {
		return nil, err
	}

	for range 20 {
		if found, err := cl.Topics(ctx, s.Topic); err != nil || len(found) > 0 {
			return found, err
		}
		if !delay.Sleep(ctx, 50*time.Millisecond) {
			return nil, ctx.Err()
		}
	}

	return nil, fmt.Errorf("topic %s is being created", s.Topic)
}

// beyond checks whether the store once had more partitions, whose events would be missing.
func beyond(ctx context.Context, cl *kafka.Client, t kafka.Topic, partitions int32) (faults []string, err error) {
	var others []int32
	for p := partitions; p < t.Partitions; p++ {
		others = append(others, p)
	}
	if len(others) == 0 {
		return nil, nil
	}

	ends, err := cl.Offsets(ctx, t.Name, others...)
	if err != nil {
		return nil, err
	}

	for _, p := range others {
		if ends[p].End > 0 {
			return []string{fmt.Sprintf("topic %s has records in partition %d, but the event store has %d partitions: set events.partitions to "+
				"what it was when the first event was written",
				t.Name, p, partitions)}, nil
		}
	}

	return nil, nil
}
