package sinktask

import (
	"context"
	"log/slog"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/ownership"
	"sluice.io/sluice/worker/internal/class"
	"sluice.io/sluice/worker/internal/idle"
	"sluice.io/sluice/worker/internal/lifecycle"
	"sluice.io/sluice/worker/internal/watchdog"
)

// Run is one run of a task: what every class gets, and what the tasks of a sink need besides.
type Run struct {
	*class.Task
	Epoch    uint64
	Version  uint64 // of the connector
	Began    time.Time
	Watchdog *watchdog.Watch
	Finish   context.Context // ends when the run shall finish
	Hard     context.Context // ends when the run must drop what it has
}

// Append appends the partitions of a task to bronze, until the run ends.
func (r *Runner) Append(of Run, cfg *config.Sink) error { return r.newRun(of).partitions(cfg) }

// Merge merges the silver tables of a task, until the run ends.
func (r *Runner) Merge(of Run, cfg *config.Sink, policy lifecycle.Policy) error {
	return r.newRun(of).mergeTables(cfg, policy)
}

// run is a Run with its Runner.
type run struct {
	rt         *Runner
	task       ownership.Task
	epoch      uint64
	version    uint64
	began      time.Time
	log        *slog.Logger
	status     class.Status
	watchdog   *watchdog.Watch
	notices    notice.Board
	awaitTopic func(c *kafka.Client, name string, partitions []int32) (kafka.Topic, error)
	ctx, hard  context.Context
	polls      *idle.Group // set by withPolls
}

func (r *Runner) newRun(of Run) *run {
	return &run{
		rt: r, task: of.Task.Task, epoch: of.Epoch, version: of.Version, began: of.Began, log: of.Log, status: of.Status,
		watchdog: of.Watchdog, notices: of.Notices, awaitTopic: of.Host.AwaitTopic, ctx: of.Finish, hard: of.Hard,
	}
}

// wait sets the text that says what the run waits for, or clears it.
func (u *run) wait(text string) { u.status.Waiting(text) }

// fail reports that an attempt has failed, and that the run will try again.
func (u *run) fail(text string) {
	u.status.Fail(text)
	u.polls.Alert()
}
