// Package sink is the class LakehouseSink. Partition tasks append topics to bronze, and table tasks merge them into silver.
package sink

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/silver/lifecycle"
)

// Class is LakehouseSink.
var Class = class.Class{Name: config.LakehouseClass, Parse: parse}

// connector is a sink with its parsed settings.
type connector struct {
	*config.Sink
	agreed   cluster.Connector // the connector as the cluster has stored it
	defaults config.Defaults   // the node's values for the settings that it omits
}

var (
	_ class.Checker         = (*connector)(nil)
	_ class.Reuser          = (*connector)(nil)
	_ class.Merger          = (*connector)(nil)
	_ class.Placer          = (*connector)(nil)
	_ class.OffsetReader    = (*connector)(nil)
	_ class.OffsetMover     = (*connector)(nil)
	_ class.PartitionLister = (*connector)(nil)
	_ class.EpochRaiser     = (*connector)(nil)
	_ class.Rebuilder       = (*connector)(nil)
	_ class.Sweeper         = (*connector)(nil)

	_ class.RebuildCanceller = (*connector)(nil)
)

func parse(stored cluster.Connector, defaults config.Defaults) (class.Connector, error) {
	cfg, err := config.Parse(stored.Config, defaults)
	return &connector{Sink: cfg, agreed: stored, defaults: defaults}, err
}

// Claims implements class.Connector. A claim is a path in the lake that the connector writes to, which the cluster checks for conflicts.
func (s *connector) Claims(topics []string) []lineage.Claim {
	return append(s.Sink.Claims(topics), DeadLetters(s.LakeURL))
}

// DeadLetters returns the claim on the table of dead letters, which every connector has that appends to bronze or merges.
func DeadLetters(lake string) lineage.Claim {
	return lineage.Claim{
		Lake:   lake,
		Path:   deadletter.Path,
		Kind:   lineage.DeadLettersClaim,
		Key:    "lake.url",
		WayOut: "dead letters are always stored there, so give the other table a different path",
	}
}

// Plan implements class.Connector. It returns the sink's topics that exist, and the tasks for them. If it still waits for some topics, it
// returns the others together with an error that says so.
func (s *connector) Plan(ctx context.Context, node class.Node) ([]cluster.Topic, []cluster.Task, error) {
	s.noteTransactions(node)
	s.noteIgnoredProperties(node)

	topics, err := s.findTopics(ctx, node)
	if err != nil && len(topics) == 0 {
		return nil, nil, err
	}
	s.noteUnusedOverrides(node, topics)
	s.endFormerGaps(node)
	s.endUnfinishedNotices(node)

	tasks := tasksOf(s.Sink, topics)
	if tasks == nil && len(s.agreed.Removals) > 0 {
		tasks = []cluster.Task{} // Unlike nil, this ends the tasks of the removed topics although the sink waits for others.
	}
	s.endFormerRebuilds(node, tasks)
	s.noteStandbys(node, tasks)
	return topics, s.withDebeziumTask(node, tasks), cmp.Or(err, waitsFor(s.Sink, topics))
}

// findTopics asks Kafka for the topics that the sink reads, and returns them sorted by name. If its ACLs deny some, the others
// are returned together with the error.
func (s *connector) findTopics(ctx context.Context, node class.Node) ([]cluster.Topic, error) {
	client, err := node.Kafka(ctx, s.ConsumerOverride)
	if _, isMisconfigured := errors.AsType[*kafka.ConfigError](err); isMisconfigured {
		return nil, class.Invalidf("%w", err)
	}
	if err != nil {
		return nil, err
	}

	var found []kafka.Topic
	if s.TopicsRegex != "" {
		found, err = client.MatchingTopics(ctx, s.TopicsRegex)
	} else {
		found, err = client.Topics(ctx, s.Topics...)
	}
	if err != nil && len(found) == 0 {
		return nil, err
	}

	topics := make([]cluster.Topic, 0, len(found))
	for _, topic := range found {
		topics = append(topics, cluster.Topic{Name: topic.Name, ID: topic.ID, Partitions: topic.Partitions})
	}
	if err != nil { // A topic that has lost its permission still exists, so it keeps its ID and its tasks.
		topics = append(topics, node.Cluster.Topics(s.Name)...)
	}

	topics = slices.DeleteFunc(topics, func(t cluster.Topic) bool { return !s.Reads(t.Name) }) // topics.exclude may rule it out
	slices.SortStableFunc(topics, func(a, b cluster.Topic) int { return cmp.Compare(a.Name, b.Name) })
	return slices.CompactFunc(topics, func(a, b cluster.Topic) bool { return a.Name == b.Name }), err
}

// waitsFor returns an error that lists the topics that do not exist yet, or nil.
func waitsFor(cfg *config.Sink, topics []cluster.Topic) error {
	if cfg.TopicsRegex != "" {
		exclude := cfg.Raw["topics.exclude"]
		switch {
		case len(topics) > 0:
			return nil
		case exclude != "":
			return fmt.Errorf("waiting for a topic that matches topics.regex %q and not topics.exclude %q: no such topic exists yet",
				cfg.TopicsRegex, exclude)
		default:
			return fmt.Errorf("waiting for a topic that matches topics.regex %q: no such topic exists yet", cfg.TopicsRegex)
		}
	}

	var missing []string
	for _, name := range cfg.Topics {
		if !slices.ContainsFunc(topics, func(t cluster.Topic) bool { return t.Name == name }) {
			missing = append(missing, name)
		}
	}

	if len(missing) == 0 {
		return nil
	}
	return fmt.Errorf("waiting for topics that do not exist yet: %s", strings.Join(missing, ", "))
}

// Run implements class.Connector. It runs one task, with the settings that apply to its topics.
func (s *connector) Run(ctx context.Context, task *class.Task) error {
	if task.ID.IsDebeziumTask() && s.Debezium != nil {
		return s.runDebezium(ctx, task)
	}

	sink := s.forTask(task.Task)
	if sink == nil {
		return awaitPlan(ctx, task)
	}
	return sink.run(ctx, task)
}

func (s *connector) run(ctx context.Context, task *class.Task) error {
	cfg, err := s.continuation().Prepare(ctx, task)
	if err != nil {
		return err
	}

	switch task.ID.Kind {
	case cluster.PartitionTask:
		return task.Host.Append(cfg, task.Partitions)
	case cluster.TableTask:
		return task.Host.Merge(cfg, lifecycle.Supervised)
	default:
		return class.ErrKind
	}
}
