package bronze

import (
	"fmt"
	"strconv"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/tableio"
)

// Columns of a bronze table, in order. Their numbers are positions in Schema.
const (
	colKafkaKey = iota
	colBefore
	colAfter
	colOperation
	colSourceTs
	colSourceDB
	colSourceSchema
	colSourceTable
	colConnector
	colTopic
	colPartition
	colOffset
	colKafkaTimestamp
	colEventID
	colProcessedAt
	colSource
	colTransaction
	colCaptureTs
	colValueSchema
	colHeaders
	colKafkaValue
	colKeySchema
	numColumns
)

// Schema returns the schema of bronze tables.
//
// A row is one Kafka record. kafka_value holds the record's value only if the other columns are not enough to restore
// it: for records that could not be decoded (operation is null), and for formats and events whose text the columns do
// not contain completely. A tombstone has neither. capture_ts_ns is the connector's clock in nanoseconds. value_schema
// is the schema that was sent with the value; it rarely changes, so a dictionary makes it almost free. For records
// written with a schema registry, value_schema and key_schema hold the schemas from the registry
// (connectors/cdc/serde.Document), so that the table can be read without it. Tables that are older than key_schema
// get this column with the first record that needs it, and files have it only if a row does.
func Schema() schema.Schema {
	str, lng := schema.Of(schema.String), schema.Of(schema.Long)
	ts, bin := schema.Of(schema.Timestamp), schema.Of(schema.Binary)
	header := schema.StructOf(
		schema.Field{Name: "key", Type: str, Nullable: true},
		schema.Field{Name: "value", Type: bin, Nullable: true},
	)

	types := [numColumns]struct {
		name string
		t    schema.Type
	}{
		colKafkaKey: {"kafka_key", bin}, colBefore: {"before", str}, colAfter: {"after", str}, colOperation: {"operation", str},
		colSourceTs: {"source_ts_ms", lng}, colSourceDB: {"source_db", str}, colSourceSchema: {"source_schema", str},
		colSourceTable: {"source_table", str}, colConnector: {"connector", str}, colTopic: {"topic", str},
		colPartition: {"partition", schema.Of(schema.Integer)}, colOffset: {"offset", lng}, colKafkaTimestamp: {"kafka_timestamp", ts},
		colEventID: {"event_id", str}, colProcessedAt: {"processed_at", ts}, colSource: {"source", str},
		colTransaction: {"transaction", str}, colCaptureTs: {"capture_ts_ns", lng}, colValueSchema: {"value_schema", str},
		colHeaders: {"headers", schema.ArrayOf(header)}, colKafkaValue: {"kafka_value", bin}, colKeySchema: {"key_schema", str},
	}

	s := schema.Schema{Fields: make([]schema.Field, numColumns)}
	for i, c := range types {
		s.Fields[i] = schema.Field{Name: c.name, Type: c.t, Nullable: true}
	}
	return s
}

// checkIsBronze returns a permanent error unless a table has the columns that tell a bronze table.
func checkIsBronze(s *delta.Snapshot) error {
	for _, col := range []int{colBefore, colAfter, colOperation, colTopic, colPartition, colOffset} {
		if name := bronzeSchema.Fields[col].Name; s.Schema().Index(name) < 0 {
			return tableio.Permanent(fmt.Errorf("the lake has a table %s already, and it is not a bronze table, since it has no column %q: "+
				"give bronze.path another value; for an event store, move that folder elsewhere and restart the store", s.Table().Path(), name))
		}
	}
	return nil
}

const appPrefix = lakeformat.TxnProgress

// AppID names the txn that holds a partition's next offset (D1).
func AppID(connector, topic string, partition int32) string {
	return appPrefix + connector + "/" + topic + "/" + strconv.Itoa(int(partition))
}

// TopicAppID names the txn that remembers which topic the offsets belong to: its version is made of Kafka's topic id.
func TopicAppID(connector, topic string) string { return appPrefix + connector + "/" + topic + "/id" }
