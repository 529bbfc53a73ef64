package export

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"sluice.io/sluice/internal/lake/iceberg/catalog"
	"sluice.io/sluice/internal/lakeformat"
)

// A table that continues the Iceberg sink's (silver.continue) takes over that table's entry. Its version 0 has copies of the entry's files,
// and is published as a replace, which streams pass over. From then on it is an entry like any other, except for its old snapshots.

// The entry's present metadata is a.base. The Delta table's lakeformat.Takeover records which entry and snapshot were copied.

// These are properties of such an entry.
const (
	// keptKey is the last sequence number of the old snapshots, which stay as long as the entry has this property.
	keptKey = lakeformat.EntryKeptSnapshots
	// A user who returns to the old sink (the way back) needs the snapshot and the layout at the switch, the properties that Sluice changes
	// as a JSON object, and the offsets as a request for Kafka Connect's REST API.
	previousSnapshotKey   = lakeformat.EntryPreviousSnapshot
	previousLayoutKey     = lakeformat.EntryPreviousLayout
	previousPropertiesKey = lakeformat.EntryPreviousProperties
	previousOffsetsKey    = lakeformat.EntryPreviousOffsets
)

// ownColumns are those that silver adds to every row. The entry of a continued table omits them, so that SELECT * stays the same.
var ownColumns = []string{"_cdc_operation", "_cdc_timestamp", "_cdc_sequence", "_cdc_source", "_event_id"}

// omitOwnColumns reads the table's origin, and hides ownColumns if the table continues another one.
func (a *attempt) omitOwnColumns() (err error) {
	a.origin, err = lakeformat.TakeoverOf(a.exporter.snapshot.Metadata.Configuration)
	if a.origin != nil {
		a.exporter.omitted = ownColumns
	}
	return err
}

// takesOver reports whether the entry is the table that the Delta table continues, and is not yet Sluice's.
func (a *attempt) takesOver() bool {
	return a.entry != nil && a.origin != nil && a.origin.Entry == a.base.UUID && a.base.Properties[catalog.LocationProperty] == ""
}

// checkRowsUnchanged returns an error unless the entry still has the rows that were copied. A compaction may have moved them.
func (a *attempt) checkRowsUnchanged() error {
	// Go back from the current snapshot over compactions, whose operation is replace. If A was copied, the history A, replace, replace
	// leads back to A. The history A, append, replace stops at the append, whose rows the copy lacks.
	id := max(a.base.SnapshotID, 0)
	for _, s := range slices.Backward(a.base.Snapshots) {
		if s.ID == id && id != a.origin.Snapshot && s.Summary["operation"] == string(opReplace) {
			id = s.ParentID
		}
	}

	if id != a.origin.Snapshot || a.base.FormatVersion != 2 {
		return fmt.Errorf("%w: %s was changed after Sluice copied it. To copy it again, delete the connector, drop its silver and "+
			"bronze tables with sluice table drop, and create it again", catalog.ErrChanged, a.Name)
	}
	return nil
}

// takeOver adds the updates that make the entry Sluice's.
func (a *attempt) takeOver(ctx context.Context) error {
	if err := a.checkRowsUnchanged(); err != nil {
		return err
	}

	if err := a.prepareEntry(ctx); err != nil {
		return err
	}
	if err := a.checkRowsUnchanged(); err != nil { // The entry was loaded again.
		return err
	}
	a.update("set-properties", object{"updates": object{keptKey: strconv.FormatInt(a.base.LastSequence, 10)}})

	// If version 0 is gone, or the entry has no snapshot to replace, the newest version is published in the ordinary way.
	newest := a.exporter.snapshot
	err := a.exporter.goBackTo(ctx, 0)
	if errors.Is(err, ErrGone) || (err == nil && a.base.current() == nil) { // The history then begins again, so streams fail.
		a.exporter.snapshot = newest
		return a.advance(ctx)
	}
	if err != nil {
		return err
	}
	return a.replaceWithCopies(ctx)
}

