package coordinator

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"sluice.io/sluice/coordinator/peer"
	"sluice.io/sluice/coordinator/state"
	"sluice.io/sluice/internal/cluster"
	peerv1 "sluice.io/sluice/proto/peer/v1"
)

// conditionTimeout limits the wait for one node.
const conditionTimeout = 2 * time.Second

// Condition returns the condition of this node, without asking others.
func (c *Coordinator) Condition() cluster.Condition {
	out := cluster.Condition{
		Node:           c.opts.NodeID,
		AppliedIndex:   c.node.AppliedIndex(),
		Term:           c.node.Term(),
		HoldsLease:     c.HoldsLease(),
		Binary:         c.opts.Version,
		CommandVersion: state.CommandVersion,
		PeerVersion:    peer.Version,
		SnapshotFormat: state.SnapshotFormat,
		Indexes:        c.indexes(),
		Zone:           c.opts.Zone,
		Fitness:        c.judgedFitness(c.opts.NodeID, c.vitals()),
		Usage:          usageFromProto(c.usage()),
		DiskProblem:    c.diskProblem(),
		Empty:          c.ClusterID() == "",
	}

	c.mu.Lock()
	defer c.mu.Unlock()

	out.LeasesLost = c.mu.lost
	if !c.mu.lostAt.IsZero() {
		out.LeaseLostMs = c.mu.lostAt.UnixMilli()
	}
	if c.opts.Refused != nil {
		out.RefusedCommits = uint64(c.opts.Refused())
	}
	return out
}

// Conditions asks every member that has not left for its condition. For one that does not answer, Problem says so. The
// result is sorted by node.
func (c *Coordinator) Conditions(ctx context.Context) []cluster.Condition {
	members := view(c.m, (*state.State).Members)
	members = slices.DeleteFunc(members, func(m state.Member) bool { return m.Left() && m.ID != c.opts.NodeID })
	out := make([]cluster.Condition, len(members))
	var wg sync.WaitGroup
	for i, m := range members {
		if m.ID == c.opts.NodeID {
			out[i] = c.Condition()
			continue
		}
		wg.Go(func() { out[i] = c.conditionOf(ctx, m) })
	}

	wg.Wait()
	c.sumTables(out)
	return out
}

func (c *Coordinator) conditionOf(ctx context.Context, m state.Member) cluster.Condition {
	ctx, cancel := context.WithTimeout(ctx, conditionTimeout)
	defer cancel()

	sent := c.opts.Now()
	resp, err := c.call(ctx, m.PeerAddress, &peerv1.Request{Body: &peerv1.Request_Status{Status: &peerv1.StatusRequest{}}})
	st := resp.GetStatus()
	switch {
	case err != nil:
		return cluster.Condition{Node: m.ID, Problem: rootCause(err).Error()}
	case st == nil:
		return cluster.Condition{Node: m.ID, Problem: resp.GetMessage()}
	case st.GetNodeId() != m.ID:
		return cluster.Condition{Node: m.ID, Problem: fmt.Sprintf("node %s answers at %s", st.GetNodeId(), m.PeerAddress)}
	}

	half := sent.Add(c.opts.Now().Sub(sent) / 2) // when it looked at its clock, about
	return cluster.Condition{
		Node:           m.ID,
		AppliedIndex:   st.GetAppliedIndex(),
		Term:           st.GetTerm(),
		HoldsLease:     st.GetHoldsLease(),
		LeasesLost:     st.GetLeasesLost(),
		LeaseLostMs:    st.GetLeaseLostUnixMs(),
		RefusedCommits: st.GetRefusedCommits(),
		ClockAheadMs:   st.GetUnixMs() - half.UnixMilli(),
		Binary:         st.GetVersions().GetBinary(),
		CommandVersion: st.GetVersions().GetCommand(),
		PeerVersion:    st.GetVersions().GetPeer(),
		SnapshotFormat: st.GetVersions().GetSnapshot(),
		Indexes:        indexesFromProto(st.GetIndexes()),
		Zone:           st.GetVitals().GetZone(),
		Fitness:        c.judgedFitness(m.ID, st.GetVitals()),
		Usage:          usageFromProto(st.GetUsage()),
		DiskProblem:    st.GetDiskProblem(),
		Empty:          st.GetClusterId() == "",
	}
}

// SetLevels sets the level of a logger on all other live nodes. The error names those that could not be reached.
func (c *Coordinator) SetLevels(ctx context.Context, logger string, level slog.Level) error {
	var mu sync.Mutex
	var errs []error
	var wg sync.WaitGroup
	for _, m := range view(c.m, (*state.State).Members) {
		if m.ID == c.opts.NodeID || !m.Alive {
			continue
		}

		wg.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, conditionTimeout)
			defer cancel()

			resp, err := c.call(ctx, m.PeerAddress, &peerv1.Request{Body: &peerv1.Request_Level{
				Level: &peerv1.LevelRequest{Logger: logger, Level: int32(level)},
			}})
			if err == nil && resp.GetCode() != "" {
				err = errors.New(resp.GetMessage())
			}

			if err != nil {
				mu.Lock()
				defer mu.Unlock()
				errs = append(errs, fmt.Errorf("node %s: %w", m.ID, err))
			}
		})
	}

	wg.Wait()
	if len(errs) > 0 {
		return fmt.Errorf("set the level of logger %s: %w", logger, errors.Join(errs...))
	}
	return nil
}
