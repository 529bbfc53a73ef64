package rebuild

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/tableio"
)

// Step 5 of an undo makes rows of the newer records again. With bronze, the task merges them by itself. Without it, they must come
// from Kafka, so the undo stores a reset in the topic's offsets table, which the partition readers carry out.

// Refetch resets a topic without bronze to the records that some restored tables lack, once. It reports whether the partition readers are
// done.
func (t *Task) Refetch(ctx context.Context, offsets *delta.Table, topic string, restored []*delta.Snapshot) (isDone bool, err error) {
	restored = slices.DeleteFunc(slices.Clone(restored), func(table *delta.Snapshot) bool {
		_, inputs := rebuildlog.Of(table).Undo().From[topic]
		return !inputs
	})
	if len(restored) == 0 {
		return true, nil
	}

	var until map[int32]int64
	for _, table := range restored {
		until = higherOffsets(until, rebuildlog.Of(table).Undo().Until[topic])
	}
	if !layout.Of(t.Config, topic).HasManyTables() {
		if err := bronze.RaiseOffsets(ctx, offsets, t.Config.Name, topic, until); err != nil {
			return false, err
		}
	}

	// A reset ends at the offsets of the topic, which one of many tables may be ahead of. If the table is at 100 and the topic at 90, the
	// table would skip the ten records in between. So the reset waits until the partition readers have passed them.
	if bronze.IsAhead(until, bronze.Offsets(offsets.Cached(), t.Config.Name, topic)) {
		return false, nil
	}

	newest, err := tableio.Update(ctx, offsets, func(_ *delta.Snapshot, c *delta.Commit) (bool, error) {
		return t.addReset(c, topic, restored), nil
	})
	if err != nil {
		return false, tableio.Retry(fmt.Errorf("reset the offsets of %s: %w", topic, err))
	}
	return !bronze.IsBeingReset(newest, topic), nil
}

// addReset adds one reset for some restored tables to a commit of an offsets table, or returns false if that has it already.
//
// The records are also stored as a gap, which the reset closes. If Kafka deletes some first, CloseStoredGaps decides on it.
func (t *Task) addReset(c *delta.Commit, topic string, restored []*delta.Snapshot) bool {
	offsets, connector := c.Base(), t.Config.Name
	ends := bronze.Offsets(offsets, connector, topic)
	first, metadata := maps.Clone(ends), offsets.Metadata.Clone()

	now := time.Now()
	var steps []tableio.Step
	for _, table := range restored {
		undo := rebuildlog.Of(table).Undo()
		app := fmt.Sprintf("%s%s/%d", lakeformat.TxnUndo, table.Metadata.ID, undo.Restored)
		if _, isStored := offsets.Txn(app); isStored {
			continue
		}

		steps = append(steps, tableio.Step{App: app, From: -1, To: now.UnixMilli()})
		for partition := range first {
			first[partition] = min(first[partition], undo.From[topic][partition])
		}

		// A partition reader with the reverted filter must not carry out the reset.
		raiseFence(metadata.Configuration, cluster.ParseFence(rebuildlog.Of(table)[cluster.FenceProperty]))
	}

	if len(steps) == 0 {
		return false
	}

	// Stored offsets are Kafka's plus a base, which is 0 unless the topic was recreated. Cursors and targets are Kafka's own offsets.
	base, cursors := bronze.CurrentBase(offsets, topic), bronze.Cursors(offsets, connector, topic)
	targets := map[int32]int64{}
	for partition, end := range ends {
		if from := max(first[partition], base); from < end {
			targets[partition] = min(from-base, cursors[partition]) // An operator's reset may be pending.
			steps = append(steps, bronze.Gap{Topic: topic, Partition: partition, From: from, End: end}.Steps(offsets, now)...)
		}
	}

	for _, step := range append(steps, bronze.ResetSteps(offsets, topic, targets)...) {
		c.Progress(step.App, step.From, step.To)
	}
	c.SetMetadata(metadata)
	c.Info(delta.CommitInfo{Operation: "RESET OFFSETS", OperationParameters: map[string]string{"undo": restored[0].Table().Path()}})
	return true
}

