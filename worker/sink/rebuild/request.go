package rebuild

import (
	"context"
	"slices"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/silver/checks/advice"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/silver/merge/historytime"
	silvertable "sluice.io/sluice/worker/silver/table"
)

// Limits of a request to rebuild: the time for checking bronze, and the time in which a joined topic must reach the table's task.
const checkBronzeTimeout, joinTimeout = 40 * time.Second, 30 * time.Second

// Rebuild checks a request, and leaves it for the task of the tables that it covers.
func (s *Sink) Rebuild(ctx context.Context, n class.Node, table *delta.Snapshot, r apitypes.RebuildRequest) (apitypes.RebuildAnswer,
	error) {
	p, err := s.planRebuild(ctx, n, table, r)
	if err != nil {
		return apitypes.RebuildAnswer{}, err
	}
	p.isRequested = true
	p.dropsRows = r.DropRows
	p.isDryRun = r.DryRun

	answer := apitypes.RebuildAnswer{Connector: s.Name, Topics: p.topics, Config: apitypes.Patched(s.Agreed.Config, p.patch)}
	if r.Preview {
		return answer, p.check(ctx, n, r)
	}

	j, err := p.cover(ctx)
	if err != nil {
		return apitypes.RebuildAnswer{}, err
	}
	if err := j.check(ctx, n, r); err != nil {
		return apitypes.RebuildAnswer{}, err
	}

	changesTimes := p.planHistoryTimes()
	answer.Warning = j.warning()
	answer.OwnRows = p.usesOwnRows
	for _, covered := range j.tables {
		answer.Tables = append(answer.Tables, covered.describe())
	}
	if s.AddWarnings != nil {
		s.AddWarnings(ctx, n, &answer)
	}

	if r.DryRun {
		return answer, nil
	}

	if changesTimes {
		if err := historytime.Request(ctx, p.table.Table()); err != nil {
			return apitypes.RebuildAnswer{}, err
		}
	}

	answer.Message, err = j.submit(ctx, n, r)
	return answer, err
}

// check makes all checks of a rebuild that concern one table, until ctx ends.
func (p *plan) check(ctx context.Context, n class.Node, r apitypes.RebuildRequest) error {
	if err := HasKeys(p.table, p.cfg, p.topics); err != nil {
		return class.Invalidf("%s: %w", p.path, err)
	}
	if r.Preview {
		return nil
	}

	if p.isRequested || p.needsRestorePoint {
		if err := p.checkAwaitedUndo(ctx, n, r); err != nil {
			return err
		}
	}

	if p.isRequested {
		warnings, err := p.connector.Columns.UnknownColumns(ctx, p.table, p.presentConfig(), p.nextConfig())
		if err != nil {
			return err
		}
		p.warnings = append(p.warnings, warnings...)
	}

	if text := LeftoverKeyWarning(p.nextConfig(), p.path); text != "" && !p.table.PropertyIs(silvertable.PropAppend) {
		p.warnings = append(p.warnings, text)
	}

	err := p.checkBronze(ctx, n)
	if IsRefusal(err) {
		return class.Invalidf("%s: %w", p.path, err)
	}
	if err != nil && ctx.Err() != nil { // Very large tables take longer than a request may. Their task makes the same check without a limit.
		p.warnf("There was no time for all checks. The rebuild makes the others before it replaces the table.")
		return nil
	}
	return err
}

func (p *plan) checkBronze(ctx context.Context, n class.Node) error {
	restore := p.restore(n.Cluster.Connectors)
	if restore.UsesOwnRows() {
		return p.checkOwnRows(ctx, n, restore)
	}
	if err := restore.Check(ctx); err != nil {
		return err
	}

	// Other errors are left to the table's task, which also knows the formats that a program has added.
	if err := restore.CheckNewKey(ctx, p.cfg.ForTopics(p.topics...), p.connector.Decoder); IsRefusal(err) {
		return err
	}
	return nil
}

