package ddl

import (
	"fmt"
	"slices"
	"strings"
)

// changeKind says what a statement has done to the rows that existed.
type changeKind uint8

const (
	added    changeKind = iota // They have NULL in a new column.
	filled                     // They have a value in a new column.
	required                   // They have a value in a column that could be NULL.
	appeared                   // They have a column that may be a renamed one, or whose statement is not known.
	altered                    // They may have other values in a column.
	retyped                    // They have the same values in a column of another type.
	dropped                    // They have lost a column.
	rekeyed                    // They have another primary key.
	replaced                   // They belong to another table of the same name.
)

type change struct {
	kind   changeKind
	column string
	at     point
}

func (c change) String() string {
	switch c.kind {
	case added:
		return fmt.Sprintf("the column %s was added", c.column)
	case filled:
		return fmt.Sprintf("the column %s was added with a value in each row", c.column)
	case required:
		return fmt.Sprintf("the column %s can no longer be NULL", c.column)
	case appeared:
		return fmt.Sprintf("the column %s has appeared", c.column)
	case altered:
		return fmt.Sprintf("the column %s was redefined, which may have changed its values", c.column)
	case retyped:
		return fmt.Sprintf("the column %s has another type", c.column)
	case dropped:
		return fmt.Sprintf("the column %s is gone", c.column)
	case rekeyed:
		return "the primary key has changed"
	default:
		return "another table has taken its place"
	}
}

// note records a change in the place of an earlier one of its kind and column, whose older rows are older than this one too.
func (t *Table) note(c change) {
	t.take(c.kind, c.column)
	t.changes = append(t.changes, c)
}

// take removes a change, and reports whether there was one.
func (t *Table) take(kind changeKind, column string) (c change, found bool) {
	i := slices.IndexFunc(t.changes, func(c change) bool { return c.kind == kind && strings.EqualFold(c.column, column) })
	if i < 0 {
		return change{}, false
	}

	c = t.changes[i]
	t.changes = slices.Delete(t.changes, i, i+1)
	return c, true
}

// noteChanges records how the definition of the last statement differs from the table's.
func (t *Table) noteChanges(now Definition) {
	isFirst := len(t.Columns) == 0
	hasLostColumn := false
	for _, old := range t.Columns {
		if now.column(old.Name) == nil {
			hasLostColumn = true
			t.changes = slices.DeleteFunc(t.changes, func(c change) bool { return c.column == old.Name })
			t.note(change{kind: dropped, column: old.Name, at: t.last})
		}
	}

	for _, column := range now.Columns {
		if old := t.column(column.Name); old != nil {
			t.noteRedefinition(*old, column)
			continue
		}

		kind := added
		switch _, wasDropped := t.take(dropped, column.Name); {
		case wasDropped:
			kind = altered
		case isFirst, hasLostColumn:
			kind = appeared
		case !column.Optional, column.defaultText() != null:
			kind = filled
		}

		t.note(change{kind: kind, column: column.Name, at: t.last})
	}

	if !isFirst && !areSameColumns(t.Key, now.Key) {
		t.note(change{kind: rekeyed, at: t.last})
	}
}

func (t *Table) noteRedefinition(old, now Column) {
	switch {
	case mayChangeValues(old, now):
		t.note(change{kind: altered, column: now.Name, at: t.last})
	case old.family() != now.family():
		t.note(change{kind: retyped, column: now.Name, at: t.last})
	}

	if old.Optional && !now.Optional { // Without its strict mode, MySQL replaces the NULLs.
		t.note(change{kind: required, column: now.Name, at: t.last})
	}

	// Silver fills older rows with the default that the first event declares, which then is not the one that they have got.
	if now.defaultText() != null && now.defaultText() != old.defaultText() {
		if c, wasFilled := t.take(filled, now.Name); wasFilled {
			c.kind = altered
			t.changes = append(t.changes, c)
		}
	}
}

func (d Definition) column(name string) *Column {
	if i := slices.IndexFunc(d.Columns, func(c Column) bool { return strings.EqualFold(c.Name, name) }); i >= 0 {
		return &d.Columns[i]
	}
	return nil
}

func areSameColumns(a, b []string) bool {
	return slices.EqualFunc(slices.Sorted(slices.Values(a)), slices.Sorted(slices.Values(b)), strings.EqualFold)
}

const null = "NULL"

func (c Column) defaultText() string {
	if c.Default == nil {
		return null
	}
	return *c.Default
}

// These are numbers of java.sql.Types. Each stands for a family of types whose members differ only in size.
const (
	jdbcBinary    = -2
	jdbcDecimal   = 3
	jdbcInteger   = 4
	jdbcText      = 12
	jdbcTime      = 92
	jdbcTimestamp = 93
	jdbcZoned     = 2014
)

func (c Column) family() int {
	switch c.JDBCType {
	case -6, -5, 5, 16: // TINYINT, BIGINT, SMALLINT, and BOOLEAN, which MySQL stores as TINYINT
		return jdbcInteger
	case 2: // NUMERIC
		return jdbcDecimal
	case -16, -15, -9, -1, 1, 2005, 2011: // the types with CHAR or CLOB in their names
		return jdbcText
	case -4, -3, 2004: // LONGVARBINARY, VARBINARY, BLOB
		return jdbcBinary
	}

	return c.JDBCType
}

// mayChangeValues reports whether a database rounds or converts values to redefine a column. It refuses those that are too large.
func mayChangeValues(old, now Column) bool {
	switch from, to := old.family(), now.family(); {
	case from == jdbcInteger:
		return to != jdbcInteger && to != jdbcDecimal && to != jdbcText
	case from != to:
		return true
	case from == jdbcTime, from == jdbcTimestamp, from == jdbcZoned: // Their length is the number of digits below the second.
		return now.Length < old.Length
	}

	return now.Scale < old.Scale
}
