package vacuum

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/dv"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/lakeformat"
)

// aging is the table "t" with a clock. It commits once a minute, and has a checkpoint at every tenth version.
type aging struct {
	*testing.T
	lake  *mem.Bucket
	table *delta.Table
	now   time.Time
}

func newAging(t *testing.T) *aging {
	t.Helper()
	a := &aging{T: t, lake: mem.New("x"), now: time.Now()}
	a.lake.SetClock(a.clock)
	sc := schema.Schema{Fields: []schema.Field{{Name: "id", Type: schema.Of(schema.Long), Nullable: true}}}
	props := map[string]string{delta.PropEnableDVs: "true", delta.PropEnableCDF: "true", delta.PropVersionsMax: "20"}
	var err error
	a.table, err = delta.Create(t.Context(), a.lake, "t", delta.CreateOptions{Schema: sc, Configuration: props}, delta.WithClock(a.clock))
	a.must(err)
	return a
}

func (a *aging) clock() time.Time { return a.now }

func (a *aging) must(err error) {
	a.Helper()
	if err != nil {
		a.Fatal(err)
	}
}

func (a *aging) open(b objstore.Bucket) *delta.Snapshot {
	a.Helper()
	t, err := delta.Open(a.Context(), b, "t", delta.WithClock(a.clock))
	a.must(err)
	return t.Cached()
}

func addOf(name string) delta.Add {
	return delta.Add{Path: name, Size: 4, Written: &delta.Written{Size: 4, Rows: 999}, Stats: `{"numRecords":999}`}
}

func (a *aging) write(name string) delta.Add {
	a.must(a.lake.Put(a.Context(), "t/"+name, []byte("data")))
	return addOf(name)
}

func (a *aging) exists(name string) bool {
	_, err := a.lake.Stat(a.Context(), "t/"+name)
	return err == nil
}

func (a *aging) live(name string) *delta.Add {
	f, _ := a.table.Cached().File(name)
	return f
}

func (a *aging) commit(edit func(*delta.Commit)) {
	a.Helper()
	a.now = a.now.Add(time.Minute)
	c := a.table.NewCommit(a.table.Cached())
	edit(c)
	out := c.Do(a.Context())
	a.must(out.Err)
	if out.Version%10 == 0 {
		_, err := a.table.Checkpoint(a.Context(), out.Snapshot, delta.CheckpointOptions{})
		a.must(err)
	}
}

// churn commits up to a version. Each commit replaces the file of the previous one, and has a change data file.
func (a *aging) churn(last int64) {
	a.Helper()
	for v := a.table.Cached().Version + 1; v <= last; v++ {
		a.commit(func(c *delta.Commit) {
			for f := range a.table.Cached().Files() {
				if strings.HasPrefix(f.Path, "part-") {
					c.Remove(f)
				}
			}
			c.Append(a.write(fmt.Sprint("part-", v)))
			c.AppendCDC(delta.AddCDC{Path: a.write(fmt.Sprint("_change_data/", v)).Path, Size: 4})
		})
	}
}

func (a *aging) expire(limit delta.VersionLimit) Expired {
	a.Helper()
	res, err := Expire(a.Context(), a.open(a.lake), limit, a.now)
	a.must(err)
	return res
}

// wantVersionsFrom checks that the log begins with a version, and that all versions and their changes have their files.
func (a *aging) wantVersionsFrom(oldest int64) {
	a.Helper()
	s := a.open(a.lake)
	if _, err := s.Table().SnapshotAt(a.Context(), oldest-1); !errors.Is(err, delta.ErrVersionNotFound) {
		a.Errorf("version %d has not expired: %v", oldest-1, err)
	}

	keys := map[string]bool{}
	for c, err := range s.Table().Commits(a.Context(), oldest, s.Version) {
		a.must(err)
		for _, r := range c.Removes {
			a.must(addKeys(keys, s.Table(), r.Path, r.DeletionVector))
		}
		for _, x := range c.CDC {
			keys["t/"+x.Path] = true
		}

		at, err := s.Table().SnapshotAt(a.Context(), c.Version)
		a.must(err)
		for f := range at.Files() {
			a.must(addKeys(keys, s.Table(), f.Path, f.DeletionVector))
		}
	}

	for key := range keys {
		if !a.exists(strings.TrimPrefix(key, "t/")) {
			a.Errorf("%s was deleted", key)
		}
	}
}

func (a *aging) count(prefix string) (n int) {
	for _, err := range a.lake.List(a.Context(), "t/"+prefix, "") {
		a.must(err)
		n++
	}
	return n
}

