package rebuild

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/dv"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/privacy/bans"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/silver/table/progress"
	"sluice.io/sluice/worker/sink/rebuild/restorepoint"
	"sluice.io/sluice/worker/sink/rebuild/storedrows"
)

// This file answers one question: can this table return to an earlier version without losing a record? The request asks it, and the task
// asks again when it has stopped the writers.

// Reversal is the undo of one table.
type Reversal struct {
	Table *delta.Snapshot
	To    rebuildlog.Target
	// Config is the reverted configuration, and Topics feed the table.
	Config *config.Sink
	Topics []string
	// Kafka is called only for topics without bronze. If it is nil, their records are not checked.
	Kafka func() (*kafka.Client, error)
	// known has topics whose offsets tables are open already. Each of hundreds of siblings would otherwise read their logs again.
	known  []*restorepoint.Status
	recent *class.RecentTables
	scans  *scanTurns
}

// Check returns the version to restore, which is nil if the table is emptied, and the offsets from which the topics must then be read
// again. Otherwise it returns a *Refusal.
func (r Reversal) Check(ctx context.Context) (old *delta.Snapshot, from rebuildlog.Offsets, err error) {
	if err := r.checkErasures(ctx); err != nil {
		return nil, nil, err
	}

	if r.To.Template == "" {
		old, err = r.oldVersion(ctx, r.To.Version)
	} else if admin.HasImportedRows(r.Table) {
		err = refusef("the table has imported rows, which cannot be fetched again")
	}
	if err != nil {
		return nil, nil, err
	}

	if err := r.checkForeignRows(ctx, old); err != nil {
		return nil, nil, err
	}

	from, err = r.firstMissing(ctx, old)
	if err != nil {
		return nil, nil, err
	}

	for _, topic := range slices.Sorted(maps.Keys(from)) {
		if layout.Of(r.Config, topic).HasRawRecords() {
			err = r.checkBronze(ctx, cmp.Or(old, r.Table), topic, from[topic])
		} else if r.Kafka != nil {
			err = r.checkKafka(ctx, topic, from[topic])
		}
		if err != nil {
			return nil, nil, err
		}
	}

	return old, from, nil
}

// firstMissing returns the offsets from which an old version, which may be nil, lacks records.
func (r Reversal) firstMissing(ctx context.Context, old *delta.Snapshot) (rebuildlog.Offsets, error) {
	var had, unfetched rebuildlog.Offsets
	if old != nil {
		had = silver.AppendedOffsets(old)
		if earlier := rebuildlog.Of(old).Undo(); earlier.HasRestored() {
			unfetched = earlier.From
		}
	}

	late, err := r.lateRecords(ctx, old)
	if err != nil {
		return nil, err
	}

	topics := slices.AppendSeq(late.Topics(), maps.Keys(unfetched))
	for topic, offsets := range silver.AppendedOffsets(r.Table) {
		if bronze.IsAhead(offsets, had[topic]) {
			topics = append(topics, topic)
		}
	}

	for _, topic := range topics {
		if !slices.Contains(r.Topics, topic) {
			return nil, refusef("the table has newer records of the topic %s, which no longer feeds it", topic)
		}
	}

	// If the old version ends at offset 500, reading starts there. But if a retry has since added the record at offset 120, or if an earlier
	// undo had yet to fetch it, it starts at 120.
	from := rebuildlog.Offsets{}
	for _, topic := range r.Topics {
		if _, hasRestorePoint := r.To.Offsets[topic]; !hasRestorePoint && !slices.Contains(topics, topic) {
			continue
		}

		first := higherOffsets(r.To.Offsets[topic], had[topic])
		for place := range late.Of(topic).Places() {
			first[place.Partition] = min(first[place.Partition], place.Offset)
		}

		if earlier, isUnfetched := unfetched[topic]; isUnfetched {
			for partition := range first {
				first[partition] = min(first[partition], earlier[partition])
			}
		}
		from[topic] = first
	}

	return from, nil
}

func (r Reversal) checkErasures(ctx context.Context) error {
	if rebuildlog.Of(r.Table)[delta.PropHistoryDropped] != r.To.HistoryDropped {
		return refusef("an erasure has run since, and has deleted the old versions")
	}

	for due, err := range r.Table.Table().Bucket().List(ctx, lakeformat.ErasuresDue, "") {
		if err != nil {
			return fmt.Errorf("check for erasures: %w", err)
		}
		if !r.isUnrelatedErasure(ctx, strings.TrimPrefix(due.Key, lakeformat.ErasuresDue)) {
			return refusef("an erasure is under way, whose rows might return. If it is about other tables, try again when it is done")
		}
	}
	return nil
}

