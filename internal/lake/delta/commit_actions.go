package delta

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"uuid"
)

// This file turns a Commit into *actions*, the lines of an entry in the Delta log. They depend on the commit's *base*, the version that it
// is to follow, so they are built again if another writer commits first.

// build returns the actions of the commit on its current base, after checking the rules of a commit.
func (c *Commit) build(txnID string) (*Actions, error) {
	// A clock that is behind must not shorten the life of tombstones.
	now := c.table.now().UnixMilli()
	if !c.base.Timestamp.IsZero() {
		now = max(now, c.base.Timestamp.UnixMilli())
	}

	actions := &Actions{CDC: c.cdc}
	if err := c.buildProtocol(actions, now); err != nil {
		return nil, err
	}
	metadata := cmp.Or(actions.Metadata, c.base.Metadata)
	protocol := cmp.Or(actions.Protocol, c.base.Protocol)

	c.buildFiles(actions, now)
	if err := c.checkProgress(metadata, protocol); err != nil {
		return nil, err
	}
	for _, p := range c.progress {
		actions.Txns = append(actions.Txns, &Txn{AppID: p.appID, Version: p.to, LastUpdated: now})
	}

	actions.Domains = append(actions.Domains, c.domains...)
	if err := c.assignRowIDs(actions, protocol, metadata); err != nil {
		return nil, err
	}

	actions.CommitInfo = c.buildInfo(txnID, metadata, now)
	if tracksRows(protocol, metadata) { // The protocol lets a writer give changed rows new IDs, if it says so.
		tags := map[string]string{tagRowIDsPreserved: strconv.FormatBool(!c.losesRowIDs(actions))}
		maps.Copy(tags, c.info.Tags)
		actions.CommitInfo.Tags = tags
	}
	return actions, check(c.base, actions, protocol, metadata)
}

// buildFiles adds the actions that add and remove files. Delta has no action that changes a file, so one that gets a new deletion vector is
// removed and added again.
func (c *Commit) buildFiles(actions *Actions, now int64) {
	// A commit that only rearranges rows, as a compaction does, tells streaming readers that it has no new data.
	dataChange := !c.rearrange
	for _, file := range c.removes {
		actions.Removes = append(actions.Removes, removeOf(file, now, dataChange))
	}

	for _, change := range c.vectorChanges {
		actions.Removes = append(actions.Removes, removeOf(change.base, now, dataChange))
		if rows, ok := change.base.NumRecords(); ok && change.next.Cardinality == rows {
			continue // All rows are deleted.
		}

		added := *change.base
		added.DeletionVector = new(change.next)
		added.DataChange = dataChange
		// The rows with the minimum or maximum may be deleted now, so the statistics are marked as no longer exact.
		added.Stats = WideBounds(change.base.Stats)
		actions.Adds = append(actions.Adds, &added)
	}

	for _, file := range c.adds {
		added := *file
		added.DataChange = dataChange
		// What the writer has guaranteed about the file serves only to check the commit, and is not part of the log.
		added.Written = nil
		added.ModificationTime = cmp.Or(added.ModificationTime, now)
		actions.Adds = append(actions.Adds, &added)
	}
}

// checkProgress returns an error unless each txn has the version that the commit expects, so progress moves only by compare and set (D2).
//
// A txn is a writer's progress. A commit that moves an offset from 100 to 150 fails if its base has 120, since it would repeat 20 records.
func (c *Commit) checkProgress(metadata *Metadata, protocol *Protocol) error {
	if retention, ok := metadata.Configuration[PropTxnRetention]; ok && len(c.progress) > 0 {
		return &UnsupportedError{
			Write: true,
			Reason: fmt.Sprintf("its property %s=%s allows writers to discard the recorded progress, so rows would be duplicated; "+
				"remove it: ALTER TABLE … UNSET TBLPROPERTIES ('%s')", PropTxnRetention, retention, PropTxnRetention),
		}
	}

	// The commit moves the txns in c.progress, and only depends on those in c.expected. The version -1 stands for a missing txn.
	for _, p := range slices.Concat(c.progress, c.expected) {
		got := c.base.TxnVersion(p.appID)
		if want := max(p.from, -1); got != want {
			return fmt.Errorf("%w: %s is at %d in version %d, not at %d", ErrProgress, p.appID, got, c.base.Version, want)
		}
	}

	return nil
}

