package raftnode

import (
	"errors"

	"github.com/hashicorp/raft"
)

var (
	// ErrNotLeader: the entry was not accepted here and will not be applied.
	ErrNotLeader = errors.New("this node is not the leader")
	// ErrUnknown: the entry was accepted, then leadership or patience was lost: it may be applied or not.
	ErrUnknown = errors.New("outcome unknown: leadership was lost while the entry was in flight")
	// ErrClosed: the node is shut down.
	ErrClosed = errors.New("raft node is closed")
	// ErrDamaged means that the files on disk cannot be used. The error that wraps it names the file and the way out.
	ErrDamaged = errors.New("raft files are damaged")
	// ErrDiskFull means that the files cannot be opened for lack of space. They are intact.
	ErrDiskFull = errors.New("the disk of data.dir is full")
	// ErrInUse: another process has the files open.
	ErrInUse = errors.New("raft files are in use by another process")
)

func translate(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrLeadershipTransferInProgress), errors.Is(err, raft.ErrEnqueueTimeout):
		return errors.Join(ErrNotLeader, err)
	case errors.Is(err, raft.ErrLeadershipLost), errors.Is(err, raft.ErrAbortedByRestore):
		return errors.Join(ErrUnknown, err)
	case errors.Is(err, raft.ErrRaftShutdown):
		return errors.Join(ErrClosed, err)
	default:
		return err
	}
}
