package raftnode

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"sluice.io/sluice/internal/sys/delay"
)

var (
	errResigned     = errors.New("this node has resigned")
	errHandingOver  = errors.New("leadership is being handed over")
	errTransferSlow = errors.New("the other node has not taken over leadership in time")
)

// office is what a node knows about its own leadership beyond what raft knows. It is safe for concurrent use.
type office struct {
	mu         sync.Mutex
	resigned   uint64        // the last term that the node has given up
	asideUntil time.Time     // it does not stand for election before
	resigns    chan struct{} // closed at the next resignation
	followers  map[raft.ServerID]follower
}

// follower is what a server has answered to this node as the leader of a term.
type follower struct {
	term     uint64
	answered time.Time
	matched  uint64 // its log equals the leader's up to this index
}

func (o *office) hasResigned(term uint64) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.resigned != 0 && term <= o.resigned
}

func (o *office) standsAside() bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return time.Now().Before(o.asideUntil)
}

func (o *office) nextResignation() <-chan struct{} {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.resigns
}

func (o *office) noteAnswer(id raft.ServerID, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) {
	o.mu.Lock()
	defer o.mu.Unlock()

	f := o.followers[id]
	if req.Term < f.term {
		return
	}
	if req.Term > f.term {
		f = follower{term: req.Term}
	}

	f.answered = time.Now()
	if resp.Success {
		f.matched = max(f.matched, req.PrevLogEntry+uint64(len(req.Entries)))
	}
	o.followers[id] = f
}

// follower returns what a server has answered in the current term.
func (n *Node) follower(id string) follower {
	n.office.mu.Lock()
	defer n.office.mu.Unlock()
	if f := n.office.followers[raft.ServerID(id)]; f.term == n.Term() {
		return f
	}
	return follower{}
}

// Answers reports whether a server answers the requests that this node sends as the leader.
func (n *Node) Answers(id string) bool {
	return time.Since(n.follower(id).answered) < n.config.HeartbeatTimeout
}

// Resign ends this node's leadership, and keeps it from standing in the next few elections. It needs neither the disk nor raft's main
// loop: the node falls silent, so that the others elect a leader as if it had crashed.
func (n *Node) Resign() {
	o := n.office
	o.mu.Lock()
	defer o.mu.Unlock()
	o.resigned = n.Term()
	o.asideUntil = time.Now().Add(10 * n.config.ElectionTimeout)
	close(o.resigns)
	o.resigns = make(chan struct{})
}

// Transfer hands leadership to another voter. If id is empty, it picks the most up-to-date one. Writes are refused meanwhile.
//
// Raft's own transfer is not used. If it is repeated for a node that does not answer, it can block forever, and this node would then refuse
// all writes in every later term (https://github.com/hashicorp/raft/issues/696).
func (n *Node) Transfer(ctx context.Context, id, address string) error {
	if !n.IsLeader() {
		return ErrNotLeader
	}
	if id == "" {
		id, address = n.heir()
	}
	if id == "" || id == n.opts.ID {
		return errors.New("there is no other voter to take over leadership")
	}
	if !n.handingOver.CompareAndSwap(false, true) {
		return errors.Join(ErrNotLeader, errHandingOver)
	}
	defer n.handingOver.Store(false)

	term := n.Term()
	ended := func() bool { return !n.IsLeader() || n.Term() != term }
	err := n.await(ctx, func() bool { return ended() || n.follower(id).matched >= n.raft.LastIndex() })
	if err != nil || ended() {
		return err
	}
	askCtx, cancel := context.WithTimeout(ctx, n.config.ElectionTimeout)
	defer cancel()

	err = n.wait(askCtx, call(func() error {
		req := &raft.TimeoutNowRequest{RPCHeader: n.trans.header}
		return n.trans.TimeoutNow(raft.ServerID(id), raft.ServerAddress(address), req, &raft.TimeoutNowResponse{})
	}))
	if err != nil {
		return fmt.Errorf("ask node %s to take over leadership: %w", id, err)
	}
	return n.await(ctx, ended)
}

// call is a raft.Future that runs a function.
type call func() error

func (c call) Error() error { return c() }

// heir returns the other voter that has most of the log, preferably one that answers.
func (n *Node) heir() (id, address string) {
	voters := slices.DeleteFunc(n.Servers(), func(s Server) bool { return !s.Voter || s.ID == n.opts.ID })
	if len(voters) == 0 {
		return "", ""
	}
	best := slices.MaxFunc(voters, func(a, b Server) int {
		x, y := n.follower(a.ID), n.follower(b.ID)
		return cmp.Or(cmp.Compare(x.matched, y.matched), x.answered.Compare(y.answered))
	})
	return best.ID, best.Address
}

// await waits for a step of a transfer, but no longer than an election takes.
func (n *Node) await(ctx context.Context, done func() bool) error {
	deadline := time.Now().Add(n.config.ElectionTimeout)
	for !done() {
		if time.Now().After(deadline) {
			return errTransferSlow
		}
		if !delay.Sleep(ctx, 2*time.Millisecond) {
			return errors.Join(ErrUnknown, ctx.Err())
		}
	}

	return nil
}

// propose hands a new entry to raft and waits for the outcome, unless this node is giving up its leadership.
func (n *Node) propose(ctx context.Context, submit func() raft.Future) error {
	if n.handingOver.Load() {
		return errors.Join(ErrNotLeader, errHandingOver)
	}
	if n.office.hasResigned(n.Term()) {
		return errors.Join(ErrNotLeader, errResigned)
	}
	return n.wait(ctx, submit())
}
