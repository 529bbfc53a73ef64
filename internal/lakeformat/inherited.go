package lakeformat

// Inherited is what new rows get from the old table, and not from the sink's configuration.
type Inherited struct {
	// Partitions are entries of silver.partition.by. They apply while that property is not set.
	Partitions []string          `json:"partitions,omitempty"`
	Generated  []GeneratedColumn `json:"generated,omitempty"`
	// SortBy has entries of silver.sort.by. They apply while that property is not set.
	SortBy []string `json:"sort_by,omitempty"`
}

// IsZero reports whether nothing is inherited.
func (in Inherited) IsZero() bool { return len(in.Partitions)+len(in.Generated)+len(in.SortBy) == 0 }

// GeneratedColumnsKey passes Inherited.Generated to package smt, as JSON. It is not a property of connectors.
const GeneratedColumnsKey = "generated columns"

// GeneratedColumn is a generated column of a Delta table. Its value is a time, written in a layout of package time and read as the column's
// type. So MONTH(at) has the layout 1 and the type integer, and TRUNC(at, 'MONTH') has the layout 2006-01 and the type date.
type GeneratedColumn struct {
	Column string `json:"column"`
	Source string `json:"source"`
	Layout string `json:"layout"`
	Type   string `json:"type"`
	// IsLocal means that the source has no time zone, so that the offset in a text is dropped. Otherwise the time is in UTC.
	IsLocal bool `json:"local,omitempty"`
}
