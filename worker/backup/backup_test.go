package backup

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/lake/consistent"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/file"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/backup/lakefiles"
	"sluice.io/sluice/worker/bronze"
	"sluice.io/sluice/worker/layout"
	"sluice.io/sluice/worker/silver/admin"
)

// restore starts on a backup, checks that it needs no repair and can be continued, and returns the number of rows that it had.
func (w *world) restore() int {
	w.t.Helper()
	_, err := BeginRestore(w.ctx, w)
	w.must(err)
	w.must(EndRestore(w.ctx, w))
	if report := w.repair(); report != "" {
		w.t.Fatal("the backup is damaged: ", report)
	}

	n := len(w.column(w.open(bronzePath), "offset"))
	position, err := w.positions().Read(w.ctx)
	w.must(err)
	if end := position.Topics["db"][0].End; end > int64(n) {
		w.t.Fatalf("the source is at %d, and bronze has %d rows", end, n)
	}
	w.grow(1).wantRows(n+1, n+1, n+1)
	return n
}

// whenRead returns the lake as a bucket that calls f before the first read of a key with a prefix.
func (w *world) whenRead(prefix string, f func()) objstore.Bucket {
	var called atomic.Bool
	w.t.Cleanup(func() {
		if !called.Load() {
			w.t.Errorf("%s was not read", prefix)
		}
	})

	return storetest.Wrap(w).Before(storetest.Get, func(_ context.Context, r storetest.Request) error {
		if strings.HasPrefix(r.Key, prefix) && !called.Swap(true) {
			f()
		}
		return nil
	})
}

func TestCopiesWhatIsNewAndRemovesWhatHasExpired(t *testing.T) {
	inWorld(t, func(t *testing.T, lake, destination *world) {
		lake.compact(silverPath)
		lake.publishState()
		before := lake.contents("")
		destination.backUp(lake)
		if again := destination.backUp(lake); again.Counts != (Counts{}) || !maps.Equal(before, lake.contents("")) {
			t.Errorf("a second run has done %+v, or the lake has changed", again.Counts)
		}

		old, err := delta.OpenAt(t.Context(), destination, silverPath, 2)
		lake.must(err)
		if ids := destination.column(old, "id"); len(ids) != 2 {
			t.Errorf("version 2 has the rows %v", ids)
		}

		lake.expire()
		destination.backUp(lake)
		inLake := lake.contents("")
		for key, data := range destination.contents("") {
			if key != manifestKey && inLake[key] != data {
				t.Errorf("%s is not in the lake", key)
			}
		}

		destination.wantRows(4, 4, 4)
		destination.restore()
	})
}

// The time tells an operator which erasures to repeat after a restore.
func TestACopyOfABackupKeepsItsTime(t *testing.T) {
	inWorld(t, func(t *testing.T, lake, destination *world) {
		restored := destination.clone()
		taken := destination.backUp(lake).Time
		time.Sleep(time.Hour)
		copied := restored.backUp(destination).Time
		begun, err := BeginRestore(t.Context(), restored)
		lake.must(err)
		if !copied.Equal(taken) || !begun.Equal(taken) {
			t.Errorf("the backup is of %v, but its copy is of %v, and the restore reports %v", taken, copied, begun)
		}
	})
}

func TestSilverHasTheVersionOfItsState(t *testing.T) {
	inWorld(t, func(_ *testing.T, lake, destination *world) {
		lake.insert()
		lake.merge()
		destination.backUp(lake)
		destination.wantRows(4, 3, 3)
		destination.clone().restore()
		lake.compute() // Gold is now ahead of the state.
		destination.backUp(lake)
		destination.wantRows(4, 4, 4)
	})
}

// dropHistory commits what an erasure commits to silver at its end. No rows have changed since the version first.
func (w *world) dropHistory(first int64) {
	s := w.open(silverPath)
	m := s.Metadata.Clone()
	m.Configuration[delta.PropErasedVersions] = delta.ErasedVersions{First: first, Successor: s.Version + 1}.String()
	m.Configuration[delta.PropHistoryDropped] = fmt.Sprint("after version ", s.Version)
	c := s.Table().NewCommit(s)
	c.SetMetadata(m)
	c.Info(delta.CommitInfo{Operation: "ERASE"})
	w.must(c.Do(w.ctx).Err)
}

