// Package resource reports what the machine offers a node: its processors, and the room on its disks.
package resource

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
)

// A disk is nearly full when less than a tenth of it is free, and that is also less than these amounts. A share alone would
// count a large disk with 100 GB left as full, and an amount alone would count every small volume as full.
const (
	reserveBytes  = 2 << 30
	reserveInodes = 100_000
)

// DiskUsage describes a disk. The zero value is a disk about which nothing is known, and is not nearly full.
type DiskUsage struct {
	// FreeBytes is the space that an unprivileged process may use, and Bytes is the size of the disk. As in the percentage that df
	// prints, the size leaves out the free blocks that are reserved for others, which can be most of a disk.
	FreeBytes, Bytes uint64
	// FreeInodes is the number of files that can still be created. Inodes is 0 on file systems without a limit, such as Btrfs.
	FreeInodes, Inodes uint64
}

// DiskUsageOf returns the usage of the disk that contains a directory, or that will contain it once it is created. ok is false if the
// system does not report it.
func DiskUsageOf(dir string) (u DiskUsage, ok bool) {
	for {
		u, err := statfs(dir)
		parent := filepath.Dir(dir)
		if !errors.Is(err, fs.ErrNotExist) || parent == dir {
			return u, err == nil
		}
		dir = parent
	}
}

// DiskUsageOfURL is like Of for the URL of a bucket or a table, as their URL methods return it. ok is false for object storage.
func DiskUsageOfURL(url string) (u DiskUsage, ok bool) {
	dir, local := strings.CutPrefix(url, "file://")
	if !local {
		return DiskUsage{}, false
	}
	return DiskUsageOf(filepath.FromSlash(dir))
}

// NearlyFull reports whether the disk is about to run out of space or of inodes.
func (u DiskUsage) NearlyFull() bool { return u.LowOnBytes() || u.LowOnInodes() }

// LowOnBytes reports whether the free space is less than both a tenth of the disk and 2 GiB.
func (u DiskUsage) LowOnBytes() bool { return u.FreeBytes < min(u.Bytes/10, reserveBytes) }

// LowOnInodes reports whether the free inodes are fewer than both a tenth of all and 100,000.
func (u DiskUsage) LowOnInodes() bool { return u.FreeInodes < min(u.Inodes/10, reserveInodes) }

// String describes what is left for a message, such as "812 MiB of 20480 MiB are free". It mentions inodes only if they are low.
func (u DiskUsage) String() string {
	space := fmt.Sprintf("%d MiB of %d MiB", u.FreeBytes>>20, u.Bytes>>20)
	if u.LowOnInodes() {
		return fmt.Sprintf("%d of %d inodes and %s are free", u.FreeInodes, u.Inodes, space)
	}
	return space + " are free"
}
