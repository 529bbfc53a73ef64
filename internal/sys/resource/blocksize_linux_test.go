package resource

import (
	"syscall"
	"testing"
)

func TestBlocksAreCountedInFragments(t *testing.T) {
	got := usageOf(&syscall.Statfs_t{Bsize: 1 << 20, Frsize: 4096, Blocks: 1000, Bfree: 10, Bavail: 10})
	if want := (DiskUsage{Bytes: 1000 * 4096, FreeBytes: 10 * 4096}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestReservedBlocksAreNotPartOfTheDisk(t *testing.T) {
	got := usageOf(&syscall.Statfs_t{Frsize: 4096, Blocks: 1000, Bfree: 850, Bavail: 150})
	if want := (DiskUsage{Bytes: 300 * 4096, FreeBytes: 150 * 4096}); got != want {
		t.Errorf("got %+v, want %+v, which df shows as half full", got, want)
	}
}
