package trials

import (
	"fmt"
	"slices"
	"time"

	"sluice.io/sluice/internal/cluster"
)

// This file decides which nodes are at fault. A *round* is one review by the leader, and its Wait is the time that all nodes need to
// notice a common outage. Each node reports its latest writes to each table, from First to Last: failures if they have a Problem, and
// otherwise commits.

const (
	// A suspension lasts firstSuspensionWaits times Input.Wait. Each further one lasts twice as long, up to maxDoublings times.
	firstSuspensionWaits = 8
	maxDoublings         = 4
	// forgetAfter is how long after the end of a suspension the next one starts short again.
	forgetAfter = time.Hour
)

// history is what is remembered of one process of a node.
type history struct {
	// incarnation identifies the process, and changes when the node restarts.
	incarnation string
	// unwritable has the tables to which its writes have kept failing.
	unwritable []string

	// A node is suspended if a task has failed on it, and then worked on another node. It gets no new tasks meanwhile.
	suspendedAt, suspendedUntil time.Time
	suspensions                 int
	reason                      string
}

// node returns the node with an ID, or the zero value if it is not alive.
func (r *round) node(id string) Node {
	if i := slices.IndexFunc(r.Nodes, func(n Node) bool { return n.ID == id }); i >= 0 {
		return r.Nodes[i]
	}
	return Node{}
}

// committedSince reports whether the node has committed to any table after a time. That is assumed until it has reported.
func (n Node) committedSince(t time.Time) bool {
	return !n.ReportsWrites || slices.ContainsFunc(n.Writes, func(w cluster.TableWrites) bool { return w.Problem == "" && w.Last.After(t) })
}

func (n Node) failsToWrite() bool {
	return slices.ContainsFunc(n.Writes, func(w cluster.TableWrites) bool { return w.Problem != "" })
}

// followNodes gives a new chance to each node that has restarted, or that can write a table again.
func (r *round) followNodes() {
	before := r.nodes
	r.nodes = map[string]*history{}
	for _, n := range r.Nodes {
		var unwritable []string
		for _, w := range n.Writes {
			if r.keepsFailing(w) {
				unwritable = append(unwritable, w.Table)
			}
		}

		h := before[n.ID]
		recovered := h != nil && slices.ContainsFunc(h.unwritable, func(table string) bool { return !slices.Contains(unwritable, table) })
		if h == nil || recovered || h.incarnation != n.Incarnation {
			h = &history{incarnation: n.Incarnation}
			// The failing tasks that were moved away from this node may be tried on it again.
			for _, t := range r.trials {
				delete(t.left, n.ID)
			}
		}

		h.unwritable = unwritable
		r.nodes[n.ID] = h
	}
}

func (r *round) keepsFailing(w cluster.TableWrites) bool {
	return w.Problem != "" && w.Last.Sub(w.First) >= r.Wait
}

// suspend keeps new tasks away from a node, because a task that had failed there works on its new owner.
func (r *round) suspend(node string, task Task, d departure) {
	h := r.nodes[node]
	if h == nil || d.at.Before(h.suspendedAt) { // Tasks that have left together count once.
		return
	}
	if r.Now.Sub(h.suspendedUntil) > forgetAfter {
		h.suspensions = 0
	}

	h.suspendedAt = r.Now
	h.suspendedUntil = r.Now.Add(firstSuspensionWaits * r.Wait << min(h.suspensions, maxDoublings))
	h.suspensions++
	h.reason = fmt.Sprintf("it gets no new tasks until %s or until it restarts, because the task %s kept failing there, but works on node "+
		"%s: %.500s", h.suspendedUntil.UTC().Format(time.RFC3339), task.Task.ID, task.Node, d.trace)
}

// judgeNodes finds the nodes that are at fault.
//
// A closed node gets no new tasks. One that cannot write is also evicted, which means that it loses those that it has.
func (r *round) judgeNodes() {
	for _, n := range r.Nodes {
		if fault := r.writeFault(n); fault != "" {
			r.Faults[n.ID] = fault
			r.Closed[n.ID] = true
			r.Evicted[n.ID] = true
		} else if h := r.nodes[n.ID]; r.Now.Before(h.suspendedUntil) {
			r.Faults[n.ID] = h.reason
			r.Closed[n.ID] = true
		}
	}

	// Nodes keep their tasks if no other node could take them.
	if !slices.ContainsFunc(r.Nodes, func(n Node) bool { return n.Takes && !r.Evicted[n.ID] }) {
		clear(r.Evicted)
	}
}

// writeFault describes a table that a node cannot write although another node can, or returns "".
func (r *round) writeFault(n Node) string {
	for _, failed := range n.Writes {
		if !r.keepsFailing(failed) {
			continue
		}

		for _, other := range r.Nodes {
			if slices.ContainsFunc(other.Writes, func(w cluster.TableWrites) bool { return r.refutes(w, failed) }) {
				return fmt.Sprintf("it cannot write to %s although node %s can, so it gets no tasks until it can write again; check its "+
					"credentials and its network: %.500s", failed.Table, other.ID, failed.Problem)
			}
		}
	}

	return ""
}

// refutes reports whether the commits of one node show that the failed writes of another are neither the storage's fault nor the table's.
// The two must overlap in time, since nodes notice the start and the end of an outage at different moments. The commits must also have
// lasted, since a small one may succeed just before an upload hangs.
//
// With a Wait of 15 seconds, if node A has been failing from second 0 to 30, commits of B from second 5 to 25 refute an outage. Commits
// that ended at second 5 do not, since the outage may have reached B a little later.
func (r *round) refutes(commits, failed cluster.TableWrites) bool {
	if commits.Table != failed.Table || commits.Problem != "" {
		return false
	}
	overlap := commits.Last.Sub(failed.First) >= r.Wait && commits.First.Before(failed.Last)
	return overlap && r.Now.Sub(commits.First) >= r.Wait
}
