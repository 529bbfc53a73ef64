package raftnode

import (
	"io"
	"net"
	"strings"
	"time"

	"github.com/hashicorp/raft"
)

// streams is a raft.StreamLayer made of a node's listener and dial functions.
type streams struct {
	net.Listener
	opts Options
}

// Addr returns the advertised address, which raft sends as that of a leader or a candidate. The listener's may be the same on all nodes.
func (s streams) Addr() net.Addr { return advertised(s.opts.Address) }

func (s streams) Dial(target raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	id, address, _ := strings.Cut(string(target), routeSeparator)
	return s.opts.Dial(id, address, timeout)
}

type advertised string

func (advertised) Network() string  { return "tcp" }
func (a advertised) String() string { return string(a) }

// routed puts the receiver's id into the target of each request, so that connections are opened and kept for a server, not an address.
type routed struct{ transport }

const routeSeparator = "\n"

func route(id raft.ServerID, address raft.ServerAddress) raft.ServerAddress {
	return raft.ServerAddress(id) + routeSeparator + address
}

func (r routed) AppendEntries(id raft.ServerID, to raft.ServerAddress, req *raft.AppendEntriesRequest,
	resp *raft.AppendEntriesResponse) error {
	return r.transport.AppendEntries(id, route(id, to), req, resp)
}

func (r routed) RequestVote(id raft.ServerID, to raft.ServerAddress, req *raft.RequestVoteRequest, resp *raft.RequestVoteResponse) error {
	return r.transport.RequestVote(id, route(id, to), req, resp)
}

func (r routed) RequestPreVote(id raft.ServerID, to raft.ServerAddress, req *raft.RequestPreVoteRequest,
	resp *raft.RequestPreVoteResponse) error {
	return r.transport.RequestPreVote(id, route(id, to), req, resp)
}

func (r routed) InstallSnapshot(id raft.ServerID, to raft.ServerAddress, req *raft.InstallSnapshotRequest,
	resp *raft.InstallSnapshotResponse, data io.Reader) error {
	return r.transport.InstallSnapshot(id, route(id, to), req, resp, data)
}

func (r routed) TimeoutNow(id raft.ServerID, to raft.ServerAddress, req *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	return r.transport.TimeoutNow(id, route(id, to), req, resp)
}
