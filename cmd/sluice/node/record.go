package node

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"sluice.io/sluice/api"
	"sluice.io/sluice/cmd/sluice/node/clusterstate"
	"sluice.io/sluice/coordinator"
	"sluice.io/sluice/internal/cluster"
)

// admissionPoll is how often the worker asks for its tasks while the node may not run any.
const admissionPoll = 50 * time.Millisecond

func (n *Node) keepsRecord() bool { return n.o.Settings.LakeURL != "" && !n.isMirror() }

// recordedClusters implements coordinator.Options.Recorded.
func (n *Node) recordedClusters(ctx context.Context) ([]coordinator.RecordedCluster, error) {
	if !n.keepsRecord() {
		return nil, nil
	}
	lake, err := n.uncheckedLake(ctx)
	if err != nil {
		return nil, err
	}

	records, err := clusterstate.Records(ctx, lake)
	if err != nil {
		return nil, err
	}

	var clusters []coordinator.RecordedCluster
	for _, r := range records {
		term, err := clusterstate.LastTerm(ctx, lake, r.Cluster)
		if err != nil {
			return nil, err
		}
		nodes := map[string]string{}
		for _, node := range r.Nodes {
			nodes[node.ID] = node.PeerAddress
		}
		clusters = append(clusters, coordinator.RecordedCluster{ID: r.Cluster, Nodes: nodes, Term: term})
	}

	return clusters, nil
}

// createRecorder prepares the cluster's record in the lake, if the node keeps one. It returns the coordinator as the worker must see it.
func (n *Node) createRecorder() (workerCluster, error) {
	if !n.keepsRecord() {
		return n.coord, nil
	}
	dir, err := filepath.Abs(n.o.Settings.DataDir)
	if err != nil {
		return nil, err
	}

	host, _ := os.Hostname() // without it, a lost cluster is recognized some seconds later
	recorder := clusterstate.New(clusterstate.Options{
		Self:         clusterstate.Node{ID: n.coord.NodeID(), Host: host, DataDir: dir},
		Cluster:      n.coord,
		Lake:         n.uncheckedLake,
		Tables:       n.connectors.ClaimedTables(),
		NeedsLake:    n.needsOwnLake,
		HasCommitted: n.hasCommitted,
		Memory:       n.memory,
		Log:          n.log,
	})

	n.recorder.Store(recorder)
	problems := prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Name: "sluice_cluster_problems",
		Help: "Problems of the whole cluster: a missing lake, lost connectors, or connectors that are not saved in the lake.",
	}, func() float64 { return float64(len(recorder.Problems())) })
	return admittedOwnership{n.coord, recorder}, n.metrics.Register(problems)
}

// undisputed implements coordinator.Options.Undisputed.
func (n *Node) undisputed() bool {
	recorder := n.recorder.Load()
	return recorder != nil && recorder.Undisputed()
}

// formerOwners implements controlplane.ErasureOptions.FormerOwners.
func (n *Node) formerOwners(ctx context.Context) (fence cluster.Fence, err error) {
	fence = cluster.Fence{Cluster: n.coord.ClusterID(), Index: n.coord.MembersChangedAt()}
	if recorder := n.recorder.Load(); recorder != nil { // without a record, no node continues after its lease
		fence.Index, err = recorder.AwaitFormerOwners(ctx)
	}
	return fence, err
}

// serveRecord makes the REST API save its changes in the record, and restore from the records of other clusters.
func (n *Node) serveRecord() {
	if recorder := n.recorder.Load(); recorder != nil {
		n.api.SaveChanges(recordBackup{recorder})
	}
	n.api.ServeRestore(n.restoreFromLake)
	n.api.ServeAcceptLake(n.acceptLake)
}

// problems implements api.Options.Problems.
func (n *Node) problems(ctx context.Context) []string {
	if awaited := n.coord.Awaited(); awaited != "" {
		return []string{"node " + n.coord.NodeID() + " is waiting for " + awaited}
	}
	recorder := n.recorder.Load()
	if recorder == nil {
		return n.fileProblems()
	}
	recorder.AwaitStart(ctx)
	return slices.Concat(recorder.Problems(), n.fileProblems())
}

// admittedOwnership hides a node's tasks until it has compared its lake with those of the other nodes. A node that has restarted with a
// different lake would otherwise write tables there before the leader moves its tasks. While the remembered lake is missing, it hides
// the tasks that need it.
type admittedOwnership struct {
	*coordinator.Coordinator
	recorder *clusterstate.Recorder
}

// Owned implements worker.Ownership.
func (o admittedOwnership) Owned() ([]cluster.Connector, []cluster.Assignment, <-chan struct{}) {
	connectors, assignments, changed := o.Coordinator.Owned()
	admitted := o.recorder.Admitted()
	if len(assignments) == 0 || (admitted && !o.recorder.Memory.IsMissing()) {
		return connectors, assignments, changed
	}

	mayRun := map[string]bool{}
	for _, c := range connectors {
		mayRun[c.Name] = admitted && !o.recorder.NeedsLake(c)
	}

	again := make(chan struct{})
	time.AfterFunc(admissionPoll, func() { close(again) })
	isHidden := func(a cluster.Assignment) bool { return !a.Revoked && !mayRun[a.Task.ID.Connector] }
	return connectors, slices.DeleteFunc(assignments, isHidden), again
}

// recordBackup saves changes before they are acknowledged. It never fails, because the Raft log has them.
type recordBackup struct{ recorder *clusterstate.Recorder }

var _ api.Backup = recordBackup{}

// AwaitRestored implements api.Backup. A cluster only restores on request.
func (recordBackup) AwaitRestored(context.Context) error { return nil }

// Save implements api.Backup.
func (b recordBackup) Save(ctx context.Context) error {
	b.recorder.SaveChanges(ctx)
	return nil
}
