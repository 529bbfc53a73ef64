package coordinator

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"sluice.io/sluice/coordinator/state"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/controlround"
	"sluice.io/sluice/internal/sys/delay"
	raftv1 "sluice.io/sluice/proto/raft/v1"
)

// Owned returns all connectors, the assignments of this node, and a channel that is closed when any of these may have
// changed. Revoked assignments are included, since the node must release them. Unless MayContinue is true, the node owns
// nothing. A task that is no longer listed must be stopped at once, without a release. None may be started without a lease.
// Until FloorReached is closed, only revoked assignments are listed.
func (c *Coordinator) Owned() ([]cluster.Connector, []cluster.Assignment, <-chan struct{}) {
	changed := c.m.changed.wait()
	held := c.MayContinue()
	c.m.mu.RLock()
	defer c.m.mu.RUnlock()

	var mine []cluster.Assignment
	// What a former life of this node owned is not owned by this one.
	if m, ok := c.m.st.Member(c.opts.NodeID); ok && held && m.Incarnation == c.incarnation {
		mine = c.m.st.Owned(c.opts.NodeID)
	}
	if !c.hasReachedFloor() {
		mine = slices.DeleteFunc(mine, func(a cluster.Assignment) bool { return !a.Revoked })
	}

	for i := range mine {
		status, _ := c.m.st.TaskStatus(mine[i].Task.ID)
		mine[i].Deaths = status.Deaths.AfterRun().Count
	}
	return c.m.st.Connectors(), mine, changed
}

// ReleaseAll releases tasks with one entry in the log. It returns when the cluster has agreed, so that the next owners may start. It is not
// an error if this node does not own a task under its epoch.
func (c *Coordinator) ReleaseAll(ctx context.Context, epochs map[cluster.TaskID]uint64) error {
	c.awaitNoticesOf(ctx, epochs)

	release := &raftv1.Release{Node: c.opts.NodeID}
	for _, id := range slices.SortedFunc(maps.Keys(epochs), cluster.TaskID.Compare) {
		release.Items = append(release.Items, &raftv1.Release_Item{Task: state.TaskIDToProto(id), Epoch: epochs[id]})
	}
	_, err := c.command(ctx, &raftv1.Command{Body: &raftv1.Command_Release{Release: release}})
	return err
}

// reportedStatuses has the newest status of each task of this node. It has its own lock, since heartbeats need Coordinator.mu.
type reportedStatuses struct {
	mu     sync.Mutex
	byTask map[cluster.TaskID]cluster.TaskStatus
}

func (r *reportedStatuses) count() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.byTask)
}

// unsteadyFor is how long a node suspects no task after it has lost its lease. The leader cannot tell silence from death, and a node
// that has just survived one silence is likely to have another.
const unsteadyFor = time.Minute

// Report stores the statuses of this node's tasks. They are delivered in the background, the newest of each task, until
// the cluster has them.
func (c *Coordinator) Report(_ context.Context, statuses []cluster.TaskStatus) error {
	c.mu.Lock()
	unsteady := time.Since(c.mu.lostAt) < unsteadyFor
	c.mu.Unlock()

	c.reported.mu.Lock()
	for _, s := range statuses {
		s.Node = c.opts.NodeID
		s.State = state.StateFromProto(state.StateToProto(s.State)) // the closed list
		if s.State == cluster.Stopped {
			s.State = cluster.Unassigned // tasks are never STOPPED
		}
		if s.Deaths.Suspicion == cluster.Suspected && unsteady {
			s.Deaths.Suspicion = cluster.Undecided
		}
		c.reported.byTask[s.ID] = s
	}
	c.reported.mu.Unlock()
	c.report.broadcast()
	return nil
}

// deliver writes reported statuses to the replicated state.
func (c *Coordinator) deliver(ctx context.Context) {
	for {
		again := c.report.wait()
		changed := c.m.changed.wait()
		pause := controlround.Pause(c.reported.count())

		if due := c.undelivered(); len(due) > 0 {
			cmd := &raftv1.ReportTasks{}
			for _, s := range due {
				cmd.Statuses = append(cmd.Statuses, state.StatusToProto(s))
			}

			_, err := c.command(ctx, &raftv1.Command{Body: &raftv1.Command_ReportTasks{ReportTasks: cmd}})
			pause = max(pause, c.timing.Heartbeat/20) // collects statuses that come in quick succession
			if err != nil {
				pause = c.timing.Heartbeat
			}
			if !delay.Sleep(ctx, pause) {
				return
			}
			continue
		}

		delay.Sleep(ctx, pause)
		select {
		case <-again:
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

// undelivered returns the statuses that the replicated state still lacks, and forgets those of runs that have ended.
func (c *Coordinator) undelivered() []cluster.TaskStatus {
	c.reported.mu.Lock()
	defer c.reported.mu.Unlock()
	if len(c.reported.byTask) == 0 {
		return nil
	}
	c.m.mu.RLock()
	defer c.m.mu.RUnlock()

	var due []cluster.TaskStatus
	for id, s := range c.reported.byTask {
		a, ok := c.m.st.Assignment(id)
		have, known := c.m.st.TaskStatus(id)
		if !ok || a.Node != c.opts.NodeID || a.Epoch > s.Epoch {
			delete(c.reported.byTask, id)
			continue
		}

		if a.Epoch == s.Epoch && known && have.Epoch == s.Epoch && have != s {
			if have.State == cluster.Failed && s.State == cluster.Paused {
				continue
			}
			due = append(due, s)
		}
	}

	return due
}
