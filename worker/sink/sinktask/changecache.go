package sinktask

import (
	"maps"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/packed"
)

// A ChangeCache passes the changes that this node has appended to bronze to the table tasks on the same node, so that they need not
// download and decode the files again. It is only a cache. What it does not have is read from the files, so it may drop anything (D9).
//
// For example, with a table task that has merged version 6:
//
//	Appender                         table task
//	Expect(7)
//	commits version 7                finds 7 in the log, but ReadyVersion returns 6, since its changes are about to arrive
//	Offer(7, changes)                is woken, and gets the changes from Cached
//	                                 merges them, and calls Trim, which frees them
//	commits version 8, Skip(8)       is woken, finds nothing in the cache, and reads the files of version 8

// cacheSet has all change caches of a node, and the memory limit that they share.
type cacheSet struct {
	limit int64
	mu    sync.Mutex
	used  int64
	freed chan struct{} // closed and replaced whenever memory is freed
	byKey map[cacheKey]*ChangeCache
}

type cacheKey struct {
	lake, path string
	// config is the digest of the topic's settings. Changes in memory have been transformed by them, so
	// tasks with other settings read the files (D7).
	config uint64
}

// ChangeCache caches the changes of one bronze table. It implements bronze.ChangeCache.
type ChangeCache struct {
	all *cacheSet
	// maxUnmerged is the size of unmerged changes from which the cache delays the next version, although the node has room for it.
	maxUnmerged int64
	isRemote    bool // the lake is in object storage
	// Marked is the last version that a direct source has marked as ending between two of its transactions, or nil.
	Marked atomic.Pointer[delta.Snapshot]

	mu          sync.Mutex
	tableID     string // of the bronze table that the versions belong to; it changes if the table is created again
	versions    map[int64]HotVersion
	newest      int64 // newest version that was committed here
	expected    map[*expectedVersion]struct{}
	subscribers map[*Subscriber]struct{}
}

// Subscriber is what a change cache knows of a table task that reads from it.
type Subscriber struct {
	Merged atomic.Int64  // the last version that the task has merged
	Wake   chan struct{} // gets a signal for each new version
	taken  int64         // the last version that takeOut has given to the task; guarded by ChangeCache.mu
}

func (subscriber *Subscriber) wakeUp() { delay.Wake(subscriber.Wake) }

// expectedVersion is a commit whose changes are about to be offered. It gets a higher version if another writer is faster.
type expectedVersion struct {
	tableID string
	version int64
}

// HotVersion has the changes of a version of bronze in memory. A pack is a compact list of decoded changes.
type HotVersion struct {
	Packs []*packed.Pack
	Bytes int64
}

func newCacheSet(limit int64) *cacheSet {
	return &cacheSet{limit: limit, freed: make(chan struct{}), byKey: map[cacheKey]*ChangeCache{}}
}

// Get returns the ChangeCache of a bronze table, for the digest of some settings.
func (caches *cacheSet) Get(lake, path string, config uint64) *ChangeCache {
	caches.mu.Lock()
	defer caches.mu.Unlock()

	k := cacheKey{lake, path, config}
	f := caches.byKey[k]
	if f == nil {
		f = &ChangeCache{
			all:         caches,
			maxUnmerged: caches.maxUnmerged(lake),
			isRemote:    class.Costs(lake),
			versions:    map[int64]HotVersion{},
			newest:      -1,
			expected:    map[*expectedVersion]struct{}{},
			subscribers: map[*Subscriber]struct{}{},
		}
		caches.byKey[k] = f
	}

	return f
}

// reserve takes n bytes of the limit, and reports false if they do not become free within wait. More than the limit is granted only while
// all change caches are empty.
func (caches *cacheSet) reserve(n int64, wait time.Duration) bool {
	return caches.waitUntil(wait, func() bool {
		caches.mu.Lock()
		defer caches.mu.Unlock()
		if caches.used > 0 && caches.used+n > caches.limit {
			return false
		}
		caches.used += n
		return true
	})
}

