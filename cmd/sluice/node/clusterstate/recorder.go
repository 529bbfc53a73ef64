package clusterstate

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"sluice.io/sluice/cmd/sluice/node/lakememory"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/controlround"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/sys/delay"
)

const (
	// Interval is the time between two comparisons of the nodes' lakes. Probe must be called as often.
	Interval = 3 * time.Second
	// startInterval replaces Interval until a node knows whether it may run tasks.
	startInterval = 200 * time.Millisecond
	// requestTimeout limits the wait for another node, and how long a REST request waits for the Recorder.
	requestTimeout = 3 * time.Second
	// roundTimeout limits one round of comparing and saving.
	roundTimeout = 20 * time.Second
)

// Cluster is what a Recorder needs of the coordinator.
type Cluster interface {
	Ready() <-chan struct{}
	ClusterID() string
	HoldsLease() bool
	StateIndex() uint64
	Term() uint64
	FirstVersion() uint32
	MembersChangedAt() uint64
	Members() []cluster.Member
	Connectors() []cluster.Connector
	Dashboards() []cluster.Dashboard
	Reporter(connector string, version uint64) notice.Reporter
	Sync(ctx context.Context) error
	// Ask passes a request to Recorder.Answer on another node.
	Ask(ctx context.Context, node string, body []byte) ([]byte, error)
}

// Options configure a Recorder.
type Options struct {
	Self    Node
	Cluster Cluster
	// Lake returns the node's lake, which stays open.
	Lake func(context.Context) (objstore.Bucket, error)
	// Tables returns the sorted paths of the tables in that lake, by connector.
	Tables func() map[string][]string
	// NeedsLake reports whether a connector writes to that lake, even if it has no tables yet.
	NeedsLake func(cluster.Connector) bool
	// HasCommitted reports whether the node has committed to a table in that lake.
	HasCommitted func(objstore.Bucket) bool
	Memory       *lakememory.Memory
	Log          *slog.Logger
}

// Recorder is one node's part in keeping the record. Every node compares its lake with those of the others. One of the nodes that see the
// right lake is the writer, which saves the record and watches other clusters. If two nodes write for a moment, the next heartbeat
// corrects the record.
type Recorder struct {
	Options
	started  chan struct{} // closed after the first round that has come to a result
	admitted atomic.Bool
	fatal    atomic.Pointer[error] // why the node must stop
	unbegun  atomic.Pointer[error] // why the defaults of a new lake are not recorded yet

	// Only Run uses these.
	behindSince time.Time
	hasDefaults bool
	hasSearched bool // for tables
	wasMissing  bool
	memoryFails bool

	publicConfigs controlround.Memo[map[string]string] // without their secrets
	writesBegun   atomic.Uint64

	mu      sync.Mutex
	own     report
	peers   map[string]report // of the nodes that answered in the last round
	writer  string
	roundAt time.Time // when the last round began
	sight   sighting
	silence silence

	turn       chan struct{} // a mutex for what follows, which a request can stop waiting for
	saved      Record
	savedAt    time.Time
	savedIndex uint64 // that of the last heartbeat
	savedMs    int64  // likewise
	others     neighbors
	// failingSince is when saving began to fail, or zero.
	failingSince time.Time
	// lastWrite is the number, in writesBegun, of the last write that has succeeded.
	lastWrite uint64
}

// New returns a Recorder, which does nothing until Run is called.
func New(o Options) *Recorder {
	k := &Recorder{Options: o, started: make(chan struct{}), turn: make(chan struct{}, 1)}
	k.own = report{Node: o.Self, Read: cluster.NotProbed, Witness: k.loadWitness()}
	k.roundAt = time.Now()
	return k
}

