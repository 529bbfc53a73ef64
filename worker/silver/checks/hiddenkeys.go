package checks

import (
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/silver/evolve/drift"
	"sluice.io/sluice/worker/silver/table/memo"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

// subjectUnsalted is the subject of the finding about key columns that the transforms hide, in a table that hashes them without a salt.
const subjectUnsalted = "key hash"

// unsaltedKeys returns such key columns.
func (wt *Watcher) unsaltedKeys() []string {
	m := wt.table
	if m.Salting.IsOn() || len(m.Config.SilverKeys) > 0 || !Hides(m.Config) {
		return nil
	}

	present, dropped := drift.Names(m.State.Findings)
	return slices.DeleteFunc(slices.Clone(m.Keys), func(column string) bool {
		wasInRow := memo.Has(m.State.Findings, memo.OwnValues, column) || slices.Contains(present, column) || slices.Contains(dropped, column)
		hides := func(topic mergestate.Topic) bool {
			return hiding.PolicyOf(m.Config, topic.Name).HidesKey(column, wasInRow)
		}
		return !slices.ContainsFunc(m.State.Topics, hides)
	})
}

func (wt *Watcher) findUnsaltedKey() {
	m, columns := wt.table, wt.unsaltedKeys()
	if len(columns) == 0 {
		m.Unsaved = m.State.Findings.Remove(kindReadable, subjectUnsalted) || m.Unsaved
		return
	}

	m.Unsaved = m.State.Findings.Put(mergestate.Finding{
		Kind:    kindReadable,
		Subject: subjectUnsalted,
		Text: fmt.Sprintf("The configuration hides the key column %s, but the table identifies its rows by its values, or by a hash "+
			"without a salt in _cdc_key_hash. Anyone who reads the table can confirm a guess until you rebuild it with a salt.",
			strings.Join(columns, ", ")),
	}) || m.Unsaved
}

// rebuildHidden returns the fix that rebuilds the table, with a salt if its key needs one.
func (wt *Watcher) rebuildHidden() string {
	if len(wt.unsaltedKeys()) == 0 {
		return wt.rebuild()
	}
	return hiding.SaltedRebuild(wt.table.Config, wt.rebuild())
}