// awaitJoin waits until the table's task has the topics that the new settings lead to it. The tasks are planned a moment after the
// configuration has changed, and a small table would be rebuilt without these topics by then.
func (s *Sink) awaitJoin(ctx context.Context, n class.Node, p *plan) error {
	if len(p.joining) == 0 || s.Agreed.Target != cluster.TargetRunning {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, joinTimeout)
	defer cancel()

	for {
		tasks, err := n.Cluster.Tasks(s.Name)
		if err != nil {
			return err
		}

		missing := slices.DeleteFunc(slices.Clone(p.joining), func(topic string) bool {
			return slices.ContainsFunc(tasks, func(t cluster.Task) bool { return MayMerge(t, p.path) && slices.Contains(t.Topics, topic) })
		})
		if len(missing) == 0 {
			return nil
		}
		if !delay.Sleep(ctx, 100*time.Millisecond) {
			return class.Invalidf("the settings are stored, but the topic %s does not feed the table, so its rows are missing: check that the "+
				"topic exists in Kafka and that %s contains both its name and the new one, then repeat the command", missing[0], smt.TableRenamesKey)
		}
	}
}

// Start has a connector rebuild a silver table that has passed all checks, and returns a sentence about what will happen.
func Start(ctx context.Context, n class.Node, c cluster.Connector, table *delta.Snapshot) (string, error) {
	if err := lifecycle.Submit(ctx, table.Table().Bucket(), table.Table().Path(), lifecycle.Rebuild); err != nil {
		return "", err
	}
	text := announce(n, c, table)
	return text, restartTasks(ctx, n, c.Name, []string{table.Table().Path()}, nil)
}

// announce updates the notices of a table whose rebuild was submitted, and returns a sentence about what will happen.
func announce(n class.Node, c cluster.Connector, table *delta.Snapshot) string {
	path := table.Table().Path()
	reporter := n.Cluster.Reporter(c.Name, c.Version)
	reporter.Clear(apitypes.RebuildNoticeKey(apitypes.KindRebuildAbandoned, path))

	source := "The table will be rebuilt from all records in bronze"
	if advice.IsOnlyCopy(table) {
		source = "The table will be rebuilt from its own rows where the lake has no raw records"
	} else if table.PropertyIs(silvertable.PropAppend) {
		source = "The table will be rebuilt from the records in bronze, and from its own rows where bronze has none"
	}
	if c.Target == cluster.TargetRunning {
		return source + ". Readers see the old table until the new one replaces it."
	}

	text := source + " when the connector runs. Until then readers see the old table."
	reporter.Raise(notice.Notice{
		Key:      apitypes.RebuildNoticeKey(apitypes.KindRebuildRunning, path),
		Standing: true,
		Text:     text,
		Repair:   notice.Command("sluice", "connector", "resume", c.Name),
	})
	return text
}

// MayMerge reports whether a task merges the table at a path, or might do so.
func MayMerge(t cluster.Task, path string) bool {
	return t.ID.Kind == cluster.TableTask && config.PathMatches(t.ID.Table, path)
}

// restartTasks restarts the tasks that may merge some tables, and those that read some topics. Other tasks of the connector continue.
func restartTasks(ctx context.Context, n class.Node, connector string, paths, topics []string) error {
	tasks, err := n.Cluster.Tasks(connector)
	if err != nil {
		return err
	}

	for i, t := range tasks {
		merges := slices.ContainsFunc(paths, func(path string) bool { return MayMerge(t, path) })
		reads := t.ID.Kind == cluster.PartitionTask && slices.Contains(topics, t.ID.Topic)
		if !merges && !reads {
			continue
		}

		err := n.Cluster.RestartTask(ctx, connector, i)
		// New settings may have changed the tasks, and so their numbers, in the meantime.
		now, _ := n.Cluster.Tasks(connector)
		if !slices.EqualFunc(tasks, now, func(a, b cluster.Task) bool { return a.ID == b.ID }) {
			return restartTasks(ctx, n, connector, paths, topics)
		}
		if err != nil {
			return err
		}
	}

	return nil
}

// CheckForReset checks the rebuilds that follow when the offsets of some topics are moved back.
func (s *Sink) CheckForReset(ctx context.Context, n class.Node, tables []*delta.Snapshot, topics []string) error {
	limited, cancel := context.WithTimeout(ctx, checkBronzeTimeout) // for all tables together; their tasks repeat the check without a limit
	defer cancel()

	for _, table := range tables {
		p, err := s.planRebuild(ctx, n, table, apitypes.RebuildRequest{}, topics...)
		if err != nil {
			return err
		}
		if err := p.check(limited, n, apitypes.RebuildRequest{}); err != nil {
			return err
		}
	}

	return nil
}
