package worker

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/internal/sys/spill"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/classes"
	"sluice.io/sluice/worker/eventstore"
	"sluice.io/sluice/worker/eventstore/aggregate"
	"sluice.io/sluice/worker/privacy/eventkeys"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/sink/partitiontask"
	"sluice.io/sluice/worker/sink/retention"
	"sluice.io/sluice/worker/sink/tabletask"
	"sluice.io/sluice/worker/tableio"
	"sluice.io/sluice/worker/task/timeshare"
)

// A class is a kind of connector, such as LakehouseSink. It decides what a task does, but it cannot reach the Runtime. It gets two
// interfaces instead, which this file implements: class.Status for reporting, and class.Host for what the tasks of a node share.

// work has the connector's class run the task. A panic fails the task, with a trace, while the others keep running. The goroutines of
// the run pass their panics on to it (package guard).
func (run *taskRun) work() error {
	leave := run.runtime.sinks.Runs.Enter(run.task.ID, run.watchdog)
	defer leave()

	if !run.awaitStart() {
		return nil
	}

	conn, _, err := classes.Parse(run.connector, run.runtime.opts.Defaults)
	if err != nil {
		return tableio.Permanent(err)
	}
	return conn.Run(run.ctx, run.forClass())
}

// awaitStart waits until the node has room to start the run. It returns false if the run is stopped before that.
func (run *taskRun) awaitStart() bool {
	for run.ctx.Err() == nil {
		ctx, cancel := context.WithTimeout(run.ctx, startWaitReport)
		passed := run.runtime.starts.Pass(ctx)
		cancel()
		if passed {
			return true
		}

		run.watchdog.Moved()
	}

	return false
}

// startWaitReport is how often a run that waits for its start tells the watchdog that it has not stalled.
const startWaitReport = 10 * time.Second

// forClass returns the run as its class sees it.
func (run *taskRun) forClass() *class.Task {
	return &class.Task{
		Task:        run.task,
		Status:      status{run},
		Host:        host{run},
		Notices:     run.notices,
		Log:         run.log,
		MemoryLimit: run.runtime.opts.MemoryLimit,
		DataDir:     run.runtime.opts.DataDir,
		Crash:       run.runtime.opts.Crash,
		Connectors:  run.runtime.sinks.AllConnectors,
		Cluster:     run.runtime.cluster,
		Formats:     run.runtime.opts.Formats,
		Port:        run.runtime.opts.Ownership,
		Published:   run.runtime.opts.Published,
	}
}

// status implements class.Status.
type status struct{ run *taskRun }

func (s status) Doing(what string)        { s.run.watchdog.Doing(what) }
func (s status) Done(rest time.Duration)  { s.run.done(rest) }
func (s status) Alive(rest time.Duration) { s.run.watchdog.Done(rest) }
func (s status) Moved()                   { s.run.watchdog.Moved() }
func (s status) Fail(reason string)       { s.run.fail(reason) }
func (s status) Waiting(reason string)    { s.run.setWaitReason(reason) }
func (s status) Worked(bytes int64)       { s.run.worked(bytes) }
func (s status) Measure(f func(*cluster.TaskFigures)) {
	s.run.runtime.sinks.MeasureWith(s.run.task.ID, f)
}

// host implements class.Host.
type host struct{ run *taskRun }

var _ eventstore.Host = host{}

func (h host) Lake(ctx context.Context, url string) (objstore.Bucket, error) {
	return h.run.runtime.lakes.get(ctx, url)
}
func (h host) Decoder(s *config.Sink) (connectors.Decoder, error) {
	return h.run.runtime.sinks.Decoder(s, h.run.notices)
}
func (h host) Tables() *tableio.Tables                  { return h.run.runtime.tables }
func (h host) GoldMemory() *spill.Budget                { return h.run.runtime.goldMemory }
func (h host) GoldProcessors() *timeshare.Pool          { return h.run.runtime.goldCores }
func (h host) EventStores() *aggregate.Partitions       { return h.run.runtime.EventStores() }
func (h host) Keys(k *config.EventKeys) *eventkeys.Ring { return h.run.runtime.Keys(k) }

