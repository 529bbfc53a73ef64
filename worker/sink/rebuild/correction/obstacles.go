package correction

import (
	"context"
	"slices"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/text/spelling"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/privacy/hiding"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/index/keyhash"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/silver/table"
	"sluice.io/sluice/worker/silver/table/known"
	"sluice.io/sluice/worker/sink/rebuild"
)

// maxRecords is the size of bronze up to which a new configuration rebuilds a table.
const maxRecords = 100_000_000

// These are the obstacles of the tables for which a change may be meant to apply from now on.
const (
	IsHistory  = "it is a history, for which the change may be meant from now on"
	IsAppended = "it is appended, so the change may be meant from now on"
)

// MayReveal is the obstacle of a table whose stored rows may hide more than its configuration.
const MayReveal = "that may show the values of a masked or excluded column in all rows"

const wasEdited = "another writer or an earlier release has changed its rows, which a rebuild would take back"

// Obstacle returns a clause that says why a correction could lose or reveal something, or take long. It is empty if there is no reason.
func (t Table) Obstacle(ctx context.Context, c *rebuildlog.Correction, recipe rebuildlog.Recipe, restore rebuild.Restore) (string, error) {
	properties := rebuildlog.Of(t.Snapshot)
	switch {
	case c.Decision == forRelease: // The operator has asked for this rebuild, and RevealingRelease has let it pass.
		return "", nil
	case t.mayReveal(recipe) || t.hidesPartOf(c.Key.Columns):
		return MayReveal, nil
	case t.Config.SilverSCDType == 2 && len(recipe.Changed) > 0:
		return IsHistory, nil
	case properties[table.PropSequence] != "" && !t.Snapshot.PropertyIs(table.PropSequenceTimes):
		return "a rebuild would compare the texts of silver.sequence.by as times, which may change the order of its changes", nil
	}

	if isEdited, err := silver.WasEdited(ctx, t.Snapshot, t.State); isEdited {
		return wasEdited, nil
	} else if err != nil {
		return "", err
	}

	var records int64
	for path := range restore.Inputs {
		input, err := layout.In(ctx, t.Snapshot.Table().Bucket())(path)
		if err != nil {
			return "", err
		}
		if input != nil {
			count, _ := input.NumRecords()
			records += count
		}
	}

	if IsForProperties(c) && records > maxRecords {
		return "bronze has over 100 million records, during whose merge it would get no changes", nil
	}

	err := restore.Check(ctx)
	if rebuild.IsRefusal(err) {
		return err.Error(), nil
	}
	return "", err
}

// hidesPartOf reports whether a new key has a column that the table does not show as the source sends it. A key is always stored.
func (t Table) hidesPartOf(key []string) bool {
	added := slices.DeleteFunc(slices.Clone(key), func(column string) bool { return slices.Contains(t.keys(), column) })
	return len(added) > 0 && (keyhash.In(t.Snapshot.Schema()) || slices.ContainsFunc(added, t.hides))
}

// hides reports whether the configuration, or a review, hides any part of a column or member.
func (t Table) hides(path string) bool {
	isHeld := func(h hiding.Hold) bool { return spelling.Covers([]string{h.Column}, path) }
	return slices.ContainsFunc(known.HoldsIn(t.State.Findings), isHeld) || slices.ContainsFunc(t.Topics, func(topic string) bool {
		policy := hiding.PolicyOf(t.Config, topic)
		return !policy.Shows(path) || len(policy.Members(path)) > 0
	})
}

// mayReveal reports whether the present configuration may show values that some stored rows hide.
func (t Table) mayReveal(recipe rebuildlog.Recipe) bool {
	var hidden []string
	hidesAny := false
	for _, s := range slices.Concat(recipe.Steps, recipe.Changed) {
		if s.Hides && t.isConcerned(s, nil) {
			hidden = append(hidden, s.Columns...)
			hidesAny = true
		}
	}

	for _, s := range recipe.Changed {
		isRemoved := !has(recipe.Steps, s)
		switch {
		case s.Hides && isRemoved && t.hasLapsed(s):
			return true
		case reshapes(s) && hidesAny: // It may move values out of the reach of a mask.
			return true
		case s.Property == smt.RenamesKey && isRemoved && t.names(s.Columns, hidden):
			return true
		case s.Property == computedKey && !isRemoved && t.computesFromHidden(s.Columns[0], hidesAny):
			return true
		}
	}

	return silver.HasFormerCovers(t.Snapshot, t.keys(), t.State, t.Config)
}

// hasLapsed reports whether the configuration shows more than a former step has.
func (t Table) hasLapsed(s step) bool {
	lists := hiding.ListsOf(t.Config)
	switch s.Property {
	case config.MaskKey:
		return !spelling.Covers(slices.Concat(lists.Masked, lists.Excluded), s.Columns[0])
	case config.ExcludeKey:
		return !spelling.Covers(lists.Excluded, s.Columns[0])
	case config.IncludeKey:
		return len(lists.Included) == 0 ||
			slices.ContainsFunc(lists.Included, func(path string) bool { return !spelling.Covers(s.Columns, path) })
	}

	return true
}

// computesFromHidden reports whether a computed column shows the result of reading a hidden one.
func (t Table) computesFromHidden(name string, hidesAny bool) bool {
	isHidden := func(path string) bool { return (path == "" && hidesAny) || (path != "" && t.hides(path)) }
	return slices.ContainsFunc(smt.ComputedColumns(t.Config.SilverColumnsComputed), func(c smt.ComputedColumn) bool {
		return c.Name == name && !t.hides(name) && c.Reads(isHidden)
	})
}
