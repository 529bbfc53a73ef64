package mysql

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/capture"
)

// A user may have SELECT on some columns of a table instead of the whole table. The catalog then omits the others, but the log has them.

// deniedColumns returns the columns that a copy of the table needs, and that the user may not select.
func (t *tableInfo) deniedColumns(o *capture.Options) (denied []string) {
	for _, name := range t.primary {
		if c := t.column(name); c == nil || !c.readable {
			denied = append(denied, name)
		}
	}

	for _, c := range t.columns {
		if !c.readable && o.Columns.Matches(t.id.String()+"."+c.name) && !slices.Contains(denied, c.name) {
			denied = append(denied, c.name)
		}
	}
	return denied
}

// missingPrivilege returns a finding if the user may not select a column that a copy of the table needs, or nil. If the user may select
// other columns, the fix keeps to privileges on columns.
func (d *database) missingPrivilege(t *tableInfo, key []string) *capture.Finding {
	denied := t.deniedColumns(d.o)
	if len(denied) == 0 {
		return nil
	}

	target := " ON " + quoteTable(t.id) + " TO " + d.account + ";"
	isReadable := func(c columnInfo) bool { return c.readable }
	if !slices.ContainsFunc(t.columns, isReadable) || slices.Contains(denied, "") { // a part of an index may have no name
		return &capture.Finding{
			Table:  t.id,
			Repair: "GRANT SELECT" + target,
			Text:   fmt.Sprintf("table %s cannot be read, because the SELECT privilege is missing for user %s", t.id, d.account),
		}
	}

	var names []string
	for _, name := range denied {
		names = append(names, quoteName(name))
	}
	return &capture.Finding{
		Table:  t.id,
		Repair: "GRANT SELECT (" + strings.Join(names, ", ") + ")" + target,
		Text:   d.o.DeniedColumns(d.account, t.id, denied, slices.Concat(key, t.primary)),
	}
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
