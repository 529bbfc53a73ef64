package silver

import (
	"context"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/internal/upstream"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/internal/audit"
	"sluice.io/sluice/worker/silver/internal/watch"
	"sluice.io/sluice/worker/silver/progress"
	"sluice.io/sluice/worker/silver/state"
)

// Notify makes the Merger raise its notices on board.
func (m *Merger) Notify(board notice.Board) {
	m.watcher = watch.New(&m.Table, board, m.opt.Bucket, admin.Home(m.opt.Path), m.now)
}

// Audit makes the Merger look for evidence that the table lacks changes of its source, and raise notices on the board of Notify.
func (m *Merger) Audit(topics upstream.Topics) { m.auditor = audit.New(&m.Table, topics, m.now) }

// Hides reports whether a configuration masks or excludes columns. Existing tables must then be opened, even without changes, so that
// readable values raise their notice.
func Hides(c *config.Sink) bool { return watch.Hides(c) }

// rebuilding reports whether the table is being built beside the one that readers see.
func (m *Merger) rebuilding() bool { return admin.Home(m.opt.Path) != m.opt.Path }

// inspect compares the loaded table with the configuration.
func (m *Merger) inspect(ctx context.Context) {
	if m.watcher != nil && m.knowsVersion() {
		m.watcher.Inspect(ctx)
		m.auditor.Confirm(ctx, m.opt.Behind)
	}
}

// report brings the notices up to date.
func (m *Merger) report() {
	if m.watcher != nil && m.knowsVersion() && !m.rebuilding() {
		m.watcher.Report(m.auditor.Notices())
	}
}

// inherit starts a rebuild with what the old table has learnt about its generation, its key and the types of its columns.
func (m *Merger) inherit(ctx context.Context) error {
	old := m.oldTable(ctx)
	if old.state != nil {
		m.continueColumnIDs(old.snap)
		if err := watch.InheritReadable(ctx, &m.Table, old.snap, old.state.Findings); err != nil {
			m.Log.Warn("cannot look for readable values of hidden columns in the table that is rebuilt", "error", err)
		}
	}
	if err := m.inheritGenerations(ctx, old); err != nil || old.state == nil || m.Migrating {
		return err
	}
	m.inheritKeys(ctx, old)
	return watch.InheritTypes(&m.Table, old.state.Findings)
}

// oldTable is the table that a rebuild replaces.
type oldTable struct {
	snap  *delta.Snapshot
	state *state.State
}

// oldTable returns the table that is rebuilt. One that cannot be read has nothing to pass on: that may be the reason for the rebuild.
func (m *Merger) oldTable(ctx context.Context) oldTable {
	home := admin.Home(m.opt.Path)
	t, err := delta.Open(ctx, m.opt.Bucket, home)
	var old *state.State
	if err == nil {
		old, err = state.NewStore(m.opt.Bucket, home).Load(ctx, stateNumber(t.Cached(), progress.Of(t.Cached(), m.opt.Connector)))
	}
	if err != nil {
		m.Log.Debug("cannot read the state of the table that is rebuilt", "error", err)
		return oldTable{}
	}
	return oldTable{t.Cached(), old}
}

// inheritKeys compares silver.keys with the rows of the table that is rebuilt.
func (m *Merger) inheritKeys(ctx context.Context, old oldTable) {
	if old.state == nil || m.Migrating {
		return
	}
	if err := watch.InheritKeys(ctx, &m.Table, old.snap, old.state.Findings); err != nil {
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
