package clusterstate

import (
	"context"
	"slices"
	"time"

	"sluice.io/sluice/internal/sys/delay"
)

// This file decides whether a node without a lease may continue its tasks, and when others can be sure that it has stopped.

const (
	// sightingLasts is how long a node relies on a heartbeat that it has read. It covers a failed probe.
	sightingLasts = 10 * time.Second
	// settleTime is how long the writes of a node's stopped tasks may still be on their way.
	settleTime = time.Second
)

// sighting is the last heartbeat that a probe has read.
type sighting struct {
	heartbeat
	at time.Time // when the request was sent
	// changes counts the new heartbeats since the node last had a lease.
	changes int
	// replaced reports that another cluster has taken over the connectors.
	replaced bool
}

// silence records since when the lake has shown a change of members to any node that reads it.
type silence struct {
	index uint64
	since time.Time
}

func (rec *Recorder) noteSighting(ctx context.Context, h heartbeat, at time.Time) {
	next := sighting{heartbeat: h, at: at}
	leased := rec.Cluster.HoldsLease()
	if !leased && h.Index > 0 {
		var err error
		next.replaced, err = rec.isReplaced(ctx)
		if err != nil {
			rec.Log.Debug("cannot read the records of other clusters", "error", err)
			return
		}
	}

	changedAt := rec.Cluster.MembersChangedAt()
	rec.mu.Lock()
	defer rec.mu.Unlock()
	if !leased {
		next.changes = rec.sight.changes
		if h.UnixMs != rec.sight.UnixMs {
			next.changes++
		}
	}

	rec.sight = next
	// A heartbeat without an index lets no node continue.
	if rec.silence.index != changedAt && (h.Index >= changedAt || h.Index == 0) {
		rec.silence = silence{index: changedAt, since: time.Now()}
	}
}

func (rec *Recorder) isReplaced(ctx context.Context) (bool, error) {
	lake, err := rec.Lake(ctx)
	if err != nil {
		return false, err
	}
	records, err := Records(ctx, lake)
	return !slices.ContainsFunc(records, func(r Record) bool { return r.Cluster == rec.Cluster.ClusterID() }), err
}

// Undisputed reports whether the lake has just shown that no leader is at work without this node. That is so if the node has applied all
// that the writer of the heartbeat had, since taking a task away, like any other decision, is an entry in the Raft log.
func (rec *Recorder) Undisputed() bool {
	rec.mu.Lock()
	s := rec.sight
	rec.mu.Unlock()
	if s.Index == 0 || time.Since(s.at) > sightingLasts || s.replaced {
		return false
	}
	// Only a node with a lease writes heartbeats. The first new one may be older than the loss of contact, but the second is not. This
	// finds a cluster that was recovered from a shorter log.
	return s.Index <= rec.Cluster.StateIndex() && s.changes < 2
}

// AwaitFormerOwners waits until every node that was declared dead has stopped its tasks, even if it is only cut off from the others. It
// returns the index of the Raft log that such a node has not applied, or 0 if there was never another node. A process that is suspended
// meanwhile may still finish a write, so the caller must also fence it.
func (rec *Recorder) AwaitFormerOwners(ctx context.Context) (uint64, error) {
	changedAt := rec.Cluster.MembersChangedAt()
	if changedAt == 0 {
		return 0, nil
	}

	var reached silence // the first one that is new enough, so that further changes of members do not prolong the wait
	for {
		if reached.index < changedAt {
			rec.mu.Lock()
			reached = rec.silence
			rec.mu.Unlock()
		}

		if reached.index >= changedAt && time.Since(reached.since) > sightingLasts+settleTime {
			return changedAt, nil
		}
		if !delay.Sleep(ctx, startInterval) {
			return 0, ctx.Err()
		}
	}
}
