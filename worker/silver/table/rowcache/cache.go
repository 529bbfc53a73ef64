// Package rowcache keeps local copies of the data files from which merges often read single rows. Parquet must decompress a page of each
// column to return one row, so a merge of scattered updates would read most of its table. A copy returns a row with one small read.
//
// It is only a cache. Data files never change, so a copy is never stale, and whatever a copy cannot answer is read from the lake. Copies
// have no names on the disk, so they vanish with the process.
//
// A Cache has the disk of a node, a Table decides which files of one table get a copy, and a fileCopy is such a copy.
package rowcache

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"sluice.io/sluice/internal/lake/objstore/cache"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/internal/sys/resource"
)

// checkDiskEvery is how often the free space is measured while there are copies.
const checkDiskEvery = 2 * time.Second

// errLimit reports that a copy would exceed a limit. That is no fault. The errors that wrap it say which limit it is.
var errLimit = errors.New("the row cache has no room for a data file, so its rows are read from the lake")

var (
	errNoRoom    = fmt.Errorf("%w; enlarge the disk of data.dir: a fifth of it stays free, plus the size of the key indexes", errLimit)
	errAtLimit   = fmt.Errorf("%w; raise row.cache.limit", errLimit)
	errNoMore    = fmt.Errorf("%w; it has as many copies as memory.limit and the limit on open files allow", errLimit)
	errNoMemory  = fmt.Errorf("%w; raise memory.limit, which is too low for rows of this width", errLimit)
	errLargeRows = fmt.Errorf("%w; some of its rows have several megabytes", errLimit)
)

// Options configure a Cache.
type Options struct {
	// Dir is the directory whose disk takes the copies, and Limit the most bytes that they may take.
	Dir   string
	Limit int64
	// IndexBytes returns the size of the node's key indexes, for which the disk keeps room.
	IndexBytes func() int64
	// Memory is the share of memory that the Cache has in common with Parts, which may be nil.
	Memory int64
	Parts  *cache.Cache
	// Disk measures the disk, for tests.
	Disk func() resource.DiskUsage
}

// Cache divides the disk among the copies of all tables, and lets one table at a time make a copy. It is safe for concurrent use. A nil
// Cache makes no copies.
//
// Copies leave a fifth of the disk free, plus the size of the key indexes. When that space is used up, the existing copies stay. Replacing
// the least recently used one would copy a table that does not fit again and again.
type Cache struct {
	options   Options
	maxCopies int
	turn      chan struct{} // held while a copy is made

	bytes, hits, misses atomic.Int64
	givingWay           sync.Mutex // held until the dropped copies have left the disk

	// mu also guards the Tables and their entries.
	mu     sync.Mutex
	copied map[*entry]bool
	memory int64 // that describes the copies
}

// Stats are the figures of a Cache.
type Stats struct {
	Bytes        int64 // on the disk, including unfinished copies
	Hits, Misses int64 // rows that were read from copies, and from the lake
}

// New returns a Cache, or nil if the options allow no copies.
func New(o Options) *Cache {
	if o.Dir == "" || o.Limit <= 0 {
		return nil
	}
	if o.Disk == nil {
		o.Disk = func() resource.DiskUsage { return usageOf(o.Dir) }
	}
	return &Cache{options: o, maxCopies: openFilesLimit() / 4, turn: make(chan struct{}, 1), copied: map[*entry]bool{}}
}

// usageOf measures the disk of a directory. A disk that is unknown, or is really memory, has no space.
func usageOf(dir string) resource.DiskUsage {
	if isInMemory(dir) {
		return resource.DiskUsage{}
	}
	usage, _ := resource.DiskUsageOf(dir)
	return usage
}

// Stats returns the current figures.
func (c *Cache) Stats() Stats {
	if c == nil {
		return Stats{}
	}
	return Stats{Bytes: c.bytes.Load(), Hits: c.hits.Load(), Misses: c.misses.Load()}
}

// Run drops copies whenever other files need their space, until ctx ends.
func (c *Cache) Run(ctx context.Context) {
	for c != nil && delay.Sleep(ctx, checkDiskEvery) {
		c.GiveWay()
	}
}

// GiveWay drops the copies whose space other files need. Other files may grow faster than Run notices, so whoever acts on a full disk calls
// GiveWay before measuring it.
func (c *Cache) GiveWay() {
	if c == nil || c.bytes.Load() == 0 {
		return
	}

	c.givingWay.Lock()
	defer c.givingWay.Unlock()

	spare, _ := c.spareBytes()
	c.free(-spare)
}

// spareBytes returns the free space beyond what must stay free, which may be negative, and the size of the disk.
func (c *Cache) spareBytes() (spare, size int64) {
	usage := c.options.Disk()
	size = int64(usage.Bytes)
	if usage.FreeInodes < usage.Inodes/5 {
		return -size, size
	}
	return int64(usage.FreeBytes) - size/5 - c.options.IndexBytes(), size
}

// checkRoom returns an error unless copies may take more bytes. It leaves a margin, or the next write of anybody else would drop a copy.
func (c *Cache) checkRoom(bytes int64) error {
	spare, size := c.spareBytes()
	switch {
	case bytes > c.options.Limit-c.bytes.Load():
		return errAtLimit
	case bytes > spare-min(size/50, 1<<30):
		return errNoRoom
	}
	return nil
}

// checkCopy returns an error unless there is room for the copy of a data file of some size. The copy is two or three times as large, and is
// made from a download.
func (c *Cache) checkCopy(size int64) error {
	c.mu.Lock()
	isFull := len(c.copied) >= c.maxCopies || c.memory >= c.options.Memory-c.bufferBytes()
	c.mu.Unlock()

	if isFull {
		return errNoMore
	}
	return c.checkRoom(4 * size)
}

// bufferBytes returns the most memory for making a copy. The rest of the share is for describing the finished ones.
func (c *Cache) bufferBytes() int64 { return c.options.Memory / 4 * 3 }

// free drops the least recently used copies, until they add up to some bytes.
func (c *Cache) free(bytes int64) {
	if bytes <= 0 {
		return
	}

	var dropped []*fileCopy
	c.mu.Lock()
	for _, e := range slices.SortedFunc(maps.Keys(c.copied), func(a, b *entry) int { return a.usedAt.Compare(b.usedAt) }) {
		if bytes > 0 {
			bytes -= e.copy.file.size
			dropped = c.detach(e, dropped)
		}
	}
	c.mu.Unlock()

	closeAll(dropped)
}

// attach gives an entry its copy. The caller holds c.mu.
func (c *Cache) attach(e *entry, made *fileCopy) {
	e.copy = made
	c.copied[e] = true
	c.memory += made.memory()
	c.options.Parts.SetAside(made.memory())
}

// detach takes the copy from an entry, if it has one, and appends it to dropped. The caller holds c.mu, and closes the copies afterwards,
// since deleting a large file takes a while.
func (c *Cache) detach(e *entry, dropped []*fileCopy) []*fileCopy {
	old := e.copy
	if old == nil {
		return dropped
	}

	e.copy = nil
	delete(c.copied, e)
	c.memory -= old.memory()
	c.options.Parts.SetAside(-old.memory())
	return append(dropped, old)
}

func closeAll(copies []*fileCopy) {
	for _, dropped := range copies {
		dropped.file.close()
	}
}
