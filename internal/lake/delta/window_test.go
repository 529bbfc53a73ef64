package delta

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/file"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
)

var logEpoch = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

func timeOfVersion(v int64) time.Time { return logEpoch.Add(time.Duration(v) * time.Second) }

func commitKey(v int64) string { return "t/" + logDir + versionName(v) + ".json" }

func dataKey(v int64) string { return fmt.Sprintf("t/part-%020d.parquet", v) }

// writeLongLog writes the table "t". Each commit replaces its only data file, and every hundredth has a checkpoint. put stores an object
// with a modification time.
func writeLongLog(tb testing.TB, last int64, put func(key string, data []byte, at time.Time)) {
	tb.Helper()
	ctx := tb.Context()
	scratch := mem.New("scratch")
	tab := newTestTable(tb, scratch, nil)
	move := func(name string, version int64) {
		data, err := scratch.Get(ctx, tab.key(logDir+name))
		if err != nil {
			tb.Fatal(err)
		}
		put("t/"+logDir+name, data, timeOfVersion(version))
	}
	move(versionName(0)+".json", 0)

	for v := int64(1); v <= last; v++ {
		data := fmt.Appendf(nil, `{"add":{"path":"part-%020d.parquet","partitionValues":{},"size":1,"modificationTime":1,"dataChange":true}}
{"remove":{"path":"part-%020d.parquet","deletionTimestamp":1,"dataChange":true}}
`, v, v-1)
		put(commitKey(v), data, timeOfVersion(v))
		put(dataKey(v), nil, timeOfVersion(v))
		err := scratch.Put(ctx, tab.key(logDir+versionName(v)+".json"), data)
		if err == nil && v%100 == 0 {
			err = checkpointNewest(ctx, tab)
			move(versionName(v)+".checkpoint.parquet", v)
		}
		if err != nil {
			tb.Fatal(err)
		}
	}

	move("_last_checkpoint", last)
}

func checkpointNewest(ctx context.Context, tab *Table) error {
	s, err := tab.Snapshot(ctx)
	if err == nil {
		_, err = tab.Checkpoint(ctx, s, CheckpointOptions{NoTombstones: true})
	}
	return err
}

// meteredBucket counts listings and their entries. Its URL decides whether it is treated as a disk or as object storage.
type meteredBucket struct {
	objstore.Bucket
	url                  string
	lists, listed, reads atomic.Int64
}

func (b *meteredBucket) URL() string { return b.url }

func (b *meteredBucket) Get(ctx context.Context, key string) ([]byte, error) {
	b.reads.Add(1)
	return b.Bucket.Get(ctx, key)
}

func (b *meteredBucket) Stat(ctx context.Context, key string) (objstore.Info, error) {
	b.reads.Add(1)
	return b.Bucket.Stat(ctx, key)
}

func (b *meteredBucket) List(ctx context.Context, prefix, after string) iter.Seq2[objstore.Info, error] {
	return func(yield func(objstore.Info, error) bool) {
		b.lists.Add(1)
		for info, err := range b.Bucket.List(ctx, prefix, after) {
			if b.listed.Add(1)%1000 == 0 { // S3 returns pages of that size.
				b.lists.Add(1)
			}
			if !yield(info, err) {
				return
			}
		}
	}
}

func longLogInMemory(tb testing.TB, last int64) *mem.Bucket {
	tb.Helper()
	b := mem.New("long")
	writeLongLog(tb, last, func(key string, data []byte, at time.Time) {
		b.SetClock(func() time.Time { return at })
		if err := b.Put(tb.Context(), key, data); err != nil {
			tb.Fatal(err)
		}
	})
	return b
}

// logReader is something that a request does with the table of writeLongLog. It returns a version, which must be want.
type logReader struct {
	name string
	want int64
	read func(ctx context.Context, tab *Table) (int64, error)
}

