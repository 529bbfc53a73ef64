package dev

import (
	"context"
	"net/url"
	"slices"

	"sluice.io/sluice/api"
	"sluice.io/sluice/cmd/sluice/live"
	"sluice.io/sluice/cmd/sluice/node/nodeclient"
	"sluice.io/sluice/worker/sink/sinktask"
)

// clusterState is the cluster as one of its nodes sees it.
type clusterState struct {
	members []member
	tasks   map[string][]live.Task // by connector
}

const membersPath = "/sluice/v1/cluster/members"

type member struct {
	ID       string `json:"id"`
	Alive    bool   `json:"alive"`
	Voter    bool   `json:"voter"`
	Draining bool   `json:"draining"`
	Leader   bool   `json:"leader"`
}

// clusterWatch reads the cluster through whichever node answers.
type clusterWatch struct {
	nodes   []*clusterNode
	current int // the node that has answered last
}

// get reads a resource into v, and reports whether any node returned it.
func (w *clusterWatch) get(ctx context.Context, path string, v any) bool {
	for range w.nodes {
		// The port of a node that has never run may belong to another program.
		if n := w.nodes[w.current]; exists(n.dir) && nodeclient.Get(ctx, n, path, v) {
			return true
		}
		w.current = (w.current + 1) % len(w.nodes)
	}
	return false
}

func connectorPath(name string) string { return "/sluice/v1/connectors/" + url.PathEscape(name) }

// state returns the members and the tasks, and reports whether they are known.
func (w *clusterWatch) state(ctx context.Context) (clusterState, bool) {
	state := clusterState{tasks: map[string][]live.Task{}}
	var connectors []string
	if !w.get(ctx, "/connectors", &connectors) {
		return state, false
	}

	for _, name := range connectors {
		var tasks []live.Task
		if !w.get(ctx, connectorPath(name)+"/tasks", &tasks) {
			return state, false
		}
		state.tasks[name] = tasks
	}

	known := w.get(ctx, membersPath, &state.members)
	return state, known
}

// progress returns how far the connectors have read their topics. It returns nothing unless that is known for all of them.
func (w *clusterWatch) progress(ctx context.Context, state clusterState) []sinktask.TopicStats {
	var topics []sinktask.TopicStats
	for name, tasks := range state.tasks {
		if !slices.ContainsFunc(tasks, func(t live.Task) bool { return t.Topic != "" }) {
			continue
		}
		var partitions []api.Partition
		if !w.get(ctx, connectorPath(name)+"/partitions", &partitions) {
			return nil
		}

		for _, p := range partitions {
			stats := sinktask.PartitionStats{Partition: p.Partition}
			if p.Next != nil {
				stats.Committed = *p.Next
			}
			topics = append(topics, sinktask.TopicStats{Connector: name, Topic: p.Topic, Partitions: []sinktask.PartitionStats{stats}})
		}
	}

	return topics
}

// caughtUp reports whether the shop's bronze and silver tables have all records of the broker.
func (w *clusterWatch) caughtUp(ctx context.Context) bool {
	var partitions []api.Partition
	var tasks []live.Task
	if !w.get(ctx, connectorPath(connector)+"/partitions", &partitions) || !w.get(ctx, connectorPath(connector)+"/tasks", &tasks) {
		return false
	}
	unread := func(p api.Partition) bool { return p.Lag > 0 }
	unmerged := func(t live.Task) bool { return t.Figures == nil || t.Figures.Lag == nil || *t.Figures.Lag > 0 }
	return !slices.ContainsFunc(partitions, unread) && !slices.ContainsFunc(tasks, unmerged)
}