func (h host) Kafka(ctx context.Context, overrides map[string]string) (*kafka.Client, func(), error) {
	return h.run.runtime.clients.get(ctx, h.run.runtime.properties(overrides))
}

func (h host) AwaitTopic(c *kafka.Client, name string, partitions []int32) (kafka.Topic, error) {
	return h.run.awaitTopic(c, name, partitions)
}

func (h host) Ends(topic string) map[int32]int64 {
	return h.run.runtime.sinks.Ends(h.run.connector.Name, topic)
}

// Append runs a partition task, which copies some partitions from Kafka to bronze.
func (h host) Append(cfg *config.Sink, partitions []int32) error {
	// A class may choose other partitions than those of the assignment. The task's metrics must then follow.
	if !slices.Equal(h.run.task.Partitions, partitions) {
		h.run.task.Partitions = partitions
		h.run.runtime.sinks.Begin(h.run.task)
	}

	h.run.commitInterval.Store(int64(cfg.CommitInterval))
	return partitiontask.Run(h.run.forSink(), cfg)
}

// Merge runs a table task, which merges bronze into silver.
func (h host) Merge(cfg *config.Sink, policy lifecycle.Policy) error {
	h.run.commitInterval.Store(int64(cfg.CommitInterval))
	return tabletask.Run(h.run.forSink(), cfg, policy)
}

func (h host) Watch(lake objstore.Bucket, paths []string) (<-chan struct{}, func()) {
	return h.run.runtime.sinks.Watch(lake.URL(), paths)
}

func (h host) Vacuum(ctx context.Context, lake objstore.Bucket, path string, every time.Duration, expireBefore func() int64) error {
	conn, _, err := classes.Parse(h.run.connector, h.run.runtime.opts.Defaults)
	if err != nil {
		return tableio.Permanent(err)
	}
	owner, ok := conn.(class.Tidier)
	if !ok {
		return tableio.Permanent(fmt.Errorf("vacuum %s: the class of connector %s does not maintain tables", path, h.run.connector.Name))
	}

	return h.run.runtime.sinks.Tidy(ctx, retention.Options{
		Connector:    h.run.connector.Name,
		Versions:     owner.KeptVersions(),
		VacuumEvery:  every,
		Lake:         lake,
		Tables:       func() []string { return []string{path} },
		Foreign:      owner.IsForeign,
		ExpireBefore: func(string) int64 { return expireBefore() },
		Notices:      h.run.notices,
		Log:          h.run.log,
	})
}

func (h host) TryCompact(compact func()) {
	h.run.runtime.sinks.TryCompact(compact)
}

// awaitTopic waits until the topic exists with all partitions of the task.
func (run *taskRun) awaitTopic(client *kafka.Client, name string, partitions []int32) (kafka.Topic, error) {
	var last int32
	for _, partition := range partitions {
		last = max(last, partition)
	}

	for pause := 250 * time.Millisecond; ; pause = delay.Double(pause, 5*time.Second) {
		topics, err := client.Topics(run.ctx, name)
		switch {
		case run.ctx.Err() != nil:
			return kafka.Topic{}, run.ctx.Err()
		case errors.Is(err, kafka.ErrAuthorization):
			return kafka.Topic{}, err
		case err != nil && !tableio.Transient(err):
			return kafka.Topic{}, err
		case err != nil:
			run.setWaitReason(fmt.Sprintf("looking for topic %s: %v", name, err))
		case len(topics) == 0:
			run.watchdog.Done(pause)
			run.setWaitReason(fmt.Sprintf("topic %s does not exist yet; waiting for it", name))
		case topics[0].Partitions <= last:
			run.setWaitReason(fmt.Sprintf("topic %s has %d partitions; waiting for partition %d", name, topics[0].Partitions, last))
		default:
			run.setWaitReason("")
			return topics[0], nil
		}

		if !delay.Sleep(run.ctx, pause) {
			return kafka.Topic{}, run.ctx.Err()
		}
	}
}
