package controlplane

import (
	"slices"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/classes"
)

// Unaffected returns those of a connector's tasks that a new configuration does not concern.
func (cs *Connectors) Unaffected(old, next cluster.Connector, tasks []cluster.Task) []cluster.Task {
	was, _, err := classes.Parse(old, cs.Defaults.ForTasks())
	if err != nil {
		return nil
	}

	maintainer, err := able[class.Reuser](cs, next, "keeping tasks")
	if err != nil {
		return nil
	}
	keeps := maintainer.Keeps(was)
	return slices.DeleteFunc(slices.Clone(tasks), func(t cluster.Task) bool { return !keeps(t) })
}
