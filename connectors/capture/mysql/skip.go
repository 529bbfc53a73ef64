package mysql

import (
	"context"
	"fmt"
	"slices"

	"sluice.io/sluice/connectors/capture"
)

// flaw is why the rows of an event cannot be passed on. They are skipped, and the source repairs their table. But while the cause is a
// setting of the whole server, all tables would need that, so the log fails and is read again until the setting is corrected.
type flaw struct {
	reason, advice string
	// variable is the setting that causes the flaw unless it has the value wanted. It may be empty.
	variable, wanted string
}

var (
	missingColumns = &flaw{
		reason:   "a change was logged without some of its columns",
		advice:   "reconnect the sessions whose binlog_row_image is not FULL, including those in connection pools",
		variable: "binlog_row_image",
		wanted:   "FULL",
	}
	partialJSON = &flaw{
		reason:   "a change was logged with only a part of a JSON value",
		advice:   "reconnect the sessions whose binlog_row_value_options is not empty, including those in connection pools",
		variable: "binlog_row_value_options",
	}
	missingNames = &flaw{
		reason:   "a change was logged without the names of its columns",
		advice:   "make sure that binlog_row_metadata stays FULL",
		variable: "binlog_row_metadata",
		wanted:   "FULL",
	}
	missingKey = &flaw{
		reason: "a change was logged without a column of message.key.columns",
		advice: "make sure that the table has those columns",
	}
	oldFormat = &flaw{
		reason: "a change was logged with a time in a format that the log does not describe",
		advice: "convert the table with ALTER TABLE … FORCE",
	}
)

func unfitValue(column string) *flaw {
	return &flaw{
		reason: "a value of column " + column + " cannot be encoded",
		advice: "correct that value, or add the column to column.exclude.list",
	}
}

// skip queues the event that reports skipped rows, unless the transaction has one for their table.
func (l *log) skip(ctx context.Context, id capture.TableID, f *flaw) error {
	if slices.Contains(l.skipped, id) {
		return nil
	}

	if f.variable != "" {
		value, err := l.side.one(ctx, "SELECT @@global."+f.variable)
		if err != nil {
			return err
		}
		if value[0] != f.wanted {
			return fmt.Errorf("%s, because the server's %s is %s: set it to '%s'", f.reason, f.variable, value[0], f.wanted)
		}
	}

	l.skipped = append(l.skipped, id)
	l.queue = append(l.queue, capture.Event{Kind: capture.Skipped, Commit: l.commit, ID: id, Reason: f.reason, Advice: f.advice})
	return nil
}