func logReaders(last int64) []logReader {
	old := last/2 + 7
	return []logReader{
		{"open", last, func(_ context.Context, tab *Table) (int64, error) { return tab.Cached().Version, nil }},
		{"history", last - 29, func(ctx context.Context, tab *Table) (int64, error) {
			h, err := tab.History(ctx, 30)
			if err != nil || len(h) != 30 || !h[29].Timestamp.Equal(timeOfVersion(last-29)) {
				return -1, err
			}
			return h[29].Version, nil
		}},
		{"version", old, func(ctx context.Context, tab *Table) (int64, error) {
			s, err := tab.SnapshotAt(ctx, old)
			if err != nil || !s.objectKeys()[dataKey(old)] {
				return -1, err
			}
			return s.Version, nil
		}},
		{"time", old, func(ctx context.Context, tab *Table) (int64, error) {
			return tab.VersionAsOf(ctx, timeOfVersion(old).Add(time.Millisecond))
		}},
		{"commits", old + 99, func(ctx context.Context, tab *Table) (version int64, _ error) {
			for e, err := range tab.Commits(ctx, old, old+99) {
				if err != nil {
					return -1, err
				}
				version = e.Version
			}
			return version, nil
		}},
	}
}

func (r logReader) run(tb testing.TB, b objstore.Bucket) {
	tb.Helper()
	tab, err := Open(tb.Context(), b, "t")
	if err != nil {
		tb.Fatal(err)
	}
	if got, err := r.read(tb.Context(), tab); err != nil || got != r.want {
		tb.Errorf("%s in %s: version %d, want %d: %v", r.name, b.URL(), got, r.want, err)
	}
}

func TestLongLogIsNotListed(t *testing.T) {
	t.Parallel()
	const last = 3050
	ctx := t.Context()

	log := longLogInMemory(t, last)
	for _, r := range logReaders(last) {
		remote := &meteredBucket{Bucket: log, url: "s3://lake"}
		r.run(t, remote)
		if remote.lists.Load() > 2 || remote.listed.Load() > 400 || remote.reads.Load() > 200 {
			t.Errorf("%s: %d listings with %d entries, %d reads", r.name, remote.lists.Load(), remote.listed.Load(), remote.reads.Load())
		}

		disk := &meteredBucket{Bucket: log, url: "file:///lake"}
		r.run(t, disk)
		if disk.lists.Load() > 0 || disk.reads.Load() > 1000 {
			t.Errorf("%s on a disk: %d listings, %d reads", r.name, disk.lists.Load(), disk.reads.Load())
		}
	}

	if err := log.Put(ctx, "t/rebuilt/"+logDir+versionName(0)+".json", nil); err != nil {
		t.Fatal(err)
	}
	remote := &meteredBucket{Bucket: log, url: "s3://lake"}
	found, _, err := Find(ctx, remote, "")
	if err != nil || !slices.Equal(found, []string{"t", "t/rebuilt"}) || remote.listed.Load() > 1100 {
		t.Errorf("Find returned %q after %d entries: %v", found, remote.listed.Load(), err)
	}

	disk := &meteredBucket{Bucket: log, url: "file:///lake"}
	tab, err := Open(ctx, disk, "t")
	if err != nil {
		t.Fatal(err)
	}

	for _, v := range []int64{0, 1, 127, 128, 129, 2944, last} {
		if got, err := tab.VersionAsOf(ctx, timeOfVersion(v)); err != nil || got != v {
			t.Errorf("the time of version %d selects %d: %v", v, got, err)
		}
	}

	// A writer that took a gap for the end of the log would commit into it.
	deleteRange(t, log, commitKey, last-20, last-1)
	if _, err := Open(ctx, disk, "t"); !errors.Is(err, ErrGap) {
		t.Errorf("opening a log with a gap: %v", err)
	}
}

func deleteRange(t *testing.T, b objstore.Bucket, key func(int64) string, first, last int64) {
	t.Helper()
	for v := first; v <= last; v++ {
		if err := b.Delete(t.Context(), key(v)); err != nil {
			t.Fatal(err)
		}
	}
}

