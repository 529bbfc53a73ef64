package node

import (
	"context"

	"sluice.io/sluice/worker/barrier"
)

// answerRound answers the barrier coordinator of a sink that has tasks on this node.
func (n *Node) answerRound(ctx context.Context, q barrier.Request) (report barrier.Report, err error) {
	if w := n.running.Load(); w != nil {
		report = w.AnswerRound(ctx, q)
	}
	return report, nil
}
