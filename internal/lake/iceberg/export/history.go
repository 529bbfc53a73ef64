package export

import (
	"bytes"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"time"
)

// Snapshots that were replaced stay for queries that are running and for time travel, up to this time and number.
const (
	keepTime     = time.Hour
	maxSnapshots = 100
)

// maxGap is how far time travel may be behind. Only versions that somebody has loaded are exported, and a reader takes the last entry of
// the log for all times up to the next one. So the log begins again after a longer gap, which makes a query as of an earlier time fail.
const maxGap = 10 * time.Second

// follow continues the ids of an earlier export. It takes its recent snapshots if the table has at most gained columns since.
func (m *metadata) follow(earlier *metadata, now time.Time) {
	m.SchemaID = earlier.SchemaID
	m.SpecID = earlier.SpecID
	fields, earlierFields := m.Schemas[0].Fields, earlier.Schemas[0].Fields
	names, earlierNames := m.Properties[nameMappingKey], earlier.Properties[nameMappingKey]
	compatible := true
	if !bytes.Equal(fields, earlierFields) || names != earlierNames {
		m.SchemaID++
		compatible = jsonContains(fields, earlierFields) && jsonContains([]byte(names), []byte(earlierNames))
	}

	if !bytes.Equal(m.Specs[0].Fields, earlier.Specs[0].Fields) {
		m.SpecID++
	}
	if !compatible || m.SpecID != earlier.SpecID || earlier.LastSequence > m.LastSequence {
		return
	}

	kept := earlier.Snapshots
	for len(kept) > maxSnapshots || (len(kept) > 1 && now.Sub(kept[1].readAt()) > keepTime) {
		kept = kept[1:]
	}

	m.Schemas[0].ID = m.SchemaID
	for _, s := range kept {
		isItsSchema := func(sc tableSchema) bool { return sc.ID == s.SchemaID }
		at := slices.IndexFunc(earlier.Schemas, isItsSchema) // A node of 43d0d747 keeps only the current schema.
		if at < 0 || s.Sequence == m.LastSequence {
			continue
		}
		if !slices.ContainsFunc(m.Schemas, isItsSchema) {
			m.Schemas = append(m.Schemas, earlier.Schemas[at])
		}

		s = s.upgraded(now)
		m.Snapshots = append(m.Snapshots, s)
		m.LastUpdatedMs = max(m.LastUpdatedMs, s.TimestampMs) // Iceberg requires a sorted log.
	}
}

// backdated reports whether the snapshot is of version 1 of the export.
func (s *snapshot) backdated() bool { return s.Summary[formatKey] == "" }

// upgraded returns the snapshot with the time of its commit.
func (s snapshot) upgraded(now time.Time) snapshot {
	if !s.backdated() {
		return s
	}
	s.TimestampMs = min(s.TimestampMs+time.Minute.Milliseconds(), now.UnixMilli())
	summary := map[string]string{formatKey: format}
	maps.Copy(summary, s.Summary)
	s.Summary = summary
	return s
}

// continuesLog reports whether the current snapshot of an earlier export is known to have been current at most maxGap before the new one.
func (ex *exporter) continuesLog(earlier *metadata) bool {
	last := earlier.current()
	return ex.gapClosed || last.version()+1 == ex.snapshot.Version || ex.snapshot.Timestamp.Sub(last.readAt()) <= maxGap
}

// continueLog takes the entries of an earlier log whose snapshots were kept.
func (m *metadata) continueLog(earlier *metadata) {
	for _, s := range m.Snapshots {
		if slices.ContainsFunc(earlier.SnapshotLog, func(e logEntry) bool { return e.ID == s.ID }) {
			m.SnapshotLog = append(m.SnapshotLog, logEntry{s.ID, s.TimestampMs})
		}
	}
}

// closeGap returns the export that the new one follows. DuckDB reads a table as of the start of its transaction, and fails if the log does
// not reach back that far. So if the newest commit is recent and the log would begin with it, the version of maxGap ago is exported, too.
// For a table with states, that is the newest version up to then that a state names. If that is not possible, the load goes on without it.
func (ex *exporter) closeGap(ctx context.Context, earlier *metadata) *metadata {
	then := ex.readAt.Add(-maxGap)
	if !ex.snapshot.Timestamp.After(then) || (earlier != nil && ex.continuesLog(earlier)) {
		return earlier
	}

	version, err := ex.table.VersionAsOf(ctx, then)
	if err != nil {
		return earlier
	}
	if version >= ex.snapshot.Version {
		return earlier
	}

	if ex.whole {
		var found bool
		version, found = ex.states.AtMost(ctx, version)
		if !found {
			return earlier
		}
	}

	if earlier != nil && version <= earlier.current().version() {
		ex.gapClosed = true
		return earlier
	}

	for commit, err := range ex.table.Commits(ctx, version+1, ex.snapshot.Version) {
		// The manifests of a version from before an erasure would bring erased values back, as the bounds of columns.
		if err != nil || (commit.CommitInfo != nil && commit.CommitInfo.Operation == "ERASE") {
			return earlier
		}
	}

	older := newExporter(ex.table, ex.root)
	older.readAt = then
	older.whole = ex.whole
	older.snapshot, err = ex.table.SnapshotAt(ctx, version)
	if err != nil || older.describe(earlier) != nil {
		return earlier
	}

	err = older.writeSnapshot(ctx)
	ex.written = append(ex.written, older.written...)
	ex.deleteFiles = append(ex.deleteFiles, older.deleteFiles...)
	if err != nil {
		return earlier
	}
	ex.gapClosed = true
	return older.metadata
}

// jsonContains reports whether a JSON text has all that another one has. Its objects and arrays may have more, and in another order.
func jsonContains(whole, part []byte) bool {
	var w, p any
	return json.Unmarshal(whole, &w) == nil && json.Unmarshal(part, &p) == nil && contains(w, p)
}

func contains(whole, part any) bool {
	switch part := part.(type) {
	case map[string]any:
		members, _ := whole.(map[string]any)
		for name, p := range part {
			if !contains(members[name], p) {
				return false
			}
		}
		return true
	case []any:
		elements, _ := whole.([]any)
		for i, p := range part {
			matches := func(e any) bool { return contains(e, p) }
			at := min(i, len(elements)) // Most elements keep their position.
			if !slices.ContainsFunc(elements[at:], matches) && !slices.ContainsFunc(elements[:at], matches) {
				return false
			}
		}
		return true
	}

	return whole == part
}
