package tabletask

import (
	"context"

	"sluice.io/sluice/worker/deadletter"
)

// A rebuild that is killed goes on after its last commit, so it does not meet the dead letters before that again. They are therefore stored
// as applied before the merge, which has no effect until the rebuilt table replaces the old one. A record that the merge refuses is
// withdrawn again, also before the commit.

// announce stores the dead letters that the next merge of a rebuild is going to apply, and removes those that were refused.
func (m *trackedMerger) announce(ctx context.Context, met deadletter.Set) error {
	s := m.t.letterStates
	if m.folder == "" || len(met)+len(s.refused) == 0 {
		return nil
	}

	_, err := s.index().Update(ctx, m.t.cfg.Name, func(_ *deadletter.Letters, state *deadletter.State) error {
		rebuild := state.Rebuilds[m.path]
		if rebuild.Folder != m.folder {
			rebuild = deadletter.Rebuild{Folder: m.folder}
		}
		rebuild.Applied = rebuild.Applied.With(met).Without(s.refused)
		state.Rebuilds[m.path] = rebuild
		return nil
	})
	return err
}

// withdrawRefused removes the records that were refused again from those that the rebuilds have announced.
func (s *letterStates) withdrawRefused(ctx context.Context) error {
	for _, m := range s.tables {
		if err := m.announce(ctx, nil); err != nil {
			return err
		}
	}
	return nil
}