func TestExpireChoosesTheBoundary(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		limit  delta.VersionLimit
		oldest int64
	}{
		"exactly the limit":         {delta.VersionLimit{Max: 20}, 40},
		"one more than the limit":   {delta.VersionLimit{Max: 21}, 30},
		"the minimum age wins":      {delta.VersionLimit{Max: 1, MinAge: 30 * time.Minute}, 20},
		"the maximum age wins":      {delta.VersionLimit{Max: 1000, MaxAge: 28 * time.Minute}, 30},
		"age between checkpoints":   {delta.VersionLimit{MaxAge: 4 * time.Minute}, 55},
		"a maximum below a minimum": {delta.VersionLimit{MaxAge: time.Second, MinAge: 38 * time.Minute}, 20},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			a := newAging(t)
			a.write("uncommitted")
			a.churn(59)
			a.expire(c.limit)
			a.wantVersionsFrom(c.oldest)
			versions := int(60 - c.oldest)
			if parts, changes := a.count("part-"), a.count("_change_data/"); parts != versions+1 || changes != versions {
				t.Errorf("%d versions have %d data files and %d change data files", versions, parts, changes)
			}
			if !a.exists("uncommitted") {
				t.Error("a file that may still be committed was deleted")
			}
		})
	}
}

func TestExpireSaysWhenMoreIsDue(t *testing.T) {
	t.Parallel()
	a := newAging(t)
	a.churn(25)
	limit := delta.VersionLimit{Max: 5, MinAge: time.Hour}
	res := a.expire(limit)
	if want := a.now.Add(55 * time.Minute); res.LogFiles != 0 || !res.Next.Equal(want) {
		t.Fatalf("%+v, want nothing until %v", res, want)
	}

	a.now = res.Next
	a.expire(limit)
	a.wantVersionsFrom(20)
}

func TestExpireKeepsWhatOtherVersionsShare(t *testing.T) {
	t.Parallel()
	a := newAging(t)
	cdc := func(c *delta.Commit) {
		c.AppendCDC(delta.AddCDC{Path: a.write(fmt.Sprint("_change_data/", a.table.Cached().Version+1)).Path, Size: 4})
	}
	vectors := func(rows ...*roaring64.Bitmap) []dv.Descriptor {
		ds, _, err := dv.Write(t.Context(), a.lake, "t", rows)
		a.must(err)
		return ds
	}

	a.must(a.lake.Put(t.Context(), "source/cloned", []byte("data")))
	a.commit(func(c *delta.Commit) {
		for _, name := range []string{"a", "b", "restored", "late"} {
			c.Append(a.write(name))
		}
		c.Append(addOf("mem://x/source/cloned"))
	})

	shared := vectors(roaring64.BitmapOf(1), roaring64.BitmapOf(1))
	a.commit(func(c *delta.Commit) {
		c.SetDV(a.live("a"), shared[0])
		c.SetDV(a.live("b"), shared[1])
		cdc(c)
	})

	for _, rows := range [][]uint64{{1, 2}, {1, 2, 3}} {
		a.commit(func(c *delta.Commit) {
			c.SetDV(a.live("a"), vectors(roaring64.BitmapOf(rows...))[0])
			cdc(c)
		})
	}

	for _, name := range []string{"restored", "late", "mem://x/source/cloned"} {
		a.commit(func(c *delta.Commit) { c.Remove(a.live(name)) })
	}
	a.churn(22)

	// Neither the boundary nor the newest version contains this file.
	a.commit(func(c *delta.Commit) { c.Append(addOf("restored")) })
	a.commit(func(c *delta.Commit) { c.Remove(a.live("restored")) })
	a.churn(29)
	planned := a.open(a.lake)
	a.commit(func(c *delta.Commit) { c.Append(addOf("late")) })
	_, err := Expire(t.Context(), planned, delta.VersionLimit{Max: 10}, a.now)
	a.must(err)
	a.wantVersionsFrom(20)
	if n := a.count("deletion_vector_"); n != 2 {
		t.Errorf("%d files of deletion vectors are left, want those of a and b", n)
	}
	if _, err := a.lake.Stat(t.Context(), "source/cloned"); err != nil {
		t.Errorf("a file of another table: %v", err)
	}
}

func TestExpireCompletesAfterACrash(t *testing.T) {
	t.Parallel()
	for _, crashAt := range []string{"t/part-7", "00000.json", "00013.json"} {
		a := newAging(t)
		a.churn(39)
		crash := errors.New("crash")
		crashing := storetest.Wrap(a.lake).Before(storetest.Delete|storetest.PutIfAbsent, func(_ context.Context, r storetest.Request) error {
			if strings.HasSuffix(r.Key, crashAt) {
				return crash
			}
			return nil
		})
		if _, err := Expire(t.Context(), a.open(crashing), delta.VersionLimit{Max: 20}, a.now); !errors.Is(err, crash) {
			t.Fatalf("crash at %s: %v", crashAt, err)
		}

		a.expire(delta.VersionLimit{Max: 20})
		a.wantVersionsFrom(20)
		if parts, changes := a.count("part-"), a.count("_change_data/"); parts != 21 || changes != 20 {
			t.Errorf("crash at %s: %d data files and %d change data files are left", crashAt, parts, changes)
		}
	}
}

