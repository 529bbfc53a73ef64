// Package coordinator maintains what the cluster has agreed on. It forms the cluster, keeps the connectors and the
// owners of their tasks in a Raft log, and moves tasks when nodes join, leave or fail. The worker uses Owned, ReleaseAll
// and Report; the REST API uses Create, Put, Patch and the like.
//
// The package does not know Kafka or Delta. Discovery returns what a connector consists of, and Options.Validate checks
// a configuration; cmd provides both.
//
// state is the pure state machine, placement computes plans, raftnode wraps hashicorp/raft, peer is the port between
// nodes, and sim runs all of it with a simulated clock and network. DESIGN.md explains how the parts work together, and
// lists every goroutine and the failures that are handled.
package coordinator
