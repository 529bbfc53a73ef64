package eventstore

import (
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/lineage"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/sink"
)

var _ class.Stager = (*connector)(nil)

// Stages implements class.Stager.
func (c *connector) Stages([]cluster.Topic) (stages []class.Stage) {
	topic := cluster.Topic{Name: c.Topic, Partitions: c.Partitions}
	var all []int32
	for p := range c.Partitions {
		all = append(all, p)
	}

	for _, task := range lakeTasks(c.EventStore) {
		cfg, err := c.Sink(c.agreed.Config, task.ID.Table, c.defaults)
		if err != nil {
			continue // the task fails with it
		}

		switch roleOf(c.EventStore, task.ID) {
		case bronzeRole:
			stages = append(stages, sink.BronzeStage(cfg, task.ID, topic, all))
		case eventTableRole:
			stage := sink.SilverStage(cfg, task.ID, topic)
			stage.Kind, stage.Interval = lineage.EventsClaim, TableInterval
			stages = append(stages, stage)
		default:
			stages = append(stages, sink.SilverStage(cfg, task.ID, topic))
		}
	}

	return stages
}