// waitUntil calls done now and whenever memory is freed, until it returns true or wait has passed. It returns the last answer.
func (caches *cacheSet) waitUntil(wait time.Duration, done func() bool) bool {
	var timer <-chan time.Time
	for {
		caches.mu.Lock()
		freed := caches.freed
		caches.mu.Unlock()
		if done() {
			return true
		}
		if timer == nil {
			timer = time.After(wait)
		}

		select {
		case <-freed:
		case <-timer:
			return false
		}
	}
}

func (caches *cacheSet) release(n int64) {
	if n == 0 {
		return
	}
	caches.mu.Lock()
	defer caches.mu.Unlock()
	caches.used -= n
	close(caches.freed)
	caches.freed = make(chan struct{})
}

func (caches *cacheSet) bytes() int64 {
	caches.mu.Lock()
	defer caches.mu.Unlock()
	return caches.used
}

// Wanted implements bronze.ChangeCache. It reports whether there is a subscriber that is not so far behind that it has to read files
// anyway.
func (c *ChangeCache) Wanted() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	for subscriber := range c.subscribers {
		if c.newest-max(subscriber.Merged.Load(), subscriber.taken) <= maxVersionsBehind {
			return true
		}
	}
	return false
}

// maxVersionsBehind is how many versions behind a subscriber may be and still get changes in memory.
const maxVersionsBehind = 8

// BelongsTo reports whether everything appended here went to this table.
func (c *ChangeCache) BelongsTo(tableID string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.tableID == "" || c.tableID == tableID
}

// switchTo binds the cache to a table, and drops the versions of any other one.
func (c *ChangeCache) switchTo(tableID string) {
	c.mu.Lock()
	if c.tableID == tableID {
		c.mu.Unlock()
		return
	}

	freed := int64(0)
	for _, cached := range c.versions {
		freed += cached.Bytes
	}
	c.tableID = tableID
	c.newest = -1
	clear(c.versions)
	c.mu.Unlock()

	c.all.release(freed)
}

// These limits keep one table with a backlog from filling the memory of all change caches. The delay is short, so merges that take long
// still get many versions. On object storage, each merge waits for several round trips, so it needs two or three full versions to keep up.
const maxUnmergedBytes, maxUnmergedRemotely = 16 << 20, 192 << 20

func (caches *cacheSet) maxUnmerged(lake string) int64 {
	if !class.Costs(lake) {
		return maxUnmergedBytes
	}
	return max(maxUnmergedBytes, min(maxUnmergedRemotely, caches.limit/2))
}

// bytes returns the size of the changes that the cache has.
func (c *ChangeCache) bytes() (n int64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, cached := range c.versions {
		n += cached.Bytes
	}
	return n
}

// Offer implements bronze.ChangeCache. It waits a limited time for memory, because a subscriber would otherwise have to decode the version
// again.
func (c *ChangeCache) Offer(tableID string, version int64, packs []*packed.Pack, bytes int64, wait time.Duration) {
	c.switchTo(tableID)
	if c.Wanted() {
		stopExpecting := c.Expect(tableID, version, wait)
		defer stopExpecting()
		c.cache(tableID, version, HotVersion{packs, bytes}, wait)
	}

	c.announce(tableID, version)
}

// cache keeps the changes of a version if there is memory for them within wait.
func (c *ChangeCache) cache(tableID string, version int64, changes HotVersion, wait time.Duration) {
	defer c.Trim()

	c.all.waitUntil(wait/4, func() bool { return c.bytes() < c.maxUnmerged })
	reserved := c.all.reserve(changes.Bytes, wait-wait/4)
	if !reserved {
		return
	}

	c.mu.Lock()
	tableWasReplaced := c.tableID != tableID // during the wait
	if !tableWasReplaced {
		c.versions[version] = changes
	}
	c.mu.Unlock()

	if tableWasReplaced {
		c.all.release(changes.Bytes)
	}
}