// Run compares lakes and saves the record until ctx ends, or until the node turns out to be a copy of another.
func (rec *Recorder) Run(ctx context.Context) error {
	select {
	case <-rec.Cluster.Ready():
	case <-ctx.Done():
		return nil
	}

	start := sync.OnceFunc(func() { close(rec.started) })
	for {
		rec.round(ctx)
		if err := rec.fatal.Load(); err != nil {
			return *err
		}

		own := rec.report()
		pause := startInterval
		if own.Compared || own.Read == cluster.Unreachable {
			rec.admitted.Store(own.Witness == nil)
			start()
			pause = Interval
		}

		if !delay.Sleep(ctx, pause) {
			rec.remember(ctx) // The first table may be newer than the last round.
			return nil
		}
	}
}

func (rec *Recorder) round(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, roundTimeout)
	defer cancel()

	rec.mu.Lock()
	rec.roundAt = time.Now()
	rec.mu.Unlock()
	if rec.report().Read == cluster.NotProbed {
		_ = rec.Probe(ctx) // the report has the outcome
	}

	peers := rec.askPeers(ctx)
	rec.learn(ctx, peers)
	refused := rec.Memory.Err() != nil
	current := rec.compare(ctx, peers)
	rec.chooseWriter(current && !refused, peers)
	rec.save(ctx, false)

	// In a new cluster, the first probe has found no heartbeat. The node must have seen one before it runs tasks, or it could not continue
	// them without a lease.
	if own := rec.report(); !own.Compared && own.Heartbeat.exists() {
		_ = rec.Probe(ctx)
	}

	rec.update(func(own *report) {
		// Without a heartbeat there is nothing to compare yet. If none can be written, as on a full disk, tasks must run nevertheless.
		decided := own.Heartbeat.exists() || own.SaveFails || peers[rec.writer].SaveFails || refused
		own.Compared = own.Compared || own.Witness != nil || (current && decided)
	})

	rec.keepDefaults(ctx)
	rec.remember(ctx)
	rec.reportMissing()
}

// Probe reads the cluster's heartbeat, which also shows whether the node reaches the lake.
func (rec *Recorder) Probe(ctx context.Context) error {
	began := time.Now()
	h, err := rec.readHeartbeat(ctx)
	if err == nil {
		rec.noteSighting(ctx, h, began)
		rec.recognize(ctx, h, began)
	}
	return err
}

func (rec *Recorder) readHeartbeat(ctx context.Context) (h heartbeat, err error) {
	id := rec.Cluster.ClusterID()
	if id == "" {
		return h, nil
	}
	lake, err := rec.Lake(ctx)
	if err == nil {
		h, err = loadHeartbeat(ctx, lake, id)
	}

	rec.update(func(own *report) {
		own.Read = cluster.Unreachable
		if err == nil {
			own.Read = cluster.Reachable
			own.Heartbeat = h
		}
	})
	return h, err
}

// Admitted reports whether the node may run tasks: it has the right lake, or it reaches none, which its tasks will report.
func (rec *Recorder) Admitted() bool { return rec.admitted.Load() }

// Started returns a channel that is closed after the first round that has come to a result.
func (rec *Recorder) Started() <-chan struct{} { return rec.started }

// AwaitStart waits briefly for the first round, so that Problems is complete on a node that has just started.
func (rec *Recorder) AwaitStart(ctx context.Context) {
	select {
	case <-rec.Cluster.Ready():
	default:
		return
	}

	select {
	case <-rec.started:
	case <-time.After(requestTimeout):
	case <-ctx.Done():
	}
}

// Problems returns what is wrong with the cluster as a whole, each with its fix.
func (rec *Recorder) Problems() []string {
	if err := rec.Memory.Err(); errors.Is(err, lakememory.ErrMissing) {
		return []string{err.Error()}
	}

	rec.mu.Lock()
	defer rec.mu.Unlock()
	if rec.writer == rec.Self.ID {
		return rec.own.Problems
	}
	return rec.peers[rec.writer].Problems
}

func (rec *Recorder) report() report {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	return rec.own
}

// update calls change with k.mu held.
func (rec *Recorder) update(change func(own *report)) {
	rec.mu.Lock()
	defer rec.mu.Unlock()
	change(&rec.own)
}
