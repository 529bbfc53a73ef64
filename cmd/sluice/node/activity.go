package node

import (
	"cmp"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"sluice.io/sluice/cmd/sluice/node/activitylog"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/activity"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/sys/delay"
)

// startConcerns is how long after its start a node may get tasks of a connector for the start to appear in that connector's activity.
const startConcerns = time.Minute

// runningFile exists in data.dir from a node's start to its shutdown. The time in it is renewed in each runningInterval.
const runningFile, runningInterval = "running", 5 * time.Second

func (n *Node) createActivity() {
	n.activity.Store(&activitylog.Log{
		Cluster:  n.observed(),
		Lake:     n.activityLake,
		MayBegin: n.memory.Examine,
		Outages:  n.ongoingOutages,
		Logger:   n.log,
	})
}

// recording returns a context whose reports reach the activity of connectors.
func (n *Node) recording(ctx context.Context) context.Context {
	return activity.WithRecorder(ctx, n.activity.Load())
}

// activityLake returns the node's lake, provided that tasks may write to it too.
func (n *Node) activityLake(ctx context.Context) (objstore.Bucket, error) {
	if n.o.Settings.LakeURL == "" {
		return nil, cluster.Errorf(cluster.ErrInvalid, "the activity of connectors is kept in the nodes' lake: set lake.url on all nodes")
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

// recordStart records the node's start, and a crash before it, for the existing connectors whose tasks it gets. If all nodes were down,
// nothing else shows it. It returns when ctx ends.
func (n *Node) recordStart(ctx context.Context) error {
	wait(ctx, n.coord.Ready())
	if ctx.Err() != nil { // A crash is left for the next start to report.
		return nil
	}

	began := time.Now()
	path := filepath.Join(n.o.Settings.DataDir, runningFile)
	events := append(n.crashBefore(path), activity.New(activity.Restarted, "{nodes} started with version "+n.o.Version, n.o.Settings.NodeID))

	var marking sync.WaitGroup
	defer marking.Wait()
	marking.Go(func() { markRunning(ctx, path) })

	remaining := convertAll(n.coord.Connectors(), func(c cluster.Connector) string { return c.Name })
	for len(remaining) > 0 && time.Since(began) < startConcerns && delay.Sleep(ctx, time.Second) {
		for _, name := range n.hostedConnectors() {
			i := slices.Index(remaining, name)
			if i < 0 {
				continue
			}

			remaining = slices.Delete(remaining, i, i+1)
			for _, e := range events {
				e.Time = cmp.Or(e.Time, began)
				e.Ended = began
				n.activity.Load().Record(ctx, name, e)
			}
		}
	}

	return nil
}

// markRunning keeps the present time in a file until ctx ends, and then deletes it. A faulty disk is reported elsewhere.
func markRunning(ctx context.Context, path string) {
	for pause := time.Duration(0); delay.Sleep(ctx, pause); pause = runningInterval {
		if os.WriteFile(path+".new", []byte(time.Now().Format(time.RFC3339Nano)), 0o644) == nil {
			_ = os.Rename(path+".new", path)
		}
	}
	_ = os.Remove(path)
}

// crashBefore returns an event if the last process has left the file of markRunning behind.
func (n *Node) crashBefore(path string) []activity.Event {
	text, err := os.ReadFile(path)
	if err != nil {
		return nil
	}

	e := activity.New(activity.Restarted, "{nodes} stopped without a shutdown", n.o.Settings.NodeID)
	e.Level = activity.Warning
	if lastSeen, err := time.Parse(time.RFC3339Nano, string(text)); err == nil && lastSeen.Before(time.Now()) { // A power loss may empty it.
		e.Kind = activity.Outage
		e.Text += ", and stayed down"
		e.Time = lastSeen
	}
	return []activity.Event{e}
}

func (n *Node) recordShutdown(ctx context.Context) {
	for _, name := range n.hostedConnectors() {
		n.activity.Load().Record(ctx, name, activity.New(activity.Restarted, "{nodes} shut down", n.o.Settings.NodeID))
	}
}

// recordOutage records an outage that has just ended for the running connectors that need the service. Each node records its own, so the
// line survives the loss of the leader.
func (n *Node) recordOutage(ctx context.Context, p *probe, since time.Time) {
	for _, c := range n.coord.Connectors() {
		if n.dependsOn(c, p) {
			n.activity.Load().Record(ctx, c.Name, outageOf(p, since, n.o.Settings.NodeID))
		}
	}
}

func (n *Node) dependsOn(c cluster.Connector, p *probe) bool {
	return c.Target == cluster.TargetRunning && (p == n.kafkaProbe || n.needsOwnLake(c))
}

func outageOf(p *probe, since time.Time, nodes ...string) activity.Event {
	e := activity.New(activity.Outage, "{nodes} could not reach "+p.service, nodes...)
	e.Level = activity.Error
	e.Time = since
	return e
}

// ongoingOutages implements activitylog.Log.Outages.
func (n *Node) ongoingOutages(ctx context.Context, connector string) (ongoing []activity.Event, hidesList bool) {
	c, _ := n.coord.Connector(connector) // A deleted one depends on nothing.
	conditions := n.coord.Conditions(ctx)

	for _, p := range []*probe{n.kafkaProbe, n.lakeProbe} {
		var nodes []string
		var longest time.Duration
		for _, node := range conditions {
			reach, lasted := node.Fitness.Kafka, node.Fitness.KafkaOutage
			if p == n.lakeProbe {
				reach, lasted = node.Fitness.Lake, node.Fitness.LakeOutage
			}
			if reach == cluster.Unreachable {
				nodes = append(nodes, node.Node)
				longest = max(longest, lasted)
			}
		}

		if len(nodes) == 0 || !n.dependsOn(c, p) {
			continue
		}

		e := outageOf(p, time.Now().Add(-longest).UTC(), nodes...)
		if p == n.lakeProbe && slices.Contains(nodes, n.o.Settings.NodeID) {
			e.Text += ", which also stores the rest of this list"
			hidesList = true
		}
		ongoing = append(ongoing, e)
	}

	return ongoing, hidesList
}
