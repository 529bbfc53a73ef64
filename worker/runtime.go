package worker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/cluster/controlround"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/sys/memshare"
	"sluice.io/sluice/internal/sys/resource"
	"sluice.io/sluice/internal/sys/spill"
	"sluice.io/sluice/internal/text/redact"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/classes"
	"sluice.io/sluice/worker/eventstore/aggregate"
	"sluice.io/sluice/worker/sink/sinktask"
	"sluice.io/sluice/worker/sink/tabletask"
	"sluice.io/sluice/worker/tableio"
	"sluice.io/sluice/worker/task"
	"sluice.io/sluice/worker/task/timeshare"
	"sluice.io/sluice/worker/task/watchdog"
)

// Runtime runs the tasks that this node owns.
//
// One goroutine, the loop in Run, has the state of all tasks, and decides when they start and stop. Each run of a task has a goroutine of
// its own, which reports to the loop by posting events.
type Runtime struct {
	opts       Options
	log        *slog.Logger
	lakes      *lakes
	clients    *clients
	tables     *tableio.Tables
	rings      *rings // the keys that encrypt personal data
	sinks      *sinktask.Runner
	stores     aggregate.Partitions
	services   services
	goldMemory *spill.Budget
	goldCores  *timeshare.Pool
	status     *reporter
	disks      *diskWatch
	usage      usageMeter
	leaseGuard *leaseGuard   // whether the node may still run its tasks
	cluster    class.Cluster // may be nil

	starts *controlround.Gate

	events chan taskEvent
	runs   sync.WaitGroup
	hard   context.Context // ends when runs must drop everything
	kill   context.CancelFunc

	// Only the loop uses these.
	tasks            map[cluster.TaskID]*taskState
	lastTickAt       time.Time
	suspicionsDue    <-chan time.Time // fires between two ticks while a task has just started; see suspects.go
	memoryShortUntil time.Time        // until when memory counts as short
}

// taskState is a task that this node owns, and its current run. Only the loop uses it.
type taskState struct {
	id         cluster.TaskID
	assignment cluster.Assignment
	connector  cluster.Connector

	machine  task.Task       // decides when the task starts, stops and is tried again
	run      *taskRun        // the latest one, which may have ended; nil before the first
	status   task.Report     // the newest one
	watchdog *watchdog.Watch // notices if the task makes no progress, over all its runs
	stalled  string          // the trace of a stalled task, or ""
	lastErr  error           // why the last run has ended

	// These help the cluster to find a task that kills its nodes; see suspects.go.
	deaths    cluster.Deaths
	clearedAt time.Time
	effort    time.Duration // estimated CPU time of the last few seconds
}

// taskRun is one run of a task, from its start until it returns. A task that fails and is tried again gets a new one.
type taskRun struct {
	runtime        *Runtime
	epoch          uint64 // of the assignment under which it was started
	task           cluster.Task
	connector      cluster.Connector
	log            *slog.Logger
	watchdog       *watchdog.Watch
	notices        notice.Reporter
	noticeReporter currentReporter // what notices refers to

	// A run can be ended in two ways. When ctx ends, it commits what it has and returns. When hard ends too, it drops that.
	ctx  context.Context
	stop context.CancelFunc
	hard context.Context
	kill context.CancelCauseFunc

	began          time.Time    // in the future while the start is delayed
	bytes          atomic.Int64 // the size of all batches that it has processed
	effort         atomic.Int64 // estimated CPU time since the last sample, in nanoseconds
	commitInterval atomic.Int64 // in nanoseconds, or 0 if it has none

	// Only the loop uses these.
	bytesAtLastCheck int64
	firstCommit      time.Time // when the first records that it has buffered are due, or zero

	mu         sync.Mutex
	waitReason string // what it waits for, or ""
}

// taskEvent reports a change of a task to the loop.
type taskEvent struct {
	id    cluster.TaskID
	event task.Event
}

