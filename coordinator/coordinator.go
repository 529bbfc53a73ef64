package coordinator

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"sluice.io/sluice/coordinator/peer"
	"sluice.io/sluice/coordinator/raftnode"
	"sluice.io/sluice/coordinator/state"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/sys/testhook"
	peerv1 "sluice.io/sluice/proto/peer/v1"
	raftv1 "sluice.io/sluice/proto/raft/v1"
)

// Coordinator is one node's part in the cluster. Its methods may be called by any goroutine, between New and Close.
type Coordinator struct {
	opts        Options
	timing      Timing
	log         *slog.Logger
	incarnation string

	posedVersion atomic.Uint32 // 0, unless a test has set testhook.CommandVersion

	m      *machine
	node   *raftnode.Node
	ln     *peer.Listener
	client *peer.Client

	ready        chan struct{}
	readyOnce    sync.Once
	floorReached chan struct{}
	fatal        chan error // ends Run; buffered, the first error counts

	configs testhook.Mutex // held by the leader while it validates and writes a configuration

	// Used only by the goroutine that sends heartbeats: consecutive heartbeats that the leader's port refused.
	refusals  int
	refusedBy string

	reported  reportedStatuses
	outgoing  outgoingNotices
	addresses addressBook
	measured  atomic.Pointer[peerv1.Usage]
	awaited   atomic.Pointer[string]    // see Awaited
	resigned  atomic.Pointer[time.Time] // when this node resigned, unless it has seen another leader since

	vote    ballot
	cluster identity
	joining joining
	past    past // used only by the goroutine that forms the cluster
	empty   bool // the node came without Raft state, or has only what it received before it was admitted

	mu struct {
		sync.Mutex
		lease    time.Time // until when this node may start tasks
		forever  bool      // a cluster of one needs no lease
		granted  bool      // the worker may have seen a lease, and has not been told that it ran out
		lost     uint64    // leases that ran out
		lostAt   time.Time
		leaving  bool
		hurries  bool // its tasks must not wait for their next owners
		standbys []cluster.Standby
		faults   map[string]string // the leader's verdicts, by node
		lead     *leadership       // nil while this node does not lead
		stage    string            // what forming the cluster waits for, for people
	}
	owned  signal // the result of Owned has changed because of the lease
	report signal // there are statuses to deliver
}

// OpenError is the error of New if the cause is in the Raft folder, and not in the options or the port.
type OpenError struct {
	Dir string
	Err error
}

// Error implements error.
func (e *OpenError) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e *OpenError) Unwrap() error { return e.Err }

// New opens the port and the files. It contacts no other node; Run does.
func New(o Options) (*Coordinator, error) {
	if err := o.complete(); err != nil {
		return nil, err
	}

	c := &Coordinator{
		opts:         o,
		timing:       o.Timing,
		log:          o.Logger.With("node", o.NodeID),
		incarnation:  randomID(),
		m:            newMachine(o.NodeID, o.Observe),
		ready:        make(chan struct{}),
		floorReached: make(chan struct{}),
		fatal:        make(chan error, 1),
	}

	c.reported.byTask = map[cluster.TaskID]cluster.TaskStatus{}
	c.mu.stage = "starting"

	var err error
	security, err := c.security()
	if err != nil {
		return nil, err
	}

	c.ln, err = security.Listen(o.Listen, o.PeerListen, c.log)
	if err != nil {
		return nil, err
	}
	if err := c.opts.advertise(c.ln.Addr()); err != nil {
		return nil, errors.Join(err, c.ln.Close())
	}

	c.client = security.NewClient(o.Dial)
	dir := ""
	if o.DataDir != "" {
		dir = filepath.Join(o.DataDir, "raft")
	}
	c.empty, err = c.joining.open(dir)
	if err = errors.Join(err, c.vote.open(dir), c.cluster.open(dir)); err != nil {
		return nil, errors.Join(&OpenError{dir, err}, c.ln.Close())
	}

	c.node, err = raftnode.Open(raftnode.Options{
		ID:            o.NodeID,
		Address:       c.opts.PeerAdvertised,
		Dir:           dir,
		Abstain:       c.empty,
		Listener:      c.ln.Raft(),
		Dial:          c.dialRaft,
		Network:       o.Network,
		BeforeWrite:   o.BeforeWrite,
		HoldSoleVote:  true,
		Machine:       c.m,
		Timing:        o.Timing.Raft,
		SnapshotEvery: o.SnapshotEvery,
		Trailing:      o.Trailing,
		Logger:        c.log,
	})
	if err != nil {
		return nil, errors.Join(&OpenError{dir, err}, c.ln.Close())
	}

	if err := c.keepName(dir); err != nil {
		return nil, errors.Join(&OpenError{dir, err}, c.Close())
	}

	c.ln.Serve(c.serve)
	return c, nil
}

