package sinktask

import (
	"context"
	"log/slog"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/task/idle"
	"sluice.io/sluice/worker/task/watchdog"
)

// Run is one run of a task: what every class gets, and what the tasks of a sink need besides.
type Run struct {
	*class.Task
	Epoch    uint64
	Version  uint64            // of the connector
	Props    map[string]string // its configuration
	Began    time.Time
	Watchdog *watchdog.Watch
	Finish   context.Context // ends when the run shall finish
	Hard     context.Context // ends when the run must drop what it has
}

// TaskRun is a Run with its Runner.
type TaskRun struct {
	Runner     *Runner
	Task       cluster.Task
	Epoch      uint64
	version    uint64
	props      map[string]string
	Began      time.Time
	Log        *slog.Logger
	Status     class.Status
	Watchdog   *watchdog.Watch
	Notices    notice.Reporter
	AwaitTopic func(c *kafka.Client, name string, partitions []int32) (kafka.Topic, error)
	Ctx, Hard  context.Context
	Polls      *idle.Group // set by WithPolls
	// BeforeMask, if set, returns the argument of smt.Chain.BeforeMask for each new decoder.
	BeforeMask func() func(*connectors.Change, connectors.Row) connectors.Row
}

// NewRun returns what packages partitiontask and tabletask need for a run.
func (r *Runner) NewRun(of Run) *TaskRun {
	return &TaskRun{
		Runner:     r,
		Task:       of.Task.Task,
		Epoch:      of.Epoch,
		version:    of.Version,
		props:      of.Props,
		Began:      of.Began,
		Log:        of.Log,
		Status:     of.Status,
		Watchdog:   of.Watchdog,
		Notices:    of.Notices,
		AwaitTopic: of.Host.AwaitTopic,
		Ctx:        of.Finish,
		Hard:       of.Hard,
	}
}

// Wait sets the text that says what the run waits for, or clears it.
func (u *TaskRun) Wait(text string) { u.Status.Waiting(text) }

// Fail reports that an attempt has failed, and that the run will try again.
func (u *TaskRun) Fail(text string) {
	u.Status.Fail(text)
	u.Polls.Alert()
}

// TracksGaps reports whether a configuration is that of a sink. An event store has a notice of its own for records that Kafka has
// deleted, and no snapshot could replace them.
func TracksGaps(cfg *config.Sink) bool { return !cfg.OfEventStore }

// AllConnectors returns the connectors of the cluster.
func (r *Runner) AllConnectors() []cluster.Connector { return r.Options.Ownership.Connectors() }
