package silver

import (
	"context"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/text/spelling"
	"sluice.io/sluice/worker/silver/checks"
	"sluice.io/sluice/worker/silver/checks/audit"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/silver/table/mergestate"
	"sluice.io/sluice/worker/silver/table/progress"
)

// This file has the Merger's part in corrections, which are the rebuilds that a table's task requests itself.

// useChosenKey makes the Merger follow what corrections have decided about the key. A key in the configuration takes precedence.
func (m *Merger) useChosenKey(chosen rebuildlog.ChosenKey) {
	if len(m.Config.SilverKeys) > 0 {
		chosen = rebuildlog.ChosenKey{Sharded: chosen.Sharded}
	}
	m.ChosenKey = chosen
	m.Sharded = m.Sharded || chosen.Sharded
}

// inheritChosenKey gives a replacement the key of its correction, or else that of the old table unless the source has begun a new life.
func (m *Merger) inheritChosenKey(old oldTable) {
	var chosen rebuildlog.ChosenKey
	if old.snap != nil {
		chosen = rebuildlog.Of(old.snap).ChosenKey()
	}

	if c := m.options.Correction; c != nil {
		chosen = c.Key
	} else if m.Migrating || len(m.Config.FormerKeys()) > 0 {
		chosen = rebuildlog.ChosenKey{Sharded: chosen.Sharded}
	}
	m.useChosenKey(chosen)
}

// keptColumn implements evolve.Policy.Kept. A correction keeps the types that it does not concern.
func (m *Merger) keptColumn(source string) (evolve.Column, bool) {
	c := m.options.Correction
	if c == nil || c.RetypesAll || spelling.Touches(c.Retyped, source) {
		return evolve.Column{}, false
	}

	replaced := evolve.New(m.replaced, evolve.Policy{})
	i := replaced.BySource(source)
	if i < 0 {
		return evolve.Column{}, false
	}
	return replaced.Source[i], true
}

// StateAt returns the merge state of a version.
func StateAt(ctx context.Context, s *delta.Snapshot) (*mergestate.State, error) {
	return mergestate.NewStore(s.Table().Bucket(), s.Table().Path()).Peek(ctx, stateNumber(s, progress.Of(s, "")))
}

// WasEdited reports whether a rebuild would take back what another writer, or an erasure of release 0.10, has done to the rows of a table.
func WasEdited(ctx context.Context, s *delta.Snapshot, state *mergestate.State) (bool, error) {
	wasEdited := audit.WasEdited(state.Findings) || checks.HasLostRows(state.Findings)
	found, err := findLoss(ctx, s, -1, func() { wasEdited = true })
	return wasEdited || found.cause != "", err
}

// HasFormerCovers reports whether some rows of a table hide values that a configuration would show.
func HasFormerCovers(s *delta.Snapshot, keys []string, state *mergestate.State, cfg *config.Sink) bool {
	m := newMerger(Options{Bucket: s.Table().Bucket(), Path: s.Table().Path(), Connector: cfg.Name, Config: cfg})
	m.viewOf(s, keys, state)
	return audit.HasFormerCovers(&m.Table)
}
