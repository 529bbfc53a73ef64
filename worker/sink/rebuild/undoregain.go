package rebuild

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/sink/rebuild/storedrows"
	"sluice.io/sluice/worker/tableio"
)

// If Kafka deletes records before an undo has fetched them, the version before the undo has their only rows. The table then takes them from
// there, like a rebuild that copies rows. They keep what the reverted properties have done to them, so the undo fails.
//
// The table does not simply return to that version, because it lacks the rows that have arrived since, and contradicts the configuration.

// Regainer is an open table that takes rows back.
type Regainer struct {
	// Progress and Merge are those of its Merger.
	Progress func(input string) int64
	Merge    func(context.Context, []silver.Batch) error
	// Budget limits the bytes of one merge.
	Budget int64
	Log    *slog.Logger
}

// Regain performs lifecycle.Regain, and returns the event that follows.
func (t *Task) Regain(ctx context.Context, restored *delta.Snapshot, into Regainer) (lifecycle.Event, error) {
	text := "The undo of " + restored.Table().Path() + " has failed, because Kafka deleted records before they were fetched again. "
	records, err := t.regain(ctx, restored.Table(), into)
	if _, isUnfit := errors.AsType[*storedrows.RowError](err); isUnfit || IsRefusal(err) {
		version := rebuildlog.Of(restored).Undo().Restored
		return lifecycle.UndoFailed{Text: fmt.Sprintf("%sTheir rows cannot be copied from version %d, because %v.", text, version, err)}, nil
	}
	if err != nil {
		return nil, err
	}

	return lifecycle.UndoFailed{Text: fmt.Sprintf("%sThe table has lost no row and is restored, but the rows of %d records keep their "+
		"hashes, NULLs and "+
		"converted values, and events that the reverted properties had dropped stay missing.", text, records)}, nil
}

// regain copies the missing rows, and returns the number of their records. The next owner continues at the position that is stored under a
// progress key (D1).
func (t *Task) regain(ctx context.Context, table *delta.Table, into Regainer) (int64, error) {
	undo, err := t.markIncomplete(ctx, table)
	if err != nil {
		return 0, err
	}

	incomplete, err := versionOf(ctx, table, undo.Incomplete)
	if err != nil {
		return 0, err
	}
	before, missing, err := t.missingRows(ctx, incomplete, undo)
	if missing.Len() == 0 {
		return 0, err
	}

	own := t.ownConfig(t.Config, incomplete)
	source, err := storedrows.NewSource(before, own, own, t.topicsOf(before))
	if err != nil {
		return 0, err
	}
	source.InBronze = func(e admin.Event) bool {
		return !missing.Has(apitypes.RecordPlace{Topic: e.Topic, Partition: e.Partition, Offset: e.Offset})
	}

	reader, input := storedrows.NewReader(source, into.Log), fmt.Sprint(lakeformat.ProgressRegained, undo.Restored)
	for into.Progress(input) != storedrows.End {
		batches, err := reader.NextMissing(ctx, input, into.Progress(input), into.Budget)
		if err := cmp.Or(t.checkNotErased(ctx, before), err); err != nil {
			return 0, err
		}
		if err := into.Merge(ctx, batches); err != nil {
			return 0, err
		}
	}

	return missing.Len(), nil
}

// markIncomplete fixes the version from which rows are missing, unless an earlier run has done so, and returns the table's undo. It also
// adds the transform configs of these rows to those of the table, so that a later rebuild masks none of them twice.
func (t *Task) markIncomplete(ctx context.Context, table *delta.Table) (undo *rebuildlog.Undo, err error) {
	_, err = tableio.Update(ctx, table, func(now *delta.Snapshot, c *delta.Commit) (bool, error) {
		undo = rebuildlog.Of(now).Undo()
		if !undo.HasRestored() {
			return false, fmt.Errorf("%w: another owner has ended the undo", silver.ErrFenced)
		}
		if undo.Incomplete > 0 {
			return false, nil
		}

		before, err := versionOf(ctx, table, undo.Restored)
		if err != nil {
			return false, err
		}

		present := t.ownConfig(t.Config, now).TransformConfig()
		had, errHad := admin.TransformConfigsOf(before, present)
		configs, errHas := admin.TransformConfigsOf(now, present)
		for _, era := range had.Eras {
			configs.Earlier = append(configs.Earlier, era.TransformConfig)
		}

		undo.Incomplete = now.Version
		metadata := now.Metadata.Clone()
		metadata.Configuration[admin.PropTransformConfigs] = configs.String()
		rebuildlog.Properties(metadata.Configuration).SetUndo(undo)

		c.SetMetadata(metadata)
		c.Rearrange() // so that it does not lose to appends
		c.Info(delta.CommitInfo{Operation: "SET TBLPROPERTIES"})
		return true, errors.Join(errHad, errHas)
	})
	return undo, err
}

// missingRows returns the version before an undo, and the records that have rows there, but have become neither rows of a later version
// nor dead letters when they were due to be fetched.
func (t *Task) missingRows(ctx context.Context, later *delta.Snapshot, undo *rebuildlog.Undo) (*delta.Snapshot, deadletter.Set, error) {
	before, err := versionOf(ctx, later.Table(), undo.Restored)
	if err != nil {
		return nil, nil, err
	}

	endTurn := t.scans.await(later, before)
	defer endTurn()

	gone, err := newerRecords(ctx, later, before)
	if err != nil {
		return nil, nil, err
	}
	dead, err := t.Letters.Read(ctx, t.Config.Name, time.Now())
	if err != nil {
		return nil, nil, err
	}

	missing := deadletter.Set{}
	for place := range gone.Without(dead.Open).Places() {
		if from, isFetched := undo.From[place.Topic]; isFetched && place.Offset >= from[place.Partition] {
			missing.Add(place)
		}
	}
	return before, missing, nil
}

// checkNotErased returns a *Refusal if the rows of an earlier version may include erased ones.
func (t *Task) checkNotErased(ctx context.Context, before *delta.Snapshot) error {
	now, err := before.Table().Snapshot(ctx)
	if err != nil {
		return err
	}

	to := rebuildlog.Target{HistoryDropped: rebuildlog.Of(before)[delta.PropHistoryDropped]}
	return Reversal{Table: now, To: to, Config: t.Config, Topics: t.topicsOf(now)}.checkErasures(ctx)
}
