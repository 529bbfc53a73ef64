package rowcache

import (
	"math"
	"syscall"
)

// These are the types of file systems that statfs reports.
const tmpfs, ramfs = 0x01021994, 0x858458f6

// isInMemory reports whether the files of a directory take memory, or whether that is unknown.
func isInMemory(dir string) bool {
	var stat syscall.Statfs_t
	if err := syscall.Statfs(dir, &stat); err != nil {
		return true
	}
	return uint32(stat.Type) == tmpfs || uint32(stat.Type) == ramfs
}

// openFilesLimit returns how many files the process may have open.
func openFilesLimit() int {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return 0
	}
	return int(min(limit.Cur, math.MaxInt32))
}
