package silver

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/cluster/activity"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/checks"
	"sluice.io/sluice/worker/silver/checks/audit"
	"sluice.io/sluice/worker/silver/checks/upstream"
	"sluice.io/sluice/worker/silver/evolve/drift"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/table/mergestate"
	"sluice.io/sluice/worker/silver/table/progress"
)

// Notify makes the Merger raise its notices through a reporter.
func (m *Merger) Notify(reporter notice.Reporter) {
	m.watcher = checks.New(&m.Table, reporter, m.options.Bucket, admin.Home(m.options.Path), m.now)
	m.sorts.reporter = notice.Or(reporter)
}

// Audit makes the Merger look for evidence that the table lacks changes of its source, and raise notices through the reporter of Notify.
// A new table is also compared with the connector's others.
func (m *Merger) Audit(topics upstream.Topics) {
	m.topics = topics
	m.auditor = audit.New(&m.Table, topics, m.now)
}

// rebuilding reports whether the table is being built beside the one that readers see.
func (m *Merger) rebuilding() bool { return admin.Home(m.options.Path) != m.options.Path }

// reports says whether the Merger can look after the notices now. A Contributor only stores what it finds, and the Maintainer raises that.
func (m *Merger) reports() bool {
	return m.watcher != nil && m.knowsVersion() && m.options.Role != Contributor
}

// inspect compares the loaded table with the configuration.
func (m *Merger) inspect(ctx context.Context) {
	if m.reports() {
		m.watcher.Inspect(ctx)
		m.auditor.Confirm(ctx, m.options.Behind)
	}
}

// report brings the notices up to date.
func (m *Merger) report() {
	if m.reports() && !m.rebuilding() {
		m.watcher.Report(m.auditor.Notices())
	}
}

// reportActivity reports the changed columns, truncates and ends of snapshots in a merge. A rebuild only meets earlier ones again.
func (a *mergeAttempt) reportActivity(ctx context.Context, before []schema.Field) {
	if a.merger.watcher == nil || a.merger.rebuilding() {
		return
	}

	o := &a.merger.options
	changes := a.columnChanges(before)
	if len(changes) > 0 && a.merger.Columns.Room() > 0 { // The names of fields beyond the limit may be keys of a map.
		activity.Report(ctx, o.Connector, activity.New(activity.Columns, "In {tables}, "+strings.Join(changes, "; "), o.Path))
	}

	if slices.ContainsFunc(a.Truncates, func(t gather.Truncate) bool { return t.Change.Kind == connectors.TruncateTable }) {
		activity.Report(ctx, o.Connector, activity.New(activity.Deleted, "A TRUNCATE in the source deleted the rows of {tables}", o.Path))
	}

	endsSnapshot := func(t gather.Truncate) bool { return t.Change.Kind == connectors.RowChange }
	if len(a.Ends) > 0 || (!a.Ended && slices.ContainsFunc(a.Truncates, endsSnapshot)) {
		activity.Report(ctx, o.Connector, activity.New(activity.Snapshot, "A complete snapshot arrived for {tables}", o.Path))
	}
}

// columnChanges returns schemaChanges, and the changes that no source has declared and that got a commit of their own before the rows.
func (a *mergeAttempt) columnChanges(before []schema.Field) []string {
	changes := slices.Clone(a.schemaChanges)
	for _, col := range a.merger.Columns.Source {
		isDeclared := slices.ContainsFunc(a.drift.Changes, func(c drift.Change) bool { return c.Column == col.Source || c.From == col.Source })

		var text string
		switch {
		case before == nil || isDeclared:
		case col.At >= len(before):
			text = fmt.Sprintf("column %s was added as %s", col.Source, col.Type)
		case before[col.At].Type.Kind != col.Type.Kind:
			text = fmt.Sprintf("column %s was widened from %s to %s", col.Source, before[col.At].Type, col.Type)
		}

		if text != "" && !slices.Contains(changes, text) {
			changes = append(changes, text)
		}
	}

	return changes
}

