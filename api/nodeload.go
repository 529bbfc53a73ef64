package api

import (
	"context"
	"slices"
	"time"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
)

// shownNode is a node on the board.
type shownNode struct {
	apitypes.Member
	Zone string `json:"zone,omitempty"`
	// Unfit says what the node cannot reach.
	Unfit string `json:"unfit,omitempty"`
	// Problem says why a node that is away does not answer, or why the disk of another one keeps it from voting.
	Problem string     `json:"problem,omitempty"`
	Load    *shownLoad `json:"load,omitempty"`
}

// shownLoad is how busy a node is. The figures are rounded, so that the board changes less often.
type shownLoad struct {
	CPUPercent    int64 `json:"cpu_percent"`
	MemoryPercent int64 `json:"memory_percent"`
	// Millicores is the CPU of each table that uses any, by connector and table.
	Millicores map[string]map[string]int64 `json:"millicores"`
}

// loadTimeout limits how long a node that does not answer holds up the board.
const loadTimeout = 500 * time.Millisecond

// shownNodes returns the members, with what they report about themselves.
func (s *Server) shownNodes(ctx context.Context) (out []shownNode) {
	conditions := map[string]cluster.Condition{}
	if s.Conditions != nil {
		ctx, cancel := context.WithTimeout(ctx, loadTimeout)
		defer cancel()
		for _, c := range s.Conditions(ctx) {
			conditions[c.Node] = c
		}
	}

	members := s.members()
	hasLeader := slices.ContainsFunc(members, func(m apitypes.Member) bool { return m.Leader })
	for _, m := range members {
		c, wasAsked := conditions[m.ID]
		if wasAsked && !hasLeader { // Only a leader keeps Alive up to date.
			m.Alive = c.Problem == ""
		}

		problem := c.DiskProblem
		if !m.Alive {
			problem = c.Problem
		}
		out = append(out, shownNode{Member: m, Zone: c.Zone, Unfit: c.Fitness.Problem(), Problem: problem, Load: loadOf(c.Usage)})
	}

	return out
}

func loadOf(u cluster.Usage) *shownLoad {
	if u.CPULimit == 0 {
		return nil
	}

	load := &shownLoad{CPUPercent: u.CPUPercent(), MemoryPercent: u.Memory * 100 / max(u.MemoryLimit, 1)}
	load.Millicores = map[string]map[string]int64{}
	for _, t := range u.Tables {
		if t.CPU < cluster.Core/1000 {
			continue
		}
		if load.Millicores[t.Connector] == nil {
			load.Millicores[t.Connector] = map[string]int64{}
		}
		load.Millicores[t.Connector][t.Table] = t.CPU * 1000 / cluster.Core
	}

	return load
}
