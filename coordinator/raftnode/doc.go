// Package raftnode wraps hashicorp/raft and its bolt store, and is the only package that imports them. It starts,
// bootstraps, restores and stops a Raft node, applies committed entries to a Machine, and offers the few operations
// that the coordinator needs, with errors of its own.
//
// It does not know what a command means, who the members are beyond their id and address, or when a node should get a
// vote.
//
// Files in data.dir/raft:
//
//	raft.db      log and vote (bolt)
//	snapshots/   the last two snapshots
//	probe        written and removed every few seconds, to see whether the disk works
//
// If raft.db is damaged or belongs to another process, Open returns an error that names the file and the way out. If the
// machine does not know an entry, the node stops: it applies nothing more, takes no snapshot, and Fatal fires (D10). If
// the node loses leadership, the outcome of a pending Apply is unknown, and the error is ErrUnknown.
//
// The goroutines are those of hashicorp/raft (see its docs/README.md), one that forwards its requests, and one that
// probes the disk. Close ends all of them, except those that wait for a disk that hangs.
package raftnode
