package sinktask

import (
	"context"
	"crypto/rand"
	"fmt"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/sink/checks/upstreamcheck"
	"sluice.io/sluice/worker/sink/rebuild/deferral"
	"sluice.io/sluice/worker/sink/silverwriter"
	"sluice.io/sluice/worker/tableio"
)

// NameCheck looks for the columns that the settings name among the changes of some batches, and raises the notices that are due. It must be
// safe for concurrent use.
type NameCheck func(ctx context.Context, batches []silver.Batch)

// output connects the silverwriter.Writer of a topic without bronze to what the tasks of the node share.
type output struct {
	env      *TaskRun // of the run that has started the Appender
	cfg      *config.Sink
	lake     objstore.Bucket
	topic    string
	names    NameCheck
	deferred deferral.Tables
}

// Deferring returns the run's configuration in the form from which a table's deferred changes can be taken back. Those are the new
// properties that the table does not get until its rebuild is complete.
func (u *TaskRun) Deferring(cfg *config.Sink) deferral.Sink {
	return deferral.Sink{Config: cfg, Props: u.props, Defaults: u.Runner.Options.Defaults}
}

// newOutput gives a group the Writer that takes the place of its bronze table.
func (g *AppenderGroup) newOutput(env *TaskRun, cfg *config.Sink) (err error) {
	o := &output{env: env, cfg: cfg, lake: g.Lake, topic: g.key.topic, deferred: g.Deferred}
	o.names, err = env.Runner.NewNameCheck(env, g.Deferred.ConfigOf(cfg.SilverTable(o.topic), cfg), g.Lake)
	if err != nil {
		return tableio.Permanent(err)
	}

	g.CheckNames = o.names
	g.Output = silverwriter.New(silverwriter.Options{
		Config:    cfg,
		Deferred:  g.Deferred,
		Topic:     o.topic,
		TopicID:   g.key.topicID,
		Lake:      g.Lake,
		Open:      o.open,
		Mark:      layout.Of(cfg, o.topic).Mark,
		Existing:  o.existingTables,
		List:      o.list,
		Creating:  o.beforeCreating,
		Merged:    o.merged,
		Blocked:   o.blocked,
		Refused:   g.schedule.refused,
		Unblocked: func(path string) { env.Notices.Clear(apitypes.RebuildNoticeKey(apitypes.KindRebuildNeeded, path)) },
	})
	return nil
}

// existingTables returns the silver tables that the topic's offsets table lists. The partition readers have opened it to read their
// offsets.
func (o *output) existingTables() []string {
	offsets := o.env.Runner.Tables.Opened(o.lake, o.cfg.OffsetsTable(o.topic))
	if offsets == nil {
		return nil
	}
	return layout.MarkedTables(offsets.Cached())
}

func (o *output) list(ctx context.Context, path string) error {
	offsets := o.env.Runner.Tables.Opened(o.lake, o.cfg.OffsetsTable(o.topic))
	if offsets == nil {
		return nil
	}

	mark := layout.Of(o.cfg, o.topic).Mark(path)
	_, err := tableio.Update(ctx, offsets, func(s *delta.Snapshot, c *delta.Commit) (bool, error) {
		_, isListed := s.Txn(mark)
		c.Progress(mark, -1, 0)
		c.Info(delta.CommitInfo{Operation: "STREAMING UPDATE"})
		return !isListed, nil
	})
	if err != nil {
		return tableio.Retry(fmt.Errorf("list %s among the tables of %s: %w", path, o.topic, err))
	}
	return nil
}

func (o *output) open(ctx context.Context, path string) (*silver.Merger, error) {
	runner, cfg := o.env.Runner, o.deferred.ConfigOf(path, o.cfg).At(path)
	options := runner.SilverOptions(o.lake, path, cfg)
	// As a Contributor, the Merger only adds the rows of this node's partitions. The table task does the maintenance.
	options.Role, options.Maintenance.Manual = silver.Contributor, true
	options.Epoch, options.Writer = o.env.Epoch, runner.Writer+rand.Text() // Two Mergers of a node may have the same input (D4).
	options.DeadLetters = o.deadLetterWriter(path)
	merger, err := silver.Open(ctx, options)
	if err != nil {
		return nil, err
	}

	merger.Notify(o.env.Notices)
	// The audit raises notices if the table seems to lack changes of its source.
	merger.Audit(&upstreamcheck.Topics{Config: cfg, Lake: o.lake, Formats: runner.Options.Formats, Kafka: runner.Host.Kafka})
	return merger, nil
}

// deadLetterWriter returns the function that stores the records that a table refuses. With errors.tolerance=none, it then fails unless an
// operator has dismissed them.
func (o *output) deadLetterWriter(path string) func(context.Context, []connectors.DeadLetter) error {
	boxes := o.env.Runner.Letters
	box := boxes.Box(o.lake, o.cfg, path, o.env.Notices)
	return func(ctx context.Context, refused []connectors.DeadLetter) error {
		if err := box.Write(ctx, refused, nil); err != nil {
			return err
		}
		if o.cfg.ErrorsTolerance != "none" {
			return nil
		}

		known, err := boxes.Indexes.Of(o.lake).Read(ctx, o.cfg.Name, time.Now())
		if err != nil {
			return err
		}
		for i := range refused {
			if !known.Skips(deadletter.PlaceOf(refused[i].Record)) {
				return tableio.Permanent(bronze.StopAt(&refused[i]))
			}
		}

		return nil
	}
}

func (o *output) merged(ctx context.Context, merge silverwriter.Merge) {
	runner := o.env.Runner
	if runner.Crashes && merge.Result.Committed { // only in the tests that kill the process
		runner.Options.Crash(PhaseSilverAfterCommit)
	}
	if merge.Result.Committed {
		CountMerge(ctx)
		runner.Statistics.noteDelays(o.cfg.Name, merge, time.Now())
	}
	o.names(ctx, merge.Batches)
}

// blocked raises the notice that a table cannot take the next records. It borrows the state machine of table tasks to get the same notice,
// and stores no state.
func (o *output) blocked(path string, conflict *gather.Conflict) {
	event := lifecycle.MigrationConflict{Text: conflict.Text, Repair: conflict.Repair}
	state, _ := lifecycle.Next(lifecycle.State{Phase: lifecycle.Live}, event, lifecycle.Supervised)
	state.Report(o.env.Notices, lifecycle.Table{Lake: o.lake.URL(), Path: path, Connector: o.cfg.Name}, lifecycle.Supervised)
}

// noteDelays counts the rows of a merge in the freshness of its table, if the table's task runs on this node.
func (s *statistics) noteDelays(connector string, merge silverwriter.Merge, at time.Time) {
	s.mu.Lock()
	t := s.tables[topicKey{connector, merge.Path}]
	s.mu.Unlock()
	if t == nil {
		return
	}

	var fresh freshness
	count := func(sentMs, rows int64) {
		if sentMs > 0 {
			fresh.add(at.UnixMilli()-sentMs, rows)
		}
	}

	for _, run := range merge.Times {
		count(run.Ms, run.Rows)
	}
	for _, b := range merge.Batches {
		for ref := range b.Pack.Refs() {
			count(ref.TimestampMs(), 1)
		}
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	t.now.merge(&fresh)
	t.total.merge(&fresh)
}
