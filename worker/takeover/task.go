package takeover

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/lakeformat/period"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/tableio"
)

// This file runs the switch from another writer to Sluice when a task starts.

// pollInterval is how often a partition task looks whether the tables have been created.
const pollInterval = time.Second

// Prepare returns the configuration of a task when that may begin its work.
func (s Sink) Prepare(ctx context.Context, task *class.Task) (*config.Sink, error) {
	topics := task.Topics
	if task.ID.Kind == cluster.PartitionTask {
		topics = []string{task.ID.Topic}
	}
	if len(topics) == 0 {
		return s.Config, nil
	}

	if err := s.switchOver(ctx, task, topics); err != nil {
		return nil, err
	}
	return configFor(ctx, task, s.Config.ForTopics(topics...), topics[0])
}

// switchOver has a table task create the tables that continue others. A partition task waits for those, and then stores their offsets.
func (s Sink) switchOver(ctx context.Context, task *class.Task, topics []string) error {
	cfg := s.Config.ForTopics(topics...)
	if _, continues := cfg.Continues(); !continues && !hasLostStarts(ctx, task, cfg) {
		return nil
	}

	lake, err := task.Host.Lake(ctx, cfg.LakeURL)
	if err != nil {
		return err
	}
	client, release, err := task.Host.Kafka(ctx, cfg.ConsumerOverride)
	if err != nil {
		return class.BrokerError(err)
	}
	defer release()

	h := newHandover(s, topics, lake, client)
	h.moved = task.Status.Moved
	defer h.stores.close()
	defer task.Status.Waiting("")

	if task.ID.Kind == cluster.PartitionTask {
		return class.BrokerError(h.awaitTables(ctx, task))
	}

	err = h.createTables(ctx, task)
	if isRefusal(err) {
		reasons := strings.ReplaceAll(err.Error(), "\n", ". Also, ")
		restart := notice.Command("sluice", "connector", "restart", cfg.Name, "--tasks", "--failed")
		return tableio.Permanent(fmt.Errorf("%s: %s. If the task remains failed after that, run: %s", config.ContinueKey, cfg.Reword(reasons),
			restart))
	}
	return class.BrokerError(err)
}

// hasLostStarts reports whether a partition task would read from the beginning although its table has continued another, as after its
// bronze table was dropped. That also holds once silver.continue has been removed. The task itself reports a lake that fails.
func hasLostStarts(ctx context.Context, task *class.Task, cfg *config.Sink) bool {
	if task.ID.Kind != cluster.PartitionTask || !cfg.Appends() || !cfg.SilverEnabled {
		return false
	}

	lake, err := task.Host.Lake(ctx, cfg.LakeURL)
	if err != nil {
		return false
	}
	if _, err := task.Host.Tables().Open(ctx, lake, cfg.ProgressTable(task.ID.Topic)); !errors.Is(err, delta.ErrNotTable) {
		return false
	}

	p, err := readProgress(ctx, lake, cfg, task.ID.Topic)
	return err == nil && p.isComplete()
}

// errMoved is temporary. The next attempt copies only the files that are new.
var errMoved = errors.New("the old table or its offsets have changed while its files were copied")

// createTables creates the tables that remain to be created.
func (h *handover) createTables(ctx context.Context, task *class.Task) error {
	p, err := readProgress(ctx, h.lake, h.cfg, h.topics[0])
	if err != nil {
		return err
	}
	if p.isComplete() {
		return nil
	}

	task.Status.Waiting("checking the table to continue")
	plan, err := h.survey(ctx, p)
	if err != nil {
		return err
	}

	// All tables are fed from the same offsets. If an earlier attempt has created one at offset 500, and the old writer has since gone on
	// to 600, either that table would miss 100 records, or the others would get them twice.
	if p.origin != nil && !sameOffsets(p.origin.Topics, plan.offsets.topics) {
		return refusef("the offsets have changed since the first table was continued: drop the connector's tables with sluice table drop, " +
			"undo the cutover (docs/migrating.md#undo-the-cutover), and begin again")
	}

	if err := h.checkFiles(ctx, plan.tables); err != nil {
		return err
	}

	files, err := h.copyTables(ctx, task, plan.tables)
	if err != nil {
		return err
	}
	if err := h.confirm(ctx, p, plan); err != nil {
		return err
	}

	// Each origin lists all tables of the switch, including those of an earlier attempt, so any one of them shows which are missing.
	var paths []string
	for _, t := range plan.tables {
		paths = append(paths, t.path)
	}
	if p.origin != nil {
		paths = p.origin.Tables
	}

	for i, t := range plan.tables {
		t.origin.Tables, t.origin.Topics = paths, plan.offsets.topics
		if err := h.create(ctx, task, t, files[i]); err != nil {
			return err
		}
		crash(task, "continue-created")
	}

	task.Log.Info("continuing another writer's table", "plan", plan.describe())
	return nil
}

// crash lets tests kill the process at a phase of the switch.
func crash(task *class.Task, phase string) {
	if task.Crash != nil {
		task.Crash(phase)
	}
}

