package tabletask

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/silver/table/progress"
	"sluice.io/sluice/worker/sink/sinktask"
	"sluice.io/sluice/worker/sink/sinktest"
)

const (
	oneTable     = ""
	manyTables   = sinktest.ManyTables
	appended     = sinktest.Appended
	manyAppended = sinktest.ManyAppended
	noBronze     = sinktest.NoBronze
	refusesEven  = sinktest.RefusesEven

	// routedUpserts is the Iceberg sink, which sends the events of the kinds a and b to silver/c/db.a and silver/c/db.b.
	routedUpserts = "silver.path= connector.class=org.apache.iceberg.connect.IcebergSinkConnector cdc.format= iceberg.catalog.type=rest " +
		"iceberg.catalog.uri=http://catalog.invalid iceberg.tables=db.a,db.b iceberg.tables.route-field=kind iceberg.table.db.a.route-regex=a " +
		"iceberg.table.db.b.route-regex=b iceberg.tables.default-id-columns=id iceberg.tables.upsert-mode-enabled=true "
)

var errLake = errors.New("the lake is away")

// rig has the node that owns the table task, and another one that appends the records. After start, the task runs by itself. After open,
// the test takes its steps.
type rig struct {
	*sinktest.Cluster
	ctx           context.Context
	owner, reader *sinktest.Node
	task          *sinktest.Run
	run           *tableRun // nil unless it was opened
}

func newRig(c *sinktest.Cluster) *rig {
	r := &rig{Cluster: c, ctx: c.T.Context(), owner: c.NewNode("owner"), reader: c.NewNode("reader")}
	r.reader.NewNameCheck = NewNameCheck
	c.T.Cleanup(r.stop)
	return r
}

func simulate(t *testing.T, settings string, test func(t *testing.T, r *rig)) {
	t.Helper()
	sinktest.Simulate(t, settings, func(c *sinktest.Cluster) { test(c.T, newRig(c)) })
}

// simulateCase is simulate for a subtest.
func simulateCase(t *testing.T, name, settings string, test func(t *testing.T, r *rig)) {
	t.Run(name, func(t *testing.T) { simulate(t, settings, test) })
}

// withBothRouters runs a test with a fixed silver.path, and with one that has a variable.
func withBothRouters(t *testing.T, settings string, test func(t *testing.T, r *rig)) {
	many := manyTables
	if strings.Contains(settings, appended) {
		many = manyAppended
	}

	simulateCase(t, "one table", settings, test)
	simulateCase(t, "many tables", settings+many, test)
}

// send makes one version of the records for some words (see sinktest.Cluster.Record).
func (r *rig) send(topic string, partition int32, words string) {
	r.T.Helper()
	r.reader.Append(topic, partition, words)
}

func runSupervised(env *sinktask.TaskRun, cfg *config.Sink) error {
	return Run(env, cfg, lifecycle.Supervised)
}

// start restarts the task with further settings.
func (r *rig) start(settings string) {
	r.stop()
	r.Configure(settings)
	r.task = r.owner.Start(r.TableTask(), runSupervised)
}

// settle gives the task time to merge everything and become idle. It must do so without an error.
func (r *rig) settle() {
	r.T.Helper()

	sinktest.Pass(3 * time.Second)
	if report := r.task.Report(); report.HasEnded || len(report.Failures) > 0 {
		r.T.Fatalf("the task has failed: %+v", report)
	}
}

// mergeAll runs the task until it is idle.
func (r *rig) mergeAll(settings string) {
	r.T.Helper()
	r.start(settings)
	r.settle()
	r.stop()
}

// open is like start, but takes no step.
func (r *rig) open(settings string) *tableRun {
	r.T.Helper()
	r.Must(r.tryOpen(settings))
	return r.run
}

func (r *rig) tryOpen(settings string) error {
	r.stop()
	r.Configure(settings)
	r.task = r.owner.NewRun(r.TableTask())
	r.task.Polls, _ = r.owner.Polls.NewGroup(r.task.Ctx)

	r.run = expect.Must(newTableRun(r.task.TaskRun, r.task.Config, lifecycle.Supervised))
	r.run.hooks = expect.Must(newHooks(r.task.Ctx, r.run))
	if err := r.run.router.start(r.task.Ctx); err != nil {
		return err
	}

	for _, input := range r.run.inputs {
		input.Merged.Store(r.run.router.progress(input.path))
	}
	return nil
}

func (r *rig) stop() {
	if r.run != nil {
		r.run.discardStep()
		r.run.releaseStepMemory(nil)
		r.run.closeTables()
		r.owner.Corrections.Leave(r.task.TaskRun)
		r.Must(r.task.Polls.Close())
		r.run = nil
	}

	if r.task != nil {
		r.task.Stop()
	}
	time.Sleep(time.Millisecond) // The next run must not take what its node has read until now for up to date.
}

