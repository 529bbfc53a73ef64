package catalog

import (
	"bytes"
	"compress/flate"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"sync"
)

// minCachedBytes is the size of the metadata below which a download is not worth saving.
const minCachedBytes = 32 << 10

// entryCache remembers large entries. A catalog answers each commit with the whole metadata, most of which is old snapshots. So the next
// load asks only for the current ones, and uses the remembered metadata if the entry still has the same version.
type entryCache struct {
	mu      sync.Mutex
	room    int64 // in bytes
	entries map[string]cachedEntry
}

type cachedEntry struct {
	version    entryVersion
	compressed []byte
}

// entryVersion identifies metadata. The file alone does not, since a lost one is written again under the same name.
type entryVersion struct {
	file      string
	UUID      string `json:"table-uuid"`
	UpdatedMs int64  `json:"last-updated-ms"`
}

func (e *Entry) version() entryVersion {
	v := entryVersion{file: e.File}
	_ = json.Unmarshal(e.Metadata, &v) // The caller of Load reports damaged metadata.
	return v
}

// put remembers an entry in place of its earlier version. If the cache is full, arbitrary ones make room.
func (c *entryCache) put(name Identifier, e *Entry) {
	c.forget(name)
	if e.File == "" || len(e.Metadata) < minCachedBytes {
		return
	}

	var compressed bytes.Buffer
	w, _ := flate.NewWriter(&compressed, flate.BestSpeed) // The level is valid.
	if _, err := w.Write(e.Metadata); errors.Join(err, w.Close()) != nil {
		return
	}
	added := cachedEntry{e.version(), bytes.Clone(compressed.Bytes())}

	c.mu.Lock()
	defer c.mu.Unlock()

	c.remove(name.String())
	c.entries[name.String()] = added
	c.room -= int64(len(added.compressed))
	for key := range c.entries {
		if c.room < 0 {
			c.remove(key)
		}
	}
}

func (c *entryCache) get(name Identifier) (cachedEntry, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e, ok := c.entries[name.String()]
	return e, ok
}

func (c *entryCache) forget(name Identifier) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.remove(name.String())
}

// remove requires the lock.
func (c *entryCache) remove(key string) {
	c.room += int64(len(c.entries[key].compressed))
	delete(c.entries, key)
}

// loadCached returns a remembered entry if the catalog confirms that it is current, and otherwise nil.
func (r *restCatalog) loadCached(ctx context.Context, name Identifier) (*Entry, error) {
	known, ok := r.cache.get(name)
	if !ok {
		return nil, nil
	}
	address, err := r.namespaceURL(ctx, name.Namespace)
	if err != nil {
		return nil, err
	}

	var e Entry
	if err := r.auth.call(ctx, http.MethodGet, address+"/tables/"+escape(name.Name)+"?snapshots=refs", nil, &e); err != nil {
		return nil, err
	}
	if e.version() != known.version {
		return nil, nil
	}

	e.Metadata, err = io.ReadAll(flate.NewReader(bytes.NewReader(known.compressed)))
	if err != nil {
		return nil, err
	}
	return &e, nil
}
