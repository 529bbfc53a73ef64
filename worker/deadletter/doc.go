// Package deadletter stores records that could not be decoded, transformed or applied, with their bytes and the reason,
// in a Delta table and optionally in a Kafka topic (D6).
//
// Connector, topic, partition, offset and stage identify a letter, and the table has it once, however often it is
// written. The progress of each partition and stage is in the same commit (D2), and if a letter is before that
// progress, the table is searched for it. The Kafka topic gets a letter at least once.
//
// # Open, resolved and dismissed letters
//
// The rows of the dead-letter table say which records were refused. They never change for the sake of a state. What has happened since is
// in one object for each connector (State), in the table's folder. A txn of the table names the valid object, so a change is a compare and
// set (D2), and one look at the log shows new letters and new states. A letter that no state mentions is open, which covers those of
// earlier releases.
//
// Letters belong to the tables that lack their records. A connector that continues a bronze table under another name inherits the letters
// of its topics: its State names the former connectors, and starts with their states.
//
// A letter is resolved only after the commit that applied its record. A crash between the two leaves it open, never the other way round.
// A letter is also resolved when silver has merged a complete snapshot that began after it.
//
// The package does not decide which records are bad, applies none, never delays good ones, and starts no goroutines.
package deadletter
