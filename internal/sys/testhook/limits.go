package testhook

// The types in this file stand in for limits that a small test would never reach.

// MovesAtOnce is how many running tasks the leader may move with one plan.
type MovesAtOnce int

// LogEntries is the number of Raft entries after which a node takes a snapshot, and the number that it then keeps.
type LogEntries uint64
