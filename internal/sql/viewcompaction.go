package sql

import (
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/rows"
)

// rescuedColumn has the values that did not fit their columns in silver.
const rescuedColumn = "_rescued_data"

// isOwnCompaction reports whether a commit is a compaction by Sluice. dataChange=false is not enough: another program may bring deleted
// rows back, and the erasure of a column, which has UserMetadata, changes values.
func isOwnCompaction(commit delta.CommitEntry) bool {
	info := commit.CommitInfo
	if info == nil || info.EngineInfo != delta.EngineInfo || info.UserMetadata != "" || commit.Metadata != nil {
		return false
	}
	return info.Operation == "OPTIMIZE" || info.Operation == "REORG"
}

// onlyMovesRows reports whether the next commit of a log is known to leave the rows of the scan as they are.
func (l *scanFlow) onlyMovesRows(commit delta.CommitEntry, log *changeLog) (bool, error) {
	if !isOwnCompaction(commit) {
		return false, nil
	}
	if l.snap.Schema().Index(rescuedColumn) < 0 {
		return true, nil
	}

	var inputs []*delta.Add
	for _, removed := range commit.Removes {
		if file := log.of(removed.Path).after; file != nil {
			inputs = append(inputs, file)
		}
	}

	for _, part := range l.n.table.parts {
		if keeps, err := l.keepsColumn(l.n.table.schema.Fields[part.field], inputs, commit.Adds); !keeps {
			return false, err
		}
	}
	return true, nil
}

// keepsColumn reports whether a compaction has left a column as it was. It replaces a NULL with the rescued value if that fits by now,
// except in columns of text. Statistics usually answer this without a read.
func (l *scanFlow) keepsColumn(column schema.Field, inputs, outputs []*delta.Add) (bool, error) {
	hasRescued := rows.Not{Of: rows.Term{Column: rescuedColumn, Op: rows.IsNull}}
	if column.Name == rescuedColumn {
		n, err := l.count(inputs, hasRescued)
		return err == nil && n == 0, err
	}
	if column.Type.Kind == schema.String {
		return true, nil
	}

	mayChange := rows.And{hasRescued, rows.Term{Column: column.Name, Op: rows.IsNull}}
	before, err := l.count(inputs, mayChange)
	if before == 0 {
		return err == nil, err
	}
	after, err := l.count(outputs, mayChange)
	return after == before, err
}

// count returns the number of rows in some files that satisfy a condition, or 0 and an error.
func (l *scanFlow) count(files []*delta.Add, where rows.Predicate) (n int64, _ error) {
	if len(files) == 0 {
		return 0, nil
	}

	o := rows.Options{Files: files, Where: where, Columns: []string{}, Parallel: l.opts.Parallel, Reuse: true}
	for b, err := range rows.Scan(l.run.ctx, l.snap, o) {
		if err != nil {
			return 0, err
		}
		n += b.Record.NumRows()
	}
	return n, nil
}