// New returns a Runtime, which does nothing until Run is called.
func New(opts Options) (*Runtime, error) {
	opts.fill()
	if opts.Ownership == nil || opts.OpenLake == nil || opts.Formats == nil {
		return nil, errors.New("a worker needs ownership, lakes and formats")
	}

	r := &Runtime{
		opts:       opts,
		log:        opts.Logger,
		events:     make(chan taskEvent, 256),
		starts:     controlround.NewGate(controlround.ProcessorsAreBusy),
		tasks:      map[cluster.TaskID]*taskState{},
		goldMemory: spill.NewBudget(memshare.Gold.Of(opts.MemoryLimit)),
		goldCores:  timeshare.NewPool(resource.Cores() / 2),
		leaseGuard: newLeaseGuard(opts.Ownership),
	}

	r.cluster, _ = opts.Ownership.(class.Cluster)
	r.hard, r.kill = context.WithCancel(r.leaseGuard.guard(context.WithoutCancel(opts.BaseContext())))
	if opts.MissingFile != nil {
		r.hard = rows.OnMissing(r.hard, opts.MissingFile)
	}

	r.clients = newClients(opts.Logger, kafka.NewFetchBudget(opts.MemoryLimit))
	r.clients.direct = opts.Direct
	r.tables = tableio.NewTables(opts.Logger)
	r.rings = newRings()
	r.sinks = sinktask.New(r.hard, sinkHost{r}, sinktask.Options{
		Ownership:       opts.Ownership,
		Tables:          r.tables,
		Parse:           classes.Parse,
		Node:            opts.Node,
		Formats:         opts.Formats,
		Defaults:        opts.Defaults,
		DataDir:         opts.DataDir,
		MemoryLimit:     opts.MemoryLimit,
		Cache:           opts.Cache,
		RowCacheLimit:   opts.RowCacheLimit,
		Grace:           opts.Grace,
		StallAfter:      opts.StallAfter,
		CheckFilesEvery: opts.CheckFilesEvery,
		Logger:          opts.Logger,
		ErasureDue:      opts.ErasureDue,
		ActiveTopics:    opts.ActiveTopics,
		AskSource:       opts.AskSource,
		Crash:           opts.Crash,
		KeepVersionsFor: opts.KeepVersionsFor,
		Published:       opts.Published,
	})
	r.sinks.NewNameCheck = tabletask.NewNameCheck

	r.lakes = &lakes{open: opts.OpenLake, layers: r.lakeLayers(), m: map[string]objstore.Bucket{}}
	r.status = newReporter(opts, opts.Ownership)
	r.disks = &diskWatch{o: &r.opts, lakes: r.localLakes, usage: r.diskUsage}

	if opts.Registerer != nil {
		err := errors.Join(opts.Registerer.Register(r.sinks.Metrics()), opts.Registerer.Register(&r.services), opts.Registerer.Register(r.disks))
		if err != nil {
			return nil, fmt.Errorf("register the worker's metrics: %w", err)
		}
	}

	return r, nil
}

