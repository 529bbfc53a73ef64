package silver

import (
	"slices"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/gather"
)

// WhyNotLate returns why a change cannot be merged after the records that follow it in its partition. It returns "" if the rows are then
// the same as if it had been merged in its turn.
//
// The order of merges does not matter (D5), but some decisions depend on the order within a partition, and some memory expires.
func (m *Merger) WhyNotLate(c *connectors.Change) string {
	if c.Kind == connectors.Control || !m.Decided { // no row has been merged
		return ""
	}
	if m.Unindexed() && m.Config.SplitsRecords() {
		return "the table may have some of the events of a record already"
	}
	if m.Config.Appends() { // no event depends on another
		return ""
	}

	newestMs := int64(0)
	for _, ms := range m.Watermarks {
		newestMs = max(newestMs, ms)
	}

	switch {
	case !m.Keyed():
		return "the table has no key, so its changes must be applied in order"
	case m.History() && len(m.Config.HistoryColumns()) > 0:
		return "with silver.history.columns the table does not store the intermediate values of its versions"
	case c.Kind == connectors.TruncateTable:
		return "a truncate must be applied in order"
	case c.Snapshot == connectors.SnapshotLast || c.Snapshot == connectors.SnapshotLastInCollection ||
		(m.History() && c.Snapshot.InitialSnapshot()):
		return "a snapshot must be applied in order, since it also says which rows are gone"
	case max(c.Record.TimestampMs, 0) < newestMs-m.Config.SilverTombstoneRetention.Milliseconds():
		return "they are older than silver.tombstone.retention.ms, or than seven days if that is not set, so the table may no longer know " +
			"what has happened to their rows since"
	}

	return m.whyNotLateInLog(c)
}

// whyNotLateInLog is the part of WhyNotLate that concerns the position of a change.
func (m *Merger) whyNotLateInLog(c *connectors.Change) string {
	const restarted = "the source's log has restarted, and only their order shows to which log they belong"
	l := m.State.Lineages
	for _, s := range l.Sources {
		if s.Cur != fold.FirstEpoch {
			return restarted
		}
	}

	key := fold.PartKey{Topic: c.Record.Topic, Partition: c.Record.Partition}
	if name := gather.LogName(c); name != l.First {
		key.Source = name
	}
	if l.Parts[key] == nil || l.Parts[key].MaxPos == "" || l.Sources[gather.LogName(c)] == nil || c.Kind == connectors.Tombstone {
		return ""
	}
	part, source := *l.Parts[key], *l.Sources[gather.LogName(c)]
	source.Names, source.Starts = slices.Clone(source.Names), slices.Clone(source.Starts)

	switch {
	case m.Sequenced():
		return "with silver.sequence.by, a late event cannot be distinguished from a repeated one"
	case c.Position == "" || c.PosQuality == connectors.OffsetOnly:
		return "they have no position in the source's log, unlike other changes of the table"
	case string(c.Position) > part.MaxPos && c.SourceTsNs != 0 && c.SourceTsNs < part.MaxTs:
		return restarted
	}

	if epoch, flipped := source.Assign(&part, c); flipped || epoch != fold.FirstEpoch {
		return restarted
	}
	return ""
}
