package coordinator

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"slices"
	"time"

	"sluice.io/sluice/coordinator/raftnode"
	"sluice.io/sluice/coordinator/state"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/sys/delay"
	peerv1 "sluice.io/sluice/proto/peer/v1"
	raftv1 "sluice.io/sluice/proto/raft/v1"
)

type raftServer = raftnode.Server

// Drain marks a node so that its tasks move to other nodes and it gets no new ones, until Undrain. It does not wait for the moves.
func (c *Coordinator) Drain(ctx context.Context, node string) error {
	return c.drain(ctx, node, true, false)
}

// DrainUntilRestart is like Drain, but the mark ends when the node starts again. It is for nodes that
// are about to be stopped.
func (c *Coordinator) DrainUntilRestart(ctx context.Context, node string) error {
	return c.drain(ctx, node, true, true)
}

// Undrain allows a node to have tasks again.
func (c *Coordinator) Undrain(ctx context.Context, node string) error {
	return c.drain(ctx, node, false, false)
}

func (c *Coordinator) drain(ctx context.Context, node string, on, leaving bool) error {
	_, err := c.command(ctx, &raftv1.Command{Body: &raftv1.Command_DrainMember{
		DrainMember: &raftv1.DrainMember{Id: node, Draining: on, Leaving: leaving},
	}})
	return err
}

// Remove removes a node from the cluster. Drain a live node first. A node that is still running stops with an error that gives the
// reason. It joins again if it is started again.
func (c *Coordinator) Remove(ctx context.Context, node string) error {
	return c.admin(ctx, &peerv1.AdminRequest{Op: &peerv1.AdminRequest_Remove{Remove: node}})
}

// TransferLeader hands leadership to a voter. If node is empty, it picks the most up-to-date one.
func (c *Coordinator) TransferLeader(ctx context.Context, node string) error {
	return c.admin(ctx, &peerv1.AdminRequest{Op: &peerv1.AdminRequest_TransferLeader{TransferLeader: &peerv1.TransferLeader{NodeId: node}}})
}

// Snapshot writes the agreed state to w, as Restore reads it.
func (c *Coordinator) Snapshot(ctx context.Context, w io.Writer) error {
	if err := c.Sync(ctx); err != nil {
		return fmt.Errorf("snapshot: %w", err)
	}

	data, err := c.m.save()
	if err != nil {
		return err
	}
	if _, err := w.Write(data); err != nil {
		return fmt.Errorf("write snapshot: %w", err)
	}
	return nil
}

// maxRestore limits the size of a snapshot to restore.
const maxRestore = 48 << 20

// Restore replaces the connectors, their configurations and target states by those of a snapshot. Members stay, and
// every task starts again.
func (c *Coordinator) Restore(ctx context.Context, r io.Reader) error {
	data, err := io.ReadAll(io.LimitReader(r, maxRestore+1))
	if err != nil {
		return fmt.Errorf("read snapshot to restore: %w", err)
	}
	if len(data) > maxRestore {
		return cluster.Errorf(cluster.ErrInvalid, "the snapshot is larger than %d bytes", maxRestore)
	}
	if _, err := state.Load(bytes.NewReader(data)); err != nil {
		return cluster.Errorf(cluster.ErrInvalid, "read the snapshot: %w", err)
	}
	return c.admin(ctx, &peerv1.AdminRequest{Op: &peerv1.AdminRequest_Restore{Restore: data}})
}

// ConnectorsIn returns the connectors of a snapshot.
func ConnectorsIn(snapshot []byte) ([]cluster.Connector, error) {
	saved, err := state.Load(bytes.NewReader(snapshot))
	if err != nil {
		return nil, err
	}
	return saved.Connectors(), nil
}

func (c *Coordinator) admin(ctx context.Context, req *peerv1.AdminRequest) error {
	resp, err := c.toLeader(ctx, &peerv1.Request{Body: &peerv1.Request_Admin{Admin: req}}, func(ctx context.Context) *peerv1.Response {
		return c.serveAdmin(ctx, req)
	})
	if err != nil {
		return err
	}
	if req.GetRemove() == c.opts.NodeID {
		return nil // it hears no more of the log
	}

	wctx, cancel := context.WithTimeout(ctx, c.timing.Write)
	defer cancel()

	if err := c.m.waitIndex(wctx, resp.GetAdmin().GetIndex()); err != nil {
		return fmt.Errorf("the change is committed, but this node has not applied it in time: %w", errors.Join(cluster.ErrTimeout, err))
	}
	return nil
}