// Run runs tasks until ctx ends; then all of them finish their batches, within Options.Grace.
func (r *Runtime) Run(ctx context.Context) error {
	// The helpers outlive ctx, since the tasks need them while they finish.
	helpersCtx, stopHelpers := context.WithCancel(context.WithoutCancel(ctx))
	var helpers sync.WaitGroup
	memory := &memoryWatch{o: &r.opts, held: func() int64 { return heldMemory(r.opts.MemoryLimit) }}
	loops := []func(context.Context){
		r.sinks.CommitGroupOffsets, r.status.run, r.sinks.TidyIndexes, r.disks.run, memory.run, r.watchSpending, r.sinks.RowCache.Run,
	}
	for _, helper := range loops {
		helpers.Go(func() { helper(helpersCtx) })
	}

	interval := r.opts.tickInterval(0)
	tick := time.NewTicker(interval)
	defer tick.Stop()

	for ctx.Err() == nil {
		// The index is read first, so that the assignments are at least as new as it says.
		index := r.leaseGuard.StateIndex()
		conns, assignments, changed := r.opts.Ownership.Owned()
		r.reconcile(conns, assignments)
		r.leaseGuard.reconciled = index
		r.acknowledgeFences()
		r.sinks.Follow(conns)

		// Handle events until the assignments change, or until it is time to read them again in any case.
		reconcileDue := time.After(r.opts.reconcileInterval())
		earliest := time.Now().Add(controlround.Pause(len(r.tasks)).Truncate(time.Millisecond)) // A few tasks need no pause.
	events:
		for {
			select {
			case <-changed:
				changed = nil
				reconcileDue = time.After(time.Until(earliest))
			case <-reconcileDue:
				break events
			case <-ctx.Done():
				break events

			case posted := <-r.events:
				r.step(posted.id, posted.event)
				if r.leaseGuard.settled.Load() < r.leaseGuard.reconciled { // The run that follows may meet a fence before the next tick.
					r.acknowledgeFences()
				}
			case <-r.suspicionsDue:
				r.updateSuspicions()
			case <-tick.C:
				r.tick()
				r.sinks.Follow(conns)
				r.sinks.NoteLeftIndexes()

				// The interval depends on the number of tasks.
				wanted := r.opts.tickInterval(len(r.tasks))
				if wanted != interval {
					interval = wanted
					tick.Reset(interval)
				}
			}
		}
	}

	r.drain()
	r.sinks.StopFollowing()
	stopHelpers()
	helpers.Wait()

	r.sinks.FreeIndexes()
	r.rings.close()
	r.clients.closeAll()
	r.tables.Wait()
	r.kill()
	if r.opts.Registerer != nil {
		r.opts.Registerer.Unregister(r.sinks.Metrics())
		r.opts.Registerer.Unregister(r.disks)
	}
	return r.lakes.close()
}

// reconcile starts and stops runs so that they match the tasks that this node owns. It does not compare the two itself. It tells each
// task's state machine what the cluster says, and that ignores what it knows already.
func (r *Runtime) reconcile(conns []cluster.Connector, assignments []cluster.Assignment) {
	byName := make(map[string]cluster.Connector, len(conns))
	for _, conn := range conns {
		byName[conn.Name] = conn
	}

	owned := make(map[cluster.TaskID]bool, len(assignments))
	for _, assignment := range assignments {
		id := assignment.Task.ID
		owned[id] = true

		state := r.tasks[id]
		if state == nil {
			state = &taskState{id: id, deaths: cluster.Deaths{Count: assignment.Deaths}}
			r.tasks[id] = state
		}
		state.assignment = assignment

		if assignment.Revoked {
			r.step(id, task.Revoked{Epoch: assignment.Epoch})
			continue
		}

		conn, known := byName[id.Connector]
		if !known { // Either the connector is about to arrive, or it was deleted and the assignment will end too.
			continue
		}

		// A change of the configuration that does not concern this task leaves its epoch alone. The run continues, but must raise its notices
		// under the new version.
		runContinues := state.run != nil && state.run.epoch == assignment.Epoch
		if runContinues && state.connector.Version != conn.Version {
			state.run.noticeReporter.set(state.run.reporterOf(conn))
		}

		state.connector = conn
		r.step(id, task.Assigned{Epoch: assignment.Epoch, Paused: conn.Target != cluster.TargetRunning})
	}

	for id := range r.tasks {
		if !owned[id] {
			r.step(id, task.Gone{})
		}
	}
}

// step passes an event to the state machine of a task, and carries out the effects that it returns. For example, when a task moves to
// another node:
//
//	event    effect
//	Revoked  Stop: the run commits what it has, and returns
//	Ended    Release: the leader learns that the next owner may start
//	Gone     Forget: the node drops the task's state
func (r *Runtime) step(id cluster.TaskID, event task.Event) {
	state := r.tasks[id]
	if state == nil {
		return
	}
	if end, ended := event.(task.Ended); ended && state.run != nil {
		state.lastErr = end.Err
		r.noteIfActive(id, state.run)
	}

	var effects []task.Effect
	state.machine, effects = state.machine.Step(event)

	// A node that has lost contact with the leader must not start anything. The task is assigned again when the contact is back.
	if slices.ContainsFunc(effects, isStart) && !r.leaseGuard.mayStart() {
		effects = []task.Effect{task.Forget{}}
	}

	for _, effect := range effects {
		switch effect := effect.(type) {
		case task.Start:
			r.start(state, effect.Epoch)
		case task.Stop:
			state.stopRun(effect.Now)
		case task.Retry:
			time.AfterFunc(effect.After, func() { r.post(id, task.RetryDue{Epoch: effect.Epoch}) })
		case task.Release:
			r.status.release(id, effect.Epoch)
		case task.Report:
			state.status = effect
			r.report(state)
		case task.Forget:
			delete(r.tasks, id)
			r.status.forget(id)
			r.sinks.Forget(id)
		}
	}
}

