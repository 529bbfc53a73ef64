package sink

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/sink/checks/dbcheck"
	"sluice.io/sluice/worker/sink/snapshots"
	"sluice.io/sluice/worker/tableio"
)

// A sink with the properties debezium.* has one more task, which talks to Debezium and its database. No table depends on that task.

// withDebeziumTask adds that task to a plan, and ends the notices that nothing would clear without it.
func (s *connector) withDebeziumTask(node class.Node, tasks []cluster.Task) []cluster.Task {
	if !s.Debezium.Signals() {
		notice.Sync(node.Cluster.Reporter(s.Name, s.agreed.Version), notice.OfKinds(snapshots.KindDue))
	}
	if s.DebeziumSource() == nil {
		dbcheck.ClearNotices(node.Cluster.Reporter(s.Name, s.agreed.Version))
	}
	if s.Debezium == nil || len(tasks) == 0 {
		return tasks
	}

	tasks = append(tasks, cluster.Task{ID: cluster.DebeziumTask(s.Name)})
	slices.SortFunc(tasks, func(a, b cluster.Task) int { return a.ID.Compare(b.ID) })
	return tasks
}

// debeziumRun is a run of that task.
type debeziumRun struct {
	task *class.Task
	// snapshots is nil if the sink sends no signals.
	snapshots *snapshots.Loop
	// checker is nil if the sink has no account in the database.
	checker *dbcheck.Checker
}

var _ class.Service = (*debeziumRun)(nil)

func (s *connector) runDebezium(ctx context.Context, task *class.Task) error {
	if task.Cluster == nil {
		return tableio.Permanent(errors.New("the properties debezium.* need a node of a cluster: remove them"))
	}

	lake, err := task.Host.Lake(ctx, s.LakeURL)
	if err != nil {
		return err
	}
	client, release, err := task.Host.Kafka(ctx, s.ConsumerOverride)
	if err != nil {
		return class.BrokerError(err)
	}
	defer release()

	run := &debeziumRun{task: task}
	var database snapshots.Database

	if s.DebeziumSource() != nil {
		run.checker = dbcheck.New(dbcheck.Options{
			Sink:       s.Sink,
			Lake:       lake,
			Kafka:      client,
			Formats:    task.Formats,
			NewDecoder: func(cfg *config.Sink) (connectors.Decoder, error) { return Decoder(task.Formats, cfg) },
			Notices:    task.Notices,
			Log:        task.Log,
			TempDir:    task.DataDir,
		})
		database = run.checker
	}

	if s.Debezium.Signals() {
		run.snapshots, err = snapshots.Open(ctx, snapshots.Options{
			Sink:     s.Sink,
			Lake:     lake,
			Tables:   task.Host.Tables(),
			Kafka:    client,
			Formats:  task.Formats,
			Cluster:  task.Cluster,
			Database: database,
			Notices:  task.Notices,
			Status:   task.Status,
			Log:      task.Log,
		})
		if err != nil {
			return err
		}
	}

	stop := task.Host.Serve(run)
	defer stop()
	if run.checker != nil {
		return class.Beside(ctx, run.work, run.checker.Run)
	}
	return run.work(ctx)
}

// work looks after the snapshots until ctx ends.
func (r *debeziumRun) work(ctx context.Context) error {
	if r.snapshots != nil {
		return r.snapshots.Run(ctx)
	}

	for ctx.Err() == nil {
		r.task.Status.Done(time.Minute)
		delay.Sleep(ctx, time.Minute)
	}
	return nil
}

// Answer implements class.Service.
func (r *debeziumRun) Answer(ctx context.Context, q class.Request, _ []cluster.Connector) (any, error) {
	switch {
	case q.Op == "snapshot" && r.snapshots == nil:
		return nil, class.Invalidf("%s cannot send signals to Debezium: set debezium.signal.kafka.topic and "+
			"debezium.notification.sink.topic.name", q.Connector)
	case q.Op == "snapshot":
		message, err := r.snapshots.Request(ctx, q.Tables)
		return apitypes.Result{Message: message}, err
	case (q.Op == "verify" || q.Op == "verified" || q.Op == "polled") && r.checker == nil:
		return nil, class.Invalidf("%s has no account in the database: set debezium.database.user and the other properties that "+
			"`sluice source check FILE` prints", q.Connector)
	case q.Op == "verify":
		return r.checker.Verify(ctx, q.Tables)
	case q.Op == "verified":
		return r.checker.Verified(q.ID)
	case q.Op == "polled": // Its tables are topics.
		return r.checker.LastPoll(q.Tables), nil
	}

	return nil, class.Invalidf("the request %q requires a newer release: upgrade the node that runs the task", q.Op)
}

// Metrics implements class.Service.
func (*debeziumRun) Metrics() []prometheus.Metric { return nil }

// Topics implements class.Service.
func (*debeziumRun) Topics() []string { return nil }
