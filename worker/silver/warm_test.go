package silver_test

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/config"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/compact"
	"sluice.io/sluice/worker/silver/index"
	"sluice.io/sluice/worker/silver/index/indexcache"
	"sluice.io/sluice/worker/silver/merge/fold"
)

// followerLake counts the requests for data files, and fails the test if a node writes while it only follows.
type followerLake struct {
	objstore.Bucket
	t         *testing.T
	following bool

	mu        sync.Mutex
	fileReads int
	fault     error // for the requests for data files
}

func (b *followerLake) read(key string) error {
	if !strings.HasSuffix(key, ".parquet") || strings.Contains(key, "/_") {
		return nil
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.fileReads++
	return b.fault
}

// failReads makes the requests for data files fail with err, or succeed again if it is nil.
func (b *followerLake) failReads(err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.fault = err
}

// reads returns the number of requests for data files so far.
func (b *followerLake) reads() int {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.fileReads
}

func (b *followerLake) Get(ctx context.Context, key string) ([]byte, error) {
	if err := b.read(key); err != nil {
		return nil, err
	}
	return b.Bucket.Get(ctx, key)
}

func (b *followerLake) ReadRange(ctx context.Context, key string, offset, length int64) ([]byte, error) {
	if err := b.read(key); err != nil {
		return nil, err
	}
	return b.Bucket.ReadRange(ctx, key, offset, length)
}

func (b *followerLake) write(key string) {
	if b.following {
		b.t.Errorf("a follower changes %s", key)
	}
}

func (b *followerLake) Put(ctx context.Context, key string, data []byte) error {
	b.write(key)
	return b.Bucket.Put(ctx, key, data)
}

func (b *followerLake) PutIfAbsent(ctx context.Context, key string, data []byte) error {
	b.write(key)
	return b.Bucket.PutIfAbsent(ctx, key, data)
}

func (b *followerLake) Delete(ctx context.Context, key string) error {
	b.write(key)
	return b.Bucket.Delete(ctx, key)
}

// warmFollower is a node that follows the table of an owner.
type warmFollower struct {
	*maintainer
	owner  *maintainer
	lake   *followerLake
	now    time.Time
	memory int64
}

func newWarmFollower(t *testing.T, change func(*config.Sink)) *warmFollower {
	b := mem.New("lake")
	f := &warmFollower{
		maintainer: newMaintainer(t, b, change),
		owner:      newMaintainer(t, b, change),
		lake:       &followerLake{Bucket: b, t: t},
		now:        time.Now(),
		memory:     math.MaxInt32,
	}

	f.read.Bucket = f.lake
	return f
}

func (f *warmFollower) tryWarm() error {
	f.lake.following = true
	defer func() { f.lake.following = false }()
	o := f.options()
	o.DataDir = f.t.TempDir()
	o.Now = func() time.Time { return f.now }
	o.IndexMemory = func() int64 { return f.memory }
	return silver.Warm(f.t.Context(), o, f.kept)
}

// warm takes a step, and returns the number of its requests for data files.
func (f *warmFollower) warm() int {
	f.t.Helper()
	before := f.lake.reads()
	if err := f.tryWarm(); err != nil {
		f.t.Fatal(err)
	}
	return f.lake.reads() - before
}

// commit merges changes in a run of their own.
func (k *maintainer) commit(changes ...connectors.Change) {
	k.t.Helper()
	k.open()
	k.merge(changes...)
	k.close()
}

// wantWarm opens the table, checks the whole index, and fails if it had to be built.
func (k *maintainer) wantWarm(rows int64) {
	k.t.Helper()
	if built := k.open(); built || k.m.Stats().Rows != rows {
		k.t.Fatalf("the index was built: %t; it has %d rows, want %d", built, k.m.Stats().Rows, rows)
	}
}

func (k *maintainer) deleteTable() {
	for info := range k.b.List(k.t.Context(), "silver/", "") {
		if err := k.b.Delete(k.t.Context(), info.Key); err != nil {
			k.t.Fatal(err)
		}
	}
}

func insertsOf(from, to int64) (changes []connectors.Change) {
	for id := from; id < to; id++ {
		changes = append(changes, rec(cOp, 1+id, id, "a", long(id)))
	}
	return changes
}

func TestWarmReadsOnlyWhatIsNew(t *testing.T) {
	t.Parallel()
	f := newWarmFollower(t, nil)
	f.warm() // there is no table yet
	f.owner.load(100)
	f.warm()
	if reads := f.warm(); reads != 0 {
		t.Errorf("%d requests for data files of a table that has not changed", reads)
	}

	f.owner.commit(rec(dOp, 201, 1))
	if reads := f.warm(); reads != 0 {
		t.Errorf("%d requests for data files after a delete", reads)
	}

	f.owner.commit(rec(uOp, 202, 2, "a", long(0)))
	f.read.seen.Store(false)
	if reads := f.warm(); reads == 0 || f.read.seen.Load() {
		t.Errorf("%d requests for data files after an update; the old file was read: %t", reads, f.read.seen.Load())
	}
	f.wantWarm(99)
}

func TestWarmRecoversFromAFailedStep(t *testing.T) {
	t.Parallel()
	f := newWarmFollower(t, nil)
	f.owner.load(100)

	unavailable := errors.New("503")
	for step := range int64(2) { // it fails first while it builds, and then while it catches up
		f.owner.commit(rec(uOp, 200+step, step, "a", long(0)), rec(dOp, 300+step, 50+step))
		f.lake.failReads(unavailable)
		for range 2 {
			if err := f.tryWarm(); !errors.Is(err, unavailable) {
				t.Fatalf("step %d: %v", step, err)
			}
		}
		f.lake.failReads(nil)
		f.warm()
	}

	f.wantWarm(98)
}

func inSimulatedTime(t *testing.T, name string, test func(*testing.T)) {
	t.Run(name, func(t *testing.T) { synctest.Test(t, test) })
}

// The new table has the same versions as the old one, and the same number of rows.
func TestIndexOfAReplacedTableIsNotUsed(t *testing.T) {
	t.Parallel()
	for _, steps := range []string{"none", "after the replacement", "also while there is no table"} {
		inSimulatedTime(t, steps, func(t *testing.T) {
			f := newWarmFollower(t, nil)
			f.owner.load(100)
			f.warm()
			f.deleteTable()
			time.Sleep(time.Minute) // an open table checks only now and then that it is still there
			if steps == "also while there is no table" {
				f.warm()
			}

			successor := newMaintainer(t, f.b, nil)
			successor.commit(insertsOf(1000, 1100)...)
			if steps != "none" {
				f.warm()
			}

			f.open()
			f.merge(rec(dOp, 2000, 1000), rec(cOp, 2001, 1001, "a", long(0)))
			if rows := len(canonicalRows(t, f.b, "silver/t")); rows != 99 {
				t.Errorf("the table has %d rows, want 99", rows)
			}
		})
	}
}

// A follower whose index is in runs takes over moved, updated, deleted, new and returning keys, and leaves the moved ones in runs.
func TestSpilledFollowerFollowsACompaction(t *testing.T) {
	t.Parallel()
	for _, scd := range []int{1, 2} {
		t.Run(fmt.Sprint("type ", scd), func(t *testing.T) {
			f := newWarmFollower(t, func(c *config.Sink) { c.SilverSCDType = scd })
			const moved = 5000
			f.owner.commit(insertsOf(0, moved)...)
			f.owner.commit(insertsOf(moved, 10_500)...)
			f.owner.commit(rec(dOp, 20_000, 0))
			f.warm()
			f.memory = 1
			f.warm()
			before := f.kept.Bytes()
			f.memory = math.MaxInt32

			o := f.owner.options()
			o.DataDir, o.IndexMemory = t.TempDir(), func() int64 { return 1 << 16 }
			o.Maintenance = compact.Options{SmallFiles: 2, TargetRows: 84_000} // The second file is not small, so its rows stay where they are.
			m, err := silver.Open(t.Context(), o)
			if err != nil {
				t.Fatal(err)
			}

			f.owner.m = m
			f.owner.version = m.Progress("bronze/t") + 1
			f.owner.merge(rec(cOp, 20_001, 0, "a", long(-1)), rec(uOp, 20_002, 1, "a", long(-1)), rec(dOp, 20_003, 2),
				rec(cOp, 20_004, 10_500, "a", long(1)))

			for did := true; did && err == nil; {
				did, err = m.Maintain(t.Context())
			}
			if err != nil || m.Stats().Compactions == 0 {
				t.Fatalf("the owner has not compacted the table: %v", err)
			}
			rows := m.Stats().Rows
			f.owner.close()

			f.warm()
			const entryBytes = 32
			if grown := f.kept.Bytes() - before; grown >= entryBytes*moved {
				t.Errorf("following the compaction of %d rows took %d bytes of memory", moved, grown)
			}
			f.wantWarm(rows)
		})
	}
}

// Owners may need the memory at any time, so a follower checks its limit even if its table does not change.
func TestFollowerGivesUpMemory(t *testing.T) {
	t.Parallel()
	for _, scd := range []int{1, 2} {
		t.Run(fmt.Sprint("type ", scd), func(t *testing.T) {
			f := newWarmFollower(t, func(c *config.Sink) { c.SilverSCDType = scd })
			changes := insertsOf(0, 5000)
			if scd == 2 { // nearly all versions have ended, and those have an index of their own
				for i := range changes {
					changes[i] = rec(uOp, int64(1+i), int64(i%10), "a", long(int64(i)))
				}
			}

			f.owner.commit(changes...)
			f.warm()
			before := f.kept.Bytes()
			f.memory = before / 2
			if reads := f.warm(); reads > 1 || f.kept.Bytes() > f.memory || before == 0 {
				t.Errorf("the index took %d bytes and takes %d, with a limit of %d; %d requests for data files", before, f.kept.Bytes(),
					f.memory, reads)
			}
			f.wantWarm(5000)
		})
	}
}

func TestBuildReportsItsProgressOverSmallFiles(t *testing.T) {
	t.Parallel()
	const files, each = 2, 35_000
	f := newWarmFollower(t, nil)
	o := f.owner.options()
	o.Behind = func() bool { return true } // so that the files are not compacted
	var err error
	f.owner.m, err = silver.Open(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}

	for i := range int64(files) {
		f.owner.merge(insertsOf(i*each, (i+1)*each)...)
	}

	f.owner.close()
	var mu sync.Mutex
	var shares []float64
	f.kept.Progress = func(share float64) {
		mu.Lock()
		defer mu.Unlock()
		shares = append(shares, share)
	}

	f.warm()
	if len(shares) == 0 || slices.Max(shares) < 0.75 || slices.Max(shares) > 1 {
		t.Errorf("the build has reported the shares %v", shares)
	}
}

func TestFollowerDropsOldTombstones(t *testing.T) {
	t.Parallel()
	f := newWarmFollower(t, func(c *config.Sink) { c.SilverTombstoneRetention = time.Hour })
	f.owner.load(100)
	f.owner.commit(rec(dOp, 200, 1))
	f.warm()
	f.wantWarm(99)
	if n := f.m.Stats().Tombstones; n != 1 {
		t.Fatalf("%d tombstones, want 1", n)
	}

	f.close()
	f.owner.commit(rec(dOp, 200+2*3600, 2)) // the offset is also the time of the record, in seconds
	f.warm()
	f.wantWarm(98)
	if n := f.m.Stats().Tombstones; n != 1 {
		t.Errorf("%d tombstones, want only that of the second delete", n)
	}
}

// A follower compares a sample with the table now and then, so that an owner does not inherit an index that is wrong.
func TestFollowerFindsThatItsIndexIsWrong(t *testing.T) {
	t.Parallel()
	f := newWarmFollower(t, nil)
	f.owner.load(100)
	f.warm()
	f.open()
	f.m.KeyIndex().File(0).Rows--
	f.close()
	f.now = f.now.Add(time.Hour)
	f.owner.commit(rec(dOp, 200, 1000))
	if err := f.tryWarm(); !errors.Is(err, silver.ErrIndex) {
		t.Fatalf("the damage was not found: %v", err)
	}

	f.warm()
	f.wantWarm(100)
}

func TestKeptIndexWithAnotherRowCountIsNotUsed(t *testing.T) {
	t.Parallel()
	k := newMaintainer(t, mem.New("lake"), nil)
	k.load(100)
	k.open()
	k.m.KeyIndex().Insert(index.At(fold.Sum([]byte("no such key")), fold.Stamp{}, 0, 0, false))
	k.close()
	if !k.open() {
		t.Error("the index was trusted")
	}
}

// Without a key, the hash of a row depends on the columns of the table.
func TestKeptIndexOfOtherColumnsIsNotUsed(t *testing.T) {
	t.Parallel()
	keyless := func(changes ...connectors.Change) []connectors.Change {
		for i := range changes {
			changes[i].Key = connectors.Row{}
		}
		return changes
	}

	f := newWarmFollower(t, nil)
	f.owner.commit(keyless(insertsOf(0, 100)...)...)
	f.warm()
	f.owner.commit(keyless(rec(cOp, 200, 200, "a", long(0), "b", long(0)))...)
	if !f.open() {
		t.Error("the index was trusted")
	}
}

// It changes a variable of the package indexcache, so it does not run in parallel.
func TestIndexIsBuiltAgainIfHalfOfTheRowsHaveMoved(t *testing.T) {
	defer func(factor int64) { indexcache.BuildFactor = factor }(indexcache.BuildFactor)

	indexcache.BuildFactor = 2
	for updates, built := range map[int64]bool{49: false, 50: true} {
		f := newWarmFollower(t, nil)
		f.owner.load(100)
		f.warm()
		var changes []connectors.Change
		for id := range updates {
			changes = append(changes, rec(uOp, 200+id, id, "a", long(-1)))
		}

		o := f.owner.options()
		o.Behind = func() bool { return true } // so that the files are not compacted
		m, err := silver.Open(t.Context(), o)
		if err != nil {
			t.Fatal(err)
		}

		f.owner.m = m
		f.owner.merge(changes...)
		f.owner.close()
		if f.open() != built {
			t.Errorf("after updates of %d of 100 rows the index was built: %t", updates, !built)
		}
	}
}

// It changes a variable of the package indexcache, so it does not run in parallel.
func TestIndexIsLargeFromSomeKeys(t *testing.T) {
	defer func(keys int) { indexcache.LargeFrom = keys }(indexcache.LargeFrom)
	indexcache.LargeFrom = 100
	for rows, large := range map[int64]bool{99: false, 100: true} {
		k := newMaintainer(t, mem.New("lake"), nil)
		k.load(rows)
		if k.kept.Large() != large {
			t.Errorf("an index of %d keys is large: %t", rows, !large)
		}
	}
}
