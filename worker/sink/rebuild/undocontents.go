package rebuild

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors/config/props"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/silver/table"
	"sluice.io/sluice/worker/silver/table/mergestate"
	"sluice.io/sluice/worker/silver/table/progress"
)

// This file says what a restored table has besides its files. In all of it, old is nil if the table is emptied.

// restoredMetadata returns the metadata of an old version, with the newest values of the properties that do not describe its rows.
func restoredMetadata(old, now *delta.Snapshot) *delta.Metadata {
	m := old.Metadata.Clone()
	m.Name = now.Metadata.Name
	m.Description = now.Metadata.Description

	for name, value := range now.Metadata.Configuration {
		isConfigured := props.IsManaged(rebuildlog.Of(old), name) || props.IsManaged(rebuildlog.Of(now), name)
		if !isConfigured && lakeformat.FateOf(name).Undo == lakeformat.Kept {
			m.Configuration[name] = value
		}
	}

	rebuildlog.Properties(m.Configuration).ForgetRebuilds()
	return m
}

// emptiedMetadata returns the metadata for a table that was created after the restore point. Its columns have the types of the changed
// properties, so it loses all that the records can add again. The others, and its key and partitions, are those that the template had at
// the restore point.
func (t *Task) emptiedMetadata(ctx context.Context, now *delta.Snapshot, to rebuildlog.Target) (*delta.Metadata, error) {
	sibling, err := delta.Open(ctx, t.Lake, to.Template)
	if lifecycle.IsDamage(err) {
		return nil, refusef("%s is missing or damaged", to.Template)
	}
	if err != nil {
		return nil, err
	}

	template, err := versionOf(ctx, sibling, to.Version)
	if err != nil {
		return nil, err
	}

	own := t.ownConfig(t.Config, now)
	if silver.Fits(template, to.Template, own) != nil { // Each table has partitions of its own. If these conflict too, it is rebuilt.
		template = now
	}

	m := now.Metadata.Clone()
	m.PartitionColumns = template.Metadata.PartitionColumns
	isAddedAgain := func(f schema.Field) bool {
		return !evolve.IsOwn(f) && !slices.Contains(m.PartitionColumns, f.Name)
	}
	m.SchemaString = schema.Schema{Fields: slices.DeleteFunc(slices.Clone(template.Schema().Fields), isAddedAgain)}.String()

	properties := rebuildlog.Properties(m.Configuration)
	for _, name := range []string{table.PropKeys, table.PropMask, table.PropSalt, table.PropTypeMap} {
		delete(properties, name)
		if value, isSet := template.Property(name); isSet {
			properties[name] = value
		}
	}

	if highest, isMapped := template.Property(delta.PropMaxColumnID); isMapped {
		properties[delta.PropMaxColumnID] = highest
	}

	delete(properties, delta.PropStatsColumnNames)
	properties[admin.PropTransformConfigs] = admin.NewTransformConfigs(own.TransformConfig()).String()
	properties.ForgetRebuilds()
	return m, nil
}

// restoredProgress makes the table continue each bronze table where the old version has left it. A txn never falls, so going back takes
// one with a new name, which Bind begins. The highest appended Kafka offsets stay, which makes the Merger look up each of these records
// before it adds a row.
func (t *Task) restoredProgress(ctx context.Context, old, now *delta.Snapshot) (*progress.Progress, error) {
	has := progress.Of(now, t.Config.Name)
	for _, path := range t.Bronze {
		records, err := layout.In(ctx, t.Lake)(path)
		if err != nil {
			return nil, err
		}
		if records == nil || has.At(path) < 0 {
			continue
		}

		had := map[string]int64{path: 0} // Version 0 has no records. Without any, the table would seem to have missed the expired ones.
		if old != nil {
			had = progress.Of(old, t.Config.Name).Merged
		}

		has.Bind(path, records.Metadata.ID, bronze.TopicNumbers(records), -1)
		for input, version := range had {
			if of, _, _ := strings.Cut(input, "#"); of == path && has.At(input) < 0 {
				has.Merged[input] = version
			}
		}
	}

	return has, nil
}

// restoredState returns the merge state of the old version, whose number the txn app has. If that has been cleaned up, the newest one
// stays, which only affects the notices of an appended table.
func restoredState(ctx context.Context, old, now *delta.Snapshot, app string) (*mergestate.State, error) {
	number := int64(-1)
	if old != nil {
		number = old.TxnVersion(app)
	}

	states := mergestate.NewStore(now.Table().Bucket(), now.Table().Path())
	restored, err := states.Load(ctx, number)
	if errors.Is(err, objstore.ErrNotFound) {
		return states.Load(ctx, now.TxnVersion(app))
	}
	return restored, err
}

// reopenLetters opens the dead letters again whose rows the old version does not have, since no record may vanish unreported (D6).
func (t *Task) reopenLetters(ctx context.Context, old, now *delta.Snapshot) error {
	connector, path := t.Config.Name, now.Table().Path()
	stored, err := t.Letters.Read(ctx, connector, time.Now())
	if err != nil {
		return err
	}
	if stored.Resolved.Of(t.Topics...).Len() == 0 {
		return nil
	}

	newer, err := newerRecords(ctx, old, now)
	if err != nil {
		return err
	}

	updated, err := t.Letters.Update(ctx, connector, func(_ *deadletter.Letters, s *deadletter.State) error {
		s.Resolved[path] = s.Resolved[path].Without(newer)
		return nil
	})
	if err != nil {
		return err
	}

	reopened := newer.Among(updated.Open)
	for _, topic := range reopened.Topics() {
		t.Notices.Raise(deadletter.OpenNotice(connector, topic, []string{topic}, reopened.Of(topic).Len()))
	}
	return nil
}
