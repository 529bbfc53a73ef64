package gold

import (
	"encoding/json"
	"slices"
	"strings"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
)

// starExpansion has the columns that * stands for, by the path of their table. They are fixed by the first commit of a query, so that
// a new column of a source does not change the gold table. They are fixed again when the gold table loses a column.
type starExpansion map[string][]string

// starExpansionOf returns the columns that a table has fixed for a query, or nil. s may be nil.
func starExpansionOf(s *delta.Snapshot, query string) (out starExpansion) {
	if s == nil {
		return nil
	}
	text, _ := s.Property(propStar)
	if was, _ := s.Property(propQuery); was != query || json.Unmarshal([]byte(text), &out) != nil {
		return nil
	}
	return out
}

// text returns the value of propStar, which is empty if the query has no *.
func (s starExpansion) text() string {
	if len(s) == 0 {
		return ""
	}
	text, _ := json.Marshal(s) // texts always encode
	return string(text)
}

// allows returns sql.Options.Star for the lake in the folder root of its bucket.
func (s starExpansion) allows(root string) func(*delta.Snapshot, string) bool {
	return func(table *delta.Snapshot, column string) bool {
		return s == nil || slices.Contains(s[strings.TrimPrefix(table.Table().Path(), root)], column)
	}
}

// note is an sql.Options.Star that allows all columns, and adds them.
func (s starExpansion) note(table *delta.Snapshot, column string) bool {
	if path := table.Table().Path(); !slices.Contains(s[path], column) {
		s[path] = append(s[path], column)
	}
	return true
}

// renew makes * stand for all present columns of those tables that have lost one of the fixed ones, which may have been renamed.
func (s starExpansion) renew(tables []*delta.Snapshot) {
	for _, table := range tables {
		path, now := table.Table().Path(), columnNames(table.Schema())
		if !containsAll(now, s[path]) {
			s[path] = now
		}
	}
}

func columnNames(sc schema.Schema) (names []string) {
	for _, f := range sc.Fields {
		names = append(names, f.Name)
	}
	return names
}

func containsAll(names, wanted []string) bool {
	return !slices.ContainsFunc(wanted, func(name string) bool { return !slices.Contains(names, name) })
}
