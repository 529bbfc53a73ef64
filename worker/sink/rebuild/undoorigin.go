package rebuild

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/sink/rebuild/restorepoint"
)

// A rebuild without new properties concerns one table, which stores the state before it as its *origin*. Release 0.8 did so for every
// rebuild, and added the properties to revert. This file plans the undo of both kinds.

// origin returns the newest version of the table with its offsets.
func (p *plan) origin(ctx context.Context) (*rebuildlog.Origin, error) {
	// One of many tables stores offsets only with its rows, so those of its topics count too. They are read first, and so are not newer.
	offsets := rebuildlog.Offsets{}
	for _, topic := range p.topics {
		passed, err := p.connector.topic(p.lake(), topic).PassedOffsets(ctx)
		if err != nil {
			return nil, err
		}
		offsets[topic] = passed
	}

	table, err := p.table.Table().Snapshot(ctx)
	if err != nil {
		return nil, err
	}

	own := p.presentConfig()
	origin := &rebuildlog.Origin{Offsets: offsets, Config: ConfigDigest(own), Settings: originSettings(own)}
	moveOrigin(origin, table, time.Now())
	return origin, nil
}

// originSettings returns the properties of a table that must not have changed when it returns to its origin.
func originSettings(own *config.Sink) restorepoint.Settings {
	settings := restorepoint.SettingsOf(own.Raw, "")
	maps.DeleteFunc(settings, func(name, _ string) bool { return config.ShapesIcebergTables(name) }) // Raw has their effect on this table.
	settings["bronze.path"] = own.BronzePath
	settings[config.BronzeEnabledKey] = own.Raw[config.BronzeEnabledKey]
	settings["cdc.format"] = own.Format
	return settings
}

// moveOrigin makes an undo return to the version that is a table's newest at some time.
func moveOrigin(origin *rebuildlog.Origin, table *delta.Snapshot, now time.Time) {
	origin.Version = table.Version
	origin.HistoryDropped = rebuildlog.Of(table)[delta.PropHistoryDropped]
	origin.RequestedMs = now.UnixMilli()
	for topic, offsets := range origin.Offsets {
		origin.Offsets[topic] = higherOffsets(offsets, silver.AppendedOffsets(table)[topic])
	}
}

// higherOffsets returns the higher offset of each partition.
func higherOffsets(a, b map[int32]int64) map[int32]int64 {
	higher := map[int32]int64{}
	maps.Copy(higher, a)
	for partition, offset := range b {
		higher[partition] = max(higher[partition], offset)
	}
	return higher
}

// toOrigin plans the return of the named table to its origin.
func (sc *scope) toOrigin(ctx context.Context, named *plan) (*undoPlan, error) {
	origin := rebuildlog.Of(named.table).Origin()
	if err := sc.checkOriginSettings(ctx, named); err != nil {
		return nil, err
	}

	family := []*plan{named}
	if origin.Settings == nil {
		siblings, err := sc.rebuiltTogether(ctx, named)
		if err != nil {
			return nil, err
		}
		family = append(family, siblings...)
	}

	patch := apitypes.ConfigPatch{}
	for _, p := range slices.Backward(family) {
		maps.Copy(patch, rebuildlog.Of(p.table).Origin().Revert)
	}

	u, err := sc.newUndoPlan(ctx, named, patch)
	if err != nil {
		return nil, err
	}

	u.rebuiltMs = origin.RequestedMs
	u.isOfTopics = len(patch) > 0
	u.isOfRebuild = u.isOfTopics
	for _, p := range family {
		u.tables = append(u.tables, &restoration{plan: u.named.forSibling(p.table, p.topics), to: rebuildlog.Of(p.table).Origin().Target()})
	}

	if others := slices.Sorted(maps.Keys(sc.feeders)); len(others) > 1 && (u.isOfTopics || origin.RevertedConfig != "") {
		u.named.warnf("Release 0.8 has recorded no common state of %s. The rows that one of them got with the reverted properties, before "+
			"its own rebuild or without one, stay as they are.", listSiblings(others))
	}

	// Properties that were changed after the rebuild, and set back, have reached the siblings too.
	later := sc.openRestorePoints()
	maps.DeleteFunc(later, func(_ string, p *restorepoint.Point) bool { return p.Ended != "" || p.TakenMs < origin.RequestedMs })
	if len(later) == 0 {
		return u, nil
	}

	u.isOfTopics = true
	return u, u.addTables(ctx, later)
}

