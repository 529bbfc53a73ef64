package coordinator

import (
	"context"
	"errors"
	"fmt"

	"sluice.io/sluice/coordinator/state"
	"sluice.io/sluice/internal/cluster"
	peerv1 "sluice.io/sluice/proto/peer/v1"
)

// Ask sends a request to the worker of another node. If the error wraps ErrNotFound there is no such node and nothing
// was sent. After any other error it is not known what the node has done.
func (c *Coordinator) Ask(ctx context.Context, node string, body []byte) ([]byte, error) {
	if node == c.opts.NodeID && c.opts.Work != nil { // a request to this node needs no network
		return c.opts.Work(ctx, body)
	}
	m, ok := view2(c.m, func(s *state.State) (state.Member, bool) { return s.Member(node) })
	if !ok {
		return nil, fmt.Errorf("node %s: %w", node, cluster.ErrNotFound)
	}

	resp, err := c.call(ctx, m.PeerAddress, &peerv1.Request{Body: &peerv1.Request_Work{Work: &peerv1.WorkRequest{Body: body}}})
	if err != nil {
		return nil, fmt.Errorf("ask node %s: %w", node, err)
	}
	if resp.GetCode() != "" {
		return nil, fmt.Errorf("node %s: %s", node, resp.GetMessage())
	}
	return resp.GetWork().GetBody(), nil
}

func (c *Coordinator) serveWork(ctx context.Context, req *peerv1.WorkRequest) *peerv1.Response {
	if c.opts.Work == nil {
		return refuse("unimplemented", errors.New("this node has no worker"))
	}
	if c.ClusterID() == "" { // It is not the owner that the caller knows by this name, and a restart of its tasks would not help.
		return refuse(codeStarting, errors.New("this node has an empty data.dir, and has not joined the cluster yet"))
	}

	body, err := c.opts.Work(ctx, req.GetBody())
	if err != nil {
		return refuse("internal", err)
	}
	return &peerv1.Response{Body: &peerv1.Response_Work{Work: &peerv1.WorkResponse{Body: body}}}
}