func TestWriterSleepsPastTheBoundary(t *testing.T) {
	t.Parallel()
	for _, when := range []string{"before its commit", "within its commit"} {
		a := newAging(t)
		a.churn(3)
		asleep := false
		sleep := func(context.Context, storetest.Request) error {
			if !asleep {
				asleep = true
				a.churn(59)
				a.expire(delta.VersionLimit{Max: 10, MinAge: delta.MinVersionAge})
			}
			return nil
		}

		base := a.open(storetest.Wrap(a.lake).Before(storetest.Delete|storetest.PutIfAbsent, sleep))
		c := base.Table().NewCommit(base)
		c.Append(a.write("sleeper"))
		want := delta.Unknown
		if when == "before its commit" {
			want = delta.Conflict
			a.must(sleep(t.Context(), storetest.Request{}))
		}
		if out := c.Do(t.Context()); out.Kind != want {
			t.Fatalf("asleep %s: %v, %v", when, out.Kind, out.Err)
		}

		s, err := base.Table().Confirm(t.Context())
		a.must(err)
		c = s.Table().NewCommit(s)
		c.Append(addOf("sleeper"))
		if out := c.Do(t.Context()); out.Version != 60 {
			t.Errorf("asleep %s: the next attempt is version %d, %v", when, out.Version, out.Err)
		}

		a.expire(delta.VersionLimit{Max: 10, MinAge: delta.MinVersionAge})
		a.wantVersionsFrom(20)
		if a.exists("_delta_log/00000000000000000004.json") {
			t.Errorf("asleep %s: its commit stays in the expired part of the log", when)
		}
	}
}

func TestCheckpointsOmitExpiredTombstones(t *testing.T) {
	t.Parallel()
	a := newAging(t)
	a.churn(39)
	a.expire(delta.VersionLimit{Max: 20})
	a.churn(40)
	if n := a.open(a.lake).NumTombstones(); n != 21 {
		t.Errorf("%d tombstones, want those of the commits 20 to 40", n)
	}
}

func TestExpireDeletesOldIcebergExports(t *testing.T) {
	t.Parallel()
	a := newAging(t)
	export := func(n int64) {
		a.must(a.lake.Put(t.Context(), "t/"+lakeformat.MetadataFile(n), fmt.Appendf(nil, `{"snapshots":[{"snapshot-id":%d}]}`, n)))
	}
	export(1)
	export(2)
	a.churn(59)
	export(3)
	a.expire(delta.VersionLimit{Max: 20, MinAge: delta.MinVersionAge})
	got := []bool{a.exists(lakeformat.MetadataFile(1)), a.exists(lakeformat.MetadataFile(2)), a.exists(lakeformat.MetadataFile(3))}
	if !slices.Equal(got, []bool{false, true, true}) {
		t.Errorf("exports exist: %v; the second was replaced only a moment ago", got)
	}
}

func TestUsageFormat(t *testing.T) {
	t.Parallel()
	a := newAging(t)
	s := a.table.Cached()
	golden := `{"format":1,"table_id":"` + s.Metadata.ID + `","version":7,"commits":6,"files":5,"bytes":4,"live_bytes":3,"old_bytes":2,` +
		`"measured_ms":9,"vacuumed_ms":8}`
	want := Usage{
		Format:     1,
		TableID:    s.Metadata.ID,
		Version:    7,
		Commits:    6,
		Files:      5,
		Bytes:      4,
		LiveBytes:  3,
		OldBytes:   2,
		MeasuredMs: 9,
		VacuumedMs: 8,
	}

	a.must(WriteUsage(t.Context(), a.table, want))
	data, _ := a.lake.Get(t.Context(), "t/_sluice/usage.json")
	if got, err := ReadUsage(t.Context(), s); string(data) != golden || got != want {
		t.Errorf("stored %s, read %+v, %v", data, got, err)
	}
}

// Each new deletion vector removes a file and adds it again, so expired commits have removed it too.
func TestExpireKeepsAFileUntilItsLastRemovalExpires(t *testing.T) {
	t.Parallel()
	const oldest = 20
	for _, removedIn := range []int64{oldest - 1, oldest, oldest + 1, 29} {
		a := newAging(t)
		a.commit(func(c *delta.Commit) { c.Append(a.write("marked")) })
		vectors, _, err := dv.Write(t.Context(), a.lake, "t", []*roaring64.Bitmap{roaring64.BitmapOf(1)})
		a.must(err)
		a.commit(func(c *delta.Commit) {
			c.SetDV(a.live("marked"), vectors[0])
			c.AppendCDC(delta.AddCDC{Path: a.write("_change_data/marked").Path, Size: 4})
		})

		a.churn(removedIn - 1)
		a.commit(func(c *delta.Commit) { c.Remove(a.live("marked")) })
		a.churn(29)
		a.expire(delta.VersionLimit{Max: 10})
		a.wantVersionsFrom(oldest)
		if removedIn < oldest && (a.exists("marked") || a.count("deletion_vector_") > 0) {
			t.Errorf("a file that version %d removed, or its deletion vector, is left", removedIn)
		}
	}
}
