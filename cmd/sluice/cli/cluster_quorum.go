package cli

import (
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
)

// outage describes a cluster in which the queried node has no leader. Only a leader declares nodes dead, so the list of members is out of
// date then, and only the nodes' own answers count. It is the zero value if there is a leader.
type outage struct {
	Problem string `json:"problem,omitempty"`
	Fix     string `json:"fix,omitempty"`
	// explainsAll means that the other problems of the cluster and of its nodes only follow from this one.
	explainsAll bool
}

func outageOf(node, leader string, members []apitypes.Member, conditions []condition) (o outage) {
	var silent, empty []string
	voters, answeringVoters := 0, 0
	for _, m := range members {
		answers := isAnswering(m, conditions)
		if m.Voter {
			voters++
		}

		switch {
		case m.Voter && slices.ContainsFunc(conditions, func(c condition) bool { return c.Node == m.ID && c.Empty }):
			empty = append(empty, m.ID)
		case answers && m.Voter:
			answeringVoters++
		case !answers:
			silent = append(silent, m.ID)
		}
	}

	majority := voters/2 + 1
	lost := voters > 0 && answeringVoters < majority
	leaseEnded := slices.ContainsFunc(conditions, func(c condition) bool { return c.Node == node && !c.HoldsLease })
	if leader != "" && (!lost || !leaseEnded) {
		return outage{}
	}

	othersHaveLeader := slices.ContainsFunc(conditions, func(c condition) bool { return c.Node != node && c.HoldsLease })
	if othersHaveLeader && leaseEnded {
		o.Problem = node + " has no contact with the leader that other nodes have, so what it reports may be out of date"
		o.Fix = "ask another node with --url, and check that the others can connect to " + node + " at its peer.advertised"
		return o
	}

	if lost && voters-len(empty) < majority {
		o.Problem = fmt.Sprintf("the quorum is lost: the data.dir of %s is empty, so no leader can be elected", strings.Join(empty, ", "))
		o.Fix = "start these nodes with their data, or follow " + cluster.LostMajorityRunbook + " if that is lost for good"
		o.explainsAll = true
		return o
	}

	o.Problem = "there is no leader"
	if lost {
		o.Problem = fmt.Sprintf("the quorum is lost: %s reaches %d of %d voters, and a leader needs %d", node, answeringVoters, voters, majority)
	}

	o.Problem += "; nodes without a leader start no tasks and accept no changes, and the tables of missing nodes are not updated"
	o.Fix = "check that the nodes can reach each other at peer.listen"
	if len(silent) > 0 {
		o.Fix = "start " + strings.Join(silent, ", ") + ", or " + o.Fix
	}
	if !lost {
		o.Fix = "an election takes a few seconds; if this continues, " + o.Fix
	}

	o.Fix += "; if a majority has permanently lost its data.dir, follow " + cluster.LostMajorityRunbook
	return o
}

func isAnswering(m apitypes.Member, conditions []condition) bool {
	return slices.ContainsFunc(conditions, func(c condition) bool { return c.Node == m.ID && c.Problem == "" })
}

// countNodes says how many nodes are alive. It counts their answers instead if the list of members is out of date: without a leader, or
// if a node has failed so recently that the leader has not noticed yet.
func countNodes(members []apitypes.Member, conditions []condition, o outage) string {
	alive := filter(members, func(m apitypes.Member) bool { return m.Alive })
	hasFailed := func(m apitypes.Member) bool {
		return slices.ContainsFunc(conditions, func(c condition) bool { return c.Node == m.ID && c.Problem != "" })
	}
	if o.Problem == "" && !slices.ContainsFunc(alive, hasFailed) {
		return fmt.Sprintf("%d of %d alive", len(alive), len(members))
	}

	answering := filter(members, func(m apitypes.Member) bool { return isAnswering(m, conditions) })
	return fmt.Sprintf("%d of %d answer", len(answering), len(members))
}

// spareVoters returns how many more nodes may fail at once, whichever they are, before the cluster cannot elect a leader.
func spareVoters(members []apitypes.Member, conditions []condition) int {
	voters, working := 0, 0
	for _, m := range members {
		if !m.Voter {
			continue
		}
		voters++
		faulty := slices.ContainsFunc(conditions, func(c condition) bool { return c.Node == m.ID && (c.Problem != "" || c.DiskProblem != "") })
		if m.Alive && !faulty {
			working++
		}
	}

	return max(working-(voters/2+1), 0)
}

func describeSpare(spare, nodes int) string {
	switch {
	case spare == 1:
		return "1 node"
	case spare > 1:
		return fmt.Sprintf("%d nodes", spare)
	case nodes == 1 || nodes == 2: // A node that has not applied its log yet lists none.
		return "none; it takes three nodes to keep a leader when one fails"
	}
	return "none"
}

// stateAmong returns the state of a member, which is unknown while none of the members leads.
func stateAmong(m apitypes.Member, members []apitypes.Member) string {
	if !slices.ContainsFunc(members, func(other apitypes.Member) bool { return other.Leader }) {
		return "unknown"
	}
	return memberState(m)
}
