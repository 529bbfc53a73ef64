package clusterstate

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"

	"sluice.io/sluice/internal/cluster"
)

const (
	// witnessFile is the file in data.dir in which a node remembers that it has a different lake. Otherwise it would take over all tables
	// if it restarted while the nodes with the right lake are down.
	witnessFile = "different-lake.json"
	// behindGrace is how long a node that had the right lake may be behind. If somebody deletes the heartbeat, the other nodes still report
	// it until their next probes.
	behindGrace = 2 * Interval
)

// witness is a node that has read a heartbeat. It is the evidence against a lake that is behind that heartbeat.
type witness struct {
	Cluster   string    `json:"cluster"`
	Node      string    `json:"node"`
	Heartbeat heartbeat `json:"heartbeat"`
}

// Verdict returns whether this node has the lake of its cluster: Reachable, NotProbed, or DifferentLake with the reason.
func (rec *Recorder) Verdict() (verdict cluster.Reach, reason string) {
	switch own := rec.report(); {
	case own.Witness != nil:
		reason = fmt.Sprintf("it sees a different lake than node %s, so it gets no tasks: give all nodes the same "+
			"lake.url, on object storage or a shared file system (deploy/runbooks/different-lake.md)", own.Witness.Node)
		if rec.Memory.HasMoved() {
			reason += fmt.Sprintf(". Its lake.url is %s, but the cluster's tables were in %s", rec.Memory.Address(), rec.Memory.Facts().Address)
		}
		return cluster.DifferentLake, reason
	case !own.Compared:
		return cluster.NotProbed, "it has not yet compared its lake with those of the other nodes"
	}

	return cluster.Reachable, ""
}

// compare reports whether the node's lake has everything that other nodes have seen, and updates the witness.
func (rec *Recorder) compare(ctx context.Context, peers map[string]report) bool {
	own := rec.report()
	if own.Read != cluster.Reachable {
		return false
	}

	newest := rec.newestWitness(own, peers)
	seen := own.Heartbeat
	if seen.behind(newest.Heartbeat) { // only a read after the other node's read proves anything
		var err error
		seen, err = rec.readHeartbeat(ctx)
		if err != nil {
			return false
		}
	}

	if !seen.behind(newest.Heartbeat) {
		rec.behindSince = time.Time{}
		rec.setWitness(nil)
		return true
	}

	if rec.behindSince.IsZero() {
		rec.behindSince = time.Now()
	}
	if !own.Compared || own.Witness != nil || time.Since(rec.behindSince) >= behindGrace {
		rec.setWitness(&newest)
	}
	return false
}

// newestWitness returns the newest heartbeat that another node has read. What is remembered about a node counts until that node reports
// what it reads now.
func (rec *Recorder) newestWitness(own report, peers map[string]report) (newest witness) {
	clusterID := rec.Cluster.ClusterID()
	remembered := []*witness{own.Witness}
	for _, id := range slices.Sorted(maps.Keys(peers)) {
		r := peers[id]
		remembered = append(remembered, r.Witness)
		if r.Heartbeat.UnixMs > newest.Heartbeat.UnixMs {
			newest = witness{Cluster: clusterID, Node: id, Heartbeat: r.Heartbeat}
		}
	}

	for _, w := range remembered {
		if w == nil || w.Cluster != clusterID || w.Node == rec.Self.ID {
			continue
		}
		r, answered := peers[w.Node]
		if (!answered || r.Read != cluster.Reachable) && w.Heartbeat.UnixMs > newest.Heartbeat.UnixMs {
			newest = *w
		}
	}

	return newest
}

func (rec *Recorder) witnessPath() string { return filepath.Join(rec.Self.DataDir, witnessFile) }

func (rec *Recorder) loadWitness() *witness {
	var w witness
	text, err := os.ReadFile(rec.witnessPath())
	if err != nil || json.Unmarshal(text, &w) != nil {
		return nil
	}
	return &w
}

func (rec *Recorder) setWitness(w *witness) {
	old := rec.report().Witness
	rec.update(func(own *report) { own.Witness = w })
	var err error
	switch {
	case w == nil && old != nil:
		rec.Log.Info("this node sees the lake of its cluster now")
		err = os.RemoveAll(rec.witnessPath())
	case w != nil && (old == nil || old.Cluster != w.Cluster):
		_, reason := rec.Verdict()
		rec.Log.Error("this node cannot run tasks", "reason", reason)
		err = os.WriteFile(rec.witnessPath(), encode(w), 0o600)
	}

	if err != nil {
		rec.Log.Warn("cannot store whether this node sees the lake of its cluster", "error", err)
	}
}
