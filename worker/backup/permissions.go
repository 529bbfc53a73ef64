package backup

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/sys/topdir"
)

const (
	groupAccess fs.FileMode = 0o070
	otherAccess fs.FileMode = 0o007
	// These are the permissions, of other users, to pass through a directory and to list it.
	mayPassThrough fs.FileMode = 0o001
	mayList        fs.FileMode = 0o005
)

// restrictAccess closes the directory of a destination to the users who cannot read the lake, which protects everything in it. The rules of
// object storage are unknown, so for a lake there, a new directory is private and an existing one stays as it is.
func restrictAccess(lake, destination objstore.Bucket) error {
	dir, isLocal := strings.CutPrefix(destination.URL(), "file://")
	if !isLocal {
		return nil
	}
	_, err := os.Stat(dir)
	isNew := errors.Is(err, fs.ErrNotExist)
	if err := topdir.Create(dir); err != nil {
		return nil // The first write reports it.
	}

	info, err := os.Stat(dir)
	if err != nil {
		return err
	}
	var denied fs.FileMode

	if source, isLocal := strings.CutPrefix(lake.URL(), "file://"); isLocal {
		denied, err = deniedAccess(source, dir, groupOf(info))
	} else if isNew {
		denied = groupAccess | otherAccess
	}

	if err != nil || info.Mode()&denied == 0 {
		return err
	}
	return os.Chmod(dir, info.Mode()&^denied)
}

// deniedAccess returns the permissions that a destination with a group must not have, because those users cannot read all of the lake.
func deniedAccess(lake, destination string, group uint32) (denied fs.FileMode, err error) {
	lake, err = filepath.EvalSymlinks(lake)
	if err != nil {
		return 0, err
	}
	destination, err = filepath.EvalSymlinks(destination)
	if err != nil {
		return 0, err
	}

	entries, err := os.ReadDir(lake)
	if err != nil {
		return 0, err
	}

	needs := map[string]fs.FileMode{lake: mayList}
	for _, entry := range entries {
		if entry.IsDir() && entry.Name() != lostAndFound {
			needs[filepath.Join(lake, entry.Name())] = mayList
		}
	}

	// A private parent protects the lake, too. From the first common parent on, the destination has the same protection.
	for dir := filepath.Dir(lake); dir != filepath.Dir(dir) && !strings.HasPrefix(destination, dir+"/"); dir = filepath.Dir(dir) {
		needs[dir] = mayPassThrough
	}

	for dir, needed := range needs {
		info, err := os.Stat(dir)
		if err != nil {
			return 0, err
		}

		ofOthers, ofGroup := info.Mode(), info.Mode()
		if groupOf(info) == group {
			ofGroup >>= 3
		}
		if ofOthers&needed != needed {
			denied |= otherAccess
		}
		if ofGroup&needed != needed {
			denied |= groupAccess
		}
	}

	return denied, nil
}

func groupOf(info fs.FileInfo) uint32 { return info.Sys().(*syscall.Stat_t).Gid }
