package rebuild

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/silver/lifecycle/replace"
	"sluice.io/sluice/worker/sink/rebuild/restorepoint"
	"sluice.io/sluice/worker/tableio"
)

// Step 4 of an undo brings back the old files of each table, in one commit. If the old version had a partition up to offset 100,
// and the table has reached 130 since, the commit records that 100 to 129 must be added again.

// undoRequestTimeout is the age at which a request is withdrawn if it is still incomplete.
const undoRequestTimeout = 5 * time.Minute

// UndoEvent returns the event for the undo that a table has when a run starts, or nil.
func (t *Task) UndoEvent(ctx context.Context, table *delta.Snapshot) (lifecycle.Event, error) {
	request := rebuildlog.Of(table).Undo()
	if request == nil {
		return nil, nil
	}
	if request.HasRestored() {
		return lifecycle.Restored{}, nil
	}

	// A table that is undone alone reverts nothing. But the answer may have told the user to set back its partitions or its key.
	own := t.ownConfig(t.Config, table)
	isSetBack := request.To != nil && len(request.Topics) == 0 && silver.Fits(table, table.Table().Path(), own) != nil
	isReverted := isSetBack || ConfigDigest(own) == request.Config

	confirmed, err := t.confirmation(ctx, request)
	return lifecycle.UndoRequested{
		IsReady:     confirmed != nil && (isReverted || confirmed.HasBegun),
		IsOverdue:   time.Since(time.UnixMilli(request.RequestedMs)) > undoRequestTimeout,
		EndsRebuild: len(request.Topics) > 0 && rebuildlog.Of(table).Order().StoredMs == 0 && t.hasWriters(),
	}, err
}

// confirmation returns what the topics know of a request, or nil if they do not confirm it. A table that is undone alone needs none.
func (t *Task) confirmation(ctx context.Context, request *rebuildlog.Undo) (*restorepoint.Undo, error) {
	if len(request.Topics) == 0 {
		return &restorepoint.Undo{}, nil
	}

	first, err := t.statusOf(ctx, request.Topics[0])
	if err != nil {
		return nil, err
	}
	if first.Undo.RequestedMs != request.RequestedMs {
		return nil, nil
	}
	return &first.Undo, nil
}

// Restore performs lifecycle.Restore for a closed table, and returns the event that follows. That is nil if the request has gone.
func (t *Task) Restore(ctx context.Context, table *delta.Table) (lifecycle.Event, error) {
	err := t.restore(ctx, table)
	if IsRefusal(err) {
		return t.refused(table.Cached(), err), nil
	}
	if err == nil && rebuildlog.Of(table.Cached()).Undo().HasRestored() {
		return lifecycle.Restored{}, nil
	}
	return nil, err
}

// refused returns the event for a table that cannot be restored.
func (t *Task) refused(table *delta.Snapshot, cause error) lifecycle.Event {
	own := t.ownConfig(t.Config, table).TransformConfig()
	configs, _ := admin.TransformConfigsOf(table, own) // Opening the table reports a damaged property.
	var shown []string
	for _, era := range configs.Eras {
		shown = append(shown, lacking(era.TransformConfig, own, nil)...)
	}

	effect := ""
	if len(shown) > 0 {
		effect = ", since new rows show " + strings.Join(slices.Compact(slices.Sorted(slices.Values(shown))), ", ")
	}
	return lifecycle.UndoFailed{Text: fmt.Sprintf("The last change of %s was not undone, because %v. The table keeps its rows, but its "+
		"properties were already reverted and must be set again%s.", table.Table().Path(), cause, effect)}
}

func (t *Task) restore(ctx context.Context, table *delta.Table) error {
	request := rebuildlog.Of(table.Cached()).Undo()
	isPending := func(properties rebuildlog.Properties) bool {
		return properties.Undo() != nil && properties.Undo().RequestedMs == request.RequestedMs && !properties.Undo().HasRestored()
	}

	if t.hasWriters() { // The restore conflicts with each of their commits.
		if err := t.awaitFormerRuns(ctx); err != nil {
			return err
		}

		err := rebuildlog.Edit(ctx, table, func(properties rebuildlog.Properties) {
			if isPending(properties) {
				properties[admin.PropRebuilding] = "undo"
			}
		})
		if err != nil {
			return err
		}
	}

	_, err := tableio.Update(ctx, table, func(now *delta.Snapshot, c *delta.Commit) (bool, error) {
		if !isPending(rebuildlog.Of(now)) { // Another owner was faster, or the request was withdrawn.
			return false, nil
		}

		old, from, err := t.checkAndBegin(ctx, now, request)
		if err != nil {
			return false, err
		}
		return true, t.addRestore(ctx, c, old, from)
	})
	return err
}