func TestBackupAfterAnErasureHasWholeTransactionsOrAWarning(t *testing.T) {
	for _, c := range []struct {
		name                      string
		ahead, publishes, isWhole bool
	}{
		{name: "the table is at its state", isWhole: true},
		{name: "the next state is late", ahead: true, publishes: true, isWhole: true},
		{name: "no state follows", ahead: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, lake, destination *world) {
				if c.ahead {
					lake.insert()
					lake.merge()
				}
				lake.dropHistory(lake.open(silverPath).Version)
				if c.publishes {
					defer time.AfterFunc(10*time.Second, lake.publishState).Stop()
				}

				result := destination.backUp(lake)
				isWhole := slices.ContainsFunc(result.Tables, func(t Table) bool { return t.Path == silverPath && t.Whole })
				if isWhole != c.isWhole || strings.Contains(result.Warning, silverPath) == c.isWhole {
					t.Errorf("the result is %+v", result)
				}
				destination.restore()
			})
		})
	}
}

// missingBucket answers as object storage does for a bucket that does not exist.
func missingBucket(b objstore.Bucket) objstore.Bucket {
	return storetest.Wrap(b).Fail(storetest.List, "", fmt.Errorf("there is no such bucket: %w", objstore.ErrNotFound))
}

func TestSilverIsNotBehindTheProgressThatBronzeRecords(t *testing.T) {
	inWorld(t, func(t *testing.T, lake, destination *world) {
		lake.remove(lakeformat.States)
		destination.backUp(lake.whenRead(silverPath+"/"+lakeformat.MergeState, func() {
			lake.insert()
			lake.merge()
			s := lake.open(bronzePath)
			c := s.Table().NewCommit(s)
			c.Progress("sluice/sink/silver/silver/${table}", -1, s.Version)
			lake.must(c.Do(t.Context()).Err)
		}))
		destination.wantRows(4, 4, 3)
	})
}

func TestLakeChangesDuringARun(t *testing.T) {
	inWorld(t, func(t *testing.T, original, _ *world) {
		for _, prefix := range []string{goldPath, lakeformat.States, silverPath + "/_sluice", lakeformat.Sources,
			original.fileOf(silverPath, 1)} {
			for _, change := range []func(*world){func(w *world) { w.grow(1) }, (*world).expire} {
				lake, destination := original.clone(), newWorld(t, "destination")
				destination.backUp(lake.whenRead(prefix, func() { change(lake) }))
				destination.restore()
			}
		}
	})
}

func TestBronzeContainsWhatThePositionDescribes(t *testing.T) {
	inWorld(t, func(t *testing.T, lake, _ *world) {
		c, err := takeCut(t.Context(), lake, nil)
		lake.must(err)
		lake.insert()
		lake.compact(bronzePath)
		lake.must(c.choosePositions(t.Context()))
		if got := c.byPath[bronzePath].Version; got != 4 {
			t.Errorf("bronze has version %d", got)
		}
	})
}

func TestInterruptionAtAnyWrite(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		lake, previous := newWorld(t, "lake").grow(3), newWorld(t, "destination")
		previous.backUp(lake)
		lake.expire()
		lake.remove(goldPath)
		lake.compute()

		for allowed := int64(0); ; allowed++ {
			destination := previous.clone()
			var writes atomic.Int64
			watched := storetest.Wrap(destination).Before(storetest.Write|storetest.Delete, func(context.Context, storetest.Request) error {
				if writes.Add(1) > allowed {
					return errors.New("killed")
				}
				return nil
			})

			_, err := Run(t.Context(), lake, watched, nil)
			if err == nil {
				return
			}

			lake.wantError(err, "killed")
			restored := destination.clone()
			_, err = BeginRestore(t.Context(), restored)
			lake.must(err)
			n := max(3, restored.clone().restore())
			restored.wantRows(n, n, n) // All tables are those of the previous backup, or all are new.
			copied := newWorld(t, "copy")
			copied.backUp(destination.readOnly())
			copied.wantRows(n, n, n)

			inPlace := restored.contents("")
			for key, data := range copied.contents("") {
				if key != manifestKey && inPlace[key] != data {
					t.Fatalf("after %d writes, the copy of the backup differs in %s", allowed, key)
				}
			}

			destination.backUp(lake)
			destination.wantRows(4, 4, 4)
		}
	})
}

