package coordinator

// RecordedCluster is what the lake knows of a cluster.
type RecordedCluster struct {
	ID string
	// Nodes has the peer addresses of its members, by node.id.
	Nodes map[string]string
}
