package connectordir

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"sluice.io/sluice/internal/cluster"
)

// askTimeout limits the wait for another node.
const askTimeout = 3 * time.Second

// request asks a node for its report. Fields of requests and reports are only added.
type request struct {
	// Confirm is a version that an operator has confirmed, or "".
	Confirm string `json:"connector_files"`
}

// report is what a node knows about its directory.
type report struct {
	Digest  string `json:"digest,omitempty"`
	Version string `json:"version,omitempty"`
	// Problem says why there is no digest. It follows the name of the node in a sentence.
	Problem string `json:"problem,omitempty"`
	// Status is nil if the node does not have the setting.
	Status *cluster.FilesStatus `json:"status,omitempty"`
	// Applied is the version that was last applied, or "" if the node does not know it.
	Applied string `json:"applied,omitempty"`
	// Confirmed reports whether the node has accepted the confirmation in the request.
	Confirmed bool `json:"confirmed,omitempty"`
}

// Answer answers the Syncer of another node. s is nil on a node without connectors.dir.
func (s *Syncer) Answer(_ context.Context, q request) (report, error) {
	if s == nil {
		return report{Problem: "does not have the setting connectors.dir"}, nil
	}
	return s.report(q), nil
}

func (s *Syncer) report(q request) report {
	s.mu.Lock()
	defer s.mu.Unlock()

	r := report{Status: new(s.currentStatus()), Applied: s.applied}
	switch {
	case time.Since(s.readAt) > staleAfter: // its file system may hang
		r.Problem = "has not read the directory recently"
	case s.latest.err != nil:
		r.Problem = fmt.Sprintf("cannot use the directory (%v)", s.latest.err)
	default:
		r.Digest = s.latest.digest
		r.Version = s.latest.version
	}

	if s.awaited != "" && s.awaited == s.latest.digest && q.Confirm == s.latest.version {
		s.confirmed = s.awaited
		r.Confirmed = true
	}
	return r
}

// ask returns the report of a node. If the node does not answer, the report's Problem says so.
func (s *Syncer) ask(ctx context.Context, node string, q request) report {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()

	r, err := cluster.Call[report](ctx, s.Cluster, node, q)
	if err != nil {
		return report{Problem: "does not answer"}
	}
	return r
}

// dissent returns how the other live nodes differ from this one, or "" if all of them have the same contents.
func (s *Syncer) dissent(ctx context.Context, own contents) string {
	members := s.Cluster.Members()
	reasons := make([]string, len(members))
	reports := make([]report, len(members))

	var wg sync.WaitGroup
	for i, m := range members {
		if !m.Alive || m.ID == s.Cluster.NodeID() {
			continue
		}

		wg.Go(func() {
			reports[i] = s.ask(ctx, m.ID, request{})
			switch r := reports[i]; {
			case r.Digest == own.digest:
			case r.Problem != "":
				reasons[i] = "node " + m.ID + " " + r.Problem
			case r.Version == own.version:
				reasons[i] = "node " + m.ID + " has different secrets in its files"
			default:
				reasons[i] = "node " + m.ID + " has version " + r.Version
			}
		})
	}

	wg.Wait()
	text := strings.Join(slices.DeleteFunc(reasons, func(reason string) bool { return reason == "" }), ", ")
	if slices.ContainsFunc(reports, func(r report) bool { return r.Digest != "" && r.Digest != own.digest }) {
		text += fmt.Sprintf(", while the leader %s has version %s. The stale directory may be the leader's own", s.Cluster.NodeID(), own.version)
	}
	if applied := s.lastApplied(reports); text != "" && applied != "" {
		text += ". The applied version is " + applied
	}
	return text
}

// lastApplied returns the version that was last applied, or "" if it is unknown. A leader that has just started learns it from the others.
func (s *Syncer) lastApplied(others []report) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, r := range others {
		if s.applied == "" && s.status.State != cluster.FilesFailed {
			s.applied = r.Applied
		}
	}
	return s.applied
}

// Confirm implements api.Files. Only the leader remembers a confirmation, and only until it has applied that version.
func (s *Syncer) Confirm(ctx context.Context, version string) error {
	leader := s.Cluster.LeaderInfo().ID
	if leader == "" {
		return cluster.ErrNoLeader
	}

	switch r := s.ask(ctx, leader, request{Confirm: version}); {
	case r.Confirmed:
		return nil
	case r.Status == nil:
		return cluster.Errorf(cluster.ErrConflict, "the leader %s %s: check `sluice status`, and try again", leader, r.Problem)
	}

	return cluster.Errorf(cluster.ErrInvalid, "version %q of connectors.dir is not waiting for a confirmation: `sluice status` shows the "+
		"current version", version)
}
