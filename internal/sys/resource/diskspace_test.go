package resource

import (
	"path/filepath"
	"runtime"
	"testing"
)

func TestNearlyFull(t *testing.T) {
	const mib, gib = 1 << 20, 1 << 30
	for name, c := range map[string]struct {
		usage DiskUsage
		full  bool
	}{
		"unknown":                       {DiskUsage{}, false},
		"a large disk at 99 %":          {DiskUsage{FreeBytes: 10 * gib, Bytes: 1000 * gib}, false},
		"a large disk with 1 GiB left":  {DiskUsage{FreeBytes: gib, Bytes: 1000 * gib}, true},
		"a small volume, half empty":    {DiskUsage{FreeBytes: 500 * mib, Bytes: gib}, false},
		"a small volume at 95 %":        {DiskUsage{FreeBytes: 50 * mib, Bytes: gib}, true},
		"many inodes at 95 %":           {DiskUsage{FreeBytes: gib, Bytes: gib, FreeInodes: 1e6, Inodes: 20e6}, false},
		"few inodes, half of them free": {DiskUsage{FreeBytes: gib, Bytes: gib, FreeInodes: 30e3, Inodes: 60e3}, false},
		"space, but hardly any inodes":  {DiskUsage{FreeBytes: gib, Bytes: gib, FreeInodes: 5e3, Inodes: 60e3}, true},
	} {
		if got := c.usage.NearlyFull(); got != c.full {
			t.Errorf("%s: NearlyFull() = %t with %s", name, got, c.usage)
		}
	}
}

func TestOfURL(t *testing.T) {
	if runtime.GOOS != "linux" && runtime.GOOS != "darwin" {
		t.Skip("the system does not report the usage of disks")
	}

	u, ok := DiskUsageOfURL("file://" + filepath.Join(t.TempDir(), "not", "created yet"))
	if !ok || u.Bytes == 0 || u.FreeBytes > u.Bytes {
		t.Errorf("a directory that does not exist yet: %+v, %t", u, ok)
	}
	if _, ok := DiskUsageOfURL("s3://bucket/lake"); ok {
		t.Error("object storage has a disk")
	}
}
