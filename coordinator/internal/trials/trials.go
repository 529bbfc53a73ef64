// Package trials tells the fault of a node from the fault of a task. A task that keeps failing on one node is tried on another. If it
// works there, the first node is at fault. If it fails there too, it comes to rest, and no node is blamed.
//
// Like placement, it has no clock and no I/O. coordinator/placement/DESIGN.md has the rules.
package trials

import (
	"regexp"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/coordinator/placement"
	"sluice.io/sluice/internal/cluster"
)

// maxOwners is the number of nodes that a failing task is tried on, including the first.
const maxOwners = 3

// These durations are multiples of Input.Wait.
const (
	// sharedWaits is how long a task stays after a fault that the other nodes had, too. It covers the longest pause between two attempts,
	// and the commit after which a task counts as recovered.
	sharedWaits = 3
	// relatedWaits is how far apart two failures may begin, and still count as one fault.
	relatedWaits = 4
	// proofWaits is how long a task must be healthy on a node to count as working there. It is longer than a task takes to stall.
	proofWaits = 3
	// quietWaits is how long a healthy task is watched if its node commits nothing.
	quietWaits = 8
)

// Input is what the leader knows.
type Input struct {
	Now time.Time
	// Wait is the time that all nodes need to notice a fault that they share.
	Wait  time.Duration
	Nodes []Node
	// Tasks are those that should be running.
	Tasks []Task
	// Outage reports that Kafka or the lake may be down for all nodes.
	Outage bool
}

// Node is a live member.
//
// Its Incarnation changes with each restart.
type Node struct {
	ID, Incarnation string
	// Takes reports whether the node would get tasks, if it were not for this package.
	Takes bool
	// ReportsWrites is false until the leader has had a report of the node's writes.
	ReportsWrites bool
	Writes        []cluster.TableWrites
}

// Task is a task on its owner.
type Task struct {
	cluster.Assignment
	Status cluster.TaskStatus
}

// Verdict is what placement has to respect.
type Verdict struct {
	// Bars says which tasks must avoid which nodes, and how firmly. A seat is a pair of a task and a node.
	Bars map[placement.Seat]placement.Bar
	// Closed has the nodes that get no new tasks, and Evicted those that also give their tasks away.
	Closed, Evicted map[string]bool
	// Faults says what is wrong with the nodes that are at fault.
	Faults map[string]string
}

// Judge remembers the tasks that have failed, and the nodes that were at fault. A new leader starts with the zero value.
type Judge struct {
	trials map[cluster.TaskID]*trial
	nodes  map[string]*history
}

// trial follows a task from its first failure until it works again.
type trial struct {
	// left has the nodes that the task was taken from.
	left map[string]departure

	// These describe the task on its present owner.
	owner        string
	hasFailed    bool
	metSameCause bool      // it has waited for what it had failed on before, such as a registry that is down for all nodes
	failingSince time.Time // zero unless it is failing
	healthySince time.Time // zero unless it is healthy
	sharedAt     time.Time // when the other nodes last seemed to have the same fault
}

// departure says when and why a task was taken from a node.
//
// The trace is the text of the task's status: its error, or what it was waiting for.
type departure struct {
	at    time.Time
	trace string
}

// round is one call of Review.
type round struct {
	*Judge
	Input
	Verdict
}

// Review returns the verdict for the next plan.
func (j *Judge) Review(in Input) Verdict {
	r := &round{Judge: j, Input: in}
	r.Verdict = Verdict{
		Bars:    map[placement.Seat]placement.Bar{},
		Closed:  map[string]bool{},
		Evicted: map[string]bool{},
		Faults:  map[string]string{},
	}

	r.followNodes()
	r.followTasks()
	r.judgeNodes()

	troubles := r.troubles()
	for _, task := range in.Tasks {
		if t := j.trials[task.Task.ID]; t != nil {
			r.judgeTask(task, t, troubles)
		}
	}

	// A node that may be at fault is better than none.
	if !slices.ContainsFunc(in.Nodes, func(n Node) bool { return n.Takes && !r.Closed[n.ID] }) {
		r.Closed = r.Evicted
	}
	return r.Verdict
}

// followTasks begins a trial for each task that is failing, and ends those of tasks that work again.
func (r *round) followTasks() {
	before := r.trials
	r.trials = map[cluster.TaskID]*trial{}
	for _, task := range r.Tasks {
		t := before[task.Task.ID]
		if t == nil && !task.Status.KeepsFailing() {
			continue
		}
		if t == nil {
			t = &trial{left: map[string]departure{}}
		}

		t.observe(task, r.Now)
		if !r.conclude(task, t) {
			r.trials[task.Task.ID] = t
		}
	}
}

func (t *trial) observe(task Task, now time.Time) {
	if t.owner != task.Node {
		*t = trial{left: t.left, owner: task.Node}
	}

	failing := task.Status.KeepsFailing()
	t.hasFailed = t.hasFailed || failing
	t.metSameCause = t.metSameCause || t.hasLeftFor(task.Status.Trace)
	t.failingSince = since(t.failingSince, failing, now)
	t.healthySince = since(t.healthySince, task.Status.Health() == cluster.HealthOK, now)
}

// numbers matches what differs between two reports of one cause, such as ports and offsets.
var numbers = regexp.MustCompile(`\d+`)

// hasLeftFor reports whether the task was taken from another node with a trace that includes this one, apart from its numbers. A run
// reports what it waits for long before it counts as stalled.
func (t *trial) hasLeftFor(trace string) bool {
	if trace == "" {
		return false
	}

	cause := numbers.ReplaceAllString(trace, "")
	for node, d := range t.left {
		if node != t.owner && strings.Contains(numbers.ReplaceAllString(d.trace, ""), cause) {
			return true
		}
	}
	return false
}

