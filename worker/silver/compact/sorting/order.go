// Package sorting sorts the files of an appended table by the columns of silver.sort.by. It finds these columns (order.go), decides which
// files are sorted together and when (plan.go), and writes the sorted files (job.go). DESIGN.md explains the policy.
//
// Files are grouped into *slots*, by partition and time. A slot is a period if the table is partitioned by time, as with day(at), and
// otherwise a *window* of fixed length. The files of a slot that are sorted together become a sorted run, and a *job* writes those of one
// commit.
package sorting

import (
	"fmt"
	"strings"

	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/connectors/smt"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/lakeformat/sortorder"
	"sluice.io/sluice/internal/text/spelling"
	"sluice.io/sluice/worker/silver/compact/rowsort"
	"sluice.io/sluice/worker/silver/evolve"
)

// entriesOf returns what a table with some properties is sorted by: silver.sort.by, or else the order of the table that it continues.
func entriesOf(cfg *config.Sink, properties map[string]string) (entries []sortorder.Entry) {
	if configured := strings.TrimSpace(cfg.Raw[sortorder.Key]); configured != "" {
		return sortorder.Parse(configured)
	}

	origin, _ := lakeformat.TakeoverOf(properties) // The table's task reports a damaged one.
	if origin == nil || !takesOrder(cfg) {
		return nil
	}
	for _, text := range origin.Inherited.SortBy {
		entries = append(entries, sortorder.ParseEntry(text))
	}
	return entries
}

func takesOrder(cfg *config.Sink) bool { return cfg.Appends() && len(cfg.SilverKeys) == 0 }

// Order is the order of a table.
type Order struct {
	// These have an element for each entry that was found. Columns has the name of its column, or of the struct that it is a member of.
	Entries []sortorder.Entry
	Columns []string
	Stored  sortorder.Order
	keys    []rowsort.Key
	// Missing has the names that match no column yet. They would be NULL in all rows, so the order is right without them.
	Missing []string
	// Refusal says why an entry can never be used, or is empty. The table is then not sorted at all.
	Refusal string
}

// OrderOf returns the order of a table with a schema and some properties.
func OrderOf(cfg *config.Sink, s schema.Schema, properties map[string]string) (o Order) {
	entries := entriesOf(cfg, properties)
	if len(entries) == 0 {
		return o
	}
	if !takesOrder(cfg) {
		return Order{Refusal: "it has a key, by which its files are arranged"}
	}

	columns := evolve.New(s, evolve.Policy{})
	for _, entry := range entries {
		if refusal := o.add(columns, entry); refusal != "" {
			return Order{Refusal: refusal}
		}
	}
	return o
}

// add looks for the column or member of an entry, and returns the reason if it cannot be sorted.
func (o *Order) add(columns *evolve.Columns, entry sortorder.Entry) (refusal string) {
	key := rowsort.Key{Direction: entry.Direction}
	stored := sortorder.Column{Direction: entry.Direction}
	fields := columns.Schema.Fields
	at, rest := cutName(entry.Name, func(name string) int { return columnIndex(columns, name) })

	for at >= 0 && fields[at].Type.Kind != schema.Void {
		f := &fields[at]
		key.Path = append(key.Path, at)
		stored.Path = append(stored.Path, columnar.PhysicalName(f, columnar.MapName))

		switch {
		case rest == "" && f.Type.Kind >= schema.Array:
			return fmt.Sprintf("%s has the nested type %s, whose values have no order", entry.Name, f.Type.Kind)
		case rest == "":
			o.Entries = append(o.Entries, entry)
			o.Columns = append(o.Columns, columns.Schema.Fields[key.Path[0]].Name)
			o.Stored = append(o.Stored, stored)
			o.keys = append(o.keys, key)
			return ""
		case f.Type.Kind != schema.Struct:
			return fmt.Sprintf("%s is stored as %s, and a field of JSON text such as %s becomes a column only by a rebuild with its type in %s",
				f.Name, f.Type.Kind, entry.Name, smt.TypesKey)
		}

		fields = f.Type.Fields
		at, rest = cutName(rest, func(name string) int { return fieldIndex(fields, name) })
	}

	o.Missing = append(o.Missing, entry.Name)
	return ""
}

// cutName returns the index of the longest name that a path begins with, or -1, and the rest of the path. Names may contain dots.
func cutName(path string, index func(name string) int) (at int, rest string) {
	for end := len(path); end > 0; end = strings.LastIndexByte(path[:end], '.') {
		if at := index(path[:end]); at >= 0 {
			return at, strings.TrimPrefix(path[end:], ".")
		}
	}
	return -1, ""
}

// columnIndex returns the index in the schema of the column that a name in a property means, or -1.
func columnIndex(columns *evolve.Columns, name string) int {
	if i := columns.Meant(name); i >= 0 {
		return columns.Source[i].At
	}
	return fieldIndex(columns.Schema.Fields, name)
}

func fieldIndex(fields []schema.Field, name string) int {
	names := make([]string, len(fields))
	for i := range fields {
		names[i] = fields[i].Name
	}
	return spelling.Index(names, name)
}

// String returns the usable entries as a value of silver.sort.by.
func (o Order) String() string {
	var texts []string
	for _, entry := range o.Entries {
		texts = append(texts, entry.String())
	}
	return strings.Join(texts, ",")
}
