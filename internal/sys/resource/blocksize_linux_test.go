package resource

import (
	"syscall"
	"testing"
)

func TestBlocksAreCountedInFragments(t *testing.T) {
	got := usageOf(&syscall.Statfs_t{Bsize: 1 << 20, Frsize: 4096, Blocks: 1000, Bavail: 10})
	if want := (DiskUsage{Bytes: 1000 * 4096, FreeBytes: 10 * 4096}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