// crash ends the run without another write.
func (r *rig) crash() {
	r.owner.Requests.Fail(storetest.Any, "", errLake)
	r.stop()
	r.owner.Requests.Unhook()
}

// tryStep takes a step after the interval of the polls.
func (r *rig) tryStep() (stepResult, error) {
	sinktest.Pass(r.run.pollInterval)
	return r.run.stepWithHooks(r.task.Ctx, 0)
}

func (r *rig) step() stepResult {
	r.T.Helper()

	result, err := r.tryStep()
	r.Must(err)
	return result
}

// stepUntilIdle takes steps until one finds nothing, and returns the error of one that fails.
func (r *rig) stepUntilIdle() error {
	for range 30 {
		result, err := r.tryStep()
		if err != nil {
			return err
		}
		if result == foundNothing {
			return nil
		}
	}

	return errors.New("the task does not become idle")
}

// progress returns the task's stored progress in the bronze table of a topic.
func (r *rig) progress(topic string) *progress.Progress {
	if own := layout.Of(r.Config, topic).TaskProgress(r.Snapshot(r.Config.BronzeTable(topic))); own != nil {
		return own
	}
	return progress.Of(r.Snapshot("s/a"), "c")
}

func (r *rig) wantOffsets(topic, want string) {
	r.T.Helper()

	stored, path := r.progress(topic), r.Config.BronzeTable(topic)
	expect.Prints(r.T, stored.Offsets(path, topic), want, "the merged offsets of "+topic)
	expect.Equal(r.T, stored.OffsetsCurrent(path), true, "they describe the merged version")
}

// submit stops the task, and leaves a request for its next run.
func (r *rig) submit(path string, request lifecycle.Request) {
	r.stop()
	r.Must(lifecycle.Submit(r.ctx, r.Lake, path, request))
}

func (r *rig) state(path string) lifecycle.State {
	return expect.Must(lifecycle.Read(r.ctx, r.Lake, path))
}

func (r *rig) properties(path string) rebuildlog.Properties { return rebuildlog.Of(r.Snapshot(path)) }

// wantLive checks that a table is complete, and how often it was replaced.
func (r *rig) wantLive(path string, rebuilds int) {
	r.T.Helper()
	expect.Equal(r.T, r.state(path), lifecycle.State{}, "the state of "+path)
	expect.Equal(r.T, admin.Rebuilds(r.Snapshot(path)), rebuilds, "the rebuilds of "+path, r.Notices.All())
}

// expire removes all records of a topic from bronze.
func (r *rig) expire(topic string) {
	s := r.Snapshot("bronze/" + topic)
	expect.Must(bronze.Expire(r.ctx, s, topic, time.Now().Add(time.Hour), bronze.Offsets(s, "c", topic)))
}

// expireLog leaves a table only its newest version.
func (r *rig) expireLog(path string) {
	s := r.Snapshot(path)
	expect.Must(s.Table().Checkpoint(r.ctx, s, delta.CheckpointOptions{}))
	expect.Must(s.Table().Cleanup(r.ctx, expect.Must(s.Table().PlanCleanup(r.ctx, s, time.Now().AddDate(1, 0, 0)))))
}

// onFiles calls a hook before each request of the owner for a data file whose key has a prefix.
func (r *rig) onFiles(prefix string, hook func() error) {
	r.owner.Requests.Before(storetest.Any, func(_ context.Context, q storetest.Request) error {
		if strings.HasPrefix(q.Key, prefix) && strings.HasSuffix(q.Key, ".parquet") && !strings.Contains(q.Key, "_delta_log") {
			return hook()
		}
		return nil
	})
}

// countRequests returns how many requests the owner sends for keys with a prefix during a call.
func (r *rig) countRequests(prefix string, during func()) int {
	r.owner.Requests.TakeRequests()
	during()
	return len(slices.DeleteFunc(r.owner.Requests.TakeRequests(), func(q storetest.Request) bool { return !strings.HasPrefix(q.Key, prefix) }))
}

// readAllPartitions tells the owner that no other node appends records.
func (r *rig) readAllPartitions() {
	r.owner.Budget([]cluster.Task{sinktest.PartitionTask("t", 0, 1, 2), sinktest.PartitionTask("u", 0, 1, 2)})
}

// showLag tells the owner how far it has read the first partition of t, and where that ends.
func (r *rig) showLag(committed, end int64) {
	r.owner.Statistics.Partition("c", "t", 0).Follow(func() int64 { return committed }, func() int64 { return end })
}

// lookUp asks the owner for the row with the id 1.
func (r *rig) lookUp(path string) error {
	_, err := r.owner.Find(r.ctx, r.Lake.URL(), path, []connectors.Value{connectors.Int(schema.Long, 1)})
	return err
}
