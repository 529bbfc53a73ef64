package coordinator

import (
	"maps"
	"time"

	"sluice.io/sluice/coordinator/internal/trials"
	"sluice.io/sluice/coordinator/placement"
	"sluice.io/sluice/coordinator/state"
	"sluice.io/sluice/internal/cluster"
	peerv1 "sluice.io/sluice/proto/peer/v1"
)

// A task may fail because of its node, for example if only that node has wrong credentials. The leader finds that out with a *trial*: it
// moves the task, and sees whether it works elsewhere. Package trials has the rules. This file gives it what the heartbeats have reported,
// which the type pulses collects, and passes its verdict on to the placement of tasks and to the nodes.

// runningTasks returns the tasks that should be running, with their statuses.
func runningTasks(s *state.State, assignments []cluster.Assignment) []trials.Task {
	running := map[string]bool{}
	for _, c := range s.Connectors() {
		running[c.Name] = c.Target == cluster.TargetRunning
	}

	var tasks []trials.Task
	for _, a := range assignments {
		if status, ok := s.TaskStatus(a.Task.ID); ok && running[a.Task.ID.Connector] {
			tasks = append(tasks, trials.Task{Assignment: a, Status: status})
		}
	}
	return tasks
}

// addTrials moves tasks that keep failing, and keeps tasks away from the nodes on which that happens. The caller has marked the nodes that
// are closed or draining for other reasons.
func (p *pulses) addTrials(in *placement.Input, tasks []trials.Task, now time.Time, outage bool) {
	p.mu.Lock()
	defer p.mu.Unlock()

	// Unfit is the time that all nodes need to notice a common outage, 15 seconds by default.
	known := trials.Input{Now: now, Wait: p.c.timing.Unfit, Tasks: tasks, Outage: outage}
	for _, n := range in.Nodes {
		node := trials.Node{ID: n.ID, Takes: !n.Draining && !n.Closed}
		if b := p.byID[n.ID]; b != nil {
			// This identifies the node's process, so that a restart gives the node a new chance.
			node.Incarnation = b.life
			node.ReportsWrites = b.reportsWrites
			node.Writes = b.writes
		}
		known.Nodes = append(known.Nodes, node)
	}

	verdict := p.trials.Review(known)

	// A bar keeps certain tasks from a node. A closed node gets no further tasks, and an evicted one also loses those that it has.
	for seat, bar := range verdict.Bars {
		in.Bars[seat] = max(in.Bars[seat], bar)
	}

	for i := range in.Nodes {
		n := &in.Nodes[i]
		n.Closed = n.Closed || verdict.Closed[n.ID]
		if verdict.Evicted[n.ID] {
			evict(in, n)
		}
	}

	p.logFaults(verdict.Faults)
	p.verdict = verdict
}

// logFaults logs the nodes whose faults have begun or ended since the last verdict. The caller holds p.mu.
func (p *pulses) logFaults(faults map[string]string) {
	for node, fault := range faults {
		if p.verdict.Faults[node] == "" {
			p.c.log.Warn("tasks fail on a node, but work on others", "member", node, "reason", fault)
		}
	}

	for node := range p.verdict.Faults {
		if faults[node] == "" {
			p.c.log.Info("a node on which tasks had failed is no longer avoided", "member", node)
		}
	}
}

// faults returns what is wrong with the nodes on which tasks fail, for the answers to heartbeats.
func (p *pulses) faults() map[string]string {
	p.mu.Lock()
	defer p.mu.Unlock()

	faults := maps.Clone(p.verdict.Faults)
	for node, fault := range faults {
		faults[node] = clip(fault, maxNoticeText)
	}
	return faults
}

// setFaults takes what the leader has answered to a heartbeat.
func (c *Coordinator) setFaults(faults map[string]string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.faults = faults
}

// judgedFitness returns what a node says about itself, together with the leader's verdict on it.
func (c *Coordinator) judgedFitness(node string, vitals *peerv1.Vitals) cluster.Fitness {
	c.mu.Lock()
	fault := c.mu.faults[node]
	c.mu.Unlock()

	// If the node's heartbeat already reports a problem, such as an unreachable lake, that reason takes precedence.
	f := fitnessOf(vitals)
	if fault != "" && f.Fit() {
		f.TasksFail = true
		f.Reason = fault
	}
	return f
}

// writes returns how this node's writes have ended, or nil if it does not record that. Times are sent as ages, since clocks may differ.
func (c *Coordinator) writes() *peerv1.Writes {
	if c.opts.Writes == nil {
		return nil
	}

	out := &peerv1.Writes{}
	for _, w := range c.opts.Writes() {
		out.Tables = append(out.Tables, &peerv1.TableWrites{
			Table:      clip(w.Table, maxNoticeText),
			Problem:    clip(w.Problem, maxNoticeName),
			FirstMsAgo: time.Since(w.First).Milliseconds(),
			LastMsAgo:  time.Since(w.Last).Milliseconds(),
		})
	}

	return out
}

func writesFromProto(writes *peerv1.Writes, now time.Time) []cluster.TableWrites {
	var out []cluster.TableWrites
	for _, w := range writes.GetTables() {
		out = append(out, cluster.TableWrites{
			Table:   w.GetTable(),
			Problem: w.GetProblem(),
			First:   now.Add(-time.Duration(w.GetFirstMsAgo()) * time.Millisecond),
			Last:    now.Add(-time.Duration(w.GetLastMsAgo()) * time.Millisecond),
		})
	}

	return out
}
