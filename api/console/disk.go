package console

import (
	"context"
	"io/fs"
	"path/filepath"
	"sync"
	"time"

	"sluice.io/sluice/internal/sys/resource"
)

// Measuring a lake visits each of its files. That may take up to longestWalk, and the result is reused for walkRest times as long as it
// took, but at least for shortestRest.
const (
	longestWalk  = 10 * time.Second
	shortestRest = 10 * time.Second
	walkRest     = 50
)

// Disk describes a lake in a local directory, and the disk that contains it.
type Disk struct {
	// LakeBytes is the size of all files in the lake. If Partial is set, there were too many to visit, and the lake is larger.
	LakeBytes int64 `json:"lake_bytes"`
	Partial   bool  `json:"partial,omitempty"`
	// Bytes and FreeBytes are 0 if the system does not report them.
	Bytes      uint64 `json:"bytes"`
	FreeBytes  uint64 `json:"free_bytes"`
	NearlyFull bool   `json:"nearly_full,omitempty"`
}

// DiskMeter measures one lake on request. The zero value is ready, and it is safe for concurrent use.
type DiskMeter struct {
	mu   sync.Mutex
	last Disk
	next time.Time // when the files are visited again
}

// Read returns the usage of the lake in dir. The free space is always current, and the lake's size may be that of an earlier call.
func (m *DiskMeter) Read(ctx context.Context, dir string, now time.Time) Disk {
	m.mu.Lock()
	defer m.mu.Unlock()

	if !now.Before(m.next) {
		// The result is for all pages, so the walk continues if the one that asked is closed.
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), longestWalk)
		defer cancel()
		began := time.Now()
		m.last.LakeBytes, m.last.Partial = sizeOf(ctx, dir)
		m.next = now.Add(max(shortestRest, walkRest*time.Since(began)))
	}

	usage, _ := resource.DiskUsageOf(dir) // It is zero if the system does not report it.
	m.last.Bytes = usage.Bytes
	m.last.FreeBytes = usage.FreeBytes
	m.last.NearlyFull = usage.NearlyFull()
	return m.last
}

// sizeOf adds up the files below dir until ctx ends. It skips those that are deleted meanwhile or cannot be read.
func sizeOf(ctx context.Context, dir string) (bytes int64, partial bool) {
	// With the separator, a lake that is a symbolic link is followed.
	err := filepath.WalkDir(dir+string(filepath.Separator), func(_ string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() {
			if info, err := entry.Info(); err == nil {
				bytes += info.Size()
			}
		}
		return ctx.Err()
	})
	return bytes, err != nil
}
