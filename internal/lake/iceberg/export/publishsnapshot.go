package export

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strconv"
	"time"
)

// The *parent* is the snapshot that was published last, and its *inventory* lists its files and manifests.

// addSnapshots writes the snapshots that lead from a parent and its files to the version to publish, and returns them. summary describes
// that version. If parent is nil, or if streams could not follow, the result is a single append without a parent.
func (a *attempt) addSnapshots(ctx context.Context, parent *snapshot, earlier *inventory, summary map[string]string) ([]snapshot, error) {
	ex := a.exporter
	// Schedule a cleanup of unused manifests first, since a failed attempt leaves some behind.
	a.planSweep()
	if err := a.copyFiles(ctx, slices.Collect(ex.snapshot.Files()), parent); err != nil {
		return nil, err
	}

	ex.earlier = earlier.entries
	files, err := ex.dataFiles(ctx)
	if err != nil {
		return nil, err
	}

	w, err := a.newStepWriter(earlier, files)
	if err != nil {
		return nil, err
	}

	present := setOf(w.files)
	var log changes
	steps, err := a.planSteps(ctx, &log, parent, setOf(earlier.entries), present)
	if err != nil {
		return nil, err
	}

	if w.revivesRows() {
		steps = nil
	}

	err = a.addPassingFiles(ctx, w, steps, log.added, parent)
	if errors.Is(err, errSourceGone) {
		steps = nil
	} else if err != nil {
		return nil, err
	}

	// Iceberg's incremental scan passes over an overwrite without an error, but fails if its position is no ancestor's parent.
	if steps == nil {
		parent = nil
		w.inventory = newInventory()
		steps = []step{{opAppend, present}}
	}
	// Intermediate snapshots may list files that are gone by now. They count as plain only if those, too, have encodings that
	// all engines read.
	w.passesPlain = parent != nil && parent.isPlain() && areTaggedPlain(maps.Values(log.added))

	// As with Iceberg's own sink, the summary says up to which time the table is complete.
	if err := a.addValidThrough(ctx, summary, parent); err != nil {
		return nil, err
	}
	if parent != nil && !log.began.IsZero() {
		summary[firstCommitKey] = strconv.FormatInt(log.began.UnixMilli(), 10)
	}
	return a.writeSteps(ctx, w, steps, parent, summary)
}

// planSteps returns the snapshots that lead from the files of a parent to the present ones, or nil if the history must begin again. It
// reads the Delta commits in between into log.
//
// If appends, compactions and deletes do not explain the difference, a table that updates its rows gets one overwrite. An appended table
// gets a new history instead, so that its streams fail and do not silently miss rows.
func (a *attempt) planSteps(ctx context.Context, log *changes, parent *snapshot, from, to fileSet) ([]step, error) {
	if parent == nil {
		return nil, nil
	}

	var steps []step
	err := log.read(ctx, a.exporter, parent.oldestVersion())
	if err == nil {
		if parent.Summary[followsKey] != "" {
			log.skipAppended(from)
		}
		steps, err = log.steps(from, to)
	}

	// Nessie keeps the history of a table itself, instead of as a list of snapshots.
	if len(steps) > 1 && a.base.keepsOwnHistory() { // Such a catalog would show only the last one.
		err = errUnexplained
	}

	switch {
	case !errors.Is(err, errUnexplained):
		return steps, err
	case isAppended(a.exporter.snapshot):
		return nil, nil
	}
	return []step{{opOverwrite, to}}, nil
}

// writeSteps writes a snapshot for each step, and adds the updates that commit them.
func (a *attempt) writeSteps(ctx context.Context, w *stepWriter, steps []step, parent *snapshot, summary map[string]string) (
	[]snapshot, error) {
	ex := a.exporter
	var parentID, parentVersion int64
	timestamp := max(time.Now().UnixMilli(), a.base.LastUpdatedMs)
	if parent != nil {
		parentID, parentVersion = parent.ID, parent.oldestVersion()
		timestamp = max(timestamp, parent.TimestampMs+1)
		w.reuses = ex.hasLayoutOf(parent)
	}

	ex.nextRowID = a.base.NextRowID
	var written []snapshot
	for i, next := range steps {
		ex.id = newSnapshotID()
		ex.publishedSequence = a.base.LastSequence + 1 + int64(i)
		s := snapshot{
			ID:          ex.id,
			ParentID:    parentID,
			Sequence:    ex.sequence(),
			TimestampMs: timestamp + int64(i), // Streams that begin at a time cannot tell equal ones apart.
			SchemaID:    ex.metadata.SchemaID,
			Summary:     maps.Clone(summary),
		}

		// Only the last step shows a version. The others need files of earlier ones, and so must be erased and expired with those.
		if i < len(steps)-1 {
			delete(s.Summary, versionKey)
			s.Summary[contentKey] = "intermediate"
			s.Summary[plainKey] = strconv.FormatBool(w.passesPlain)
			s.Summary[followsKey] = strconv.FormatInt(parentVersion, 10)
		}
		if err := w.write(ctx, &s, next); err != nil {
			return nil, err
		}

		a.update("add-snapshot", object{"snapshot": s})
		a.update("set-snapshot-ref", object{"ref-name": "main", "type": "branch", "snapshot-id": s.ID})
		written = append(written, s)
		parentID = s.ID
		w.reuses = true
	}

	return written, nil
}

// hasLayoutOf reports whether the exporter writes the schema and the format version of a snapshot.
func (ex *exporter) hasLayoutOf(s *snapshot) bool {
	return s.SchemaID == ex.metadata.SchemaID && ex.isVersion3() == (s.FirstRowID != nil)
}

func setOf[V any](byURL map[string]V) fileSet {
	set := make(fileSet, len(byURL))
	for url := range byURL {
		set[url] = true
	}
	return set
}

func sortedURLs[V any](byURL map[string]V) []string { return slices.Sorted(maps.Keys(byURL)) }
