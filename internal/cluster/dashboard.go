package cluster

// Dashboard is a declared dashboard, as the cluster has agreed on it.
type Dashboard struct {
	Name string
	// Spec is the declaration as JSON. It is shared and must not be changed.
	Spec string
	// Version is the Raft index of the last change.
	Version uint64
}
