package rebuild

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/sink/rebuild/restorepoint"
)

// This file plans the return of some topics to their restore points: which properties are reverted, and which version each table gets.

// revertingPatch returns the patch that takes back the changes that a rebuild has set, and gives the topics the properties of their
// restore points, as far as that is possible.
func (sc *scope) revertingPatch(named *plan, to restorePoints, set rebuildlog.Changes) apitypes.ConfigPatch {
	s := named.connector
	patch := s.inForce(set).Revert()
	if len(to) == 0 {
		return patch
	}

	// A topic that was created after the change has no restore point, but must agree with those whose tables it shares.
	first, former := slices.Min(slices.Collect(maps.Keys(to))), map[string]restorepoint.Settings{}
	for _, topic := range sc.names() {
		if before := to[topic]; before != nil {
			former[topic] = before.Former
		} else if sc.sharesTable(topic, to) {
			former[topic] = to[first].Former.FollowedBy(s.Agreed.Config, first, topic)
		}
	}

	areAll := !slices.ContainsFunc(slices.Concat(named.existing, s.Topics), func(topic string) bool { return former[topic] == nil })
	for _, topic := range slices.Sorted(maps.Keys(former)) {
		maps.Copy(patch, former[topic].Revert(apitypes.Patched(s.Agreed.Config, patch), topic, areAll))
	}
	return s.effectOf(patch)
}

// sharesTable reports whether a topic feeds a table together with one that has a restore point.
func (sc *scope) sharesTable(topic string, to restorePoints) bool {
	for _, topics := range sc.feeders {
		if slices.Contains(topics, topic) && slices.ContainsFunc(topics, func(other string) bool { return to[other] != nil }) {
			return true
		}
	}
	return false
}

// toRestorePoints plans the return to some restore points. set are the changes that a rebuild has made, which need not concern the rows.
func (sc *scope) toRestorePoints(ctx context.Context, named *plan, to restorePoints, set rebuildlog.Changes) (*undoPlan, error) {
	s := named.connector
	patch := sc.revertingPatch(named, to, set)
	reverted := apitypes.Patched(s.Agreed.Config, patch)
	for _, topic := range slices.Sorted(maps.Keys(to)) {
		if err := s.checkRestorePoint(topic, to[topic]); err != nil {
			return nil, err
		}
		if keys := to[topic].Former.Differences(restorepoint.SettingsOf(reverted, topic)); len(keys) > 0 {
			return nil, refusef("%s must be set back first, which the undo cannot do for a secret, a reference or other topics. Use `%s`",
				strings.Join(keys, ", "), notice.Command("sluice", "connector", "put", s.Name, "--patch"))
		}
	}

	u, err := sc.newUndoPlan(ctx, named, patch)
	if err != nil {
		return nil, err
	}
	u.isOfTopics = true
	return u, u.addTables(ctx, to)
}

// reach returns a *Refusal if the tables could not return to some restore points, whatever their properties are.
func (sc *scope) reach(ctx context.Context, n class.Node, named *plan, to restorePoints) error {
	for topic, before := range to {
		if err := named.connector.checkRestorePoint(topic, before); err != nil {
			return err
		}
	}

	u, err := sc.newUndoPlan(ctx, named, nil)
	if err != nil {
		return err
	}
	if err := u.addTables(ctx, to); err != nil {
		return err
	}
	return u.checkTables(ctx, n)
}

// checkRestorePoint returns a *Refusal if a topic's restore point has ended.
func (s *Sink) checkRestorePoint(topic string, p *restorepoint.Point) error {
	if p.Ended != "" {
		return refusef("%s", p.Ended)
	}
	if p.Progress != s.ProgressTable(topic) {
		return refusef("%s", restorepoint.MovedRecords)
	}
	return nil
}

// checkLaterChanges returns a *Refusal if a property has a value that it had neither before the rebuild of some restore points, nor after
// it.
func (s *Sink) checkLaterChanges(rebuilt restorePoints) error {
	for _, topic := range slices.Sorted(maps.Keys(rebuilt)) {
		present := restorepoint.SettingsOf(s.Agreed.Config, topic)
		notFormer := present.Differences(rebuilt[topic].Former)
		later := slices.DeleteFunc(present.Differences(rebuilt[topic].Result), func(key string) bool { return !slices.Contains(notFormer, key) })
		if err := refuseChanged(later); err != nil {
			return err
		}
	}
	return nil
}

