// Package clusterstate keeps a cluster's ID, connectors and dashboards in its lake, under _sluice/clusters. From these objects, nodes
// learn whether they share one lake, whether their cluster replaces one that was lost, and whether another cluster writes their tables.
// A node that has lost contact with the leader also learns whether the cluster has gone on without it.
//
// Each cluster has two objects. ID.json is its Record, which changes with its connectors. ID.heartbeat is small and is rewritten every few
// seconds, which tells a running cluster from a lost one, and the lake from a copy of it.
package clusterstate

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"slices"
	"strings"

	"sluice.io/sluice/cmd/sluice/node/mirrorstate"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/lakejson"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
)

const directory = lakeformat.Clusters

// Record is what a cluster has saved. It contains no literal secrets.
type Record struct {
	Version    int                     `json:"version"`
	Cluster    string                  `json:"cluster"`
	Nodes      []Node                  `json:"nodes"`
	Connectors []Connector             `json:"connectors,omitempty"`
	Dashboards []mirrorstate.Dashboard `json:"dashboards,omitempty"`
	// Service is the endpoint or account of a lake in object storage. Earlier releases omit it.
	Service string `json:"service,omitempty"`
	// Predecessors are the clusters that have not run since this one was formed, with the times of their last heartbeats.
	Predecessors map[string]int64 `json:"predecessors,omitempty"`
	// Replaced are the clusters whose connectors this one has taken over. An entry is valid until that cluster's next heartbeat.
	Replaced map[string]int64 `json:"replaced,omitempty"`
}

// Connector is a saved connector.
type Connector struct {
	mirrorstate.Connector
	// Tables are the sorted paths of its tables in this lake.
	Tables []string `json:"tables,omitempty"`
}

func (c Connector) writes() bool { return c.Target == cluster.TargetRunning && len(c.Tables) > 0 }

// sharedTables returns the tables that both connectors have.
func (c Connector) sharedTables(other Connector) (shared []string) {
	for _, table := range c.Tables {
		if _, found := slices.BinarySearch(other.Tables, table); found {
			shared = append(shared, table)
		}
	}
	return shared
}

// Node is a member of a cluster. Host and DataDir are empty for a node of an earlier release.
type Node struct {
	ID          string `json:"id"`
	PeerAddress string `json:"peer_address"`
	Host        string `json:"host,omitempty"`
	DataDir     string `json:"data_dir,omitempty"`
}

// excludes reports whether two nodes cannot run at the same time, because they need the same port or directory of one machine.
func (n Node) excludes(other Node) bool {
	if n.Host == "" || n.Host != other.Host {
		return false
	}
	// Pods in different namespaces can have equal host names and directories.
	address, _, _ := net.SplitHostPort(n.PeerAddress)
	otherAddress, _, _ := net.SplitHostPort(other.PeerAddress)
	return n.PeerAddress == other.PeerAddress || (n.DataDir == other.DataDir && address == otherAddress)
}

// heartbeat is the object ID.heartbeat. The zero value stands for a missing object.
type heartbeat struct {
	Version int `json:"version"`
	// UnixMs is when it was written. It always increases, even if clocks differ.
	UnixMs int64 `json:"unix_ms"`
	// Writing reports whether a running connector has tables in this lake.
	Writing bool `json:"writing"`
	// Index is how far the writer had applied the Raft log. Earlier releases omit it.
	Index uint64 `json:"index,omitempty"`
	// Term is the writer's term of Raft, by which a node recognizes that its data.dir is an old copy. Earlier releases omit it.
	Term uint64 `json:"term,omitempty"`
}

func (h heartbeat) exists() bool { return h.UnixMs != 0 }

// behind reports whether a lake with h is not the lake in which seen was read earlier. While no table is written, a copy is as good as
// the original, so that the nodes can move to it one at a time.
func (h heartbeat) behind(seen heartbeat) bool {
	return h.UnixMs < seen.UnixMs && (!h.exists() || seen.Writing)
}

func recordKey(cluster string) string    { return directory + cluster + ".json" }
func heartbeatKey(cluster string) string { return directory + cluster + ".heartbeat" }

// loadHeartbeat returns the heartbeat of a cluster. A damaged one counts as missing, so that it is written again.
func loadHeartbeat(ctx context.Context, lake objstore.Bucket, cluster string) (heartbeat, error) {
	return lakejson.Value[heartbeat](ctx, lakejson.Heartbeat, lake, heartbeatKey(cluster))
}

// LastTerm returns the term of Raft in which a cluster has last written its heartbeat, or 0 if that is not known.
func LastTerm(ctx context.Context, lake objstore.Bucket, cluster string) (uint64, error) {
	h, err := loadHeartbeat(ctx, lake, cluster)
	return h.Term, err
}

// loadRecord returns the record of a cluster. The error wraps objstore.ErrNotFound if the lake has none.
func loadRecord(ctx context.Context, lake objstore.Bucket, cluster string) (Record, error) {
	r, err := lakejson.Read[Record](ctx, lakejson.Cluster, lake, recordKey(cluster))
	if err != nil {
		return Record{}, err
	}
	if err := r.check(cluster); err != nil {
		return Record{}, lakejson.Cluster.Damaged(recordKey(cluster), err)
	}
	return *r, nil
}

func (r Record) check(cluster string) error {
	if r.Version < 1 || r.Cluster != cluster {
		return errors.New("it is not the record of that cluster")
	}
	for _, c := range r.Connectors {
		if err := c.Check(); err != nil {
			return err
		}
	}
	return nil
}

func encode(v any) []byte {
	text, _ := json.MarshalIndent(v, "", "  ") // texts and numbers cannot fail
	return append(text, '\n')
}

// clusterIDs returns the sorted IDs of the clusters that have a record in a lake.
func clusterIDs(ctx context.Context, lake objstore.Bucket) (ids []string, err error) {
	for info, err := range lake.List(ctx, directory, "") {
		if err != nil {
			return nil, err
		}
		if id, ok := strings.CutSuffix(strings.TrimPrefix(info.Key, directory), ".json"); ok {
			ids = append(ids, id)
		}
	}
	return ids, nil
}
