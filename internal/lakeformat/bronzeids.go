package lakeformat

import "slices"

// This file has the field IDs of bronze tables, which their data files and all Iceberg schemas share.
//
// A reader of Iceberg that finds IDs in a file ignores the name mapping, so it returns wrong columns if the schema has other IDs. Without
// column mapping, released versions number the fields themselves: depth first when a table is first loaded, and by name from then on. That
// is predictable only for columns that never change, so only bronze can have IDs while a rollback is possible. Silver and gold get those of
// package derivedid when they are published.

// BronzeField is a column of bronze, or a part of one.
type BronzeField struct {
	ID     int
	Name   string
	Fields []BronzeField
}

// LastBronzeID is the highest ID.
const LastBronzeID = 25

var columns = []BronzeField{{1, "kafka_key", nil}, {2, "before", nil}, {3, "after", nil}, {4, "operation", nil}, {5, "source_ts_ms", nil},
	{6, "source_db", nil}, {7, "source_schema", nil}, {8, "source_table", nil}, {9, "connector", nil}, {10, "topic", nil},
	{11, "partition", nil}, {12, "offset", nil}, {13, "kafka_timestamp", nil}, {14, "event_id", nil}, {15, "processed_at", nil},
	{16, "source", nil}, {17, "transaction", nil}, {18, "capture_ts_ns", nil}, {19, "value_schema", nil},
	{20, "headers", []BronzeField{{21, "element", []BronzeField{{22, "key", nil}, {23, "value", nil}}}}},
	{24, "kafka_value", nil}, {LastBronzeID, "key_schema", nil}}

// BronzeColumns returns the columns of bronze, in order.
func BronzeColumns() []BronzeField { return slices.Clone(columns) }
