//go:build linux || darwin

package resource

import "syscall"

func statfs(path string) (DiskUsage, error) {
	var s syscall.Statfs_t
	if err := syscall.Statfs(path, &s); err != nil {
		return DiskUsage{}, err
	}
	return usageOf(&s), nil
}

func usageOf(s *syscall.Statfs_t) DiskUsage {
	block := blockSize(s)
	used := s.Blocks - s.Bfree
	return DiskUsage{FreeBytes: s.Bavail * block, Bytes: (used + s.Bavail) * block, FreeInodes: s.Ffree, Inodes: s.Files}
}
