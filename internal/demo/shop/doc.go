// Package shop simulates the database of a small web shop with customers, orders and order lines. It produces the
// change events that a Debezium connector for PostgreSQL (3.x, JSON converter) would send. `sluice dev` shows it, and
// kill tests and benchmarks use it.
//
// It is deterministic: the same Options result in the same records at the same offsets, byte for byte. So a run can
// continue after a crash (Save, Load, and skipping what the broker already has), and tests know the correct result:
// Expected returns the current rows of each table, and DeadLetters the records that cannot be decoded. It shares no
// code with the product, so it is an independent model.
//
// Besides inserts, updates and deletes with tombstones there are changes of primary keys (delete, tombstone and create
// with Debezium's headers), rows that are created again with an earlier key, several changes of a row in one
// transaction, truncates, repeats as after a restart of the connector (the same positions at later offsets), late
// events from another partition, and malformed records.
//
// Package feed, below this one, writes the records to Kafka. A Shop is owned by one goroutine.
package shop
