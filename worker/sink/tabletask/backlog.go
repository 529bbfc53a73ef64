package tabletask

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/packed"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/table/progress"
	"sluice.io/sluice/worker/tableio"
)

// If the progress key bronze/t#files is 900 and bronze/t#900 is 50,000, the task has merged the first 50,000 rows of the backlog in the
// files of version 900.

// backlogThreshold is the number of versions of a bronze table up to which they are read one by one. An input that is
// further behind reads the files that hold the rows now, which are far fewer, since the table is compacted.
const backlogThreshold = 256

// backlog is the reading of a bronze table by an input that is far behind, starting after version after.
//
// Its progress is in the silver table, under two progress keys of its own (D1): one is the version of bronze whose files
// are read, and the other the number of their rows that are merged. The next owner continues there. When all rows are
// merged, the progress of the bronze table itself moves to that version at once.
//
// Both versions may expire before that. The cursor, which is stored too, then shows where to continue in the newest one.
type backlog struct {
	rows        *bronze.Backlog
	cursor      *bronze.Cursor
	progressKey string
	begun       bool // the silver table has recorded which version is read
	outdated    bool // a file of that version was compacted and deleted

	idleLanes []*lane
}

func filesKey(path string) string               { return path + lakeformat.ProgressFiles }
func rowsKey(path string, version int64) string { return path + "#" + strconv.FormatInt(version, 10) }

// isRowsKey reports whether a progress key is that of the rows of a backlog of a bronze table.
func isRowsKey(progressKey, path string) bool {
	version, found := strings.CutPrefix(progressKey, path+"#")
	_, err := strconv.ParseInt(version, 10, 64)
	return found && err == nil
}

// isVersionExpired reports whether a version cannot be read by itself any more, because its files were compacted and
// vacuumed or its part of the log was deleted.
func isVersionExpired(err error) bool {
	return errors.Is(err, objstore.ErrNotFound) || errors.Is(err, delta.ErrVersionNotFound)
}

// openBacklog starts to read what is far behind, or continues where a previous owner or an outdated backlog stopped.
func (run *tableRun) openBacklog(ctx context.Context, input *bronzeInput) error {
	newest, err := input.table.Snapshot(ctx)
	if err != nil {
		return err
	}

	o := bronze.BacklogOptions{
		After:  input.Merged.Load(),
		Upto:   newest.Version,
		Topics: run.hasTopic,
		Moved:  run.env.Watchdog.Moved,
	}

	if input.backlog != nil {
		o.Cursor = input.backlog.cursor
		input.closeBacklog()
	} else {
		o.Cursor = run.storedCursor(input.path, newest, run.router.progress)
		if begun := run.router.progress(filesKey(input.path)); begun > o.After {
			o.Upto = begun
			o.Row = max(0, run.router.progress(rowsKey(input.path, begun)))
		}
	}

	// The lanes have the decoders.
	rows, err := bronze.OpenBacklog(ctx, input.table, nil, o)
	if isVersionExpired(err) && o.Upto != newest.Version {
		o.Upto, o.Row = newest.Version, 0
		rows, err = bronze.OpenBacklog(ctx, input.table, nil, o)
	}
	if err != nil {
		return err
	}

	run.env.Log.Info("the table is far behind, so it reads the current files of the bronze table instead of each version",
		"table", input.path, "merged", o.After, "newest", o.Upto, "from row", o.Row)
	input.backlog = &backlog{rows: rows, cursor: o.Cursor, progressKey: rowsKey(input.path, o.Upto)}
	return nil
}

// closeBacklog ends the reading. The next step starts again at what is merged.
func (input *bronzeInput) closeBacklog() {
	if input.backlog != nil {
		input.backlog.rows.Close()
		input.backlog = nil
	}
}

// nextFromBacklog returns the next changes of the backlog, of about budget bytes, and closes it at the end. more reports
// whether there are other changes to merge.
func (run *tableRun) nextFromBacklog(ctx context.Context, input *bronzeInput, budget int64, more bool) ([]silver.Batch, int64, error) {
	if input.backlog == nil || input.backlog.outdated {
		if err := run.openBacklog(ctx, input); err != nil {
			return nil, 0, err
		}
	}

	b := input.backlog
	if !b.begun {
		b.begun = true
		out := run.cursorBatches(input.path, b.cursor)
		if !b.rows.Expired() && !run.offsetsCurrent(input) {
			out = append(out, silver.Batch{ProgressKey: progress.OffsetsVersionKey(input.path), Version: input.Merged.Load()})
		}
		return append(out, silver.Batch{ProgressKey: filesKey(input.path), Version: b.rows.Upto()}), 0, nil
	}

	out, bytes, err := run.readBacklog(ctx, input, budget, more)
	if err != nil {
		return nil, 0, err
	}
	return append(run.cursorBatches(input.path, b.cursor), out...), bytes, nil
}

// restartBacklog makes the next step continue in the newest version, after a file was not found. It returns cause if that version needs the
// file too, since the file is then lost and has not expired.
func (input *bronzeInput) restartBacklog(ctx context.Context, cause error) error {
	newest, err := input.table.Snapshot(ctx)
	if err != nil {
		return err
	}
	if _, live := newest.File(input.backlog.rows.File()); live {
		return cause
	}
	input.backlog.outdated = true
	return nil
}

// checkRepeatable returns an error unless some changes can safely be merged although they may have been merged before. That holds only
// while the table has their tombstones (D5). An older insert would bring back a row that was deleted, truncated or swept.
func (run *tableRun) checkRepeatable(input *bronzeInput, packs []*packed.Pack) error {
	now := time.Now()
	var topic string
	var oldest int64
	for ref := range packed.Refs(packs) {
		r := ref.Template().Record
		if r.Topic != topic {
			topic = r.Topic
			oldest = now.Add(-run.cfg.For(topic).SilverTombstoneRetention).UnixMilli()
		}
		if ref.TimestampMs() >= oldest {
			continue
		}

		fix := "rebuild its tables (sluice table rebuild)"
		if !run.hasManyTables() {
			fix = "rebuild the table: " + notice.Rebuild(run.lake.URL(), run.env.Task.ID.Table, run.cfg.Name)
		}
		return tableio.Permanent(fmt.Errorf("an earlier release merged %s up to version %d, which has expired, and did not store the offsets. "+
			"Merging records older than silver.tombstone.retention.ms again could bring back deleted rows; %s",
			input.path, input.Merged.Load(), fix))
	}

	return nil
}
