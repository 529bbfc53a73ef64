package sinktask

import (
	"maps"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/packed"
)

// A Feed passes the changes that this node has appended to bronze to the table tasks on the same node, so that they need not download and
// decode the files again. It is only a cache. What it does not have is read from the files, so it may drop anything (D9).
//
// For example, with a table task that has merged version 6:
//
//	Appender                         table task
//	Expect(7)
//	commits version 7                finds 7 in the log, but ReadyVersion returns 6, since its changes are about to arrive
//	Offer(7, changes)                is woken, and gets the changes from Cached
//	                                 merges them, and calls Trim, which frees them
//	commits version 8, Skip(8)       is woken, finds nothing in the cache, and reads the files of version 8

// feedSet has all feeds of a node, and the memory limit that they share.
type feedSet struct {
	limit int64
	mu    sync.Mutex
	used  int64
	freed chan struct{} // closed and replaced whenever memory is freed
	byKey map[feedKey]*Feed
}

type feedKey struct {
	lake, path string
	// config is the digest of the topic's settings. Changes in memory have been transformed by them, so
	// tasks with other settings read the files (D7).
	config uint64
}

// Feed caches the changes of one bronze table. It implements bronze.Feed.
type Feed struct {
	all *feedSet
	// maxUnmerged is the size of unmerged changes from which the feed delays the next version, although the node has room for it.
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

// Subscriber is what a feed knows of a table task that reads from it.
type Subscriber struct {
	Merged atomic.Int64  // the last version that the task has merged
	Wake   chan struct{} // gets a signal for each new version
	taken  int64         // the last version that takeOut has given to the task; guarded by Feed.mu
}

func (subscriber *Subscriber) wakeUp() {
	select {
	case subscriber.Wake <- struct{}{}:
	default:
	}
}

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

func newFeeds(limit int64) *feedSet {
	return &feedSet{limit: limit, freed: make(chan struct{}), byKey: map[feedKey]*Feed{}}
}

// Get returns the Feed of a bronze table, for the digest of some settings.
func (feeds *feedSet) Get(lake, path string, config uint64) *Feed {
	feeds.mu.Lock()
	defer feeds.mu.Unlock()

	k := feedKey{lake, path, config}
	f := feeds.byKey[k]
	if f == nil {
		f = &Feed{
			all:         feeds,
			maxUnmerged: feeds.maxUnmerged(lake),
			isRemote:    class.Costs(lake),
			versions:    map[int64]HotVersion{},
			newest:      -1,
			expected:    map[*expectedVersion]struct{}{},
			subscribers: map[*Subscriber]struct{}{},
		}
		feeds.byKey[k] = f
	}

	return f
}

// reserve takes n bytes of the limit, and reports false if they do not become free within wait. More than the limit is granted only while
// all feeds are empty.
func (feeds *feedSet) reserve(n int64, wait time.Duration) bool {
	return feeds.waitUntil(wait, func() bool {
		feeds.mu.Lock()
		defer feeds.mu.Unlock()
		if feeds.used > 0 && feeds.used+n > feeds.limit {
			return false
		}
		feeds.used += n
		return true
	})
}

// waitUntil calls done now and whenever memory is freed, until it returns true or wait has passed. It returns the last answer.
func (feeds *feedSet) waitUntil(wait time.Duration, done func() bool) bool {
	var timer <-chan time.Time
	for {
		feeds.mu.Lock()
		freed := feeds.freed
		feeds.mu.Unlock()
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

func (feeds *feedSet) release(n int64) {
	if n == 0 {
		return
	}
	feeds.mu.Lock()
	defer feeds.mu.Unlock()
	feeds.used -= n
	close(feeds.freed)
	feeds.freed = make(chan struct{})
}

func (feeds *feedSet) bytes() int64 {
	feeds.mu.Lock()
	defer feeds.mu.Unlock()
	return feeds.used
}

// Wanted implements bronze.Feed. It reports whether there is a subscriber that is not so far behind that it has to read files anyway.
func (f *Feed) Wanted() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	for subscriber := range f.subscribers {
		if f.newest-max(subscriber.Merged.Load(), subscriber.taken) <= maxVersionsBehind {
			return true
		}
	}
	return false
}

// maxVersionsBehind is how many versions behind a subscriber may be and still get changes in memory.
const maxVersionsBehind = 8

// BelongsTo reports whether everything appended here went to this table.
func (f *Feed) BelongsTo(tableID string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.tableID == "" || f.tableID == tableID
}

// switchTo makes the feed that of a table, and drops the versions of any other one.
func (f *Feed) switchTo(tableID string) {
	f.mu.Lock()
	if f.tableID == tableID {
		f.mu.Unlock()
		return
	}

	freed := int64(0)
	for _, cached := range f.versions {
		freed += cached.Bytes
	}
	f.tableID = tableID
	f.newest = -1
	clear(f.versions)
	f.mu.Unlock()

	f.all.release(freed)
}

// These limits keep one table with a backlog from filling the memory of all feeds. The delay is short, so merges that take long still get
// many versions. On object storage, each merge waits for several round trips, so it needs two or three full versions to keep up.
const maxUnmergedBytes, maxUnmergedRemotely = 16 << 20, 192 << 20

func (feeds *feedSet) maxUnmerged(lake string) int64 {
	if !class.Costs(lake) {
		return maxUnmergedBytes
	}
	return max(maxUnmergedBytes, min(maxUnmergedRemotely, feeds.limit/2))
}

// bytes returns the size of the changes that the feed has.
func (f *Feed) bytes() (n int64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, cached := range f.versions {
		n += cached.Bytes
	}
	return n
}

// Offer implements bronze.Feed. It waits a limited time for memory, because a subscriber would otherwise have to decode the version again.
func (f *Feed) Offer(tableID string, version int64, packs []*packed.Pack, bytes int64, wait time.Duration) {
	f.switchTo(tableID)
	if f.Wanted() {
		stopExpecting := f.Expect(tableID, version, wait)
		defer stopExpecting()
		f.cache(tableID, version, HotVersion{packs, bytes}, wait)
	}

	f.announce(tableID, version)
}

// cache keeps the changes of a version if there is memory for them within wait.
func (f *Feed) cache(tableID string, version int64, changes HotVersion, wait time.Duration) {
	defer f.Trim()

	f.all.waitUntil(wait/4, func() bool { return f.bytes() < f.maxUnmerged })
	reserved := f.all.reserve(changes.Bytes, wait-wait/4)
	if !reserved {
		return
	}

	f.mu.Lock()
	tableWasReplaced := f.tableID != tableID // during the wait
	if !tableWasReplaced {
		f.versions[version] = changes
	}
	f.mu.Unlock()

	if tableWasReplaced {
		f.all.release(changes.Bytes)
	}
}

// Expect implements bronze.Feed. Until done is called or wait has passed, ReadyVersion holds the version back.
func (f *Feed) Expect(tableID string, version int64, wait time.Duration) (done func()) {
	expected := &expectedVersion{tableID, version}
	f.mu.Lock()
	defer f.mu.Unlock()

	f.expected[expected] = struct{}{}
	end := func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		delete(f.expected, expected)
		if f.newest >= version {
			return // the subscribers were woken when the version was announced
		}
		for subscriber := range f.subscribers {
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
func (f *Feed) ReadyVersion(tableID string, version int64) int64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	for expected := range f.expected {
		if expected.tableID == tableID {
			version = min(version, expected.version-1)
		}
	}
	return version
}

// Skip implements bronze.Feed.
func (f *Feed) Skip(tableID string, version int64) { f.announce(tableID, version) }

// announce records that a version was committed, and wakes the subscribers.
func (f *Feed) announce(tableID string, version int64) {
	f.switchTo(tableID)

	f.mu.Lock()
	defer f.mu.Unlock()
	f.newest = max(f.newest, version)
	for subscriber := range f.subscribers {
		subscriber.wakeUp()
	}
}

// Cached returns the changes of a version, if the feed has them.
func (f *Feed) Cached(tableID string, version int64) (HotVersion, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	v, ok := f.versions[version]
	return v, ok && f.tableID == tableID
}

// NewestVersion returns the newest version of a table that was committed on this node, or -1.
func (f *Feed) NewestVersion(tableID string) int64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.tableID != tableID {
		return -1
	}
	return f.newest
}

// Trim drops the versions that all subscribers have merged.
func (f *Feed) Trim() {
	f.mu.Lock()
	mergedByAll := int64(math.MaxInt64)
	for subscriber := range f.subscribers {
		mergedByAll = min(mergedByAll, subscriber.Merged.Load())
	}

	freed := int64(0)
	for version, cached := range f.versions {
		if version <= mergedByAll {
			freed += cached.Bytes
			delete(f.versions, version)
		}
	}
	f.mu.Unlock()
	f.all.release(freed)
}

// takeOut drops the versions up to one that its only subscriber is merging, if reserve finds other room for them. It does that only if they
// would keep a large part of the feed from filling for the next merge while this one waits for object storage.
func (f *Feed) takeOut(subscriber *Subscriber, upTo int64, reserve func(bytes int64) bool) (bytes int64) {
	defer func() { f.all.release(bytes) }()
	f.mu.Lock()
	defer f.mu.Unlock()

	for version, cached := range f.versions {
		if version <= upTo {
			bytes += cached.Bytes
		}
	}

	isWorthwhile := f.isRemote && len(f.subscribers) == 1 && bytes >= f.maxUnmerged/4
	if !isWorthwhile || !reserve(bytes) {
		return 0
	}

	maps.DeleteFunc(f.versions, func(version int64, _ HotVersion) bool { return version <= upTo })
	subscriber.taken = upTo
	return bytes
}

// Subscribe makes the Feed keep the versions that a Subscriber has not merged.
func (f *Feed) Subscribe(subscriber *Subscriber) {
	f.mu.Lock()
	f.subscribers[subscriber] = struct{}{}
	f.mu.Unlock()
}

// Unsubscribe undoes Subscribe.
func (f *Feed) Unsubscribe(subscriber *Subscriber) {
	f.mu.Lock()
	delete(f.subscribers, subscriber)
	f.mu.Unlock()
	f.Trim()
}

// InFlight returns the bytes of the rows and changes that are on their way to bronze and silver.
func (r *Runner) InFlight() int64 {
	return r.Pools.chunks.Used() + r.Feeds.bytes() + r.Pools.BronzeReads.fromFeeds.Load()
}