func refuseChanged(keys []string) error {
	if len(keys) == 0 {
		return nil
	}

	text := "the table's properties have changed since: " + strings.Join(keys, ", ") + ". Set them back first"
	return &Refusal{text: text, isForLaterChange: true}
}

// toLaterChange plans the undo of the open change, for which that of the last rebuild was refused. The refusal stands if this would reveal
// columns, since the user's --yes may be meant for the rebuild.
func (sc *scope) toLaterChange(ctx context.Context, n class.Node, named *plan, refusal error) (*undoPlan, error) {
	open := sc.openRestorePoints()
	if len(open) == 0 { // Bronze has the records, so the change has made no restore point.
		return nil, refusef("%v. To take back only that later change, then rebuild the table instead of undoing it", refusal)
	}

	u, err := sc.toRestorePoints(ctx, named, open, nil)
	if err == nil {
		err = u.checkTables(ctx, n)
	}
	if err != nil && !IsRefusal(err) {
		return nil, err
	}
	if IsRefusal(err) || len(u.tables) == 0 || len(u.reveals()) > 0 {
		return nil, refusef("%v. To take back only that later change, rebuild the table, and undo that rebuild", refusal)
	}

	u.keepsRebuild = true
	u.named.warnf("This takes back only the properties that have changed since the last rebuild. That rebuild stays.")
	return u, nil
}

// addTables adds the tables that have changed since some restore points, or did not exist then. Those that are in the plan already keep
// their targets.
func (u *undoPlan) addTables(ctx context.Context, to restorePoints) error {
	var template *restoration
	var born []*restoration
	for _, p := range u.all {
		table := &restoration{plan: p}
		existed, isChanged, err := table.aimAt(ctx, to)
		if err != nil {
			return err
		}

		if isChanged && !slices.ContainsFunc(u.tables, func(t *restoration) bool { return t.path == p.path }) {
			u.tables = append(u.tables, table)
		}
		if existed {
			template = cmp.Or(template, table)
		} else if isChanged {
			born = append(born, table)
		}
	}

	u.planLatecomers(to, template)
	for _, table := range born {
		table.to.Template = table.path
		table.to.Version = table.table.Version
		if template != nil {
			table.to.Template = template.path
			table.to.Version = template.to.Version
		}
	}

	return nil
}

// aimAt sets the target of a table from the restore points of its topics.
func (t *restoration) aimAt(ctx context.Context, to restorePoints) (existed, isChanged bool, err error) {
	id, dropped := t.table.Metadata.ID, rebuildlog.Of(t.table)[delta.PropHistoryDropped]
	t.to = rebuildlog.Target{Offsets: rebuildlog.Offsets{}, HistoryDropped: dropped}

	versions := map[string]int64{}
	for topic, before := range to {
		if !slices.Contains(t.topics, topic) {
			continue
		}
		if before.IsErased(t.path, id, dropped) {
			return false, false, refusef("an erasure has run since, and has deleted the old versions of %s", t.path)
		}

		t.to.Offsets[topic] = maps.Clone(before.Offsets)
		then := before.Tables[t.path]
		if then == nil || then.ID != id { // The topic has begun to feed it since, with the new properties.
			isChanged = true
			continue
		}

		versions[topic] = then.Version
		isChanged = isChanged || then.IsChanged
	}

	if len(versions) == 0 {
		return false, isChanged, nil
	}
	t.to.Version = slices.Min(slices.Collect(maps.Values(versions)))
	return true, isChanged, t.dropLaterOffsets(ctx, versions)
}

// dropLaterOffsets handles a table whose topics have taken their points at different versions. It returns to the earliest one. If it got
// rows of a partition between that and the restore point of their topic, the partition must continue at the table's own offset.
func (t *restoration) dropLaterOffsets(ctx context.Context, versions map[string]int64) error {
	for topic, version := range versions {
		if version == t.to.Version {
			continue
		}

		earliest, err := versionOf(ctx, t.table.Table(), t.to.Version)
		if IsRefusal(err) { // The check of the table reports it, when the whole plan is known.
			return nil
		}
		if err != nil {
			return err
		}

		later, err := versionOf(ctx, t.table.Table(), version)
		if err != nil {
			return err
		}

		had, got := silver.AppendedOffsets(earliest)[topic], silver.AppendedOffsets(later)[topic]
		maps.DeleteFunc(t.to.Offsets[topic], func(partition int32, _ int64) bool { return got[partition] > had[partition] })
	}

	return nil
}