func TestExpiredVersionNamesOldest(t *testing.T) {
	t.Parallel()
	ctx := t.Context()
	for _, c := range []struct {
		url                    string
		last, logFrom, filesOf int64
	}{{"s3://lake", 450, 200, 333}, {"s3://lake", 2050, 1200, 1777}, {"file:///lake", 2050, 1200, 1777}} {
		b := &meteredBucket{Bucket: longLogInMemory(t, c.last), url: c.url}
		deleteRange(t, b, commitKey, 0, c.logFrom-1)
		deleteRange(t, b, func(v int64) string { return "t/" + logDir + versionName(v) + ".checkpoint.parquet" }, 0, c.logFrom-1)
		deleteRange(t, b, dataKey, 0, c.filesOf-1)
		tab, err := Open(ctx, b, "t")
		if err != nil {
			t.Fatal(err)
		}

		vacuumed, err := tab.SnapshotAt(ctx, c.logFrom)
		if err != nil {
			t.Fatal(err)
		}

		_, byVersion := tab.SnapshotAt(ctx, c.logFrom-1)
		_, byTime := tab.SnapshotAsOf(ctx, timeOfVersion(5))
		for _, err := range []error{ExplainExpiry(ctx, byVersion), ExplainExpiry(ctx, byTime),
			vacuumed.ExplainExpiry(ctx, objstore.ErrNotFound)} {
			e, ok := errors.AsType[*ExpiredError](err)
			if !ok || e.Oldest != c.filesOf || !e.OldestAt.Equal(timeOfVersion(c.filesOf)) || !errors.Is(err, ErrVersionNotFound) {
				t.Errorf("%+v: %v", c, err)
			}
		}

		deleteRange(t, b, dataKey, c.last, c.last)
		if err := tab.Cached().ExplainExpiry(ctx, objstore.ErrNotFound); errors.Is(err, ErrVersionNotFound) {
			t.Errorf("a missing file of the newest version is damage, but the error is: %v", err)
		}
	}
}

// BenchmarkLongLog reads a log of 200,000 commits in a directory. It also reports the requests that the same reads would send to S3.
func BenchmarkLongLog(b *testing.B) {
	const last = 200_050
	dir := os.Getenv("SLUICE_BENCH_DIR") // It is kept, so that commands can be measured on it.
	if dir == "" {
		dir = b.TempDir()
	}
	if err := os.MkdirAll(filepath.Join(dir, "t", logDir), 0o700); err != nil {
		b.Fatal(err)
	}

	writeLongLog(b, last, func(key string, data []byte, at time.Time) {
		path := filepath.Join(dir, key)
		if err := errors.Join(os.WriteFile(path, data, 0o600), os.Chtimes(path, at, at)); err != nil {
			b.Fatal(err)
		}
	})

	disk, err := file.Open(dir)
	if err != nil {
		b.Fatal(err)
	}

	find := logReader{"find", 1, func(ctx context.Context, tab *Table) (int64, error) {
		found, _, err := Find(ctx, tab.bucket, "")
		return int64(len(found)), err
	}}

	for _, r := range append(logReaders(last), find) {
		remote := &meteredBucket{Bucket: disk, url: "s3://lake"}
		r.run(b, remote)
		b.Run(r.name, func(b *testing.B) {
			for b.Loop() {
				r.run(b, disk)
			}
			b.ReportMetric(float64(remote.lists.Load()), "s3-lists")
			b.ReportMetric(float64(remote.reads.Load()), "s3-reads")
		})
	}
}

func TestTimeTravelInALongLogUsesFileTimesOnlyBeforeInCommitTimestamps(t *testing.T) {
	t.Parallel()

	const last = shortLog + window
	for _, enabledAt := range []int64{0, 4 * window} {
		now := timeOfVersion(0)
		clock := func() time.Time { return now }
		lake := mem.New("lake")
		lake.SetClock(clock)

		o := CreateOptions{Schema: testSchema(), Configuration: map[string]string{PropEnableICT: fmt.Sprint(enabledAt == 0)}}
		table := expect.Must(Create(t.Context(), lake, "t", o, WithClock(clock)))
		for v := int64(1); v <= last; v++ {
			now = timeOfVersion(v)
			if v == enabledAt {
				setProperty(t, table, PropEnableICT, "true")
				continue
			}

			// The time that does not count is misleading.
			inCommit := logEpoch
			if v > enabledAt {
				inCommit, now = now, logEpoch
			}
			entry := fmt.Appendf(nil, `{"commitInfo":{"inCommitTimestamp":%d}}`, inCommit.UnixMilli())
			expect.NoError(t, lake.Put(t.Context(), commitKey(v), entry))
		}

		for _, v := range []int64{1, 4 * window, 4*window + 1, 7 * window, last} {
			expect.Equal(t, expect.Must(table.VersionAsOf(t.Context(), timeOfVersion(v))), v, enabledAt)
			expect.Equal(t, expect.Must(table.VersionAsOf(t.Context(), timeOfVersion(v).Add(-time.Millisecond))), v-1, enabledAt)
		}
	}
}