// isUnrelatedErasure reports whether an erasure is known to be of another connector, and not to have reached the table's topics.
func (r Reversal) isUnrelatedErasure(ctx context.Context, object string) bool {
	lake := r.Table.Table().Bucket()
	text, err := lake.Get(ctx, lakeformat.ErasureReceipts+object)
	var receipt struct{ Connector string }
	isUnrelated := err == nil && json.Unmarshal(text, &receipt) == nil && receipt.Connector != r.Config.Name

	for _, topic := range r.Topics {
		// An erasure leaves bans for each topic that it reaches, which keep the erased values out of later records.
		hasBans, err := bans.HasErasures(ctx, lake, topic)
		isUnrelated = isUnrelated && err == nil && !hasBans
	}
	return isUnrelated
}

// versionOf returns a version of a table, or a *Refusal if it has expired.
func versionOf(ctx context.Context, t *delta.Table, version int64) (*delta.Snapshot, error) {
	old, err := t.SnapshotAt(ctx, version)
	if errors.Is(err, delta.ErrVersionNotFound) || lifecycle.IsDamage(err) {
		return nil, refuseGone(fmt.Sprintf("version %d has expired", version))
	}
	return old, err
}

// oldVersion returns a version of the table, or a *Refusal unless all its files exist.
func (r Reversal) oldVersion(ctx context.Context, version int64) (*delta.Snapshot, error) {
	t := r.Table.Table()
	old, err := versionOf(ctx, t, version)
	if err != nil {
		return nil, err
	}

	unseen, err := unseenFiles(ctx, old)
	if err != nil {
		return nil, err
	}
	if len(unseen) > 0 {
		return nil, refuseGone(fmt.Sprintf("%d are missing or truncated, such as %s", len(unseen), slices.Sorted(maps.Keys(unseen))[0]))
	}

	for f := range old.Files() {
		if f.DeletionVector == nil {
			continue
		}

		_, err := dv.Read(ctx, t.Bucket(), t.Path(), *f.DeletionVector)
		if errors.Is(err, objstore.ErrNotFound) || errors.Is(err, dv.ErrCorrupt) {
			return nil, refuseGone("the deletion vector of " + f.Path + " is missing or damaged")
		}
		if err != nil {
			return nil, err
		}
	}

	if rebuildlog.Of(old)[delta.PropColumnMappingMode] != rebuildlog.Of(r.Table)[delta.PropColumnMappingMode] {
		return nil, refusef("the table's column mapping has changed since, with silver.compatibility")
	}
	return old, nil
}

// lateRecords returns newerRecords if a reset or a retry may have added some below the offsets of the old version, and otherwise none.
func (r Reversal) lateRecords(ctx context.Context, old *delta.Snapshot) (deadletter.Set, error) {
	if old != nil && progress.Of(r.Table, "").LateMerges() == progress.Of(old, "").LateMerges() {
		return nil, nil
	}

	endTurn := r.scans.await(old, r.Table)
	defer endTurn()

	return newerRecords(ctx, old, r.Table)
}

// newerRecords returns the records that have rows in one version of a table, but not in another one, which may be nil. It reads all event
// IDs of both.
func newerRecords(ctx context.Context, other, s *delta.Snapshot) (deadletter.Set, error) {
	has, _, err := storedrows.Records(ctx, s, func() {})
	if err != nil {
		return nil, err
	}
	if other == nil {
		return has, nil
	}

	had, _, err := storedrows.Records(ctx, other, func() {})
	return has.Without(had), err
}

// checkBronze returns a *Refusal unless the bronze table of a topic has its records from some offsets on.
func (r Reversal) checkBronze(ctx context.Context, old *delta.Snapshot, topic string, from map[int32]int64) error {
	restore := RestoreFrom(r.Table, r.Config, []string{topic}, nil)
	restore.Recent = r.recent
	inputs, err := restore.readableInputs(ctx)
	if err != nil {
		return err
	}

	path := r.Config.BronzeTable(topic)
	// If the table has merged nothing from this bronze table, it needs nothing from it again.
	if progress.Of(r.Table, "").At(path) < 0 {
		return nil
	}
	if len(inputs) == 0 || !silver.Follows(old, path, inputs[0].Metadata.ID) {
		return refusef("%s was deleted or replaced, so it may lack the newer records", path)
	}

	for partition, begin := range bronze.Begins(inputs[0].Snapshot, topic) {
		if begin > from[partition] {
			return refusef("newer records have expired from bronze: offsets %d to %d of %s partition %d", from[partition], begin-1, topic, partition)
		}
	}
	return nil
}

