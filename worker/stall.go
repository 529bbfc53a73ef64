package worker

import (
	"cmp"
	"fmt"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/notice/phrase"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/internal/sys/guard"
	"sluice.io/sluice/worker/sink/sinktask"
	"sluice.io/sluice/worker/tableio"
	"sluice.io/sluice/worker/task"
	"sluice.io/sluice/worker/task/watchdog"
)

// tickPerTask keeps the share of a core that ticks take from growing with the number of tasks.
const tickPerTask = time.Millisecond

// tickInterval returns how often the runs of some tasks are examined. That is once a second, unless there are thousands of them, or
// StallAfter is too short for it.
func (o *Options) tickInterval(tasks int) time.Duration {
	return min(max(time.Second, time.Duration(tasks)*tickPerTask), o.StallAfter/10)
}

// reconcileInterval returns how often the tasks that the node owns are compared with those that it runs, even if no change was signalled.
func (o *Options) reconcileInterval() time.Duration { return o.StallAfter / 6 }

// abandonAfter returns how long a run that must drop everything may take to end.
func (o *Options) abandonAfter() time.Duration { return o.StallAfter / 6 }

// supervise does the work of a run and returns its error. If the run does not end although it must, because it hangs
// where no context reaches it, it is left behind, so that the task can be restarted, moved or deleted. What it may still
// commit is checked like the commit of any former owner (D2).
func (run *taskRun) supervise() error {
	if pause := time.Until(run.began); pause > 0 {
		run.log.Warn("the nodes running this task have died repeatedly, so its start is delayed", "delay", pause.Round(time.Second))
		if !delay.Sleep(run.ctx, pause) {
			return nil
		}
		run.watchdog.Begin()
	}

	ended := make(chan error, 1)
	go watchdog.Label(run.ctx, run.task.ID.String(), func() { ended <- guard.Do(run.work) })
	select {
	case err := <-ended:
		return err
	case <-run.ctx.Done():
	}
	grace := time.NewTimer(run.runtime.opts.Grace + time.Second)
	defer grace.Stop()

	select {
	case err := <-ended:
		return err
	case <-run.hard.Done():
	case <-grace.C:
		run.kill(watchdog.ErrStalled)
	}

	grace.Reset(run.runtime.opts.abandonAfter())
	select {
	case err := <-ended:
		return err
	case <-grace.C:
		run.log.Error("the task did not stop; continuing without it", "stack", watchdog.TakeStacks().Of(run.labels()...))
		run.runtime.tables.Forget()
		return nil
	}
}

// labels returns the names of the goroutines that work for the run.
func (run *taskRun) labels() []string {
	return []string{run.task.ID.String(), sinktask.AppenderLabel(run.task.ID.Connector, run.task.ID.Topic)}
}

// fail reports that an attempt has failed, and that the run will try again.
func (run *taskRun) fail(text string) {
	run.watchdog.Fail(text)
	run.setWaitReason(text)
}

// done reports that the run has completed a step or has no input, and that it may now rest for a time.
func (run *taskRun) done(rest time.Duration) {
	run.watchdog.Done(rest)
	run.setWaitReason("")
}

// checkProgress updates whether a task is stalled, and restarts it if that is due. stacks returns those of the process.
func (r *Runtime) checkProgress(state *taskState, stacks func() watchdog.Stacks) {
	run, was := state.run, state.stalled
	v := state.watchdog.Check()
	state.stalled = ""

	if v.Stalled {
		where := cmp.Or(v.Unanswered, run.waitingFor(), state.watchdog.Failure(), "the task is stuck while "+v.Doing)
		state.stalled = fmt.Sprintf("%s"+phrase.NoProgressSince+" %s: %s", cluster.TraceStalled, v.Since.UTC().Format(time.RFC3339), where)
		if was != "" && (v.Doing == "starting" || tableio.Shape(was) == tableio.Shape(state.stalled)) {
			state.stalled = was // the whole cluster agrees on each change
		}
	}

	switch {
	case was == "" && v.Stalled:
		run.log.Error(state.stalled, "stack", stacks().Of(run.labels()...))
	case was != "" && !v.Stalled:
		run.log.Info("the task is making progress again")
	}

	if state.stalled != was {
		r.report(state)
	}
	if v.Restart && state.machine.Phase == task.Running {
		run.log.Warn("restarting the task, which has not recovered by itself")
		run.kill(watchdog.ErrStalled)
	}
}

// report reports the status of a task.
func (r *Runtime) report(state *taskState) {
	s := cluster.TaskStatus{ID: state.id, Node: r.opts.Node, Epoch: state.status.Epoch, State: state.status.State, Trace: state.status.Trace}
	s.Deaths = state.deaths
	if s.State == cluster.Running {
		s.Trace = cmp.Or(state.deathsTrace(), state.stalled, s.Trace)
	}

	r.status.report(s)
	var failure error
	if s.State == cluster.Failed {
		failure = state.lastErr
	}
	r.sinks.NoteState(state.id, s.State, s.Trace, failure)
}
