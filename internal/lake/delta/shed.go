package delta

import "context"

// spareTombstones is the least number of new tombstones for which the log is read again.
const spareTombstones = 2048

// shedTombstones drops the tombstones that the newest checkpoint omits from the cached snapshot. A Table that only follows the commits of
// others never writes a checkpoint, and would otherwise keep a tombstone for every file that was ever removed.
//
// It reads the log only when the new tombstones outnumber the entries of a checkpoint, so the cost per commit is constant.
func (t *Table) shedTombstones(ctx context.Context) {
	c := t.cached.Load()
	have := int64(c.NumTombstones())
	if have <= 2*t.loadedTombstones.Load()+int64(c.NumFiles())+spareTombstones {
		return
	}

	loaded, err := t.load(ctx, c.Version)
	if err != nil || loaded.Metadata.ID != c.Metadata.ID { // A tombstone too many does no harm, so the next attempt can wait.
		t.loadedTombstones.Store(have)
		return
	}

	s := *c.Snapshot
	s.tombs = loaded.tombs
	if t.cached.CompareAndSwap(c, &cachedSnapshot{Snapshot: &s, verified: c.verified}) {
		have = int64(s.NumTombstones())
	}
	t.loadedTombstones.Store(have)
}
