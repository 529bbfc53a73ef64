// Package snapshotstore stores what the owner of a partition knows of its aggregates in objects of the lake, where the next owner finds
// it. So an owner starts with the few newer events instead of all, and needs no memory for aggregates that are not in use.
//
// A snapshot is a copy of what the log says up to an offset. If it is damaged or missing, the log is read instead. An owner that
// has been replaced without noticing may still write one, since its content depends only on the log below its offset.
//
// # Key types
//
// An Entry is what is known of an aggregate. A Set is a snapshot up to an offset and never changes; Store.Save returns the next
// one, with more entries. A Receipt is an entry for a command, which merges drop once it has expired.
//
// # Objects
//
// A Set is a manifest that names segments. Each Save writes a segment with the changed aggregates, sorted by key, and merges
// neighbouring segments of similar size, so that there are few segments and each row is rewritten only a few times. A segment has
// blocks of entries, the offsets of the events, an index of the blocks, and a filter that excludes nearly all keys that it does
// not have.
//
// The package starts no goroutines. A Set is safe for concurrent use; Save and Load must be called by one goroutine.
package snapshotstore