func TestCommitsAreWrittenConcurrently(t *testing.T) {
	inWorld(t, func(t *testing.T, lake, destination *world) {
		lake.grow(10)
		var mu sync.Mutex
		writing, most := 0, 0
		watched := storetest.Wrap(destination).Before(storetest.Write|storetest.Delete, func(_ context.Context, r storetest.Request) error {
			if _, isCommit := lakefiles.LogVersion(silverPath, r.Key); !isCommit {
				return nil
			}
			if len(destination.contents(silverPath+"/"+lakeformat.MergeState)) == 0 {
				t.Errorf("%s is written before the merge state", r.Key)
			}

			mu.Lock()
			writing++
			most = max(most, writing)
			mu.Unlock()
			time.Sleep(30 * time.Millisecond)
			mu.Lock()
			defer mu.Unlock()

			writing--
			return nil
		})
		_, err := Run(t.Context(), lake, watched, nil)

		lake.must(err)
		if most < 10 {
			t.Errorf("at most %d commits of one table were written at a time", most)
		}
		destination.wantRows(13, 13, 13)
	})
}

func TestTablesWhoseNamesArePrefixesOfEachOther(t *testing.T) {
	inWorld(t, func(t *testing.T, lake, destination *world) {
		paths := []string{"other/orders", "other/orders-eu", "other/orders-eu.v2", "other/orders.v2", "other/orders0", "other-b/orders"}
		for _, path := range paths {
			lake.create(path)
		}

		for range 2 {
			destination.backUp(lake)
			for _, path := range paths {
				destination.open(path)
			}
		}
	})
}

func TestATableThatTheListingOmitsStopsTheRun(t *testing.T) {
	inWorld(t, func(t *testing.T, original, _ *world) {
		const path = "gold/other"
		original.create(path)

		for name, remember := range map[string]func(lake, destination *world){
			"the previous backup": func(lake, destination *world) { destination.backUp(lake) },
			"a cluster's record": func(lake, _ *world) {
				lake.must(lake.Put(lake.ctx, lakeformat.Clusters+"c.json", []byte(`{"connectors":[{"tables":["gold/other"]}]}`)))
			},
			"a mirror's record": func(lake, _ *world) {
				lake.must(lake.Put(lake.ctx, lakeformat.Mirrors+"m.json",
					[]byte(`{"connectors":[{"name":"other","config":{"connector.class":"LakehouseGold","gold.query":"SELECT 1 FROM silver.db"}}]}`)))
			},
			"a state": func(lake, _ *world) {
				state := consistent.State{Tables: map[string]consistent.Table{path: {}}}
				first := (&consistent.Object{Connector: "sink-2"}).Next(state, nil)
				lake.must(consistent.Store{Lake: lake, Connector: "sink-2"}.Write(lake.ctx, first))
			},
		} {
			t.Log(name)
			lake, destination := original.clone(), newWorld(t, "destination")
			remember(lake, destination)
			before := destination.contents("")
			_, err := Run(t.Context(), unlisted{lake, path}, destination, nil)
			lake.wantError(err, "the table gold/other has files in its _delta_log")
			if !maps.Equal(before, destination.contents("")) {
				t.Error("the destination has changed")
			}

			lake.remove(path)
			if destination.backUp(lake); len(destination.contents(path)) > 0 {
				t.Error("the table stays in the backup although it is gone")
			}
		}
	})
}

func TestATableThatIsCreatedDuringTheListingIsCopied(t *testing.T) {
	inWorld(t, func(_ *testing.T, lake, destination *world) {
		lake.must(lake.Put(lake.ctx, lakeformat.Clusters+"c.json", []byte(`{"connectors":[{"tables":["a/late"]}]}`)))
		destination.backUp(lake.whenRead(goldPath, func() { lake.create("a/late") }))
		destination.open("a/late")
	})
}

func TestTheCopyOfABackupHasAllItsTables(t *testing.T) {
	inWorld(t, func(t *testing.T, lake, destination *world) {
		destination.backUp(lake)
		copied := newWorld(t, "copy")
		copied.backUp(destination.whenRead(destination.fileOf(bronzePath, 1), func() {
			time.Sleep(time.Second)
			destination.backUp(lake.grow(1))
		}))

		copied.wantRows(4, 4, 4)
		destination.remove(goldPath)
		_, err := Run(t.Context(), destination, newWorld(t, "copy"), nil)
		lake.wantError(err, "its table gold/total is missing")
	})
}

