package node

import "sluice.io/sluice/internal/cluster"

// usage returns how busy this node is. It is unknown until the worker exists.
func (n *Node) usage() cluster.Usage {
	if w := n.running.Load(); w != nil {
		return w.Usage()
	}
	return cluster.Usage{}
}
