package coordinator

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"sluice.io/sluice/coordinator/raftnode"
	"sluice.io/sluice/internal/cluster"
)

// identity stores on disk which cluster this node's data belongs to. The log has that as well, but only once it has
// been applied, and a node with the wrong seeds must not wait for that.
type identity struct {
	mu   sync.Mutex
	path string // empty: in memory, for tests
	id   string
}

const identityFile = "cluster" // in data.dir/raft; holds the cluster's id

func (i *identity) open(dir string) error {
	if dir == "" {
		return nil
	}

	i.path = filepath.Join(dir, identityFile)
	data, err := os.ReadFile(i.path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("read the cluster id: %w", err)
	}
	i.id = strings.TrimSpace(string(data))
	return nil
}

func (i *identity) get() string {
	i.mu.Lock()
	defer i.mu.Unlock()
	return i.id
}

func (i *identity) set(id string) error {
	i.mu.Lock()
	defer i.mu.Unlock()

	if i.id == id {
		return nil
	}

	i.id = id
	if i.path == "" {
		return nil
	}
	if err := writeSmall(i.path, id); err != nil {
		return fmt.Errorf("write the cluster id: %w", err)
	}
	return nil
}

// writeSmall replaces a small file atomically.
func writeSmall(path, text string) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		return err
	}
	f, err := os.OpenFile(path+".tmp", os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}

	_, err = f.WriteString(text)
	if err = errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	return os.Rename(path+".tmp", path)
}

// keepName ensures that the Raft folder of a member is always used with the same node.id: its votes count for that name
// only, and Raft would not recognise the owner of the log under another one. A node that has not joined a cluster may
// still be renamed.
func (c *Coordinator) keepName(dir string) error {
	if dir == "" {
		return nil
	}
	was, err := cluster.ReadNodeID(dir)
	if err != nil || was == c.opts.NodeID {
		return err
	}

	formed, err := c.node.Formed()
	if err != nil {
		return err
	}
	if was != "" && formed {
		return &FolderError{Dir: dir, Was: was, Node: c.opts.NodeID}
	}

	if was != "" { // its consent to itself was to that name
		if err := c.vote.withdraw(was); err != nil {
			return err
		}
	}
	if err := writeSmall(filepath.Join(dir, cluster.NodeIDFile), c.opts.NodeID); err != nil {
		return fmt.Errorf("write the node id: %w", err)
	}
	return nil
}

const joiningFile = "joining" // in data.dir/raft, from an empty start until a leader has taken the node in

// joining records across restarts that this node started without data. A node with its name may have voted and
// acknowledged entries before. So it takes no part in elections until a leader has admitted it again, without a vote.
// Otherwise the loss of one folder could lose a write that a majority has acknowledged.
type joining struct{ path string }

// open reports whether the node is joining. It must be called before Raft starts: a leader that knows the node by its
// name sends its log at once, and from then on the folder looks like that of a member.
func (j *joining) open(dir string) (bool, error) {
	if dir == "" {
		return false, nil
	}
	j.path = filepath.Join(dir, joiningFile)
	if !raftnode.HasLog(dir) {
		return true, j.begin()
	}

	switch _, err := os.Stat(j.path); {
	case err == nil:
		return true, nil
	case errors.Is(err, fs.ErrNotExist):
		return false, nil
	default:
		return false, fmt.Errorf("check whether this node was joining: %w", err)
	}
}

func (j *joining) begin() error {
	if j.path == "" {
		return nil
	}
	if err := writeSmall(j.path, ""); err != nil {
		return fmt.Errorf("record that this node is joining: %w", err)
	}
	return nil
}

func (j *joining) end() error {
	if j.path == "" {
		return nil
	}
	if err := os.Remove(j.path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("record that this node has joined: %w", err)
	}
	return nil
}

// FolderError is the error for a Raft folder that belongs to another node.
type FolderError struct {
	Dir       string
	Was, Node string // node.id
}

// Error implements error.
func (e *FolderError) Error() string {
	return fmt.Sprintf("%s is the Raft directory of node %s, but node.id is now %s: set node.id to %s or leave it unset, "+
		"or delete only that directory if it is a copy or its node is gone",
		e.Dir, e.Was, e.Node, e.Was)
}
