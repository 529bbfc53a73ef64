// Package peer carries the messages between nodes. A single port serves both Raft's own streams and requests, so an
// operator has to open and secure only one. The first byte of a connection selects the kind (streamRaft, streamRPC). A
// request is a protobuf message after its length (proto/peer/v1).
//
// The package does not interpret requests; the handler does. It does not repeat a request that may have taken effect.
// The only exception is an idle connection that turns out to be dead before any byte of the answer: then the request is
// sent again over a new one, and every request that must not take effect twice has an id.
//
// With a TLS configuration both sides present certificates of the same authority. Without one the network is trusted.
// Security describes how a running cluster changes from one to the other.
//
// One goroutine accepts connections, and each connection has its own. Listener.Close stops and waits for all of them.
package peer
