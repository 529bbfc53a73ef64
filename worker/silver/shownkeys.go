package silver

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/text/spelling"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/silver/merge/gather"
)

// A table stores the keys of its records, which may contain hidden values. A new table waits if that is certain. Package keycopy reports
// the other cases.

// checkShownKeys returns a *Conflict if the first rows of a table would show hidden values in their keys, and nobody has approved that.
func (a *mergeAttempt) checkShownKeys(ctx context.Context) error {
	m := a.merger
	hasRows := m.ReplacesRows || (m.Snap != nil && m.Snap.NumFiles() > 0)
	if hasRows || m.KeysChecked || m.topics == nil || m.isShared() || m.Config.OfEventStore || !hiding.Any(m.Config) {
		return nil
	}

	asked := map[string]bool{}
	for _, sighting := range a.Sightings() {
		c, topic := sighting.Change, sighting.Change.Record.Topic
		policy := hiding.PolicyOf(m.Config, topic)
		columns := slices.DeleteFunc(slices.Clone(m.Keys), func(name string) bool { return !m.showsExcludedKey(name) })

		if !asked[topic] && policy.HidesOneOf(gather.ColumnsOf(c.After.Shape)) {
			asked[topic] = true
			copies, err := m.topics.KeyCopies(ctx, topic, cmp.Or(c.Source, &connectors.Source{}).Table)
			if err != nil {
				return fmt.Errorf("look for hidden values in the record keys of %s: %w", topic, err)
			}
			columns = union(columns, copies, nil)
		}

		columns = slices.DeleteFunc(columns, policy.Approves)
		if len(columns) > 0 {
			text, repair := hiding.ShownKeyAdvice(m.Config, topic, columns)
			return &gather.Conflict{Text: text, Repair: repair, IsHeld: true}
		}
	}

	m.KeysChecked = len(asked) > 0
	return nil
}

// showsExcludedKey reports whether the table stores an excluded column in clear, because the keys of the records have it.
func (m *Merger) showsExcludedKey(column string) bool {
	lists := m.Lists()
	return len(m.Config.SilverKeys) == 0 && spelling.Lists(lists.Excluded, column, m.Keys) && !spelling.Lists(lists.Masked, column, m.Keys)
}