// Run takes part in the cluster until ctx ends or an error makes that impossible. First it forms or joins the cluster,
// however long that takes. For an orderly departure call Leave before ctx ends, and Close afterwards.
func (c *Coordinator) Run(ctx context.Context) error {
	c.posedVersion.Store(uint32(testhook.Or[testhook.CommandVersion](ctx, 0)))

	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		select {
		case err := <-c.node.Fatal():
			return fmt.Errorf("this node cannot apply the changes of its cluster: %w", err)
		case err := <-c.fatal:
			return err
		case <-ctx.Done():
			return nil
		}
	})

	g.Go(func() error { return c.form(ctx) })
	g.Go(func() error { c.beat(ctx); return nil })
	g.Go(func() error { c.reachFloor(ctx); return nil })
	g.Go(func() error { c.measure(ctx); return nil })
	g.Go(func() error { c.watchLease(ctx); return nil })
	g.Go(func() error { c.deliver(ctx); return nil })
	g.Go(func() error { c.deliverNotices(ctx); return nil })
	g.Go(func() error { c.campaign(ctx); return nil })
	return g.Wait()
}

// Ready returns a channel that is closed when this node belongs to a cluster with a leader that knows it.
func (c *Coordinator) Ready() <-chan struct{} { return c.ready }

// Stage returns what the node waits for before it is ready, for people.
func (c *Coordinator) Stage() string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.stage
}

func (c *Coordinator) setStage(s string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.stage = s
}

// Close ends Raft and closes port and files. Run must have returned, or returns soon with its context.
func (c *Coordinator) Close() error {
	err := c.node.Close()
	c.client.Close()
	return errors.Join(err, c.ln.Close())
}

// stop ends Run with an error.
func (c *Coordinator) stop(err error) {
	select {
	case c.fatal <- err:
	default:
	}
}

// NodeID is this node's name.
func (c *Coordinator) NodeID() string { return c.opts.NodeID }

// PeerAddress returns the address at which other nodes reach this one.
func (c *Coordinator) PeerAddress() string { return c.opts.PeerAdvertised }

// ClusterID names the cluster, empty before it is known.
func (c *Coordinator) ClusterID() string {
	if c.isReady() { // The id is stored by now, and heartbeats must not wait for the state.
		return c.cluster.get()
	}
	if id := view(c.m, (*state.State).ClusterID); id != "" {
		return id
	}
	return c.cluster.get()
}

// commandVersion returns the newest version of commands that this node tells its cluster it knows.
func (c *Coordinator) commandVersion() uint32 {
	return cmp.Or(c.posedVersion.Load(), state.CommandVersion)
}

func (c *Coordinator) versions() *raftv1.Versions {
	return &raftv1.Versions{
		Command:    c.commandVersion(),
		Peer:       peer.Version,
		Snapshot:   state.SnapshotFormat,
		Binary:     c.opts.Version,
		MovesVotes: true,
	}
}

func randomID() string {
	var b [16]byte
	_, _ = rand.Read(b[:]) // never fails
	return hex.EncodeToString(b[:])
}