// checkAndBegin is Reversal.Check. The first table of an undo decides for all: if it is refused, so are the others. Otherwise they follow
// even if Kafka has deleted records since. So does a table that contradicts the reverted properties, which would stop its topic.
func (t *Task) checkAndBegin(ctx context.Context, table *delta.Snapshot, request *rebuildlog.Undo,
) (old *delta.Snapshot, from rebuildlog.Offsets, err error) {
	t.deciding.Lock()
	decided := sync.OnceFunc(t.deciding.Unlock)
	defer decided()

	if refusal := t.refusals[request.RequestedMs]; refusal != nil {
		return nil, nil, refusal
	}

	reversal, release := t.reversal(ctx, table)
	defer release()

	switch origin := rebuildlog.Of(table).Origin(); {
	case request.To != nil:
		reversal.To = *request.To
	case origin != nil:
		reversal.To = origin.Target()
	default:
		return nil, nil, refusef("the table has no record of it")
	}

	confirmed, err := t.confirmation(ctx, request)
	if err != nil {
		return nil, nil, err
	}

	hasBegun := confirmed != nil && confirmed.HasBegun
	if hasBegun {
		decided()
	}
	if hasBegun || silver.Fits(table, table.Table().Path(), t.ownConfig(t.Config, table)) != nil {
		reversal.Kafka = nil
	}

	old, from, err = reversal.Check(ctx)
	if IsRefusal(err) && !hasBegun && len(request.Topics) > 0 {
		t.refusals = map[int64]error{request.RequestedMs: err}
	}
	if err != nil {
		return nil, nil, err
	}
	return old, from, t.beginUndo(ctx, request)
}

// reversal returns a Reversal without its target, and the function that releases its client.
func (t *Task) reversal(ctx context.Context, table *delta.Snapshot) (Reversal, func()) {
	release := func() {}
	connect := sync.OnceValues(func() (*kafka.Client, error) {
		client, done, err := t.Kafka(ctx)
		if err == nil {
			release = done
		}
		return client, err
	})

	reversal := Reversal{Table: table, Config: t.Config, Topics: t.topicsOf(table), Kafka: connect, known: t.statuses(), scans: &t.scans}
	return reversal, func() { release() }
}

// beginUndo ends the restore points of a request's topics. The commit to the first one competes with a cancellation.
func (t *Task) beginUndo(ctx context.Context, request *rebuildlog.Undo) error {
	var undo restorepoint.Undo
	for i, topic := range request.Topics {
		err := t.change(ctx, topic, func(status *restorepoint.Status) error {
			return status.Edit(ctx, func(r *restorepoint.Record) error {
				if i == 0 {
					undo = r.Undo
				}
				if undo.RequestedMs != request.RequestedMs {
					return errors.New("the undo was cancelled or repeated")
				}

				r.BeginUndo(undo, status.Wanted)
				return nil
			})
		})
		if err != nil {
			return err
		}
	}

	return nil
}

// addRestore makes a commit bring back an old version, or empty the table if that is nil. It records that the table then lacks its records
// from some offsets on.
func (t *Task) addRestore(ctx context.Context, c *delta.Commit, old *delta.Snapshot, from rebuildlog.Offsets) (err error) {
	now := c.Base()
	undo := rebuildlog.Of(now).Undo()
	contents, back := replace.Contents{Name: fmt.Sprint("undo-", now.Version)}, "back to no rows"

	if old == nil {
		contents.Metadata, err = t.emptiedMetadata(ctx, now, *undo.To)
	} else {
		back = fmt.Sprint("back to version ", old.Version)
		contents.Metadata = restoredMetadata(old, now)
		for f := range old.Files() {
			contents.Files = append(contents.Files, *f)
		}
	}

	if err != nil {
		return err
	}

	// Everything that follows the table treats this commit like any other replacement of all its rows.
	contents.Info = delta.CommitInfo{Operation: "REBUILD", OperationParameters: map[string]string{"connector": t.Config.Name, "undo": back}}

	undo.Restored = now.Version
	undo.From = from
	undo.Until = silver.AppendedOffsets(now)
	rebuildlog.Properties(contents.Metadata.Configuration).SetUndo(undo)

	// A frozen writer would otherwise repeat its refused commit on the restored table, with the properties that were reverted.
	if origin := rebuildlog.Of(now).Origin(); t.hasWriters() && (len(undo.Topics) > 0 || (origin != nil && len(origin.Revert) > 0)) {
		raiseFence(contents.Metadata.Configuration, t.Fence())
	}

	contents.Progress, err = t.restoredProgress(ctx, old, now)
	if err != nil {
		return err
	}
	contents.State, err = restoredState(ctx, old, now, contents.Progress.StateID())
	if err != nil {
		return err
	}

	endTurn := t.scans.await(old, now) // for the dead letters and the change data feed
	defer endTurn()

	if err := t.reopenLetters(ctx, old, now); err != nil {
		return err
	}
	return contents.AddTo(ctx, c)
}
