package rebuild

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/apitypes"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/sink/rebuild/restorepoint"
	"sluice.io/sluice/worker/sink/rebuild/storedrows"
)

// RetentionWarning returns a sentence about the rows that a new retention deletes from a table. It counts them until ctx ends.
func RetentionWarning(ctx context.Context, table *delta.Snapshot, old, next rebuildlog.Retention) string {
	text := fmt.Sprintf("The retention of %s changes from %s to %s", table.Table().Path(), old, next)
	expiring, err := storedrows.CountExpiring(ctx, table, old, next)
	switch {
	case expiring == 0:
		return text + ", so its rows may be deleted earlier."
	case err != nil:
		return fmt.Sprintf("%s, which deletes at least %d rows that it has kept so far.", text, expiring)
	}
	return fmt.Sprintf("%s, which deletes %d rows that it has kept so far.", text, expiring)
}

// retentionAdvice says why rows expire only in the new table, and how to keep them.
func retentionAdvice(old, next rebuildlog.Retention) string {
	change := fmt.Sprintf("The retention would change from %s to %s. To keep the rows, ", old, next)
	switch {
	case !next.MayDeleteMore(old):
		return fmt.Sprintf("The retention would delete them, because %s gets other values. To keep the rows, leave that column as it is",
			next.Column)
	case old.Ms == 0:
		return change + "do not set " + config.RetentionKey
	case old.Column == next.Column:
		return fmt.Sprintf("%sset %s=%d", change, config.RetentionKey, old.Ms)
	case old.Column == "":
		return change + "add timestamp to format.append.metadata, and set " + config.RetentionColumnKey + "=_kafka_timestamp"
	}

	return change + "set " + config.RetentionColumnKey + "=" + old.Column
}

const kindRetentionShortened = "retention-shortened"

// reportRetention keeps a notice while the retention from a put or a file deletes rows that an undo would bring back. A rebuild asks for
// --drop-rows instead.
func (t *Task) reportRetention(topic *restorepoint.Status) {
	next := rebuildlog.RetentionOf(t.Config.For(topic.Name))
	had := next
	if topic.HasOpenChange() && topic.Open.Ended == "" && topic.Rebuild == nil {
		former := apitypes.Patched(t.Props, topic.Open.Former.Revert(t.Props, topic.Name, true))
		if before, err := config.Parse(former, t.Defaults); err == nil {
			had = rebuildlog.RetentionOf(before.For(topic.Name))
		}
	}

	key := notice.Key{Kind: kindRetentionShortened, Table: topic.Name}
	if !next.MayDeleteMore(had) || len(topic.Open.Tables) == 0 {
		t.Notices.Clear(key)
		return
	}

	paths, until := slices.Sorted(maps.Keys(topic.Open.Tables)), topic.Open.UndoUntil(time.UnixMilli(topic.Open.TakenMs))
	text := fmt.Sprintf("The retention has changed from %s to %s, so older rows are deleted from %s. The lake may have no other "+
		"copy.", had, next, listSiblings(paths))
	repair := notice.Advise("", "If that was a mistake: "+undoCommand(paths[0]),
		"You can undo it until "+until.Format(time.RFC3339)+", as long as bronze or Kafka keeps the records that arrive in the meantime.")
	t.Notices.Raise(notice.Notice{Key: key, Standing: true, Text: text, Repair: repair})
}