// copyTables returns the add actions of each table.
func (h *handover) copyTables(ctx context.Context, task *class.Task, tables []*oldTable) (files [][]*delta.Add, _ error) {
	c, err := h.newCopier(ctx)
	if err != nil {
		return nil, err
	}

	for _, t := range tables {
		var count atomic.Int64
		adds, err := c.copyAll(ctx, t, func() {
			task.Status.Waiting(fmt.Sprintf("copied %d of the %d files of %s", count.Add(1), len(t.files), t.name))
			task.Status.Moved()
			crash(task, "continue-copied")
		})
		if err != nil {
			return nil, err
		}
		files = append(files, adds)
	}

	return files, nil
}

// confirm checks that the old writer has not run while the files were copied. before is the plan by which they were copied.
//
// A Delta table that stores its own offsets needs no check. If the copied version ends at offset 500, Sluice reads Kafka from there,
// whatever the old writer has added since.
func (h *handover) confirm(ctx context.Context, p progress, before plan) error {
	first := before.tables[0]
	if first.delta != nil && !before.offsets.areGiven {
		return nil
	}
	now, err := h.survey(ctx, p)
	if err != nil {
		return err
	}

	if first.delta != nil {
		if now.tables[0].delta.Version == first.delta.Version {
			return nil
		}
		return h.needOffsets("%s is still being written, so the offsets that you have set are out of date", first.name)
	}

	isSame := func(s, t *oldTable) bool {
		return s.origin.Entry == t.origin.Entry && s.origin.Snapshot == t.origin.Snapshot &&
			s.iceberg.SchemaID == t.iceberg.SchemaID && s.iceberg.SpecID == t.iceberg.SpecID
	}
	if !slices.EqualFunc(before.tables, now.tables, isSame) || !sameOffsets(before.offsets.topics, now.offsets.topics) {
		return errMoved
	}
	return nil
}

func (h *handover) create(ctx context.Context, task *class.Task, t *oldTable, files []*delta.Add) error {
	cfg := h.cfg.Inheriting(t.path, t.origin.Inherited).At(t.path)
	o := silver.Options{Bucket: h.lake, Path: t.path, Connector: h.cfg.Name, Config: cfg, Logger: task.Log}
	if task.Published != nil {
		o.Published = func(ctx context.Context) bool { return task.Published(ctx, h.lake, h.cfg.Catalog != nil) }
	}

	return silver.Continue(ctx, o, silver.OldTable{
		Origin:           t.origin,
		Columns:          t.columns,
		LastColumnID:     t.lastColumnID,
		PartitionColumns: period.Columns(t.partitionBy),
		Files:            files,
	})
}

// awaitTables keeps a partition task from reading, and from moving the old sink's consumer group, until all tables exist.
func (h *handover) awaitTables(ctx context.Context, task *class.Task) error {
	for {
		p, err := readProgress(ctx, h.lake, h.cfg, task.ID.Topic)
		if err != nil {
			return err
		}

		if p.isComplete() {
			topic, err := task.Host.AwaitTopic(h.kafka, task.ID.Topic, task.Partitions)
			if err != nil {
				return err
			}
			crash(task, "continue-starting")
			return storeStarts(ctx, h.lake, h.cfg, topic, p.origin.Topics[topic.Name])
		}

		task.Status.Waiting("waiting for the table task to copy the table to continue")
		task.Status.Alive(pollInterval)
		if !delay.Sleep(ctx, pollInterval) {
			return ctx.Err()
		}
	}
}

// storeStarts makes the old writer's offsets the progress of the partitions that have none (D1). That leaves no gap. The first task of a
// topic does it for all others.
func storeStarts(ctx context.Context, lake objstore.Bucket, cfg *config.Sink, topic kafka.Topic, stopped lakeformat.TakeoverTopic) error {
	// The topic was recreated after the switch, so the old offsets say nothing about its records.
	if stopped.ID != topic.ID && stopped.ID != "" && topic.ID != "" {
		return nil
	}

	t, err := layout.Of(cfg, topic.Name).CreateProgress(ctx, lake)
	if err != nil {
		return err
	}

	for {
		s, err := t.Snapshot(ctx)
		if err != nil {
			return err
		}

		c, isEmpty := t.NewCommit(s), true
		for _, partition := range slices.Sorted(maps.Keys(stopped.Offsets)) {
			p, err := bronze.ProgressOf(s, cfg.Name, topic.Name, topic.ID, partition)
			if err != nil {
				return err
			}

			// The start is recorded for sluice table verify. The progress moves only if there is none, so a restart never sets it back.
			start := p.Base + stopped.Offsets[partition]
			steps := bronze.StartSteps(s, topic.Name, partition, start)
			if p.Next < 0 {
				steps = append(steps, p.Steps(start)...)
			}
			for _, step := range steps {
				isEmpty = false
				c.Progress(step.App, step.From, step.To)
			}
		}

		if isEmpty {
			return nil
		}
		c.Info(delta.CommitInfo{Operation: "STORE START OFFSETS"})

		// After a conflict, another task has probably stored the same offsets. The next round then finds nothing to do.
		if out := c.Do(ctx); out.Kind == delta.Committed || !errors.Is(out.Err, delta.ErrConflict) {
			return out.Err
		}
	}
}