func (c *Coordinator) serveAdmin(ctx context.Context, req *peerv1.AdminRequest) *peerv1.Response {
	l := c.leading()
	if l == nil {
		return c.notLeader()
	}

	var err error
	switch op := req.GetOp().(type) {
	case *peerv1.AdminRequest_Remove:
		err = l.remove(ctx, op.Remove)
	case *peerv1.AdminRequest_TransferLeader:
		err = l.transfer(ctx, op.TransferLeader.GetNodeId())
	case *peerv1.AdminRequest_Snapshot:
		err = c.node.Snapshot(ctx)
	case *peerv1.AdminRequest_Restore:
		err = l.restore(ctx, op.Restore)
	default:
		return refuse("unimplemented", errors.New("the leader does not support this request; upgrade it"))
	}

	if err != nil {
		return c.failure(err)
	}
	return &peerv1.Response{Body: &peerv1.Response_Admin{Admin: &peerv1.AdminResponse{Index: view(c.m, (*state.State).Index)}}}
}

func (l *leadership) remove(ctx context.Context, node string) error {
	c := l.c
	if _, ok := view2(c.m, func(s *state.State) (state.Member, bool) { return s.Member(node) }); !ok {
		return fmt.Errorf("node %s: %w", node, cluster.ErrNotFound)
	}

	if node == c.opts.NodeID {
		// The next leader removes it: the caller asks again.
		if len(c.node.Servers()) == 1 {
			return cluster.Errorf(cluster.ErrConflict, "node %s is the only node in its cluster, so it cannot be removed", node)
		}
		if err := c.abdicate(ctx, "", ""); err != nil {
			return err
		}
		return raftnode.ErrNotLeader
	}

	// No node may be registered between the two steps: the heartbeats of a node that is still running would add it
	// again.
	l.entering.Lock()
	defer l.entering.Unlock()

	if err := c.node.Remove(ctx, node); err != nil {
		return err
	}
	if err := l.propose(ctx, &raftv1.Command{Body: &raftv1.Command_RemoveMember{RemoveMember: &raftv1.RemoveMember{Id: node}}}); err != nil {
		return err
	}
	l.pulses.forget(node)
	l.departed.Delete(node)
	return nil
}

// abdicate hands leadership over. It repeats the attempt if the other node is too slow to take it within one election
// time-out.
func (c *Coordinator) abdicate(ctx context.Context, id, address string) error {
	for {
		err := c.node.Transfer(ctx, id, address)
		if err == nil || !c.node.IsLeader() {
			return nil
		}
		if !delay.Sleep(ctx, 20*time.Millisecond) {
			return err
		}
	}
}

func (l *leadership) transfer(ctx context.Context, node string) error {
	c := l.c
	if node == c.opts.NodeID {
		return nil
	}

	if node == "" {
		if !slices.ContainsFunc(c.node.Servers(), func(s raftServer) bool { return s.Voter && s.ID != c.opts.NodeID }) {
			return cluster.Errorf(cluster.ErrConflict, "node %s is the only voting member, so no other node can become the leader",
				c.opts.NodeID)
		}
		return c.abdicate(ctx, "", "")
	}

	for _, s := range c.node.Servers() {
		if s.ID == node {
			if !s.Voter {
				return cluster.Errorf(cluster.ErrConflict, "node %s is not a voting member, so it cannot become the leader", node)
			}
			if err := c.abdicate(ctx, s.ID, s.Address); err != nil {
				return err
			}
			// Another node may win the election. So the caller asks the next leader, which confirms the request or tries again.
			return raftnode.ErrNotLeader
		}
	}

	return fmt.Errorf("node %s: %w", node, cluster.ErrNotFound)
}

func (l *leadership) restore(ctx context.Context, data []byte) error {
	c := l.c
	from, err := state.Load(bytes.NewReader(data))
	if err != nil {
		return cluster.Errorf(cluster.ErrInvalid, "read the snapshot: %w", err)
	}
	if needs, known := from.FeatureVersion(), c.knownToAll(); needs > known {
		return cluster.Errorf(cluster.ErrConflict,
			"the snapshot needs command version %d, but some nodes support only versions up to %d: upgrade all nodes before you restore it",
			needs, known)
	}

	var buf bytes.Buffer
	c.m.mu.RLock()
	from.Adopt(c.m.st)
	c.m.mu.RUnlock()
	if err := from.Save(&buf); err != nil {
		return err
	}
	return c.node.Restore(ctx, buf.Bytes())
}

// Recover makes the node whose files are in dataDir the only member of its cluster. It is the way out after a majority
// was lost permanently. The node must be stopped. Writes that only the lost nodes had are lost; tables are not
// affected.
func Recover(o Options) error {
	if err := o.complete(); err != nil {
		return err
	}
	if o.PeerAdvertised == "" {
		return cluster.Errorf(cluster.ErrInvalid, "recovery needs peer.advertised, the address under which this node will be reached")
	}

	dir := filepath.Join(o.DataDir, "raft")
	if was, err := cluster.ReadNodeID(dir); err != nil {
		return err
	} else if was != "" && was != o.NodeID {
		return &FolderError{Dir: dir, Was: was, Node: o.NodeID}
	}

	if err := checkLeaderless(o); err != nil {
		return err
	}

	return raftnode.Recover(raftnode.Options{
		ID:      o.NodeID,
		Address: o.PeerAdvertised,
		Dir:     dir,
		Machine: newMachine("", nil),
		Logger:  o.Logger,
	})
}
