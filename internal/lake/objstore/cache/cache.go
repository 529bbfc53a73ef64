// Package cache reads ranges of objects that never change, with few requests. It keeps what it has read from remote stores in memory.
//
// A bucket from Cache.Wrap only carries the cache: its own methods always ask the store. Readers opt in with an Object.
package cache

import (
	"container/list"
	"slices"
	"sync"
	"time"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/middleware"
)

const (
	// maxAge limits how long bytes are served without asking the store, and so how long a deleted object can be read.
	maxAge = 10 * time.Minute
	// An extent of more than 1/largestShare of the cache is not kept, since it would displace many that are used more often.
	largestShare = 16
	// overhead is about how many bytes the bookkeeping for an extent takes.
	overhead = 400
)

// Cache holds extents of objects, and drops the least recently used ones. It is safe for concurrent use. A nil Cache holds nothing.
type Cache struct {
	limit int64

	mu      sync.Mutex
	objects map[name][]*extent
	recent  list.List // of *extent; the most recently used one is first
	stats   Stats
	aside   int64 // of the limit, for other uses
}

// Stats are the figures of a Cache.
type Stats struct {
	Bytes        int64 // held
	Hits, Misses int64 // ranges that it had, and that it had not
}

type name struct{ bucket, key string }

// extent is a part of an object.
type extent struct {
	name    name
	version Version
	offset  int64
	data    []byte
	read    time.Time
	place   *list.Element
}

func (e *extent) size() int64 { return int64(cap(e.data)) + overhead }

// New returns a Cache of at most limit bytes.
func New(limit int64) *Cache { return &Cache{limit: limit, objects: map[name][]*extent{}} }

// Stats returns the current figures.
func (c *Cache) Stats() Stats {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.stats
}

// carrier is a bucket whose Objects use a cache.
type carrier struct {
	middleware.Wrapper
	cache *Cache
}

// Wrap returns a bucket whose Objects use the cache, or b itself if it is not remote. A struct that embeds the result hides the cache.
func (c *Cache) Wrap(b objstore.Bucket) objstore.Bucket {
	if c == nil || !objstore.Remote(b) {
		return b
	}
	return &carrier{middleware.Wrapper{Bucket: b}, c}
}

// of returns the cache of a bucket, or nil.
func of(b objstore.Bucket) *Cache {
	if c, ok := middleware.Find[*carrier](b); ok {
		return c.cache
	}
	return nil
}

// Forget drops what is kept of an object, for example because it seems damaged.
func Forget(b objstore.Bucket, key string) {
	c := of(b)
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range slices.Clone(c.objects[name{b.URL(), key}]) {
		c.drop(e)
	}
}

// get returns the bytes of a range, or nil.
func (c *Cache) get(o *Object, r Range) []byte {
	if c == nil {
		return nil
	}
	n := name{o.Bucket.URL(), o.Key}
	c.mu.Lock()
	defer c.mu.Unlock()

	for _, e := range c.objects[n] {
		at := r.Offset - e.offset
		if at >= 0 && at+r.Length <= int64(len(e.data)) && e.version == o.Version && time.Since(e.read) < maxAge {
			c.stats.Hits++
			c.recent.MoveToFront(e.place)
			return e.data[at : at+r.Length : at+r.Length]
		}
	}

	c.stats.Misses++
	return nil
}

// put keeps an extent.
func (c *Cache) put(o *Object, offset int64, data []byte) {
	if c == nil || int64(cap(data)) > c.limit/largestShare {
		return
	}
	e := &extent{name: name{o.Bucket.URL(), o.Key}, version: o.Version, offset: offset, data: data, read: time.Now()}
	c.mu.Lock()
	defer c.mu.Unlock()

	e.place = c.recent.PushFront(e)
	c.objects[e.name] = append(c.objects[e.name], e)
	c.stats.Bytes += e.size()
	c.evict()
}

// SetAside lowers the limit by some bytes that the caller is going to use. A negative number gives them back.
func (c *Cache) SetAside(bytes int64) {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()

	c.aside += bytes
	c.evict()
}

// evict drops the extents that exceed the limit or are too old. The caller holds c.mu.
func (c *Cache) evict() {
	for c.recent.Len() > 0 {
		last, _ := c.recent.Back().Value.(*extent)
		if c.stats.Bytes+c.aside <= c.limit && time.Since(last.read) < maxAge {
			return
		}
		c.drop(last)
	}
}

// drop removes an extent. The caller holds c.mu.
func (c *Cache) drop(e *extent) {
	c.recent.Remove(e.place)
	c.stats.Bytes -= e.size()
	c.objects[e.name] = slices.DeleteFunc(c.objects[e.name], func(x *extent) bool { return x == e })
	if len(c.objects[e.name]) == 0 {
		delete(c.objects, e.name)
	}
}