// checkKafka returns a *Refusal unless Kafka has the records that were read of a topic from some offsets on.
func (r Reversal) checkKafka(ctx context.Context, topic string, from map[int32]int64) error {
	offsets, err := r.newestOffsets(ctx, topic)
	if err != nil {
		return err
	}

	until := silver.AppendedOffsets(r.Table)[topic]
	if offsets != nil {
		until = higherOffsets(until, bronze.Offsets(offsets, r.Config.Name, topic))
	}

	// Kafka need not have anything of a partition that has not advanced.
	maps.DeleteFunc(until, func(partition int32, next int64) bool { return next <= from[partition] })
	if len(until) == 0 {
		return nil
	}
	if offsets == nil {
		return refusef("the offsets of %s are missing from the lake, so its newer records cannot be fetched", topic)
	}

	logs, err := r.retainedOffsets(ctx, offsets, topic)
	if err != nil {
		return err
	}

	// Stored offsets are Kafka's plus a base, which rises when the topic is recreated. An offset below it belongs to the former topic.
	base := bronze.CurrentBase(offsets, topic)
	for _, partition := range slices.Sorted(maps.Keys(until)) {
		log, needed := logs[partition], kafka.Offsets{Start: max(from[partition]-base, 0), End: until[partition] - base}
		if first, wasRead := from[partition]; wasRead && first < base {
			return refusef("the topic %s was recreated, so Kafka no longer has all newer records", topic)
		}
		if log.Start > needed.Start || log.End < needed.End {
			return refusef("Kafka no longer has all newer records: the undo needs %s, and Kafka has %s", describeRange(topic, partition, needed),
				describeRange(topic, partition, log))
		}
	}

	return nil
}

// newestOffsets returns the newest version of a topic's offsets table, or nil if there is none.
func (r Reversal) newestOffsets(ctx context.Context, topic string) (*delta.Snapshot, error) {
	path := r.Config.OffsetsTable(topic)
	for _, status := range r.known {
		if status.Log == nil || status.Log.Path() != path {
			continue
		}
		if newest, err := status.Log.Confirm(ctx); err == nil { // Otherwise it may have been deleted or replaced.
			return newest, nil
		}
	}

	return layout.In(ctx, r.Table.Table().Bucket())(path)
}

// retainedOffsets returns the ranges of which Kafka has every record, for the topic that an offsets table has followed.
func (r Reversal) retainedOffsets(ctx context.Context, offsets *delta.Snapshot, topic string) (map[int32]kafka.Offsets, error) {
	client, err := r.Kafka()
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, askKafkaTimeout)
	defer cancel()

	found, err := client.Topics(ctx, topic)
	if len(found) == 0 {
		return nil, err
	}
	if _, err := bronze.ProgressOf(offsets, r.Config.Name, topic, found[0].ID, 0); err != nil {
		return nil, refusef("the topic %s was recreated, so Kafka no longer has all newer records", topic)
	}

	isCompacted, err := client.Compacted(ctx, topic)
	if err != nil && !errors.Is(err, kafka.ErrAuthorization) { // A sink works without the permission to read these settings.
		return nil, err
	}
	if isCompacted {
		return nil, refusef("the topic %s is compacted, so Kafka may no longer have all newer records", topic)
	}
	return class.EndsOf(ctx, client, topic)
}

// checkForeignRows returns a *Refusal if the table has more rows without a record than an old version, which may be nil.
func (r Reversal) checkForeignRows(ctx context.Context, old *delta.Snapshot) error {
	added, err := storedrows.CountWithoutRecord(ctx, r.Table, old)
	if added == 0 {
		return err
	}

	var removed int64
	if err == nil && old != nil {
		removed, err = storedrows.CountWithoutRecord(ctx, old, r.Table)
	}
	if err == nil && added > removed {
		return refusef("another program has added %d rows since, which no record would bring back. They have no _event_id. Move them to "+
			"another table first", added-removed)
	}
	return err
}