func TestTheBackupIsNoMoreReadableThanTheLake(t *testing.T) {
	t.Parallel()
	content := newWorld(t, "lake").grow(1)
	for _, c := range []struct {
		private    string
		mode, want os.FileMode
	}{{"data/lake", 0o755, 0o755}, {"data/lake", 0o700, 0o700}, {"data/lake", 0o750, 0o750}, {"data", 0o700, 0o700},
		{"data/lake/silver", 0o700, 0o700}} {
		dir := t.TempDir()
		open := func(name string) *world {
			bucket, err := file.Open(filepath.Join(dir, name))
			content.must(err)
			return &world{Bucket: bucket, t: t, ctx: t.Context()}
		}

		lake, destination := open("data/lake").replace("", content), open("backup")
		content.must(os.Mkdir(filepath.Join(dir, "backup"), 0o755))
		content.must(filepath.WalkDir(dir, func(path string, _ os.DirEntry, _ error) error { return os.Chmod(path, 0o755) })) // for any umask
		content.must(os.Chmod(filepath.Join(dir, c.private), c.mode))
		destination.backUp(lake)
		info, err := os.Stat(filepath.Join(dir, "backup"))
		content.must(err)
		if info.Mode().Perm() != c.want {
			t.Errorf("%s has the mode %o, and the backup %o", c.private, c.mode, info.Mode().Perm())
		}
	}
}

func TestAnInterruptedFirstBackupIsNoLake(t *testing.T) {
	inWorld(t, func(t *testing.T, lake, destination *world) {
		watched := storetest.Wrap(destination).Before(storetest.Write|storetest.Delete, func(_ context.Context, r storetest.Request) error {
			if strings.HasPrefix(r.Key, silverPath) {
				return errors.New("killed")
			}
			return nil
		})
		_, err := Run(t.Context(), lake, watched, nil)

		lake.wantError(err, "killed")
		_, err = BeginRestore(t.Context(), destination)
		lake.wantError(err, "was interrupted")
		_, err = Run(t.Context(), destination, newWorld(t, "copy"), nil)
		lake.wantError(err, "was interrupted")
		destination.backUp(lake)
		destination.restore()
	})
}

func TestRefusals(t *testing.T) {
	inWorld(t, func(t *testing.T, original, backup *world) {
		older := original.clone()
		backup.backUp(original.grow(1))

		for _, c := range []struct {
			want    string
			prepare func(lake, destination *world)
		}{
			{"is not a backup", func(l, d *world) { d.replace("", l) }},
			{"swap the two arguments", func(l, d *world) { l.Bucket, d.Bucket = d.Bucket, l.Bucket }},
			{"notes.txt, which is not part", func(_, d *world) { d.must(d.Put(d.ctx, silverPath+"/notes.txt", nil)) }},
			{"something else has written", func(_, d *world) { d.compact(silverPath) }},
			{"has been started on it", func(_, d *world) { d.restore() }},
			{"has been started on it", func(_, d *world) { _, _ = BeginRestore(d.ctx, d) }},
			{"another lake", func(l, _ *world) { l.Bucket = newWorld(t, "lake").grow(1).Bucket }},
			{"missing from this copy", func(l, _ *world) { l.replace("", older) }},
			{"does not exist: specify the location", func(l, _ *world) { l.Bucket = missingBucket(l.Bucket) }},
			{"is not a lake", func(l, _ *world) { l.remove("") }},
			{"the lake is damaged", func(l, _ *world) { l.remove(l.fileOf(bronzePath, 1)) }},
			{"is part of the lake", func(l, d *world) { l.Bucket = d.Bucket }},
			{"newer release", func(_, d *world) { d.must(d.Put(d.ctx, manifestKey, []byte(`{"version":2}`))) }},
		} {
			lake, destination := original.clone(), newWorld(t, "destination").replace("", backup)
			c.prepare(lake, destination)
			before := destination.contents("")
			_, err := Run(t.Context(), lake, destination, nil)
			lake.wantError(err, c.want)
			if !maps.Equal(before, destination.contents("")) {
				t.Errorf("%s: the destination has changed", c.want)
			}
		}
	})
}

