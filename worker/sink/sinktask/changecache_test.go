package sinktask

import (
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/testkit/expect"
)

// TestCacheDelaysVersionsOfABusyTable: a table with much to merge gets the next version when it has merged, or after a short wait.
func TestCacheDelaysVersionsOfABusyTable(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f, subscriber := newCacheSet(1<<40).Get("lake", "bronze/t", 1), &Subscriber{}
		f.Subscribe(subscriber)
		offer := func(version, bytes int64, want time.Duration) {
			t.Helper()
			start := time.Now()
			f.Offer("id", version, nil, bytes, 4*time.Second)
			if _, kept := f.Cached("id", version); !kept || time.Since(start) != want {
				t.Errorf("version %d: kept %t after %v, want after %v", version, kept, time.Since(start), want)
			}
		}

		offer(1, 100, 0)
		offer(2, maxUnmergedBytes, 0)
		time.AfterFunc(time.Millisecond, func() { subscriber.Merged.Store(2); f.Trim() })
		offer(3, maxUnmergedBytes, time.Millisecond)
		offer(4, maxUnmergedBytes, time.Second)
	})
}

func TestACacheOnObjectStorageKeepsSeveralFullVersions(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		for limit, want := range map[int64]int64{1 << 40: 4, 200 << 20: 2, 20 << 20: 1} {
			f := newCacheSet(limit).Get("s3://bucket", "bronze/t", 1)
			f.Subscribe(&Subscriber{})

			version := int64(0)
			for began := time.Now(); time.Since(began) == 0; version++ {
				f.Offer("id", version+1, nil, 50<<20, time.Second)
			}
			expect.Equal(t, version-1, want, "the versions without a delay", limit)
		}
	})
}

// A follower that finds a version in the log before its offer waits for that, but not for a commit that hangs.
func TestCacheHidesAnExpectedVersion(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		f, subscriber := newCacheSet(1<<40).Get("lake", "bronze/t", 1), &Subscriber{Wake: make(chan struct{}, 1)}
		f.Subscribe(subscriber)
		done := f.Expect("id", 5, time.Second)
		if mine, other := f.ReadyVersion("id", 6), f.ReadyVersion("other", 6); mine != 4 || other != 6 {
			t.Errorf("while version 5 is expected, a follower takes %d, and one of another table %d", mine, other)
		}

		done()
		<-subscriber.Wake
		f.Expect("id", 6, time.Second)
		<-subscriber.Wake
		if got := f.ReadyVersion("id", 6); got != 6 {
			t.Errorf("after the wait, a follower takes version %d of 6", got)
		}
	})
}

// subscribe adds a subscriber that has merged a version.
func subscribe(f *ChangeCache, merged int64) *Subscriber {
	s := &Subscriber{Wake: make(chan struct{}, 1)}
	s.Merged.Store(merged)
	f.Subscribe(s)
	return s
}

func TestACacheKeepsAVersionUntilItsSlowestSubscriberHasMergedIt(t *testing.T) {
	caches := newCacheSet(100)
	f := caches.Get("lake", "bronze/t", 1)
	slow, fast := subscribe(f, 0), subscribe(caches.Get("lake", "bronze/t", 1), 9)

	for version := int64(1); version <= maxVersionsBehind; version++ {
		f.Offer("id", version, nil, 10, time.Hour)
	}
	expect.Equal(t, caches.bytes(), 10*maxVersionsBehind)
	expect.Equal(t, []int{len(slow.Wake), len(fast.Wake)}, []int{1, 1})

	f.Unsubscribe(fast)
	expect.Equal(t, f.Wanted(), true)
	f.Skip("id", maxVersionsBehind+1)
	f.Offer("id", maxVersionsBehind+2, nil, 10, time.Hour)
	expect.Equal(t, caches.bytes(), 10*maxVersionsBehind, "the subscriber is too far behind")

	subscribe(f, maxVersionsBehind-1)
	expect.Equal(t, f.Wanted(), true)
	f.Unsubscribe(slow)
	expect.Equal(t, caches.bytes(), 10)
}

func TestACacheForgetsATableThatWasReplaced(t *testing.T) {
	caches := newCacheSet(100)
	f := caches.Get("lake", "bronze/t", 1)
	subscribe(f, 0)
	expect.Equal(t, f.BelongsTo("any"), true)

	f.Offer("old", 3, nil, 10, time.Hour)
	f.Offer("old", 2, nil, 20, time.Hour)
	expect.Equal(t, f.NewestVersion("old"), 3)

	f.Skip("new", 1)
	_, isCached := f.Cached("new", 2)
	expect.Equal(t, []bool{isCached, f.BelongsTo("old"), f.BelongsTo("new")}, []bool{false, false, true})
	expect.Equal(t, []int64{caches.bytes(), f.NewestVersion("old"), f.NewestVersion("new")}, []int64{0, -1, 1})
}

func TestCachesExceedTheirLimitOnlyForASingleVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		caches, began := newCacheSet(100), time.Now()
		expect.Equal(t, caches.reserve(500, time.Second), true)

		time.AfterFunc(time.Second/2, func() { caches.release(1) })
		expect.Equal(t, caches.reserve(1, time.Second), false)
		expect.Equal(t, time.Since(began), time.Second)
	})
}

func TestACacheHoldsBackTheLowestExpectedVersion(t *testing.T) {
	f := newCacheSet(100).Get("lake", "bronze/t", 1)
	for _, version := range []int64{9, 8, 7, 5, 6} {
		t.Cleanup(f.Expect("id", version, time.Hour))
	}
	expect.Equal(t, []int64{f.ReadyVersion("id", 2), f.ReadyVersion("id", 9)}, []int64{2, 4})
}

func TestAMergeOnObjectStorageLeavesTheCacheToTheNextVersions(t *testing.T) {
	const version, limit = 30 << 20, 64 << 20
	for name, c := range map[string]struct {
		lake        string
		bytes, room int64
		subscribers int
		isMoved     bool
	}{
		"a backlog":         {"s3://bucket", version, 100 << 20, 1, true},
		"a trickle":         {"s3://bucket", 1 << 20, 100 << 20, 1, false},
		"no room":           {"s3://bucket", version, version - 1, 1, false},
		"a second follower": {"s3://bucket", version, 100 << 20, 2, false},
		"a disk":            {"file:///lake", version, 100 << 20, 1, false},
	} {
		caches, room := newCacheSet(limit), newColdRoom(c.room)
		f, share := caches.Get(c.lake, "bronze/t", 1), room.Share()
		var subscriber *Subscriber
		for range c.subscribers {
			subscriber = subscribe(f, 0)
		}

		f.Offer("id", 1, nil, c.bytes, 0)
		share.TakeOver(f, subscriber, 1)

		moved := int64(0)
		if c.isMoved {
			moved = c.bytes
		}
		expect.Equal(t, []int64{room.budget.Used(), caches.bytes()}, []int64{moved, c.bytes - moved}, name)

		f.Skip("id", maxVersionsBehind+1)
		expect.Equal(t, f.Wanted(), c.isMoved, "versions that were taken over do not count as lag", name)

		share.Release()
		expect.Equal(t, room.budget.Used(), 0, name)
	}
}
