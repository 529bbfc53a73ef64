package node

import (
	"context"

	"sluice.io/sluice/internal/cluster"
)

// calls lists the requests between nodes, by the field that names each.
func (n *Node) calls() cluster.CallHandlers {
	return cluster.CallHandlers{
		"lake":            cluster.HandleCall(n.answerLookup),   // Where is the row with this key?
		"source":          cluster.HandleCall(n.answerSource),   // What is a source's status, or will it copy or verify tables?
		"round":           cluster.HandleCall(n.answerRound),    // How far have a sink's tables merged, and what do they cost?
		"progress":        cluster.HandleCall(n.answerObserver), // Do the node's tasks advance?
		"connector_files": n.answerFiles,                        // What is in its connectors.dir?
		"cluster_record":  n.answerRecorder,                     // Which lake does it see?
		"publication":     n.answerPublication,                  // Which tables have changed, or will it publish them?
		"partition":       n.answerEventStore,                   // Will the owner of a partition run this command?
	}
}

func (n *Node) answerFiles(ctx context.Context, body []byte) ([]byte, error) {
	return cluster.HandleCall(n.files.Load().Answer)(ctx, body)
}

func (n *Node) answerRecorder(ctx context.Context, body []byte) ([]byte, error) {
	recorder := n.recorder.Load()
	if recorder == nil {
		return nil, cluster.ErrUnknownCall
	}
	return cluster.HandleCall(recorder.Answer)(ctx, body)
}