func isStart(effect task.Effect) bool {
	_, ok := effect.(task.Start)
	return ok
}

// stopRun tells the task's run to end. Unless now is set, it may commit what it has first.
func (state *taskState) stopRun(now bool) {
	if state.run == nil {
		return
	}
	state.run.stop()

	// A stalled run would commit nothing, and only keep its next owner waiting.
	blocksNextOwner := state.stalled != "" && state.assignment.Revoked
	if now || blocksNextOwner {
		state.run.kill(nil)
	}
}

// post hands an event to the loop. After the end of the Runtime, it drops the event.
func (r *Runtime) post(id cluster.TaskID, event task.Event) {
	select {
	case r.events <- taskEvent{id, event}:
	case <-r.hard.Done():
	}
}

// start starts a run in its own goroutine, which posts task.Ended at its end.
func (r *Runtime) start(state *taskState, epoch uint64) {
	// A task that is still reported as running keeps its watchdog when it is tried again, and a stalled one even under a new epoch. Otherwise
	// a task that restarts every minute without progress would never count as stalled.
	wasRunning := state.run != nil && state.status.State == cluster.Running
	keepsWatchdog := wasRunning && (state.run.epoch == epoch || state.stalled != "")
	if !keepsWatchdog {
		state.watchdog = watchdog.New(r.opts.StallAfter)
		state.stalled = ""
	}
	state.watchdog.Begin()

	run := r.newRun(state, epoch)
	state.run = run
	state.deaths.Suspicion = state.suspicion(false, 0)
	r.suspicionsDue = time.After(judgeInterval)
	r.sinks.Begin(run.task)

	r.runs.Go(func() { r.post(state.id, run.execute(state.id)) })
}

// newRun returns the next run of a task.
func (r *Runtime) newRun(state *taskState, epoch uint64) *taskRun {
	run := &taskRun{
		runtime:   r,
		epoch:     epoch,
		task:      state.assignment.Task,
		connector: state.connector,
		began:     time.Now(),
		watchdog:  state.watchdog,
		log:       r.log.With("task", state.id.String(), "epoch", epoch),
	}

	run.noticeReporter.set(run.reporterOf(state.connector))
	run.notices = &run.noticeReporter

	// Requests to the lake find in their context which connector pays for them, and which watchdog waits for their answers.
	ctx := r.sinks.Pays(r.hard, state.id.Connector)
	ctx = watchdog.With(ctx, state.watchdog)
	run.hard, run.kill = context.WithCancelCause(ctx)
	run.ctx, run.stop = context.WithCancel(run.hard)

	// A task that may have killed its earlier nodes starts late. That applies only to its first run here, since a later one was either
	// requested by an operator, or follows one that this node has survived.
	if state.run == nil {
		run.began = run.began.Add(startDelay(state.id, state.deaths.Count))
	}
	return run
}

// execute does the work of the run, and returns the event that says how it has ended.
func (run *taskRun) execute(id cluster.TaskID) task.Ended {
	run.log.Info("task starts")
	err := run.supervise()

	wasStopped := run.ctx.Err() != nil
	run.stop()
	run.kill(nil)
	if !wasStopped {
		run.watchdog.Fail(redact.Text(cmp.Or(err, errEnded)))
	}

	// A run that was told to end has not failed, whatever it returns.
	if errors.Is(err, context.Canceled) {
		err = nil
	}
	if wasStopped && err != nil {
		run.log.Warn("task ended with unfinished work; the next owner will redo it", "error", err)
		err = nil
	}

	denied := isDenied(err)
	if denied {
		err = withRetryAdvice(err, id.Connector)
	}

	if err == nil {
		run.log.Info("task ended")
	} else {
		run.log.Error("task ended", "error", err, "transient", tableio.Transient(err))
	}

	return task.Ended{
		Epoch:     run.epoch,
		Err:       err,
		Transient: tableio.Transient(err),
		Denied:    denied,
		Lasted:    time.Since(run.began) > time.Minute,
	}
}

