// Package capture is the vocabulary for reading a database's changes: options, tables, rows, positions, and the interface that
// the package of each database implements. It also encodes events as Debezium does. It knows no Kafka.
//
// A database has a log, in which each transaction has a number, its commit. Commits grow in the order of the log. A cut is a
// commit together with a snapshot that holds exactly the transactions below it. The loop that uses both is worker/source.
package capture
