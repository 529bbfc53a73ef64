package node

import (
	"context"
	"errors"
	"slices"
	"time"

	"sluice.io/sluice/cmd/sluice/internal/activitylog"
	"sluice.io/sluice/connectors/store"
	"sluice.io/sluice/internal/activity"
	"sluice.io/sluice/internal/delay"
	"sluice.io/sluice/internal/ownership"
)

// startConcerns is how long after its start a node may get tasks of a connector for the start to appear in that connector's activity.
const startConcerns = time.Minute

func (n *Node) createActivity() {
	n.activity.Store(&activitylog.Log{Cluster: n.observed(), Lake: n.activityLake, MayBegin: n.memory.Examine, Logger: n.log})
}

// recording returns a context whose reports reach the activity of connectors.
func (n *Node) recording(ctx context.Context) context.Context {
	return activity.WithRecorder(ctx, n.activity.Load())
}

// activityLake returns the node's lake, provided that tasks may write to it too.
func (n *Node) activityLake(ctx context.Context) (store.Bucket, error) {
	if n.o.Settings.LakeURL == "" {
		return nil, ownership.Errorf(ownership.ErrInvalid, "the activity of connectors is kept in the nodes' lake: set lake.url on all nodes")
	}
	if err := n.restoring.await(ctx); err != nil {
		return nil, err
	}

	if recorder := n.recorder.Load(); recorder != nil {
		recorder.AwaitStart(ctx)
		if err := recorder.CheckTasks(); err != nil {
			return nil, err
		}
		if !recorder.Admitted() {
			return nil, errors.New("this node has not confirmed that it has the lake of its cluster")
		}
	}

	return n.names.bucket(ctx)
}

// hostedConnectors returns the connectors that have tasks on this node.
func (n *Node) hostedConnectors() (names []string) {
	for _, a := range n.coord.Assignments() {
		if a.Node == n.o.Settings.NodeID {
			names = append(names, a.Task.ID.Connector)
		}
	}
	return slices.Compact(names)
}

// recordStart records the node's start for the existing connectors whose tasks it gets. If all nodes were down, nothing else
// shows it. It returns when ctx ends.
func (n *Node) recordStart(ctx context.Context) error {
	wait(ctx, n.coord.Ready())
	e := activity.New(activity.Restarted, "{nodes} started with version "+n.o.Version, n.o.Settings.NodeID)
	e.Time = time.Now()

	remaining := convert(n.coord.Connectors(), func(c ownership.Connector) string { return c.Name })
	for len(remaining) > 0 && time.Since(e.Time) < startConcerns && delay.Sleep(ctx, time.Second) {
		for _, name := range n.hostedConnectors() {
			if i := slices.Index(remaining, name); i >= 0 {
				remaining = slices.Delete(remaining, i, i+1)
				n.activity.Load().Record(ctx, name, e)
			}
		}
	}

	<-ctx.Done()
	return nil
}

func (n *Node) recordShutdown(ctx context.Context) {
	for _, name := range n.hostedConnectors() {
		n.activity.Load().Record(ctx, name, activity.New(activity.Restarted, "{nodes} shut down", n.o.Settings.NodeID))
	}
}

// recordOutage records an outage that has just ended for the running connectors that need the service. Each node records its own, so the
// line survives the loss of the leader.
func (n *Node) recordOutage(ctx context.Context, p *probe, since time.Time) {
	e := activity.New(activity.Outage, "{nodes} could not reach "+p.service, n.o.Settings.NodeID)
	e.Level = activity.Error
	e.Time = since

	for _, c := range n.coord.Connectors() {
		if c.Target == ownership.TargetRunning && (p == n.kafkaProbe || n.needsOwnLake(c)) {
			n.activity.Load().Record(ctx, c.Name, e)
		}
	}
}
