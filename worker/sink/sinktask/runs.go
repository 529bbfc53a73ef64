package sinktask

import (
	"sync"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/worker/task/watchdog"
)

// runs are the runs of all classes that are working on this node. They enter and leave by themselves, so the list is true whatever the
// runtime believes. The zero value is ready to use, and it is safe for concurrent use.
type runs struct {
	byTask sync.Map // of *workingRun
}

// workingRun gives a run an identity, since all runs of a task share their Watch.
type workingRun struct{ watch *watchdog.Watch }

// Enter notes that a run works until it calls leave.
func (rs *runs) Enter(id cluster.TaskID, watch *watchdog.Watch) (leave func()) {
	run := &workingRun{watch}
	rs.byTask.Store(id, run)
	return func() { rs.byTask.CompareAndDelete(id, run) } // a run that was left behind may end after the next one has begun
}

// has reports whether a task has a run.
func (rs *runs) has(id cluster.TaskID) bool {
	_, ok := rs.byTask.Load(id)
	return ok
}

// Progress returns the progress of all runs.
func (rs *runs) Progress() map[cluster.TaskID]watchdog.Progress {
	out := map[cluster.TaskID]watchdog.Progress{}
	for id, run := range rs.byTask.Range {
		out[id.(cluster.TaskID)] = run.(*workingRun).watch.Progress()
	}
	return out
}
