package class

import (
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
)

// Stager describes the tasks that write tables, so that any node can examine their progress. Of other tasks it can only know whether they
// run. topics are those of the last Plan. The result is the same for a stopped connector, which has no tasks.
type Stager interface {
	Stages(topics []cluster.Topic) []Stage
}

// Stage is a task that moves records into a table.
type Stage struct {
	Task cluster.TaskID
	// Kind is that of the table: lineage.BronzeClaim, lineage.SilverClaim, lineage.EventsClaim or lineage.GoldClaim.
	Kind string
	// Lake is the URL of its lake. Path has variables if the task writes many tables.
	Lake, Path string
	// Leading is empty, except for a task without bronze whose offsets are in this silver table. Path is then its offsets table.
	Leading string
	// Topics are those whose records the table shows. A gold table has none.
	Topics []cluster.Topic
	// Partitions are the partitions that a task for bronze reads. Tables are the paths of the tables that any other task reads.
	Partitions []int32
	Tables     []string
	// Sink is the configuration of the topics, or nil if there are none.
	Sink *config.Sink
	// Interval is the configured time between two commits.
	Interval time.Duration
}
