package raftnode

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/hashicorp/raft"
)

// never is the time-out of a node that must not stand for election. Raft has no other way to hold back a node that needs no other vote.
const never = 100_000 * time.Hour

// storedServers returns the configuration in a node's files, before raft has started.
func (n *Node) storedServers() ([]Server, error) {
	conf := *n.config
	conf.NoSnapshotRestoreOnStart = true
	_, trans := raft.NewInmemTransport(raft.ServerAddress(n.opts.Address))
	defer trans.Close()
	stored, err := raft.GetConfiguration(&conf, n.fsm, n.stores.log, n.stores.stable, n.stores.snaps, trans)
	return serversOf(stored), err
}

func isSoleVoter(servers []Server, id string) bool {
	voters := slices.DeleteFunc(servers, func(s Server) bool { return !s.Voter })
	return len(voters) == 1 && voters[0].ID == id
}

// IsSoleVoter reports whether this node has the only vote, according to its own log.
func (n *Node) IsSoleVoter() bool { return isSoleVoter(n.Servers(), n.opts.ID) }

// Held reports whether the node has started with the only vote, and waits for Vote: see Options.HoldSoleVote.
func (n *Node) Held() bool { return n.held.Load() }

// release gives a held node its usual time-outs. Raft then stands for election at once, unless it has a leader.
func (n *Node) release() {
	if !n.held.Swap(false) {
		return
	}
	usual := n.raft.ReloadableConfig()
	usual.HeartbeatTimeout = n.config.HeartbeatTimeout
	usual.ElectionTimeout = n.config.ElectionTimeout
	if err := n.raft.ReloadConfig(usual); err != nil {
		n.fsm.stop(fmt.Errorf("set the time-outs of raft: %w", err))
	}
}

// SkipTo raises the term of a held node to one that its cluster has used already, so that it does not lead in any of them again.
func (n *Node) SkipTo(term uint64) error {
	if term <= n.Term() {
		return nil
	}
	// Raft adopts the term of a candidate, and refuses its vote because this one has no log.
	return n.trans.tell(&raft.RequestVoteRequest{RPCHeader: n.trans.header, Term: term}, configTimeout)
}

// LastEntry returns the index and the term of the last entry that this node has, in its log or in a snapshot.
func (n *Node) LastEntry() (index, term uint64) {
	stats := n.raft.Stats()
	inLog, _ := strconv.ParseUint(stats["last_log_term"], 10, 64)
	inSnapshot, _ := strconv.ParseUint(stats["last_snapshot_term"], 10, 64)
	return n.raft.LastIndex(), max(inLog, inSnapshot)
}
