package sink

import (
	"slices"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/worker/class"
)

var _ class.Stager = (*connector)(nil)

// Stages implements class.Stager.
func (s *connector) Stages(topics []cluster.Topic) (stages []class.Stage) {
	topics = slices.DeleteFunc(slices.Clone(topics), func(t cluster.Topic) bool { return !s.Reads(t.Name) })
	byName := make(map[string]cluster.Topic, len(topics))
	for _, t := range topics {
		byName[t.Name] = t
	}

	for _, task := range tasksOf(s.Sink, topics) {
		if task.ID.Kind == cluster.PartitionTask {
			stages = append(stages, BronzeStage(s.Sink, task.ID, byName[task.ID.Topic], task.Partitions))
			continue
		}
		var read []cluster.Topic
		for _, name := range task.Topics {
			read = append(read, byName[name])
		}
		stages = append(stages, SilverStage(s.Sink, task.ID, read...))
	}

	return stages
}

// BronzeStage returns the stage of a task that appends partitions to bronze.
func BronzeStage(s *config.Sink, id cluster.TaskID, topic cluster.Topic, partitions []int32) class.Stage {
	return class.Stage{
		Task:       id,
		Kind:       lineage.BronzeClaim,
		Lake:       s.LakeURL,
		Path:       s.ProgressTable(topic.Name),
		Leading:    s.LeadingTable(topic.Name),
		Topics:     []cluster.Topic{topic},
		Partitions: partitions,
		Sink:       s,
		Interval:   s.For(topic.Name).CommitInterval,
	}
}

// SilverStage returns the stage of a task that merges topics.
func SilverStage(s *config.Sink, id cluster.TaskID, topics ...cluster.Topic) class.Stage {
	stage := class.Stage{Task: id, Kind: lineage.SilverClaim, Lake: s.LakeURL, Path: id.Table, Topics: topics, Sink: s}
	for _, t := range topics {
		stage.Tables = append(stage.Tables, s.ProgressTable(t.Name))
		stage.Interval = max(stage.Interval, s.For(t.Name).CommitInterval)
	}
	return stage
}