func TestADestinationWithoutItsBucket(t *testing.T) {
	inWorld(t, func(t *testing.T, lake, destination *world) {
		_, err := Run(t.Context(), lake, missingBucket(destination.Bucket), nil)
		lake.wantError(err, "does not exist: create it")
	})
}

func TestOneRunAtATime(t *testing.T) {
	inWorld(t, func(t *testing.T, lake, destination *world) {
		destination.backUp(lake.whenRead(lakeformat.Sources, func() {
			time.Sleep(time.Minute)
			if _, err := Run(t.Context(), lake, destination, nil); !errors.Is(err, errBusy) {
				t.Errorf("the second run: %v", err)
			}
		}))
	})
}

func TestASuspendedRunSaysThatItWasTakenOver(t *testing.T) {
	inWorld(t, func(t *testing.T, _, destination *world) {
		err := locked(t.Context(), destination, func(context.Context, *lock) error {
			destination.remove(lockPrefix) // as another run does that takes over and finishes
			return objstore.ErrNotFound
		})
		destination.wantError(err, "while this one was suspended")
	})
}

func TestLakeThatHasGoneBack(t *testing.T) {
	inWorld(t, func(_ *testing.T, lake, destination *world) {
		older := lake.clone()
		destination.backUp(lake.grow(2))
		lake.replace("", older).compact(bronzePath)
		destination.backUp(lake.grow(1))
		destination.wantRows(4, 4, 4)
		destination.restore()
	})
}

func TestDamageOfTheBackupIsCopiedAgain(t *testing.T) {
	inWorld(t, func(t *testing.T, lake, destination *world) {
		destination.backUp(lake)
		want := destination.contents("silver/")
		destination.remove(lakefiles.CommitKey(silverPath, 2))
		destination.remove(silverPath + "/" + lakeformat.MergeState)
		lake.must(destination.Put(t.Context(), lake.fileOf(silverPath, 1), []byte("PAR1")))
		destination.backUp(lake)
		if !maps.Equal(want, destination.contents("silver/")) {
			t.Error("the backup is still damaged")
		}
	})
}

func TestWhatIsLeftOut(t *testing.T) {
	inWorld(t, func(t *testing.T, lake, destination *world) {
		dir, err := admin.BeginRebuild(t.Context(), lake, silverPath, nil)
		lake.must(err)
		_, err = delta.Create(t.Context(), lake, silverPath+"/"+dir, delta.CreateOptions{Schema: lake.open(silverPath).Schema()})
		lake.must(err)
		lake.must(lake.Put(t.Context(), silverPath+"/"+lakeformat.MetadataFile(1), []byte(lake.URL())))
		lake.must(lake.Put(t.Context(), silverPath+"/uncommitted.parquet", []byte("PAR1")))
		lake.must(lake.Put(t.Context(), silverPath+"/"+lakeformat.Index+"manifest", []byte("derived")))
		lake.must(lake.Put(t.Context(), silverPath+"/"+lakeformat.WriteTest+"n1.parquet", make([]byte, 100)))
		destination.backUp(lake)

		for _, name := range []string{dir, lakeformat.IcebergFolder, "uncommitted", lakeformat.Index, lakeformat.WriteTest} {
			if len(destination.contents(silverPath+"/"+name)) > 0 {
				t.Errorf("%s was copied", name)
			}
		}

		if got, err := admin.Anew(t.Context(), destination, silverPath); got != dir {
			t.Errorf("the backup has the rebuild %q: %v", got, err)
		}
	})
}

func TestLargeObject(t *testing.T) {
	t.Parallel()
	from, to := newWorld(t, "from"), newWorld(t, "to")
	data := bytes.Repeat([]byte("0123456"), pieceSize/6)
	from.must(from.Put(t.Context(), "large", data))
	if err := copyObject(t.Context(), from, to, "gone", int64(len(data))); !errors.Is(err, objstore.ErrNotFound) {
		t.Error(err)
	}

	from.must(copyObject(t.Context(), from, to, "large", int64(len(data))))
	if !maps.Equal(from.contents(""), to.contents("")) {
		t.Error("the copy differs")
	}
}