// HasResetForUndo reports whether any undo has stored a reset in an offsets table.
func HasResetForUndo(offsets *delta.Snapshot) bool {
	for txn := range offsets.Txns() {
		if strings.HasPrefix(txn.AppID, lakeformat.TxnUndo) {
			return true
		}
	}
	return false
}

// IsGapOfUndo reports whether an undo has stored a gap. Its txn has the time of its gaps, or 1 before release 0.10.
func IsGapOfUndo(offsets *delta.Snapshot, gap bronze.Gap) bool {
	for txn := range offsets.Txns() {
		if strings.HasPrefix(txn.AppID, lakeformat.TxnUndo) && txn.Version == gap.FoundMs {
			return true
		}
	}
	return false
}

// CloseStoredGaps closes the gaps that the reset of an undo has left, if the lake has stored all their records. Those return as rows in
// the next step, so nobody must send them again.
func (t *Task) CloseStoredGaps(ctx context.Context, offsets *delta.Table, topic string) error {
	newest := offsets.Cached()
	gaps := slices.DeleteFunc(bronze.OpenGaps(newest, topic), func(g bronze.Gap) bool { return g.Table != "" || !IsGapOfUndo(newest, g) })
	if len(gaps) == 0 {
		return nil
	}

	dead, err := t.Letters.Read(ctx, t.Config.Name, time.Now())
	if err != nil {
		return err
	}

	stored := storedRecords{places: dead.Open.With(nil), from: map[int32]int64{}}
	for _, path := range layout.Of(t.Config, topic).TablesIn(newest) {
		switch err := t.addRecords(ctx, &stored, topic, path); {
		case IsRefusal(err), lifecycle.IsDamage(err):
			stored.mayHaveDropped = true
		case err != nil:
			return err
		}
	}

	return bronze.CoverGaps(ctx, offsets, slices.DeleteFunc(gaps, stored.lacksAny))
}

// storedRecords describes what the lake had of a topic before an undo.
type storedRecords struct {
	// places has the records with a row or a dead letter, and from the first offsets that the undo fetches again.
	places deadletter.Set
	from   map[int32]int64
	// mayHaveDropped means that the reverted properties may have left records without a row. Otherwise an offset that was read and has no
	// row would not get one now either: it is a transaction marker, for example, or an aborted record.
	mayHaveDropped bool
}

// lacksAny reports whether a gap of the undo has a record that the tables should have, and have never stored.
func (s storedRecords) lacksAny(g bronze.Gap) bool {
	end := g.End
	if from, isFetched := s.from[g.Partition]; isFetched && !s.mayHaveDropped {
		end = min(end, from) // It may include an earlier gap.
	}

	place := apitypes.RecordPlace{Topic: g.Topic, Partition: g.Partition, Offset: g.From}
	for place.Offset < end && s.places.Has(place) {
		place.Offset++
	}
	return place.Offset < end
}

// addRecords adds the records that have rows in a table, or had some before its undo.
func (t *Task) addRecords(ctx context.Context, to *storedRecords, topic, path string) error {
	now, err := layout.In(ctx, t.Lake)(path)
	if now == nil {
		return err
	}

	has, err := newerRecords(ctx, nil, now)
	if err != nil {
		return err
	}
	to.places.AddAll(has)

	undo := rebuildlog.Of(now).Undo()
	if !undo.HasRestored() { // If its undo has already failed, the reverted properties are unknown.
		to.mayHaveDropped = to.mayHaveDropped || rebuildlog.Of(now)[lakeformat.PropUndoFailure] != ""
		return nil
	}

	before, has, err := t.missingRows(ctx, now, undo)
	if err != nil {
		return err
	}
	to.places.AddAll(has)
	to.mayHaveDropped = to.mayHaveDropped || mayDropMore(before, now, t.ownConfig(t.Config, now).TransformConfig())

	for partition := range undo.Until[topic] {
		if first, isKnown := to.from[partition]; !isKnown || undo.From[topic][partition] < first {
			to.from[partition] = undo.From[topic][partition]
		}
	}
	return nil
}

