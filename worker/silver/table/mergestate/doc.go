// Package mergestate stores, next to the table, what a merge must remember and the table's rows do not show: epochs, truncates, tombstones
// and pending events.
//
// The state object <table>/_sluice/state/<m> is written once, with put-if-absent, before merge m commits. The commit's txn
// action sluice/<connector>/state = m makes that object the valid state, atomically with the rows; a crash in between leaves an
// unreferenced object. The object is small: older tombstones and pending events are in immutable segments that it lists. It
// survives maintenance by other engines: VACUUM skips folders whose name begins with an underscore, and OPTIMIZE does not touch
// txn actions.
//
// The format is Sluice's own, versioned, and pinned by golden tests: codec.go and pending_codec.go lay out the objects and their
// sections, and wire.go encodes the values in them. Release 421c4f5 opens it after a rollback, and forgets only the pending events
// that are in segments. Protobuf could not replace this codec for that reason, and took four times as long to write tombstones and
// twice as long to read them.
//
// Key types: State (decoded), Tomb, Pending, Segment, Store (reads, writes and cleans up the objects).
package mergestate