func TestFormat1(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	w := newWorld(t, "")
	w.must(os.CopyFS(dir+"/"+lakeformat.Backup, os.DirFS("testdata/v1")))
	bucket, err := file.Open(dir)
	w.must(err)
	w.Bucket = bucket
	w.must(w.Put(w.ctx, "t/old", nil))
	_, err = BeginRestore(w.ctx, w)
	w.must(err)
	m, err := readManifest(w.ctx, w)
	w.must(err)

	const want = "map[t/new:text] {1 s3://b/lake  2026-12-28 12:00:00 +0000 UTC map[t:{id 7 c0}] map[t/new:0b] [u] [] true}"
	if got := fmt.Sprint(w.contents("t/"), *m); got != want {
		t.Error(got)
	}
}

func TestACutNoticesANewTableWhoseRecordsItsOffsetsHavePassed(t *testing.T) {
	t.Parallel()

	for _, path := range []string{"silver/t/" + lakeformat.Offsets + "t", lakeformat.Offsets + "t"} {
		lake, options := mem.New("lake"), bronze.OffsetsTableOptions("t")
		options.Progress = []delta.Txn{{AppID: bronze.AppID("c", "t", 0), Version: 5}}
		if strings.HasPrefix(path, lakeformat.Offsets) {
			options.Progress = append(options.Progress,
				delta.Txn{AppID: layout.TableProgressApp("c", "silver/${table}") + layout.TableMark + "silver/t"})
		}

		offsets := &table{path: path, Snapshot: expect.Must(delta.Create(t.Context(), lake, path, options)).Cached()}
		expect.Equal(t, offsets.isBronze(), false)
		c := &cut{lake: lake, tables: []*table{{path: "other"}, offsets}}
		expect.NoError(t, c.checkOffsets(t.Context()))

		expect.Must(delta.Create(t.Context(), lake, "silver/t", options))
		expect.Error(t, c.checkOffsets(t.Context()), "silver/t was created", path)
	}
}

func TestAJournalWithAnUnknownActionOrAnInvalidKeyIsDamaged(t *testing.T) {
	t.Parallel()

	for entry, want := range map[string]string{string(putObject) + "/a": "", "move/a": "damaged", string(deleteObject) + "/../a": "damaged"} {
		var journal bytes.Buffer
		b, archive := mem.New("backup"), tar.NewWriter(&journal)
		expect.NoError(t, errors.Join(archive.WriteHeader(&tar.Header{Name: entry}), archive.Close()))
		expect.NoError(t, b.Put(t.Context(), journalPrefix+"1", journal.Bytes()))
		expect.Error(t, readJournal(t.Context(), b, "1", func(change, location, io.Reader) error { return nil }), want, entry)
	}
}

func TestABackupWithoutACommonTableIsReplacedOnlyIfItIsEmptyAndOfTheSameLake(t *testing.T) {
	t.Parallel()

	lake := mem.New("lake")
	for previous, want := range map[*manifest]string{
		{Lake: lake.URL()}:    "",
		{Lake: "mem://other"}: "a backup of another lake, which was at mem://other",
		{Lake: lake.URL(), Tables: map[string]tableVersion{"t": {ID: "lost"}}}: "a backup of another lake",
	} {
		expect.Error(t, (&replicator{lake: lake, destination: mem.New("backup"), previous: previous}).checkSameLake(&cut{}), want, previous)
	}
}

func TestWhichFilesThatNoNewCommitMentionsAreInABackup(t *testing.T) {
	t.Parallel()

	for key, c := range map[string]struct{ isStored, isKept bool }{
		"t/old.parquet":                         {true, true},
		"t/uncommitted.parquet":                 {false, false},
		"t/_delta_log/old.json":                 {true, false},
		"t/" + lakeformat.Own + "old":           {true, false},
		"t/_delta_log/_sidecars/1.parquet":      {false, true},
		"t/" + lakeformat.Aggregates + "/1.seg": {false, true},
	} {
		p := &plan{table: &table{path: "t"}, replicator: &replicator{}, inLake: map[string]int64{key: 5}, keep: map[string]bool{}}
		if c.isStored {
			p.replicator.stored = p.inLake
		}

		expect.NoError(t, p.addOlderFiles(t.Context(), nil))
		expect.Equal(t, p.keep[key], c.isKept, key)
	}
}
