package eventstore

import (
	"context"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/worker/class"
)

// role is the work of a task. The cluster only knows two kinds of tasks, so the role follows from the id.
type role int

const (
	unknownRole    role = iota
	commandsRole        // decides the commands of one partition
	outboxRole          // sends one partition of an outbox to the store
	bronzeRole          // appends all partitions to bronze
	eventTableRole      // maintains the event table
	readModelsRole      // merges the read models, or their histories
)

// roleOf returns the role of a task that CommandTask, lakeTasks or outboxTasks has made.
func roleOf(s *config.EventStore, id cluster.TaskID) role {
	switch {
	case id.Kind == cluster.TableTask && id.Table == s.Path:
		return eventTableRole
	case id.Kind == cluster.TableTask:
		return readModelsRole
	case id.Kind != cluster.PartitionTask:
		return unknownRole
	case id.Topic != s.Topic:
		return outboxRole
	case id.Group >= s.Partitions:
		return bronzeRole
	}

	return commandsRole
}

// CommandTask returns the task whose owner decides for a partition.
func CommandTask(s *config.EventStore, partition int32) cluster.Task {
	return cluster.Task{
		ID:         cluster.TaskID{Connector: s.Name, Kind: cluster.PartitionTask, Topic: s.Topic, Group: partition},
		Partitions: []int32{partition},
	}
}

// lakeTasks returns the tasks that copy the events of a store to the lake. One appends all partitions to bronze, and
// there is one for the event table and one for each kind of read models. The first one names no partitions, since a
// partition can belong to only one task, which is that of its owner.
func lakeTasks(s *config.EventStore) []cluster.Task {
	tasks := []cluster.Task{{ID: cluster.TaskID{Connector: s.Name, Kind: cluster.PartitionTask, Topic: s.Topic, Group: s.Partitions}}}
	for _, path := range append([]string{s.Path}, s.ReadModels()...) {
		tasks = append(tasks, cluster.Task{
			ID:     cluster.TaskID{Connector: s.Name, Kind: cluster.TableTask, Table: path},
			Topics: []string{s.Topic},
		})
	}
	return tasks
}

// outboxTasks finds the topics with rows of outbox tables for a store, and returns a task for each of their partitions.
func outboxTasks(ctx context.Context, cl *kafka.Client, s *config.EventStore) (topics []cluster.Topic, tasks []cluster.Task,
	err error) {
	if s.Outbox == "" {
		return nil, nil, nil
	}
	found, err := cl.MatchingTopics(ctx, s.Outbox)
	if err != nil {
		return nil, nil, err
	}

	for _, t := range found {
		if t.Name == s.Topic || t.Name == s.Keys.Topic {
			continue
		}
		topics = append(topics, cluster.Topic{Name: t.Name, ID: t.ID, Partitions: t.Partitions})
		for p := range t.Partitions {
			id := cluster.TaskID{Connector: s.Name, Kind: cluster.PartitionTask, Topic: t.Name, Group: p}
			tasks = append(tasks, cluster.Task{ID: id, Partitions: []int32{p}})
		}
	}

	return topics, tasks, nil
}

// Silver implements class.Merger.
func (c *connector) Silver(t cluster.Task) (*config.Sink, error) {
	if roleOf(c.EventStore, t.ID) != readModelsRole {
		return nil, nil
	}
	return c.Sink(c.agreed.Config, t.ID.Table, c.defaults)
}

// Run implements class.Connector.
func (c *connector) Run(ctx context.Context, t *class.Task) error {
	switch roleOf(c.EventStore, t.ID) {
	case commandsRole:
		return c.decide(ctx, t)
	case outboxRole:
		return c.relay(ctx, t)
	case bronzeRole:
		return c.restoreAdvice(c.appendBronze(t))
	case eventTableRole:
		return c.keepEventTable(ctx, t)
	case readModelsRole:
		return c.mergeReadModels(ctx, t)
	default:
		return class.ErrKind
	}
}
