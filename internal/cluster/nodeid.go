package cluster

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
)

// This file reads which node a data directory belongs to.

// NodeIDFile is the name of the file in data.dir/raft with the node.id that the log and the votes belong to.
const NodeIDFile = "node"

// ReadNodeID returns the node that a Raft directory belongs to, or "" if that is not recorded.
func ReadNodeID(raftDir string) (string, error) {
	data, err := os.ReadFile(filepath.Join(raftDir, NodeIDFile))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", fmt.Errorf("read the node id: %w", err)
	}
	return strings.TrimSpace(string(data)), nil
}