// hasEnded reports whether the origin of a table has expired, or an erasure has deleted it.
func hasEnded(origin *rebuildlog.Origin, table *delta.Snapshot) bool {
	return time.Now().After(origin.KeptUntil(table.FileRetention())) || origin.HistoryDropped != rebuildlog.Of(table)[delta.PropHistoryDropped]
}

// checkOriginSettings returns a *Refusal if the table's rows would now be made otherwise than before or after its last rebuild.
func (sc *scope) checkOriginSettings(ctx context.Context, p *plan) error {
	s, origin := p.connector, rebuildlog.Of(p.table).Origin()
	if origin.Settings != nil {
		return refuseChanged(originSettings(p.presentConfig()).Differences(origin.Settings))
	}

	// Release 0.8 has stored only a digest, of more properties. It may match with those that the rebuild has set, if they were reverted
	// since, or without those that change no value.
	changes, err := readChanges(ctx, p.table.Table(), s.Name, admin.Rebuilds(p.table)-1)
	if err != nil {
		return err
	}

	asRebuilt, pending := apitypes.ConfigPatch{}, s.effectOf(origin.Revert)
	for name, change := range changes {
		if _, isPending := pending[name]; !isPending {
			asRebuilt[name] = change.After
		}
	}

	for _, patch := range []apitypes.ConfigPatch{nil, asRebuilt} {
		props := apitypes.Patched(s.Agreed.Config, patch)
		for _, harmless := range []string{"", "silver.sort.by", config.TablePropertiesKey} {
			maps.DeleteFunc(props, func(name, _ string) bool { return config.PlainKey(name) == harmless })
			if cfg, err := config.Parse(props, s.Defaults); err == nil && origin.Accepts(ConfigDigest(p.ownConfig(cfg))) {
				return nil
			}
		}
	}

	if undo := rebuildlog.Of(p.table).Undo(); undo != nil && undo.Config == ConfigDigest(p.presentConfig()) { // The request is repeated.
		return nil
	}
	for topic, before := range sc.openRestorePoints() {
		if err := refuseChanged(before.Former.Differences(restorepoint.SettingsOf(s.Agreed.Config, topic))); err != nil {
			return err
		}
	}
	return refusef("the table's properties have changed since. Set them back first, or undo the later rebuild that has changed them")
}

// rebuiltTogether returns the siblings that release 0.8 has rebuilt with the same new properties of their topic as the named table.
func (sc *scope) rebuiltTogether(ctx context.Context, named *plan) ([]*plan, error) {
	all, err := sc.plans(ctx, named)
	if err != nil {
		return nil, err
	}

	digest, setsTopic := rebuildlog.Of(named.table).Origin().Config, false
	var siblings []*plan
	for _, p := range all {
		origin := rebuildlog.Of(p.table).Origin()
		if origin == nil || origin.Config != digest {
			continue
		}

		for name := range origin.Revert {
			setsTopic = setsTopic || config.PlainKey(name) != name
		}
		if p.path != named.path {
			siblings = append(siblings, p)
		}
	}

	if !setsTopic {
		return nil, nil
	}
	return siblings, nil
}

// checkAwaitedUndo refuses a rebuild if release 0.8 has reverted the table's properties for a sibling, and its own undo is still possible.
// Without raw records, a rebuild would copy the masked or converted values, and end the only way to get the original ones back.
func (p *plan) checkAwaitedUndo(ctx context.Context, n class.Node, r apitypes.RebuildRequest) error {
	s, origin := p.connector, rebuildlog.Of(p.table).Origin()
	awaitsUndo := origin != nil && origin.RevertedConfig == ConfigDigest(p.presentConfig())
	if !awaitsUndo || layout.AllHaveRawRecords(s.Sink, p.topics) {
		return nil
	}

	reverted, err := s.patched(ctx, origin.Revert, r)
	if err != nil {
		return nil // The former properties are no longer valid, so no undo can restore them.
	}

	connect := func() (*kafka.Client, error) { return n.Kafka(ctx, s.ConsumerOverride) }
	_, _, err = Reversal{Table: p.table, To: origin.Target(), Config: reverted, Topics: p.topics, Kafka: connect}.Check(ctx)
	if IsRefusal(err) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("check whether the last rebuild of %s can be undone: %w", p.path, err)
	}

	return class.Invalidf("%s was last rebuilt with properties that the undo of another table has reverted. It has no raw records, so "+
		"another rebuild would make the changes to its rows final. Run `%s` first, and then repeat this command if it is still needed",
		p.path, undoCommand(p.path))
}

func undoCommand(path string) string {
	return notice.Command("sluice", "table", "rebuild", path, "--undo", "--yes")
}
