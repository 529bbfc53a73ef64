package mysql

import (
	"context"
	"fmt"
	"slices"

	"sluice.io/sluice/internal/capture"
)

// A user may have SELECT on some columns of a table instead of the whole table. The catalog then omits the others, but the log has them.

// lacksPrivilege reports whether the user may not select a column that a copy of the table needs.
func (t *tableInfo) lacksPrivilege(o *capture.Options) bool {
	for _, name := range t.primary {
		if c := t.column(name); c == nil || !c.readable {
			return true
		}
	}
	return slices.ContainsFunc(t.columns, func(c columnInfo) bool { return !c.readable && o.Columns.Matches(t.id.String()+"."+c.name) })
}

// hideUngranted hides the columns of a shape that the user may not select. If one is in the key, the rows are only counted. listed is the
// table as the catalog has it. If that is nil, the shape is marked instead, since only the caller remembers which columns were listed.
func (l *log) hideUngranted(ctx context.Context, s *shape, listed *tableInfo) error {
	unlisted := func(c capture.Column) bool { return listed.column(c.Name) == nil }
	if !slices.ContainsFunc(s.table.Columns, unlisted) {
		return nil
	}
	// The column may also have been dropped or renamed since. Only a user without any privilege on the whole table is denied this statement.
	_, err := l.side.texts(ctx, "SHOW CREATE TABLE "+quoteTable(s.id))
	switch {
	case err == nil, isError(err, errNoTable, errNoDatabase), listed == nil && isError(err, errLockTimeout):
		return nil
	case !isError(err, errTableDenied, errDatabaseDenied):
		return fmt.Errorf("check the privileges on table %s: %w", s.id, err)
	case listed == nil:
		s.table.Restricted = true
		return nil
	}
	for i, c := range s.table.Columns {
		if unlisted(c) {
			s.table.Columns[i].Hidden = true
		}
	}
	if slices.ContainsFunc(s.table.Key, func(i int) bool { return unlisted(s.table.Columns[i]) }) {
		s.table = nil
	}
	return nil
}