// since returns since when a condition has been true, given the previous result. It returns the zero time while it is false.
func since(previous time.Time, holds bool, now time.Time) time.Time {
	switch {
	case !holds:
		return time.Time{}
	case previous.IsZero():
		return now
	}
	return previous
}

// conclude reports whether a trial is over. If the task has worked on its new owner from the start, the nodes that it has left are at
// fault.
//
// Suppose that a task fails on node A and moves to B. If it stays healthy there while B commits, A is suspended. If it first fails on B too
// and then recovers, the cause was probably elsewhere, and no node is blamed.
func (r *round) conclude(task Task, t *trial) bool {
	if t.healthySince.IsZero() {
		return false
	}
	if len(t.left) == 0 {
		return true
	}

	// A task looks healthy until its first commit, which a cost limit may put off.
	healthyFor := r.Now.Sub(t.healthySince)
	works := healthyFor >= proofWaits*r.Wait && r.node(t.owner).committedSince(t.healthySince)
	if works && !t.hasFailed && !t.metSameCause {
		for node, d := range t.left {
			r.suspend(node, task, d)
		}
	}
	return works || healthyFor >= quietWaits*r.Wait
}

// troubles returns, by node, when each of its failing tasks and writes began to fail.
func (r *round) troubles() map[string][]time.Time {
	began := map[string][]time.Time{}
	for _, t := range r.trials {
		if !t.failingSince.IsZero() {
			began[t.owner] = append(began[t.owner], t.failingSince)
		}
	}

	for _, n := range r.Nodes {
		for _, w := range n.Writes {
			if w.Problem != "" {
				began[n.ID] = append(began[n.ID], w.First)
			}
		}
	}
	return began
}

// judgeTask decides whether a task on trial moves, and where it may go.
func (r *round) judgeTask(task Task, t *trial, troubles map[string][]time.Time) {
	id := task.Task.ID
	failing := !t.failingSince.IsZero()
	_, isLeaving := t.left[t.owner]

	// Until the task has failed on a second node, its first one may be at fault, and must not be taken for an idle node.
	failsElsewhere := t.hasFailed && (len(t.left) > 1 || (len(t.left) == 1 && !isLeaving))
	if !failsElsewhere {
		r.Closed[t.owner] = r.Closed[t.owner] || failing
		for node := range t.left {
			r.Closed[node] = true
		}
	}

	// Balancing leaves the task where it is. Recovering is the weakest bar, so these nodes can still get the task if it has to move.
	for _, n := range r.Nodes {
		if n.ID != t.owner {
			r.Bars[placement.Seat{Task: id, Node: n.ID}] = placement.Recovering
		}
	}

	// A revoked task is already being handed over to another node.
	if !failing || task.Revoked {
		return
	}

	// If a move is unlikely to help, the fault counts as shared, and the task stays for at least sharedWaits more.
	unsuitable := slices.DeleteFunc(slices.Clone(r.Nodes), func(n Node) bool { return r.mayTry(n, t, troubles[n.ID]) })
	triedEnough := !isLeaving && len(t.left)+1 >= maxOwners
	if r.Outage || triedEnough || len(unsuitable) == len(r.Nodes) {
		t.sharedAt = r.Now
		return
	}

	// A stall takes longer than Wait to be reported. If writes are its cause, the other nodes have shown by then whether theirs fail, too.
	writesFail := r.node(t.owner).failsToWrite()
	waited := r.Now.Sub(t.failingSince) >= r.Wait || (writesFail && task.Status.Health() == cluster.HealthStalled)
	if !waited || r.Now.Sub(t.sharedAt) < sharedWaits*r.Wait {
		return
	}

	t.left[t.owner] = departure{at: r.Now, trace: task.Status.Trace}
	r.evict(task, unsuitable)
	if writesFail {
		for _, table := range r.tablesFedBy(task) { // They only look healthy because they get no input.
			r.evict(table, unsuitable)
		}
	}
}

// mayTry reports whether a node is likely to run a failing task. troubles are the times at which its own failures began.
func (r *round) mayTry(n Node, t *trial, troubles []time.Time) bool {
	if _, tried := t.left[n.ID]; tried || n.ID == t.owner || !n.Takes || r.Faults[n.ID] != "" {
		return false
	}
	if len(troubles) == 0 {
		return true
	}

	// Failures that are much older have another cause, provided that the node still writes other tables.
	related := func(began time.Time) bool { return t.failingSince.Sub(began) < relatedWaits*r.Wait }
	return !slices.ContainsFunc(troubles, related) && n.committedSince(t.failingSince)
}

// evict makes placement take a task from its owner, and give it to none of the unsuitable nodes.
func (r *round) evict(task Task, unsuitable []Node) {
	for _, n := range unsuitable {
		r.Bars[placement.Seat{Task: task.Task.ID, Node: n.ID}] = placement.Blocked
	}
	r.Bars[placement.Seat{Task: task.Task.ID, Node: task.Node}] = placement.Failing
}

// tablesFedBy returns the table tasks on the same node that merge the records of a partition task, except for those on trial.
func (r *round) tablesFedBy(source Task) []Task {
	from := source.Task.ID
	var tables []Task
	for _, task := range r.Tasks {
		fed := task.Task.ID.Connector == from.Connector && slices.Contains(task.Task.Topics, from.Topic)
		if fed && task.Node == source.Node && r.trials[task.Task.ID] == nil {
			tables = append(tables, task)
		}
	}
	return tables
}
