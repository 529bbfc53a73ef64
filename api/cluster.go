package api

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"slices"
	"time"

	"sluice.io/sluice/api/access"
	"sluice.io/sluice/internal/cluster"
)

// Admin are the verbs of operators on the cluster as a whole.
type Admin interface {
	// Remove removes a member from the cluster permanently.
	Remove(ctx context.Context, member string) error
	// TransferLeader hands leadership to a member. If member is empty, the most up-to-date one is chosen.
	TransferLeader(ctx context.Context, member string) error
	// Snapshot writes what the cluster has agreed on. Restore replaces the connectors by those of a snapshot.
	Snapshot(ctx context.Context, w io.Writer) error
	Restore(ctx context.Context, r io.Reader) error
}

// snapshotBody is the body of GET and PUT /sluice/v1/cluster/snapshot; the bytes are base64 in JSON.
type snapshotBody struct {
	Snapshot []byte `json:"snapshot"`
}

func (s *Server) adminRoutes(on func(path string, methods ...method)) {
	if s.Admin == nil {
		return
	}
	on("/sluice/v1/cluster/members/{member}", does(http.MethodDelete, access.Administer, s.removeMember))
	on("/sluice/v1/cluster/leader", does(http.MethodPut, access.Administer, s.transferLeader))
	on("/sluice/v1/cluster/leader/{member}", does(http.MethodPut, access.Administer, s.transferLeader))
	on("/sluice/v1/cluster/snapshot", get(access.Administer, s.takeSnapshot), reads(http.MethodPut, access.Administer, s.restoreSnapshot))
}

func (s *Server) removeMember(r request) (answer, error) {
	doing(r.Context(), "waiting for the cluster to agree on node %s", r.vars["member"])
	if err := s.Admin.Remove(r.Context(), r.vars["member"]); err != nil {
		return answer{}, fmt.Errorf("remove %s: %w", r.vars["member"], err)
	}
	return empty(http.StatusNoContent)
}

func (s *Server) transferLeader(r request) (answer, error) {
	doing(r.Context(), "waiting for an election")
	if err := s.Admin.TransferLeader(r.Context(), r.vars["member"]); err != nil {
		return answer{}, fmt.Errorf("hand over leadership: %w", err)
	}
	return empty(http.StatusNoContent)
}

func (s *Server) takeSnapshot(r request) (answer, error) {
	var b bytes.Buffer
	if err := s.Admin.Snapshot(r.Context(), &b); err != nil {
		return answer{}, fmt.Errorf("take a snapshot: %w", err)
	}
	return ok(snapshotBody{b.Bytes()})
}

func (s *Server) restoreSnapshot(r request) (answer, error) {
	text, err := readBody(r.Request)
	if err != nil {
		return answer{}, err
	}

	var body snapshotBody
	if err := decode(text, &body); err != nil {
		return answer{}, err
	}
	if len(body.Snapshot) == 0 {
		return answer{}, fail(http.StatusBadRequest, "The body has no snapshot; send the response of GET /sluice/v1/cluster/snapshot")
	}

	reveals := func() []string { return s.SnapshotReveals(r.Context(), body.Snapshot) }
	if err := s.refuseUnconfirmed(r.Context(), consentOf(r), reveals); err != nil {
		return answer{}, err
	}

	doing(r.Context(), "waiting for the cluster to agree on the snapshot")
	if err := s.Admin.Restore(r.Context(), bytes.NewReader(body.Snapshot)); err != nil {
		return answer{}, fmt.Errorf("restore: %w", err)
	}
	return empty(http.StatusNoContent)
}

// maxClockSkew is how far the clocks of a cluster may differ.
const maxClockSkew = 30 * time.Second

// oddClocks returns a problem for each node whose clock is too far from the median.
func oddClocks(conditions []cluster.Condition) (problems []string) {
	nodes := slices.DeleteFunc(slices.Clone(conditions), func(c cluster.Condition) bool { return c.Problem != "" })
	slices.SortFunc(nodes, func(a, b cluster.Condition) int { return cmp.Compare(a.ClockAheadMs, b.ClockAheadMs) })

	for _, c := range nodes {
		median := nodes[len(nodes)/2]
		if skew := (time.Duration(c.ClockAheadMs-median.ClockAheadMs) * time.Millisecond).Abs(); skew > maxClockSkew {
			problems = append(problems, fmt.Sprintf("the clock of node %s differs by %s from that of node %s (at most %s is allowed): "+
				"synchronize it, with NTP if possible", c.Node, skew.Round(time.Second), median.Node, maxClockSkew))
		}
	}

	return problems
}
