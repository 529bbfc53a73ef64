// Package sortorder describes the order of a sorted table (silver.sort.by): as it is configured, and as the table and its files record it.
package sortorder

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"regexp"
	"strings"

	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/notice"
)

const (
	// Key is the property of a sink.
	Key = "silver.sort.by"
	// None is the value of Key that also turns off the order which a continued table has inherited.
	None = "none"
	// Property is the property of a Delta table that holds its Order.
	Property = lakeformat.PropSort
	// Tag is the tag of a sorted file's add action. Its value is the Fingerprint of the order.
	Tag = lakeformat.TagSorted
)

// The kinds of notices about sorting.
const (
	KindRunning = "sort-running"
	KindBlocked = "sort-blocked"
)

// BlockedKey returns the key of the notice that a table cannot be sorted.
func BlockedKey(table string) notice.Key { return notice.Key{Kind: KindBlocked, Table: table} }

// Direction says how the values of one column are ordered.
type Direction struct {
	Descending bool `json:"descending,omitempty"`
	NullsLast  bool `json:"nulls_last,omitempty"`
}

// Entry is an entry of silver.sort.by.
type Entry struct {
	// Name is that of a column, or the path of a struct's member.
	Name string
	Direction
}

var entrySyntax = regexp.MustCompile(`(?is)^(.*?)(?:\s+(asc|desc))?(?:\s+nulls\s+(first|last))?$`)

// ParseEntry parses an entry such as "customer" or "at desc nulls first". By default NULL is the smallest value, as in Spark and Iceberg.
func ParseEntry(text string) Entry {
	match := entrySyntax.FindStringSubmatch(strings.TrimSpace(text))
	e := Entry{
		Name:       match[1],
		Descending: strings.EqualFold(match[2], "desc"),
	}
	e.NullsLast = strings.EqualFold(match[3], "last") || (e.Descending && match[3] == "")
	return e
}

// Parse parses a value of silver.sort.by.
func Parse(value string) (entries []Entry) {
	if strings.TrimSpace(value) == None {
		return nil
	}

	for text := range strings.SplitSeq(value, ",") {
		if e := ParseEntry(text); e.Name != "" {
			entries = append(entries, e)
		}
	}
	return entries
}

// String is the inverse of ParseEntry.
func (e Entry) String() string {
	switch {
	case e.Descending && e.NullsLast:
		return e.Name + " desc"
	case e.Descending:
		return e.Name + " desc nulls first"
	case e.NullsLast:
		return e.Name + " nulls last"
	}
	return e.Name
}

// Column is an Entry that was found in a table.
type Column struct {
	// Path has the names in the data files, from the column down to the member. They stay the same when a mapped column is renamed.
	Path []string `json:"path"`
	Direction
}

// Order has the columns by which a table is sorted.
type Order []Column

// stored is the value of Property.
type stored struct {
	Version int   `json:"version"`
	Columns Order `json:"columns"`
}

const version = 1

// Of returns the order in the properties of a table. It is empty if there is none, or if this release cannot read it.
func Of(properties map[string]string) Order {
	text, isSet := properties[Property]
	if !isSet {
		return nil
	}

	var s stored
	if err := json.Unmarshal([]byte(text), &s); err != nil {
		return nil
	}
	if s.Version != version {
		return nil
	}
	return s.Columns
}

// Encode returns the value of Property, or "" for an empty order.
func (o Order) Encode() string {
	if len(o) == 0 {
		return ""
	}

	text, _ := json.Marshal(stored{version, o}) // It cannot fail for texts and booleans.
	return string(text)
}

// Paths returns the path of each column.
func (o Order) Paths() (paths [][]string) {
	for _, c := range o {
		paths = append(paths, c.Path)
	}
	return paths
}

// Fingerprint returns the value of Tag for the files that have this order.
func (o Order) Fingerprint() string { return fmt.Sprintf("%.8x", sha256.Sum256([]byte(o.Encode()))) }
