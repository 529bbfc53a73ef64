package silver

import (
	"context"
	"maps"
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/silver/evolve"
	"sluice.io/sluice/worker/silver/index/keyhash"
	"sluice.io/sluice/worker/silver/lifecycle/requested"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/table"
)

// Behind Debezium, a generation is a snapshot that the sink has requested. The old table merges it like any other records, and is only
// replaced once all rows are known to have arrived.

// MayReplace reports whether the table would lose nothing if it were made of a snapshot of a topic, and the records after it.
func (m *Merger) MayReplace(topic string) bool {
	hasSeveralSources := m.Columns.Schema.Index(lakeformat.ColSource) >= 0 || m.replaced.Index(lakeformat.ColSource) >= 0
	if hasSeveralSources || m.Config.Appends() || m.Config.Upserts() || gather.Keeps(m.Config) != "" {
		return false
	}
	return m.mayStartOver(topic, m.State.Findings.Generation(topic).Since, nil)
}

// loadRequested sets m.Requested if some batches have rows of a snapshot. Other merges send no request.
func (m *Merger) loadRequested(ctx context.Context, batches []Batch) error {
	m.Requested = nil
	if !m.Config.Debezium.Follows() || !slices.ContainsFunc(batches, hasSnapshotRows) {
		return nil
	}

	offered, err := requested.Offered(ctx, m.options.Bucket, m.Path)
	if offered != nil && m.MayReplace(offered.Topic) {
		m.Requested = offered
	}
	return err
}

func hasSnapshotRows(b Batch) bool {
	for c := range b.Pack.Templates() {
		if c.Op == connectors.Read || c.Snapshot.InitialSnapshot() {
			return true
		}
	}
	return false
}

// CreateEmpty creates a replacement that has no rows, with the columns and the key of the old table. Debezium sends no record for an
// empty table, so its own columns are unknown.
func (m *Merger) CreateEmpty(ctx context.Context) error {
	old, err := m.readTable(ctx, m.Path)
	if err != nil {
		return err
	}

	if mask, _ := old.snap.Property(table.PropMask); mask != keyhash.WithoutMark(mask) { // No first row will decide that.
		m.Salting.Begin(m.Config, &m.State.Findings, m.MayUseNewForms)
	}

	if text, isDecided := old.snap.Property(table.PropKeys); isDecided {
		m.Decided = true
		m.Keys, err = table.DecodeKeys(text)
		if err != nil {
			return m.reloadAfter(err)
		}
	}

	shape := &connectors.Shape{}
	for _, column := range evolve.New(old.columns(), m.policy()).Source {
		shape.Names = append(shape.Names, column.Source)
		shape.Types = append(shape.Types, column.Type)
	}
	nulls := slices.Repeat([]connectors.Value{{State: connectors.Null}}, len(shape.Names))
	m.Columns.Observe(connectors.Row{Shape: shape, Values: nulls}, false)

	attempt := m.newAttempt()
	attempt.Described = true
	attempt.StateChanged = true
	maps.Copy(attempt.Progress, m.progress.Merged)
	if _, err := attempt.run(ctx); err != nil {
		return m.reloadAfter(m.mergeError(err))
	}
	return nil
}
