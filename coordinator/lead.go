package coordinator

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"sluice.io/sluice/coordinator/placement"
	"sluice.io/sluice/coordinator/raftnode"
	"sluice.io/sluice/coordinator/state"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/controlround"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/internal/sys/testhook"
	raftv1 "sluice.io/sluice/proto/raft/v1"
)

// leadership is one term of this node as leader, with what the leader knows beyond the log.
type leadership struct {
	c     *Coordinator
	term  uint64
	since time.Time
	poke  chan struct{} // holds at most one wake-up

	pulses     *pulses
	entering   testhook.Mutex        // held while members or votes change
	departed   sync.Map              // the incarnations that have said farewell, by node
	absent     map[string]departures // the tasks that dead nodes have lost in this term
	discoverer *discoverer
	revoked    map[cluster.TaskID]revocation
	balanced   time.Time
	planned    uint64    // number of changes after which there was nothing to place, plus one
	nextPlanAt time.Time // the changes until then share one plan
	checked    time.Time // for overdue releases
	handedOver time.Time // the end of the last attempt
	takers     string

	discoveredAt uint64 // the index of the state at the last pass over the connectors

	scheduler placement.Scheduler
	needs     map[string]connectorNeeds
	standbys  atomic.Pointer[map[string][]cluster.Standby] // by node, as of the last plan
}

type revocation struct {
	epoch uint64
	since time.Time
}

// leading returns the current term, or nil while this node does not lead or has not caught up with its own log.
func (c *Coordinator) leading() *leadership {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.lead
}

// campaign leads whenever this node is elected. It waits for everything that a term has started before it leads again
// or returns.
func (c *Coordinator) campaign(ctx context.Context) {
	var watching sync.WaitGroup
	defer watching.Wait()

	watching.Go(func() { c.watchDisk(ctx) })
	for {
		if c.node.IsLeader() {
			c.leadOnce(ctx)
		}

		if !c.node.IsLeader() {
			select {
			case <-c.node.LeaderCh():
			case <-time.After(c.timing.Lease):
			case <-ctx.Done():
				return
			}
		}

		if ctx.Err() != nil {
			return
		}
	}
}

// leadOnce leads until leadership or ctx ends.
func (c *Coordinator) leadOnce(ctx context.Context) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	term := c.node.Term()
	// First apply everything that former leaders have committed.
	if err := c.node.Barrier(ctx); err != nil {
		c.log.Debug("elected, but lost leadership before the log was applied", "error", err)
		delay.Sleep(ctx, 20*time.Millisecond)
		return
	}

	l := &leadership{
		c:       c,
		term:    term,
		since:   time.Now(),
		poke:    make(chan struct{}, 1),
		absent:  map[string]departures{},
		revoked: map[cluster.TaskID]revocation{},
	}

	l.pulses = newPulses(c, l.wake)
	l.discoverer = newDiscoverer(c)
	if err := l.establish(ctx); err != nil {
		c.log.Debug("elected, but lost leadership before the first entry", "error", err)
		delay.Sleep(ctx, 20*time.Millisecond)
		return
	}

	c.mu.Lock()
	c.mu.lead = l
	c.mu.Unlock()
	c.log.Info("leads the cluster", "term", term)
	defer func() {
		c.mu.Lock()
		c.mu.lead = nil
		c.mu.Unlock()
		cancel()
		l.pulses.wait()
		l.discoverer.wait()
		c.log.Info("no longer leads the cluster", "term", term)
	}()

	l.run(ctx)
}

func (l *leadership) wake() { delay.Wake(l.poke) }

// establish gives the cluster an id if it has none, and registers this node.
func (l *leadership) establish(ctx context.Context) error {
	c := l.c
	if view(c.m, (*state.State).ClusterID) == "" {
		if err := l.propose(ctx, &raftv1.Command{Body: &raftv1.Command_InitCluster{
			InitCluster: &raftv1.InitCluster{ClusterId: randomID(), FirstVersion: c.commandVersion()},
		}}); err != nil {
			return err
		}
	}

	m, ok := view2(c.m, func(s *state.State) (state.Member, bool) { return s.Member(c.opts.NodeID) })
	if !ok || m.Incarnation != c.incarnation {
		return l.register(ctx, c.heartbeat())
	}
	return nil
}

// run is the loop of the leader: examine, decide, propose. It runs after every relevant change and at every tick.
func (l *leadership) run(ctx context.Context) {
	interval := max(l.c.timing.Heartbeat/4, 5*time.Millisecond)
	tick := time.NewTicker(interval)
	defer tick.Stop()

	for l.c.node.IsLeader() && l.c.node.Term() == l.term {
		changed := l.c.m.changed.wait()
		if err := l.step(ctx); err != nil {
			if errors.Is(err, raftnode.ErrNotLeader) || errors.Is(err, raftnode.ErrUnknown) || errors.Is(err, raftnode.ErrClosed) {
				// The state of Raft shows whether the term has ended.
				delay.Sleep(ctx, 10*time.Millisecond)
			} else if ctx.Err() == nil {
				l.c.log.Error("leader's round", "error", err)
				delay.Sleep(ctx, l.c.timing.Heartbeat)
			}
		}

		// Each answer of a discovery wakes the loop, and each step passes over all connectors.
		delay.Sleep(ctx, min(controlround.Pause(l.discoverer.size()), interval))
		select {
		case <-changed:
		case <-l.poke:
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

func (l *leadership) step(ctx context.Context) error {
	if err := l.members(ctx); err != nil {
		return err
	}
	if err := l.readdress(ctx); err != nil {
		return err
	}
	if err := l.forgetLeft(ctx); err != nil {
		return err
	}
	if err := l.voters(ctx); err != nil {
		return err
	}

	if err := l.discover(ctx); err != nil {
		return err
	}
	if err := l.overdue(ctx); err != nil {
		return err
	}
	return l.plan(ctx)
}

// propose writes a command of the leader's own.
func (l *leadership) propose(ctx context.Context, cmd *raftv1.Command) error {
	res, err := l.c.apply(ctx, cmd)
	if err != nil {
		return err
	}
	if errors.Is(res.Err, cluster.ErrConflict) || errors.Is(res.Err, cluster.ErrNotFound) {
		return nil // overtaken by a change; the next round sees it
	}
	return res.Err
}

// knownToAll returns the newest version of commands that every member knows (D10), apart from those that have left.
func (c *Coordinator) knownToAll() uint32 {
	return view(c.m, func(s *state.State) uint32 {
		known := uint32(state.CommandVersion)
		for _, m := range s.Members() {
			if !m.Left() {
				known = min(known, m.Versions.GetCommand())
			}
		}
		return known
	})
}
