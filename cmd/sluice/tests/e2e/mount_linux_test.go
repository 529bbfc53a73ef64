package e2e

import "syscall"

func mountMemory(path, size string) error {
	return syscall.Mount("tmpfs", path, "tmpfs", 0, "size="+size)
}

func unmount(path string) error { return syscall.Unmount(path, syscall.MNT_DETACH) }
