package clusterstate

import (
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"sluice.io/sluice/cmd/sluice/node/lakememory"
	"sluice.io/sluice/internal/cluster"
)

// request asks another node for its report. Fields of requests and reports are only added.
type request struct {
	Action action `json:"cluster_record"`
}

// action is what the writer does before it answers. Other nodes only answer.
type action string

const (
	onlyReport  action = "report"
	saveChanges action = "save"
	// renewHeartbeat is requested by a node that starts, so that even a very recent copy of the lake is recognized.
	renewHeartbeat action = "renew"
)

// report is what a node knows about its lake.
type report struct {
	Node Node `json:"node"`
	// Read is the outcome of the last attempt to read the heartbeat, and Heartbeat is the last one that was read.
	Read      cluster.Reach `json:"read"`
	Heartbeat heartbeat     `json:"heartbeat"`
	// Compared reports whether the node knows if it has the right lake. If it has a different one, Witness is the evidence.
	Compared bool     `json:"compared"`
	Witness  *witness `json:"witness,omitempty"`
	// Memory is what the node remembers, and Missing reports that its lake is not that one. Only reportForPeers sets them.
	Memory  lakememory.Facts `json:"memory,omitzero"`
	Missing bool             `json:"missing,omitempty"`
	// Eligible reports whether the node could be the writer. The remaining fields only count for the writer.
	Eligible  bool     `json:"eligible"`
	SaveFails bool     `json:"save_fails"`
	Problems  []string `json:"problems,omitempty"`
}

// Answer answers the Recorder of another node.
func (rec *Recorder) Answer(ctx context.Context, q request) (report, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout*2/3) // the answer must arrive even if the lake is slow
	defer cancel()

	switch {
	case q.Action == saveChanges && rec.Cluster.Sync(ctx) == nil:
		rec.save(ctx, false)
	case q.Action == renewHeartbeat:
		rec.save(ctx, true)
	}
	return rec.reportForPeers(), nil
}

// reportForPeers keeps other nodes from relying on this one while it hangs, as it does on a file system that ignores deadlines.
func (rec *Recorder) reportForPeers() report {
	rec.mu.Lock()
	defer rec.mu.Unlock()

	r := rec.own
	r.Memory = rec.Memory.Facts()
	r.Missing = rec.Memory.IsMissing()
	if time.Since(rec.roundAt) > roundTimeout+2*Interval {
		r.Read = cluster.Unreachable
		r.Eligible = false
	}
	return r
}

func (rec *Recorder) ask(ctx context.Context, node string, a action) (r report, err error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	r, err = cluster.Call[report](ctx, rec.Cluster, node, request{Action: a})
	if err != nil {
		return r, errors.Join(err, ctx.Err())
	}
	return r, nil
}

// askPeers returns the reports of the other live members. Nodes without a lake refuse the request, and are left out.
func (rec *Recorder) askPeers(ctx context.Context) map[string]report {
	a := onlyReport
	if own := rec.report(); !own.Compared && own.Read == cluster.Reachable {
		a = renewHeartbeat
	}

	peers := map[string]report{}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, m := range rec.Cluster.Members() {
		// When a whole cluster restarts, nodes answer before they count as alive. That matters to a node that could create a second record.
		if m.ID == rec.Self.ID || (!m.Alive && rec.report().Heartbeat.exists()) {
			continue
		}

		wg.Go(func() {
			r, err := rec.ask(ctx, m.ID, a)
			mu.Lock()
			defer mu.Unlock()
			if err == nil {
				peers[m.ID] = r
			} else if m.Alive && errors.Is(err, context.DeadlineExceeded) {
				peers[m.ID] = report{Read: cluster.Unreachable}
			}
		})
	}

	wg.Wait()
	return peers
}

// chooseWriter selects the leader if it is eligible, and otherwise the first member that is.
func (rec *Recorder) chooseWriter(current bool, peers map[string]report) {
	eligible := current && rec.Cluster.HoldsLease()
	writer := ""
	for _, m := range rec.Cluster.Members() {
		r, answered := peers[m.ID]
		starting := answered && m.Leader && !r.Compared && r.Read != cluster.Unreachable // it is about to become eligible
		if (r.Eligible || starting || (m.ID == rec.Self.ID && eligible)) && (writer == "" || m.Leader) {
			writer = m.ID
		}
	}

	rec.mu.Lock()
	defer rec.mu.Unlock()
	rec.own.Eligible = eligible
	rec.peers = peers
	rec.writer = writer
}

// view returns the writer and the reports of the other nodes, which must not be changed.
func (rec *Recorder) view() (writer string, peers map[string]report) {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	return rec.writer, rec.peers
}

// SaveChanges makes the writer save the connectors now. It gives up after a few seconds, since changes must remain possible while the
// lake is down. The writer then saves them later.
func (rec *Recorder) SaveChanges(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()

	rec.AwaitStart(ctx)
	switch writer, _ := rec.view(); writer {
	case "":
	case rec.Self.ID:
		rec.save(ctx, false)
	default:
		r, err := rec.ask(ctx, writer, saveChanges)
		if err != nil {
			return
		}
		rec.mu.Lock()
		defer rec.mu.Unlock()
		rec.peers = maps.Clone(rec.peers)
		rec.peers[writer] = r
	}
}