// Expect implements bronze.ChangeCache. Until done is called or wait has passed, ReadyVersion holds the version back.
func (c *ChangeCache) Expect(tableID string, version int64, wait time.Duration) (done func()) {
	expected := &expectedVersion{tableID, version}
	c.mu.Lock()
	defer c.mu.Unlock()

	c.expected[expected] = struct{}{}
	end := func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		delete(c.expected, expected)
		if c.newest >= version {
			return // the subscribers were woken when the version was announced
		}
		for subscriber := range c.subscribers {
			subscriber.wakeUp()
		}
	}

	timer := time.AfterFunc(wait, end)
	return func() {
		if timer.Stop() {
			end()
		}
	}
}

// ReadyVersion returns the newest version that a subscriber should read now. The log has all versions up to the given one, but it is worth
// waiting for one whose changes are about to be offered.
func (c *ChangeCache) ReadyVersion(tableID string, version int64) int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	for expected := range c.expected {
		if expected.tableID == tableID {
			version = min(version, expected.version-1)
		}
	}
	return version
}

// Skip implements bronze.ChangeCache.
func (c *ChangeCache) Skip(tableID string, version int64) { c.announce(tableID, version) }

// announce records that a version was committed, and wakes the subscribers.
func (c *ChangeCache) announce(tableID string, version int64) {
	c.switchTo(tableID)

	c.mu.Lock()
	defer c.mu.Unlock()
	c.newest = max(c.newest, version)
	for subscriber := range c.subscribers {
		subscriber.wakeUp()
	}
}

// Cached returns the changes of a version, if the cache has them.
func (c *ChangeCache) Cached(tableID string, version int64) (HotVersion, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	v, ok := c.versions[version]
	return v, ok && c.tableID == tableID
}

// NewestVersion returns the newest version of a table that was committed on this node, or -1.
func (c *ChangeCache) NewestVersion(tableID string) int64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.tableID != tableID {
		return -1
	}
	return c.newest
}

// Trim drops the versions that all subscribers have merged.
func (c *ChangeCache) Trim() {
	c.mu.Lock()
	mergedByAll := int64(math.MaxInt64)
	for subscriber := range c.subscribers {
		mergedByAll = min(mergedByAll, subscriber.Merged.Load())
	}

	freed := int64(0)
	for version, cached := range c.versions {
		if version <= mergedByAll {
			freed += cached.Bytes
			delete(c.versions, version)
		}
	}
	c.mu.Unlock()
	c.all.release(freed)
}

// takeOut drops the versions up to one that its only subscriber is merging, if reserve finds other room for them. It does that only if they
// would keep a large part of the cache from filling for the next merge while this one waits for object storage.
func (c *ChangeCache) takeOut(subscriber *Subscriber, upTo int64, reserve func(bytes int64) bool) (bytes int64) {
	defer func() { c.all.release(bytes) }()
	c.mu.Lock()
	defer c.mu.Unlock()

	for version, cached := range c.versions {
		if version <= upTo {
			bytes += cached.Bytes
		}
	}

	isWorthwhile := c.isRemote && len(c.subscribers) == 1 && bytes >= c.maxUnmerged/4
	if !isWorthwhile || !reserve(bytes) {
		return 0
	}

	maps.DeleteFunc(c.versions, func(version int64, _ HotVersion) bool { return version <= upTo })
	subscriber.taken = upTo
	return bytes
}

// Subscribe makes the ChangeCache keep the versions that a Subscriber has not merged.
func (c *ChangeCache) Subscribe(subscriber *Subscriber) {
	c.mu.Lock()
	c.subscribers[subscriber] = struct{}{}
	c.mu.Unlock()
}

// Unsubscribe undoes Subscribe.
func (c *ChangeCache) Unsubscribe(subscriber *Subscriber) {
	c.mu.Lock()
	delete(c.subscribers, subscriber)
	c.mu.Unlock()
	c.Trim()
}

// InFlight returns the bytes of the rows and changes that are on their way to bronze and silver.
func (r *Runner) InFlight() int64 {
	return r.Pools.chunks.Used() + r.ChangeCaches.bytes() + r.Pools.BronzeReads.fromCaches.Load()
}
