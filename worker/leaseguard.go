package worker

import (
	"context"
	"errors"
	"strings"
	"sync/atomic"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/middleware"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/task"
	"sluice.io/sluice/worker/task/lease"
)

// This file has the rules for a node that may have lost its tasks without knowing it. DESIGN.md explains them.

// Lease is implemented by an Ownership whose node can lose contact with its cluster.
type Lease interface {
	// HoldsLease reports whether the node may start tasks and delete files.
	HoldsLease() bool
	// MayContinue reports whether it may continue the tasks that it runs.
	MayContinue() bool
	// ClusterID and StateIndex say how much of which Raft log the next result of Owned reflects at least.
	ClusterID() string
	StateIndex() uint64
}

// standalone is the Lease of a node without a cluster.
type standalone struct{}

func (standalone) HoldsLease() bool   { return true }
func (standalone) MayContinue() bool  { return true }
func (standalone) ClusterID() string  { return "" }
func (standalone) StateIndex() uint64 { return 0 }

var errFenced = errors.New("an erasure or a rebuild has fenced the table against tasks that this node should have ended")

// leaseGuard is what the Runtime knows about its right to run its tasks.
type leaseGuard struct {
	Lease
	// settled is the index of the Raft log up to which every run that had to end has ended.
	settled atomic.Uint64
	// fence is the index of the newest fence that has refused a commit.
	fence atomic.Uint64

	// These belong to the loop.
	reconciled uint64 // the index up to which runs were told to end
	obeyed     uint64 // the fence for which all runs were last dropped
	refused    int64  // the number of refused commits when the node was last seen with a lease
}

func newLeaseGuard(o Ownership) *leaseGuard {
	if l, ok := o.(Lease); ok {
		return &leaseGuard{Lease: l}
	}
	return &leaseGuard{Lease: standalone{}}
}

// guard returns a context for the work of tasks, which knows the lease and whose commits respect fences.
func (g *leaseGuard) guard(ctx context.Context) context.Context {
	return delta.WithPrecondition(lease.With(ctx, g.HoldsLease), g.checkFence)
}

// checkFence needs no clock, so it also stops a process that was suspended and believes that it still has a lease.
func (g *leaseGuard) checkFence(base *delta.Snapshot) error {
	fence := cluster.ParseFence(base.Metadata.Configuration[cluster.FenceProperty])
	if fence.Index <= g.settled.Load() || fence.Cluster != g.ClusterID() {
		return nil
	}
	g.fence.Store(fence.Index)
	return errFenced
}

// mayStart reports whether a run may start. After a fence, all old runs must end first, since runs share what they have in memory.
func (g *leaseGuard) mayStart() bool { return g.HoldsLease() && g.obeyed <= g.settled.Load() }

// checkLease drops all runs if a table has shown that the cluster has gone on without this node.
func (r *Runtime) checkLease() {
	t := r.leaseGuard
	refused := r.RefusedCommits()
	displaced := refused > t.refused && !t.HoldsLease()
	t.refused = refused
	fence := t.fence.Load()
	fenced := fence > max(t.obeyed, t.settled.Load())
	if fenced {
		t.obeyed = fence
	}

	if displaced || fenced {
		r.log.Warn("another node has taken over a table of this node: all tasks stop until the cluster confirms their owners")
		for id := range r.tasks {
			r.step(id, task.Gone{})
		}
	}

	r.acknowledgeFences()
}

// acknowledgeFences lets commits pass the fences that the Runtime has acted on, unless an old run may still be at work.
func (r *Runtime) acknowledgeFences() {
	for _, state := range r.tasks {
		if state.machine.Phase == task.Stopping {
			return
		}
	}
	// A fence counts even if the log has not reached it, since a cluster that was recovered may have a shorter log.
	r.leaseGuard.settled.Store(max(r.leaseGuard.reconciled, r.leaseGuard.obeyed))
}

// requireLease returns a lake that refuses deletions without a lease, and all writes once the node's tasks must stop. A process that has
// just been resumed would otherwise write before it gets around to stopping them.
func (g *leaseGuard) requireLease(b objstore.Bucket) objstore.Bucket {
	const ops = middleware.Put | middleware.PutIfAbsent | middleware.Create | middleware.Delete
	return middleware.Wrap(b, ops, func(_ context.Context, r middleware.Request, next func() error) error {
		if !g.permits(r) {
			return lease.ErrMissing
		}
		return next()
	})
}

func (g *leaseGuard) permits(r middleware.Request) bool {
	if r.Op != middleware.Delete {
		return g.MayContinue()
	}

	checksum := strings.HasSuffix(r.Key, ".crc")                      // a Delta checkpoint deletes Hadoop's checksum of the former hint
	groups := strings.HasSuffix(r.Key, "/"+lakeformat.GoldCheckpoint) // it may contain erased values, and losing it costs only time
	return checksum || groups || g.HoldsLease()
}
