package sinktask

import (
	"slices"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/cluster"
)

// A table task that is about to end, because its topic was removed or its sink was paused, should first merge what bronze has got. This
// file tells it whether that is the case, and whether partition tasks may still append more.

// RemovedTopics returns those topics of a table task that the newest configuration of its sink no longer reads.
func (u *TaskRun) RemovedTopics() []string {
	all := u.Runner.AllConnectors()
	i := slices.IndexFunc(all, func(c cluster.Connector) bool { return c.Name == u.Task.ID.Connector })
	if i < 0 || all[i].Version == u.version {
		return nil
	}

	newest, err := config.Parse(all[i].Named().Config, u.Runner.Options.Defaults)
	if err != nil { // it is not a sink
		return nil
	}
	return slices.DeleteFunc(slices.Clone(u.Task.Topics), newest.Reads)
}

// IsResting reports whether an operator has paused or stopped the task's connector.
func (u *TaskRun) IsResting() bool {
	return slices.ContainsFunc(u.Runner.AllConnectors(), func(c cluster.Connector) bool {
		return c.Name == u.Task.ID.Connector && c.Target != cluster.TargetRunning
	})
}

// HasRunningPartitions reports whether a partition task for one of a connector's topics is still reported as running. One that is paused
// reports that only after its last commit.
func (r *Runner) HasRunningPartitions(connector string, topics []string) bool {
	status, _ := r.Options.Ownership.Status(connector) // it has no tasks if the connector was deleted meanwhile
	return slices.ContainsFunc(status.Tasks, func(t cluster.TaskStatus) bool {
		return t.State == cluster.Running && t.ID.Kind == cluster.PartitionTask && slices.Contains(topics, t.ID.Topic)
	})
}

// IsAppending reports whether any node still has a partition task for one of a connector's topics. A node releases such a task only after
// its last commit.
func (r *Runner) IsAppending(connector string, topics []string) bool {
	return slices.ContainsFunc(r.assignments(), func(a cluster.Assignment) bool {
		id := a.Task.ID
		return id.Kind == cluster.PartitionTask && id.Connector == connector && slices.Contains(topics, id.Topic)
	})
}

// assignments returns those of all nodes, or those of this node if the cluster lists none.
func (r *Runner) assignments() []cluster.Assignment {
	if all := r.Options.Ownership.Assignments(); len(all) > 0 {
		return all
	}
	_, assignments, _ := r.Options.Ownership.Owned()
	return assignments
}