// inherit starts a rebuild with what the old table has learnt about its generation, its key and the types of its columns.
func (m *Merger) inherit(ctx context.Context) error {
	old, err := m.oldTable(ctx)
	if err != nil {
		return err
	}
	m.replaced = old.columns()
	m.continueLoadTime(old.snap)
	m.chooseHistoryTimes(old.snap)

	if old.state != nil {
		m.continueColumnIDs(old.snap)
	}

	if err := m.inheritReadable(ctx, old); err != nil {
		return err
	}
	if err := m.inheritLosses(ctx, old); err != nil {
		return err
	}
	if err := m.inheritGenerations(ctx, old); err != nil {
		return err
	}

	m.inheritChosenKey(old)
	if old.state == nil || m.Migrating {
		return nil
	}

	m.inheritKeys(ctx, old)
	return checks.InheritTypes(&m.Table, old.state.Findings)
}

// inheritAgain is inherit for a rebuild that an earlier run has begun. If that run has not merged anything, it has stored no findings.
func (m *Merger) inheritAgain(ctx context.Context, hasMerged bool) error {
	old, err := m.oldTable(ctx)
	if err != nil {
		return err
	}
	m.replaced = old.columns()
	m.continueLoadTime(old.snap)

	if err := m.inheritLosses(ctx, old); err != nil {
		return err
	}
	if err := m.inheritGenerations(ctx, old); err != nil || hasMerged {
		return err
	}

	m.inheritKeys(ctx, old)
	return m.inheritReadable(ctx, old)
}

// oldTable is a table that a rebuild replaces, or that a new one may continue. It has no state if that is damaged, and no snapshot
// if its log is.
type oldTable struct {
	snap  *delta.Snapshot
	state *mergestate.State
}

func (t oldTable) columns() schema.Schema {
	if t.snap == nil {
		return schema.Schema{}
	}
	return t.snap.Schema()
}

// oldTable returns the table that is rebuilt. A damaged one has little to pass on, and that may be the reason for the rebuild. Any other
// error is returned if the names of its columns would be lost, or the notices about the readable values of hidden ones.
func (m *Merger) oldTable(ctx context.Context) (oldTable, error) {
	old, err := m.readTable(ctx, admin.Home(m.options.Path))
	if err == nil {
		return old, nil
	}
	if (old.snap == nil || checks.Hides(m.Config)) && !lifecycle.IsDamage(err) {
		return old, fmt.Errorf("read the table that is rebuilt: %w", err)
	}
	m.Log.Debug("cannot read the state of the table that is rebuilt", "error", err)
	return old, nil
}

// readTable returns as much of another table of the connector as it can read.
func (m *Merger) readTable(ctx context.Context, path string) (old oldTable, err error) {
	t, err := delta.Open(ctx, m.options.Bucket, path)
	if err != nil {
		return old, err
	}
	old.snap = t.Cached()
	old.state, err = mergestate.NewStore(m.options.Bucket, path).Peek(ctx, stateNumber(old.snap, progress.Of(old.snap, m.options.Connector)))
	return old, err
}

// inheritReadable notes the hidden columns that the versions of the table that is rebuilt will go on showing.
func (m *Merger) inheritReadable(ctx context.Context, old oldTable) error {
	if old.snap == nil {
		return nil
	}
	if err := checks.InheritReadable(ctx, &m.Table, old.snap, cmp.Or(old.state, mergestate.New())); err != nil {
		m.Log.Warn("cannot read the table that is rebuilt, so its hidden columns are reported as readable", "error", err)
	}
	return ctx.Err()
}

// inheritKeys compares silver.keys with the rows of the table that is rebuilt.
func (m *Merger) inheritKeys(ctx context.Context, old oldTable) {
	if old.state == nil || m.Migrating {
		return
	}
	if err := checks.InheritKeys(ctx, &m.Table, old.snap, old.state.Findings); err != nil {
		m.Log.Warn("cannot check that silver.keys is unique in the table that is rebuilt", "error", err)
	}
}

// sweepAnswered reports whether a waiting sweep has been decided.
func (m *Merger) sweepAnswered(ctx context.Context) (bool, error) {
	for i := range m.State.Sweeps {
		if answer, err := m.Verdict(ctx, &m.State.Sweeps[i], m.now().UnixMilli()); err != nil || answer != "" {
			return err == nil, err
		}
	}
	return false, nil
}
