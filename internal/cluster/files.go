package cluster

// FilesState says how far the files in connectors.dir are applied.
type FilesState string

// The states of connectors.dir.
const (
	// FilesApplied means that the cluster is equal to the files.
	FilesApplied FilesState = "applied"
	// FilesEmpty means that the directory is missing or has no connector files, so nothing is changed.
	FilesEmpty FilesState = "empty"
	// FilesWaiting means that the nodes do not all see the same files yet.
	FilesWaiting FilesState = "waiting"
	// FilesInvalid means that a file cannot be read or is invalid, so nothing is changed.
	FilesInvalid FilesState = "invalid"
	// FilesUnconfirmed means that the files remove a mask or an exclusion, so nothing is changed until an operator confirms that.
	FilesUnconfirmed FilesState = "unconfirmed"
	// FilesFailed means that the files are valid, but that some of their changes could not be made.
	FilesFailed FilesState = "failed"
)

// FilesStatus is what the leader has last done with connectors.dir. Nodes exchange it as JSON, so fields are only added.
type FilesStatus struct {
	State FilesState `json:"state"`
	// Version identifies the connectors in the leader's files. It is empty if there are none, or if they cannot be read.
	Version string `json:"version,omitempty"`
	// Detail explains any state but FilesApplied, and names the fix.
	Detail string `json:"detail,omitempty"`
	// NeedsAttention reports whether a person has to act.
	NeedsAttention bool `json:"needs_attention"`
}
