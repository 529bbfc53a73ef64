package worker

import (
	"fmt"
	"hash/crc32"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/worker/task"
	"sluice.io/sluice/worker/task/usage"
)

// This file finds and delays tasks that kill their nodes. coordinator/placement/DESIGN.md describes the rules.

const (
	// From deathsBeforeDelay deaths on, a task starts with a delay that doubles from firstDelay to lastDelay.
	deathsBeforeDelay     = cluster.DeathsBeforeDelay
	firstDelay, lastDelay = 5 * time.Second, 10 * time.Minute
	// forgetDeathsAfter is how long a task must work normally before its deaths are forgotten.
	forgetDeathsAfter = 10 * time.Minute
	// Tasks are judged every judgeInterval during the first closeWatch after a start, and otherwise with each tick.
	judgeInterval, closeWatch = 100 * time.Millisecond, 10 * time.Second
	// shortageLasts is how long memory counts as short after it was seen to be, since every change of a suspicion is written to Raft.
	shortageLasts = 30 * time.Second
)

// startDelay returns how long a task waits before it starts. Tasks that died together wait for different times, so that the innocent
// ones among them get to run without the culprit.
func startDelay(id cluster.TaskID, deaths uint32) time.Duration {
	if deaths < deathsBeforeDelay {
		return 0
	}
	delay := min(firstDelay<<min(deaths-deathsBeforeDelay, 16), lastDelay)
	spread := crc32.ChecksumIEEE(fmt.Append(nil, id, deaths)) % 100 // Two tasks that start together once do not do so every time.
	return delay + delay/200*time.Duration(spread)
}

// delayed reports whether the task still waits for its start.
func (state *taskState) delayed() bool { return state.run != nil && time.Now().Before(state.run.began) }

// deathsTrace returns what the status says about a task that is delayed, or has not shown since then that it works; otherwise "".
func (state *taskState) deathsTrace() string {
	if state.deaths.Count < deathsBeforeDelay || (!state.delayed() && state.deaths.Suspicion != cluster.Suspected) {
		return ""
	}

	next := "it is being tried again"
	if state.delayed() {
		next = "its next start is delayed until " + state.run.began.UTC().Format(time.RFC3339)
	}
	return fmt.Sprintf("%sthe node running this task died %d times in a row, and the task may be the cause; %s. "+
		"If the nodes ran out of memory, give them more and raise memory.limit. Restart the task to skip the delay",
		cluster.TraceStalled, state.deaths.Count, next)
}

// updateSuspicions tells the cluster which tasks would be suspected if this node died now.
func (r *Runtime) updateSuspicions() {
	now := time.Now()
	limit := r.opts.MemoryLimit
	if _, live := usage.Memory(); heldMemory(limit) > limit || live > limit/3*2 {
		r.memoryShortUntil = now.Add(shortageLasts)
	}
	var heaviest time.Duration
	for _, state := range r.tasks {
		heaviest = max(heaviest, state.recentEffort())
	}

	again := false
	for _, state := range r.tasks {
		was := state.deaths
		state.deaths.Suspicion = state.suspicion(now.Before(r.memoryShortUntil), heaviest)
		if state.deaths.Suspicion != cluster.Cleared || was.Suspicion != cluster.Cleared {
			state.clearedAt = now
		} else if now.Sub(state.clearedAt) >= forgetDeathsAfter {
			state.deaths.Count = 0
		}

		if (state.deaths != was || state.deathsTrace() != "") && state.machine.Phase != task.Released {
			r.report(state)
		}
		again = again || (state.run != nil && now.Sub(state.run.began).Abs() < closeWatch)
	}

	if again {
		r.suspicionsDue = time.After(judgeInterval)
	}
}

func (state *taskState) recentEffort() time.Duration {
	if state.run == nil {
		return 0
	}
	return state.effort + time.Duration(state.run.effort.Load())
}

// suspicion judges a task. heaviest is the largest recent effort among the tasks of the node.
func (state *taskState) suspicion(shortOfMemory bool, heaviest time.Duration) cluster.Suspicion {
	if state.machine.Phase == task.Stopping && state.deaths.Suspicion == cluster.Cleared {
		return cluster.Cleared
	}

	// The cluster must know of a suspicion before a delayed run begins.
	if state.machine.Phase != task.Running || time.Until(state.run.began) > 3*judgeInterval {
		return cluster.Undecided
	}

	completed, overdue := state.watchdog.Steps()
	switch {
	case shortOfMemory && (overdue > 2*time.Second || state.recentEffort() > heaviest/4):
		return cluster.Suspected
	case completed:
		return cluster.Cleared
	case state.watchdog.Failure() != "", state.id.Kind == cluster.PartitionTask && state.run.waitingFor() != "":
		return cluster.Undecided // it waits for the end of an outage
	}

	return cluster.Suspected
}