// mayDropMore reports whether the version before an undo had another key, retention, filter or transform than the restored table.
func mayDropMore(before, restored *delta.Snapshot, present smt.TransformConfig) bool {
	for _, name := range []string{lakeformat.PropKeys, lakeformat.PropRetention} {
		if rebuildlog.Of(before)[name] != rebuildlog.Of(restored)[name] {
			return true
		}
	}

	configs, err := admin.TransformConfigsOf(before, present)
	if err != nil {
		return true // Opening the table reports a damaged property.
	}

	for _, era := range configs.Eras {
		configs.Earlier = append(configs.Earlier, era.TransformConfig)
	}
	return slices.ContainsFunc(configs.Earlier, func(r smt.TransformConfig) bool {
		return r.Decoding != present.Decoding || (r.Filter != "" && r.Filter != present.Filter)
	})
}

// IsComplete reports whether a restored table has got all its newer records, when the partition readers are done.
func (t *Task) IsComplete(ctx context.Context, restored *delta.Snapshot) (bool, error) {
	undo := rebuildlog.Of(restored).Undo()
	if undo.Incomplete > 0 {
		return false, nil
	}

	reversal, release := t.reversal(ctx, restored)
	defer release()

	hasDoubt := false
	for topic, from := range undo.From {
		if layout.Of(t.Config, topic).HasRawRecords() {
			continue
		}

		err := reversal.checkKafka(ctx, topic, from)
		if err == nil { // What Kafka still has, it had for the partition readers.
			continue
		}
		if !IsRefusal(err) {
			return false, tableio.Retry(err)
		}

		offsets, err := layout.In(ctx, t.Lake)(t.Config.OffsetsTable(topic))
		if offsets == nil || len(bronze.OpenGaps(offsets, topic)) > 0 {
			return false, err
		}
		hasDoubt = true
	}

	if !hasDoubt {
		return true, nil
	}

	// The start of a gap never falls, so it may not have covered all records. Or CloseStoredGaps has closed it. Only the rows can tell.
	now, err := restored.Table().Snapshot(ctx)
	if err != nil {
		return false, err
	}
	_, missing, err := t.missingRows(ctx, now, undo)
	if IsRefusal(err) {
		return false, nil
	}
	return missing.Len() == 0, err
}

// ResolveLetters marks the dead letters of the reverted properties as resolved whose records the partition readers have now made rows of a
// table.
func (t *Task) ResolveLetters(ctx context.Context, table *delta.Table) error {
	dead, err := t.Letters.Read(ctx, t.Config.Name, time.Now())
	if err != nil {
		return err
	}

	// Merges from bronze do this themselves. A record with several events may have both rows and a letter.
	open, own := dead.Open.Of(t.Topics...), t.ownConfig(t.Config, table.Cached())
	if copies, _ := own.CopiesRows(); open.Len() == 0 || !t.hasWriters() || own.SplitsRecords() || copies {
		return nil
	}

	now, err := table.Snapshot(ctx)
	if err != nil {
		return err
	}

	endTurn := t.scans.await(now)
	defer endTurn()

	stored, err := newerRecords(ctx, nil, now)
	if stored.Among(open).Len() == 0 {
		return err
	}

	_, err = t.Letters.Update(ctx, t.Config.Name, func(_ *deadletter.Letters, s *deadletter.State) error {
		s.Resolved[table.Path()] = s.Resolved[table.Path()].With(stored.Among(open))
		return nil
	})
	return err
}

// EndUndo performs lifecycle.EndUndo for the undo that a version of a table has. failure is the text of a lifecycle.UndoFailed, or empty.
func EndUndo(ctx context.Context, table *delta.Snapshot, failure string) error {
	ours := rebuildlog.Of(table).Undo()

	return rebuildlog.Edit(ctx, table.Table(), func(properties rebuildlog.Properties) {
		switch undo := properties.Undo(); {
		case undo == nil || undo.RequestedMs != ours.RequestedMs || undo.Restored != ours.Restored: // Another owner has gone on.
		case undo.HasRestored():
			properties.EndUndo(failure)
		default: // Its writers may have been stopped, and go on when the table is opened.
			properties.EndUndo(cmp.Or(failure, withdrawnText(table.Table().Path())))
		}
	})
}
