// Package fold defines the order of changes and the types from which rows are built: which of two changes is newer, how an omitted value
// is carried over, and how keys, key changes and transactions are identified. It uses no clock, store or goroutine.
//
// The property tests check three laws of the merge against a simulated database:
//
//   - Commutative: the arrival order of a key's events does not matter, within the allowed lateness.
//   - Associative: batch boundaries do not matter (D7).
//   - Idempotent: an event that was already merged changes nothing, not even _event_id.
//
// A Stamp orders a change, and a Seq is its encoding in column _cdc_sequence. A Hash identifies a key, whatever the width of its columns.
// Lineages assigns each change to an epoch.
package fold
