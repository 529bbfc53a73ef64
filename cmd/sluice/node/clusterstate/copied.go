package clusterstate

import (
	"fmt"
	"path/filepath"
)

// checkNotCopy returns an error, which also ends Run, if this node was started from a copy of the data directory of a node that still
// runs. stored and last are what the lake contains now.
//
// In a larger cluster, the peers refuse such a copy. A single node may share nothing but the lake with its copy, and there each finds its
// record overwritten from another host. The one that started later has the higher term, and gives way.
func (rec *Recorder) checkNotCopy(stored Record, last heartbeat) error {
	if len(rec.saved.Nodes) != 1 || len(stored.Nodes) != 1 || last.Term >= rec.Cluster.Term() {
		return nil
	}
	other := stored.Nodes[0]
	if other.ID != rec.Self.ID || other.Host == rec.Self.Host {
		return nil
	}

	// A lake that was restored from a backup also has an old record, but its heartbeat is older than this node's.
	if last.UnixMs <= rec.savedMs {
		return nil
	}

	err := fmt.Errorf("node.id %s is in use by a node on the host %s, so this data.dir is probably a copy of that node's: stop that node "+
		"first, or delete only the directory %s and give this node another node.id", other.ID, other.Host,
		filepath.Join(rec.Self.DataDir, "raft"))
	rec.fatal.Store(&err)
	return err
}
