// Package aggregate decides what is written to an event store. The owner of a partition accepts appends and commands and returns
// the state of aggregates.
//
// Of all concurrent attempts to write the next version of an aggregate exactly one succeeds, and acknowledged events are never
// lost, whichever node dies. That depends on kafka.Log alone: a record is void unless it has the offset that it
// names. Clocks, leases and Raft only make it rare that there are two owners.
//
// # Key types
//
// A Partition is the owner of a partition. Run is its loop, and Do sends it a request. Partitions holds those of a node.
//
// # The loop
//
// The loop takes over the partition, reads what it does not know yet, and then serves all waiting requests in one batch. Each
// request is decided on the state that the previous ones leave, the events are appended together, and then all requests are
// answered. An answer that depends only on the state, such as a refusal, is sent only after an append has succeeded, or after
// the leader has confirmed that there are no newer records. If the outcome of an append is unknown, or the batch got another
// offset, the loop takes over the partition again and decides the requests again. It recognises by the id of a command that
// its events were written after all.
//
// # Memory
//
// Recently used aggregates are in memory, within the partition's share of Memory. The others are in the snapshot (package snapshotstore),
// which is written whenever there are Options.Behind newer events, so that the next owner reads no more than these. A request
// for an aggregate that is not in memory returns to its caller, who looks the aggregate up in the snapshot and sends the request
// again. So the loop never waits for the store.
//
// # Personal data
//
// Fields that the model marks as personal are encrypted with a key of its aggregate (package eventkeys). A key is durable before
// an event that it has encrypted is appended.
// To erase, the erasure event is appended first, then the key is deleted, then the client gets its answer.
// An owner that takes over after a crash finds the event in the log, before the snapshot covers it, and deletes the key.
//
// # Goroutines
//
// Each partition has the goroutine that calls Run, which alone uses the state, and one that writes the snapshot, for which Run
// waits. The owner of partition 0 also runs eventkeys.Ring.Stir. Callers of Do wait for the loop, and read the snapshot and
// earlier events themselves.
//
// # Errors
//
// If a broker fails, requests wait as long as their callers do, and Trouble gives the reason. If the log has lost records or
// contains records that are not events, Run ends with an error that names the offset. If the lake fails, aggregates in memory can be used
// until there is no more room; then requests are refused, and nothing is lost. A damaged snapshot is rebuilt from the log.
package aggregate
