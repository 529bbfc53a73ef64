// Package worker runs the tasks that the cluster has assigned to this node.
//
// Each connector has a class (package class), which plans and runs its tasks. Package controlplane answers questions about them on
// any node.
//
// The Runtime reads Ownership, passes events to the state of each task (package task) and executes the effects. It lends
// each run the node's lakes and Kafka clients, and watches its progress. What the tasks of a sink do is in package sinktask.
//
// # Goroutines
//
// The Runtime's loop owns the states of all tasks. Each run of a task has a goroutine, and another one for each partition (its reader).
// Each Appender has two, and each Kafka client one for each broker. A reporter sends statuses, and a mirror moves group offsets. Run
// returns when all of them have ended.
//
// The package does not know coordinator or api. The table decides at the commit whether a task may write (D2), not what this
// node believes it owns.
package worker