// prepareEntry stores the way back, and then sets the data path, which engines need as soon as the entry has the copies. An entry in Glue
// vends no credentials, and cannot be changed before it has moved.
func (a *attempt) prepareEntry(ctx context.Context) error {
	wayBack, err := a.wayBack()
	if err != nil {
		return err
	}
	if a.entry.IsInGlue() {
		a.update("set-properties", object{"updates": wayBack})
		return nil
	}

	if a.base.Properties[previousPropertiesKey] == "" {
		if err := a.commitAlone(ctx, settingOf(wayBack)); err != nil {
			return err
		}
	}
	return a.setDataPath(ctx)
}

// wayBack returns the properties with which a user undoes the switch.
func (a *attempt) wayBack() (object, error) {
	// Describing the table shows which properties Sluice will set, and so which values must be saved.
	if err := a.exporter.describe(nil); err != nil {
		return nil, err
	}

	previous := map[string]string{catalog.DataPathProperty: a.base.Properties[catalog.DataPathProperty]}
	previous[vectorizedKey] = a.base.Properties[vectorizedKey]
	for name := range a.exporter.metadata.Properties {
		previous[name] = a.base.Properties[name]
	}

	if a.entry.IsInGlue() { // The old sink must not write in the location to which Sluice moves the entry, which erasures clean.
		for name, directory := range map[string]string{catalog.DataPathProperty: "/data", "write.metadata.path": "/metadata"} {
			previous[name] = cmp.Or(a.base.Properties[name], a.base.Location+directory)
		}
	}

	return object{
		previousSnapshotKey:   strconv.FormatInt(a.base.SnapshotID, 10),
		previousLayoutKey:     jsonText(a.base.layout()),
		previousPropertiesKey: jsonText(previous),
		previousOffsetsKey:    offsetsRequest(a.origin.Topics),
	}, nil
}

// replaceWithCopies publishes version 0 as the child of the current snapshot.
func (a *attempt) replaceWithCopies(ctx context.Context) error {
	// The entry first gets the schema, partitions and properties of the Delta table.
	if _, err := a.evolve(); err != nil {
		return err
	}

	files, err := a.exporter.dataFiles(ctx)
	if err != nil {
		return err
	}
	w, err := a.newStepWriter(newInventory(), files)
	if err != nil {
		return err
	}

	summary, err := a.identify(ctx)
	if err != nil {
		return err
	}

	parent := a.base.current()
	// The copies have the same rows, so they are complete up to the same time as the old sink's snapshot.
	if through := parent.Summary[validThroughKey]; through != "" {
		summary[validThroughKey] = through
	}

	added, err := a.writeSteps(ctx, w, []step{{opReplace, setOf(w.files)}}, parent, summary)
	// Manifests contain minima and maxima, so they are deleted again if an erasure has dropped version 0 meanwhile.
	if err := a.exporter.withdrawIfErased(ctx, err); err != nil {
		return fmt.Errorf("write the manifests of version 0: %w", err)
	}
	a.updates = append(a.updates, a.vectorizationUpdates(added)...)
	a.next = shown{snapshotID: added[0].ID, schemaID: a.exporter.metadata.SchemaID} // The next check finds the later versions.
	return nil
}

// isKept reports whether a snapshot is one of the old writer's, and must stay.
func (a *attempt) isKept(id int64) bool {
	// During the takeover, the property is not committed yet, and all snapshots of the entry are the old writer's.
	through, err := strconv.ParseInt(a.base.Properties[keptKey], 10, 64)
	if a.takesOver() {
		through, err = a.base.LastSequence, nil
	}
	return err == nil && slices.ContainsFunc(a.base.Snapshots, func(s snapshot) bool { return s.ID == id && s.Sequence <= through })
}

// offsetsRequest returns the body of PATCH /connectors/NAME/offsets.
func offsetsRequest(topics map[string]lakeformat.TakeoverTopic) string {
	var offsets []object
	for _, name := range slices.Sorted(maps.Keys(topics)) {
		next := topics[name].Offsets
		for _, p := range slices.Sorted(maps.Keys(next)) {
			offsets = append(offsets, object{
				"partition": object{"kafka_topic": name, "kafka_partition": p},
				"offset":    object{"kafka_offset": next[p]},
			})
		}
	}

	return jsonText(object{"offsets": offsets})
}
