package cdc

import (
	"cmp"
	"slices"
	"strings"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/cdc/internal/js"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lakeformat"
)

// This file tells from a change which kind of producer has sent it.

// IsDocument reports whether the rows of a shape are documents of MongoDB. Only they have forms without types.
func IsDocument(s *connectors.Shape) bool { return s.Types == nil && s.Forms != nil }

// PlainDecimal returns the text of a Decimal128 as a field at the top of a document has it.
func PlainDecimal(text string) string { return js.PlainDecimal(text) }

var relational = []string{"postgresql", "mysql", "mariadb", "sqlserver", "oracle", "db2", "informix", "vitess"}

// Relational reports whether a source is a database whose rows all have the columns of their table.
func Relational(s *connectors.Source) bool {
	return s != nil && slices.Contains(relational, s.Connector)
}

// FromMongoDB reports whether the rows of c are documents of MongoDB.
func FromMongoDB(c *connectors.Change) bool {
	return (c.Source != nil && c.Source.Connector == "mongodb") || (c.After.Shape != nil && IsDocument(c.After.Shape))
}

// Sparse reports whether a change is a row of a database's table, although Relational does not hold.
func Sparse(c *connectors.Change) bool {
	s := c.Source
	switch {
	case s == nil:
		return false
	case s.Connector == "unknown": // a flattened event, unless it lacks all metadata
		hasMetadata := s.DB != "" || s.Schema != "" || s.Table != c.Record.Topic || c.SourceTsNs != 0 || c.CaptureTsNs != 0
		return hasMetadata && c.After.Shape.Index("_id") < 0 && !FromMongoDB(c)
	}

	if s.Connector == "debezium" { // DebeziumTransform has unwrapped it
		return c.After.Shape.Index("_id") < 0
	}
	return s.Connector == "dms" || s.Connector == "goldengate"
}

// FromOwnSource reports whether Sluice's own source has read a change from a database.
func FromOwnSource(c *connectors.Change) bool { return c.Source != nil && c.Source.Version == "sluice" }

// FromOtherTool reports whether a change is a row of a database's table or collection that a tool such as Debezium has sent, and not
// Sluice's own source.
func FromOtherTool(c *connectors.Change) bool {
	if c.Source == nil || FromOwnSource(c) {
		return false
	}
	return Relational(c.Source) || Sparse(c) || FromMongoDB(c)
}

// FollowsRows reports whether a change is the first record of its partition, and shows that its table had rows before.
// partitions is the topic's partition count, or 0 if that is unknown.
func FollowsRows(c *connectors.Change, partitions int32) bool {
	// The first rows of a new table may have gone to other partitions, but hardly so many.
	const rowsForEach, usualPartitions = 8, 12
	firstNumbers := rowsForEach * int64(cmp.Or(partitions, usualPartitions))
	if c.Record.Offset > 0 {
		return false
	}
	if c.Op == connectors.Update || c.Op == connectors.Delete {
		return true
	}
	if c.Op == connectors.Read || len(c.Key.Values) != 1 {
		return false
	}

	key := c.Key.Values[0]
	return key.Kind >= schema.Byte && key.Kind <= schema.Long && key.Int > firstNumbers
}

// HadInRow reports whether the row of c had a key column before the transforms, so that an include list hides it. The rows of a database
// have their key, apart from what identifies a shard.
func HadInRow(c *connectors.Change, column string) bool {
	return (Relational(c.Source) || FromMongoDB(c)) && column != lakeformat.ColShard && !strings.HasPrefix(column, "__dbz__")
}