// withRetryAdvice adds to the error of a task that was denied access how it is tried again.
func withRetryAdvice(err error, connector string) error {
	period := "."
	if strings.HasSuffix(err.Error(), period) {
		period = ""
	}

	restart := notice.Command("sluice", "connector", "restart", connector, "--tasks", "--failed")
	return fmt.Errorf("%w%s %s. To try at once, run: %s", err, period, cluster.TraceRetried, restart)
}

// errEnded is the failure of a run that has ended without a reason.
var errEnded = errors.New("the task stopped unexpectedly")

// setWaitReason sets the text that says what the run waits for, or clears it. Each change is written to Raft, so a text that differs only
// in its numbers, such as "attempt 3" after "attempt 2", does not replace the first.
func (run *taskRun) setWaitReason(text string) {
	run.mu.Lock()
	defer run.mu.Unlock()
	if text == run.waitReason {
		return
	}

	showsProgress := strings.HasPrefix(text, cluster.TraceBehind)
	if text == "" || showsProgress || tableio.Shape(text) != tableio.Shape(run.waitReason) {
		run.waitReason = text
	}
}

func (run *taskRun) waitingFor() string {
	run.mu.Lock()
	defer run.mu.Unlock()
	return run.waitReason
}

// tick examines all runs: whether they make progress, what they wait for, and how much they do.
func (r *Runtime) tick() {
	r.checkLease()
	r.sinks.Budget(r.startedTasks())
	r.sampleUsage()
	r.updateSuspicions()

	// If this tick is very late, the whole process was suspended. That must not make its tasks count as stalled.
	suspended := time.Since(r.lastTickAt) > r.opts.StallAfter/2
	r.lastTickAt = time.Now()

	stacks := sync.OnceValue(watchdog.TakeStacks)
	for id, state := range r.tasks {
		if state.run == nil || state.delayed() {
			continue
		}
		if state.machine.Phase != task.Running && state.machine.Phase != task.Backoff {
			continue
		}

		if suspended {
			state.watchdog.Moved()
		}
		if state.machine.Denied() && state.run.hasRecovered() {
			r.step(id, task.Recovered{Epoch: state.run.epoch})
		}

		r.checkProgress(state, stacks)
		text := cmp.Or(state.run.waitingFor(), state.watchdog.Failure(), state.watchdog.Unanswered(), r.sinks.Assess(id, state.run.log))
		r.step(id, task.Trouble{Epoch: state.run.epoch, Text: text})
		r.noteIfActive(id, state.run)
	}
}

// startedTasks returns the tasks that have a run.
func (r *Runtime) startedTasks() (tasks []cluster.Task) {
	for _, state := range r.tasks {
		if state.run != nil {
			tasks = append(tasks, state.assignment.Task)
		}
	}
	return tasks
}

// noteIfActive notes that the topic of a run is active if records have passed since the previous call.
func (r *Runtime) noteIfActive(id cluster.TaskID, run *taskRun) {
	total := run.bytes.Load()
	hasWorked := total > run.bytesAtLastCheck
	run.bytesAtLastCheck = total

	if hasWorked && id.Kind == cluster.PartitionTask {
		r.noteActive(id)
	}
}

// drain ends all tasks, and waits for their runs.
func (r *Runtime) drain() {
	for id := range r.tasks {
		r.step(id, task.Drain{})
	}

	// This clears the suspicions, so that the cluster does not blame a task for an orderly stop of its node.
	r.updateSuspicions()

	// Runs give up by themselves after Options.Grace. The timer is for one that does not.
	timer := time.AfterFunc(r.opts.Grace+5*time.Second, r.kill)
	defer timer.Stop()

	ended := make(chan struct{})
	go func() {
		r.runs.Wait()
		close(ended)
	}()

	for {
		select {
		case posted := <-r.events:
			r.step(posted.id, posted.event)
		case <-ended:
			return
		}
	}
}