// buildInfo returns the commitInfo action. If the outcome of a write is unknown, the writer searches the log for its txnID (D3).
func (c *Commit) buildInfo(txnID string, metadata *Metadata, now int64) *CommitInfo {
	info := c.info
	fillInfo(&info, now)
	info.Operation = cmp.Or(info.Operation, "WRITE")
	info.TxnID = txnID
	info.ReadVersion = new(c.base.Version)
	info.IsBlindAppend = new(c.isBlindAppend())

	switch {
	case c.rearrange:
		info.IsolationLevel = "SnapshotIsolation"
	case c.isolation == Serializable:
		info.IsolationLevel = "Serializable"
	default:
		info.IsolationLevel = "WriteSerializable"
	}

	if strings.EqualFold(metadata.Configuration[PropEnableICT], "true") {
		// In-commit timestamps (ICT) must rise with each version, even if the clock does not.
		info.InCommitTimestamp = new(max(now, c.base.ict+1))
	}
	return &info
}

// fillInfo sets the time of a commit, and the defaults of its other fields.
func fillInfo(i *CommitInfo, now int64) {
	i.Timestamp = now
	if i.EngineInfo == "" {
		i.EngineInfo = EngineInfo
	}
	if i.TxnID == "" {
		i.TxnID = uuid.New().String()
	}
}

// removeOf returns the action that removes a file.
func removeOf(f *Add, now int64, change bool) *Remove {
	return &Remove{
		Path:                    f.Path,
		DeletionTimestamp:       now,
		DataChange:              change,
		ExtendedFileMetadata:    true,
		PartitionValues:         f.PartitionValues,
		Size:                    f.Size,
		DeletionVector:          f.DeletionVector,
		BaseRowID:               f.BaseRowID,
		DefaultRowCommitVersion: f.DefaultRowCommitVersion,
	}
}

// buildProtocol sets metaData and protocol of the commit, which is made at time now.
func (c *Commit) buildProtocol(actions *Actions, now int64) error {
	base := c.base
	proto := base.Protocol
	needed := c.features

	if meta := c.metadata; meta != nil {
		if meta.ID == "" {
			meta.ID = base.Metadata.ID
		}

		sc, err := parseSchema(meta)
		if err != nil {
			return err
		}
		if meta.CreatedTime == 0 {
			meta.CreatedTime = base.Metadata.CreatedTime
		}

		c.enableInCommitTimestamps(meta, now)
		needed = append(neededFeatures(sc, meta.Configuration, nil), needed...)
		actions.Metadata = meta
	}

	if len(c.domains) > 0 {
		needed = append(needed, FeatureDomainMetadata)
	}

	upgraded, err := proto.WithFeatures(needed...)
	if err != nil {
		return err
	}
	if !upgraded.equal(proto) {
		actions.Protocol = upgraded
	}
	return nil
}

// enableInCommitTimestamps records the version and time from which in-commit timestamps exist, if the commit turns them on: those of
// the commit itself.
func (c *Commit) enableInCommitTimestamps(m *Metadata, now int64) {
	base := c.base
	if strings.EqualFold(m.Configuration[PropEnableICT], "true") && !base.PropertyIs(PropEnableICT) {
		m.Configuration[PropICTEnablementVersion] = fmt.Sprint(base.Version + 1)
		m.Configuration[PropICTEnablementTime] = fmt.Sprint(max(now, base.ict+1))
	}
}
