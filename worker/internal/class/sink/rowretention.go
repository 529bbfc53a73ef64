package sink

import (
	"context"
	"fmt"
	"time"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/delta"
	"sluice.io/sluice/connectors/store"
	"sluice.io/sluice/worker/internal/sink/storedrows"
	"sluice.io/sluice/worker/internal/taskkit/rebuildlog"
)

// A change of properties can delete rows without shortening silver.retention.ms. Retention follows the partition's time column by default,
// so month(signup) makes a row of today expire if its user signed up long ago. This file words the warnings about such changes.

// countExpiringTimeout limits how long the validation of a configuration counts the rows of a topic that would expire.
const countExpiringTimeout = 2 * time.Second

// retentionNotes returns a note for each table of some topics from which the configuration may delete rows that it has kept so far. old
// is nil for a new connector.
func (s *connector) retentionNotes(ctx context.Context, lake store.Bucket, old *config.Sink, topics []string) (notes []config.Problem) {
	own := s.ForTopics(topics...)
	if own.SilverRetention <= 0 {
		return nil
	}
	before := own
	if old != nil {
		before = old.ForTopics(topics...)
	}

	counting, cancel := context.WithTimeout(ctx, countExpiringTimeout)
	defer cancel()

	for _, path := range s.tablesOf(ctx, lake, topics[0]) {
		t, err := delta.Open(ctx, lake, path)
		if err != nil {
			continue // A lake that is down must not prevent changes.
		}

		had, next := storedrows.PastRetention(t.Cached(), before.At(path)), rebuildlog.RetentionOf(own.At(path))
		if next.MayDeleteMore(had) {
			notes = append(notes, config.Problem{Key: config.RetentionKey, Note: true, Reason: retentionWarning(counting, t.Cached(), had, next)})
		}
	}

	return notes
}

// retentionWarning returns a sentence about the rows that a new retention deletes from a table. It counts them until ctx ends.
func retentionWarning(ctx context.Context, table *delta.Snapshot, old, next rebuildlog.Retention) string {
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
