package coordinator

import (
	"context"
	"fmt"
	"strings"

	"sluice.io/sluice/coordinator/state"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/sys/delay"
)

// This file keeps a node from working beside releases that are too old for it. The floor is the version of commands that locks them out.

// floorRelease is the oldest release that knows cluster.FloorVersion.
const floorRelease = "0.12"

// FloorReached returns a channel that is closed once the cluster uses cluster.FloorVersion. Until then the node owns no tasks, and its
// other parts must not change the lake or a catalog.
func (c *Coordinator) FloorReached() <-chan struct{} { return c.floorReached }

func (c *Coordinator) hasReachedFloor() bool {
	select {
	case <-c.floorReached:
		return true
	default:
		return false
	}
}

// FloorError returns an error that names the members which keep the cluster from using cluster.FloorVersion, or nil if this node knows of
// none. It sends no request.
func (c *Coordinator) FloorError() error {
	if problem := c.floorProblem(); problem != "" {
		return cluster.Errorf(cluster.ErrConflict, "node %s %s", c.opts.NodeID, problem)
	}
	return nil
}

// floorProblem returns the text of FloorError without its subject, or "".
func (c *Coordinator) floorProblem() string {
	// The state of a node that is not ready may have the versions that the members had long ago.
	if c.hasReachedFloor() || !c.isReady() || c.CanRequire(cluster.FloorVersion) {
		return ""
	}

	var steps []string
	for _, m := range view(c.m, (*state.State).Members) {
		switch {
		case m.Left() || m.Versions.GetCommand() >= cluster.FloorVersion:
		case m.Alive:
			steps = append(steps, fmt.Sprintf("upgrade node %s, which runs %s", m.ID, m.Versions.GetBinary()))
		default:
			steps = append(steps, fmt.Sprintf("upgrade and start the dead node %s, or run `sluice cluster remove %[1]s`", m.ID))
		}
	}

	if len(steps) == 0 { // The last one was upgraded meanwhile.
		return ""
	}
	return "runs no tasks and accepts no changes while a member is older than " + floorRelease + ": " + strings.Join(steps, "; ")
}

// RequireFloor returns nil once the cluster uses cluster.FloorVersion. It does not wait for members to be upgraded.
func (c *Coordinator) RequireFloor(ctx context.Context) error {
	if err := c.FloorError(); err != nil {
		return err
	}
	return c.Require(ctx, cluster.FloorVersion)
}

// reachFloor makes the cluster use cluster.FloorVersion as soon as all members know it. Every node asks for that, because a leader of
// release 0.12 raises the version only on request.
func (c *Coordinator) reachFloor(ctx context.Context) {
	select {
	case <-c.ready:
	case <-ctx.Done():
		return
	}

	logged := ""
	for c.RequireFloor(ctx) != nil {
		if err := c.FloorError(); err != nil && err.Error() != logged {
			logged = err.Error()
			c.log.Warn(logged)
		}

		if !delay.Sleep(ctx, c.timing.Heartbeat) {
			return
		}
	}

	close(c.floorReached)
	c.m.changed.broadcast()
}
