package node

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"sluice.io/sluice/cmd/sluice/settings"
	"sluice.io/sluice/internal/sys/topdir"
)

// LockDir locks a data folder until the returned file is closed. flag is the name of the flag that selects the folder.
// Errors say which folder it is, who holds the lock and how to choose another one.
func LockDir(dir, flag string) (*os.File, error) {
	if err := topdir.Create(dir); err != nil {
		return nil, fmt.Errorf("the data directory %s cannot be created: %w; %s", dir, err, directoryAdvice(err, flag))
	}
	path := filepath.Join(dir, "lock")
	f, err := os.OpenFile(path, os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return nil, fmt.Errorf("the data directory %s is not writable: %w; %s", dir, err, directoryAdvice(err, flag))
	}

	if err := flock(f); err != nil {
		f.Close()
		return nil, fmt.Errorf("the data directory %s is in use by another sluice process (lock %s); stop it, or choose another with %s",
			dir, path, flag)
	}

	return f, nil
}

// directoryAdvice returns the fix for an error in a data directory. It names the user by number, since a container's user has no name on
// the machine that provides the directory.
func directoryAdvice(err error, flag string) string {
	if !errors.Is(err, fs.ErrPermission) {
		return "choose another with " + flag
	}
	return fmt.Sprintf("Sluice runs as user %d, who must own it: run `chown -R %[1]d:%d` on it (for a container, on the directory that "+
		"you mount), or choose another with %s", os.Geteuid(), os.Getegid(), flag)
}

// Holder describes the node that has locked a data folder. Its fields are empty if that is of an earlier release, or no node.
type Holder struct {
	URL        string `json:"url"`
	RESTListen string `json:"rest_listen"`
	PeerListen string `json:"peer_listen"`
	// RESTCert is the path of rest.tls.cert, or "" without TLS.
	RESTCert string `json:"rest_cert,omitempty"`
}

// signLock writes the addresses of the node into its lock, for HolderOf. Nothing else depends on them.
func (n *Node) signLock() {
	text, err := json.Marshal(Holder{n.URL(), n.o.Settings.RESTListen, n.o.Settings.PeerListen, n.o.Settings.RESTTLS.Cert})
	if err == nil && n.lock.Truncate(0) == nil {
		_, _ = n.lock.WriteAt(text, 0)
	}
}

// HolderOf returns the node that runs in the data folder of some settings, or nil. It needs only the right to read.
func HolderOf(s *settings.Settings) *Holder {
	f, err := os.Open(filepath.Join(s.DataDir, "lock"))
	if err != nil {
		return nil
	}
	defer f.Close()

	if flock(f) == nil {
		return nil
	}
	h := &Holder{}
	_ = json.NewDecoder(f).Decode(h) // the file may be empty
	return h
}
