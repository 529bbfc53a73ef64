package export

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"sluice.io/sluice/internal/lake/consistent"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/vacuum"
	"sluice.io/sluice/internal/testkit/expect"
)

// stateList has the version of a table in each state, the oldest first.
type stateList []consistent.Table

func (l stateList) Newest(context.Context) (consistent.Table, bool, error) {
	return l[len(l)-1], true, nil
}

func (l stateList) AtMost(_ context.Context, limit int64) (int64, bool) {
	for _, t := range slices.Backward(l) {
		if t.Version <= limit {
			return t.Version, true
		}
	}
	return 0, false
}

// now returns the newest version as a state would name it.
func (f *fixture) now() consistent.Table {
	return consistent.Table{ID: f.table.Cached().Metadata.ID, Version: f.table.Cached().Version}
}

func (f *fixture) parse(r Result, err error) (m metadata) {
	f.Helper()
	f.must(err)
	f.must(json.Unmarshal(r.Metadata, &m))
	return m
}

func (f *fixture) loadWhole(maxAge time.Duration, states ...consistent.Table) *snapshot {
	f.Helper()
	m := f.parse(Load(f.Context(), f.table, root, maxAge, stateList(states)))
	return m.current()
}

func (f *fixture) loadPinned(named consistent.Table) metadata {
	f.Helper()
	return f.parse(LoadPinned(f.Context(), f.table, root, named))
}

// dropHistory removes all files from the table, and commits the fence of an erasure.
func (f *fixture) dropHistory() {
	f.removeFiles()
	m := f.table.Cached().Metadata.Clone()
	m.Configuration[delta.PropHistoryDropped] = "now"
	f.commit(func(c *delta.Commit) { c.SetMetadata(m) })
}

func (f *fixture) removeFiles() {
	f.commit(func(c *delta.Commit) {
		for a := range c.Base().Files() {
			c.Remove(a)
		}
	})
}

func TestOnlyWholeExportsAreServedAgainForAState(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.add(1)
	f.load(root, 0)
	f.add(1)
	first := f.now()
	f.add(1)
	if s := f.loadWhole(time.Hour, first); s.version() != first.Version || !s.whole() || s.Summary["total-records"] != "2" {
		t.Errorf("after an export without a state: %v", s.Summary)
	}

	if s := f.loadWhole(time.Hour, first, f.now()); s.version() != first.Version {
		t.Errorf("within the interval: %v", s.Summary)
	}
	if s := f.loadWhole(0, first, f.now()); s.version() != f.now().Version {
		t.Errorf("after the interval: %v", s.Summary)
	}
}

func TestNumberedFilesNeverGoBack(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	other := column("other", idColumn.Type)
	f.load(root, 0)
	f.setColumns(other, idColumn)
	state := f.now()
	f.setColumns(other, idColumn, column("last", idColumn.Type))
	f.load(root, 0)
	before := f.keys("_iceberg/metadata/")
	m := f.parse(Load(t.Context(), f.table, root, time.Hour, stateList{state}))

	const ids = `[{"field-id":2,"names":["other"]},{"field-id":1,"names":["id"]}]`
	if m.current().version() != state.Version || m.Properties[nameMappingKey] != ids {
		t.Errorf("%+v", m)
	}
	if after := f.keys("_iceberg/metadata/"); !slices.Equal(after, before) {
		t.Errorf("readers that search for the newest file find %q", after)
	}
}

func TestPinnedExportHasOneSnapshotAndIsWrittenOnce(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.load(root, 0)
	f.add(10)
	f.deleteRows(roaring64.BitmapOf(1))
	state := f.now()
	f.deleteRows(roaring64.BitmapOf(1, 2))

	m := f.loadPinned(state)
	if len(m.Snapshots) != 1 || len(m.SnapshotLog) != 1 || m.current().Summary["total-position-deletes"] != "1" {
		t.Errorf("%+v", m)
	}
	if again := f.loadPinned(state); again.SnapshotID != m.SnapshotID {
		t.Error("it was written again")
	}
	if moved := f.parse(LoadPinned(t.Context(), f.table, "s3://other", state)); !strings.HasPrefix(moved.Location, "s3://other") {
		t.Errorf("the moved table is at %s", moved.Location)
	}
}

func TestVersionThatIsGone(t *testing.T) {
	for name, lose := range map[string]func(*fixture){
		"recreated": func(f *fixture) {
			f.remove("_delta_log/")
			f.create()
			f.add(1)
			f.add(1)
		},
		"expired": func(f *fixture) {
			f.add(1)
			_, err := f.table.Checkpoint(f.Context(), f.table.Cached(), delta.CheckpointOptions{})
			f.must(err)
			f.remove("_delta_log/00000000000000000000")
			f.remove("_delta_log/00000000000000000001")
		},
		"vacuumed": func(f *fixture) {
			f.removeFiles()
			time.Sleep(time.Hour)
			f.remove("part-")
		},
		"erased": (*fixture).dropHistory,
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFixture(t)
			f.add(10)
			state := f.now()
			lose(f)
			f.bucket.beforePut = func(key string) { t.Errorf("%s: %s was written", name, key) }
			if _, err := LoadPinned(t.Context(), f.table, root, state); !errors.Is(err, ErrGone) {
				t.Errorf("%s: %v", name, err)
			}

			f.bucket.beforePut = nil
			if s := f.loadWhole(0, state); s.version() != f.now().Version || s.whole() {
				t.Errorf("%s: %v", name, s.Summary)
			}
		})
	}
}

// An erasure may list the exports before a slow one has written its files.
func TestExportThatAnErasureOvertakesIsDeleted(t *testing.T) {
	t.Parallel()
	for _, pinned := range []bool{true, false} {
		f := newFixture(t)
		f.add(10)
		f.deleteRows(roaring64.BitmapOf(1))
		state := f.now()
		f.bucket.beforePut = func(string) {
			f.bucket.beforePut = nil
			f.dropHistory()
		}

		if pinned {
			if _, err := LoadPinned(t.Context(), f.table, root, state); !errors.Is(err, ErrGone) || len(f.keys("_iceberg/")) > 0 {
				t.Errorf("%v, and left are %q", err, f.keys("_iceberg/"))
			}
			continue
		}

		// The newest version has no files, so its export is a list and a metadata file.
		if s := f.loadWhole(0, state); s.version() != f.now().Version || len(f.keys("_iceberg/")) != 2 {
			t.Errorf("%v, and left are %q", s.Summary, f.keys("_iceberg/"))
		}
	}
}

// DuckDB reads as of the start of its transaction, so it must find an earlier snapshot, and that must be whole too.
func TestTimeTravelShowsOnlyStates(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		var states stateList
		for n := 1; n <= 28; n++ {
			time.Sleep(time.Second)
			f.add(1)
			if n%4 == 0 {
				states = append(states, f.now())
			}
		}

		r, err := Load(t.Context(), f.table, root, 0, states)
		f.must(err)
		var v readerView
		f.must(json.Unmarshal(r.Metadata, &v))
		if now, before := v.asOf(time.Now()), v.asOf(time.Now().Add(-time.Second)); now != 28 || before != 16 {
			t.Errorf("version %d is current, and version %d was before it", now, before)
		}
	})
}

func TestPinnedExportsStayBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		const filesPerExport = 3
		for range 100 {
			f.add(1)
			f.loadPinned(f.now())
			time.Sleep(time.Minute)
		}

		if n := len(f.keys("_iceberg/")); n != 31*filesPerExport {
			t.Errorf("%d files are left of one export a minute", n)
		}
		time.Sleep(30 * 24 * time.Hour)
		f.vacuum()
		if left := f.keys("_iceberg/"); len(left) > 0 {
			t.Errorf("vacuum has left %q", left)
		}
	})
}

// The newest state of an idle table stays for ever, while pinned exports are deleted by their age.
func TestPinnedExportIsNotServedShortlyBeforeItIsDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.add(1)
		f.loadPinned(f.now())
		time.Sleep(vacuum.DefaultRetention - time.Minute)
		m := f.loadPinned(f.now())
		time.Sleep(15 * time.Minute)
		f.vacuum()
		if _, err := f.bucket.Stat(t.Context(), strings.TrimPrefix(m.current().ManifestList, root+"/")); err != nil {
			t.Errorf("a running query fails: %v", err)
		}
	})
}

func (f *fixture) vacuum() {
	plan, err := vacuum.Make(f.Context(), f.table.Cached(), vacuum.Options{})
	f.must(err)
	_, err = vacuum.Execute(f.Context(), f.table, plan, vacuum.Options{})
	f.must(err)
}

func TestAWithdrawnExportLeavesOnlyTheDeleteFilesThatTheTableStillUses(t *testing.T) {
	t.Parallel()

	f := newFixture(t)
	f.add(3)
	f.add(4)
	f.deleteRows(roaring64.BitmapOf(1))
	ex := newExporter(f.table, root)
	expect.Must(ex.load(t.Context(), time.Now()))
	f.must(ex.deleteWritten(t.Context(), f.table.Cached()))
	expect.Equal(t, f.keys("_iceberg/"), slices.Sorted(slices.Values(ex.deleteFiles)))

	f.dropHistory()
	f.must(ex.deleteWritten(t.Context(), f.table.Cached()))
	expect.Equal(t, f.keys("_iceberg/"), nil)
}

func TestAStateThatIsAheadOfItsTableShowsARestore(t *testing.T) {
	t.Parallel()

	f := newFixture(t)
	state := f.now()
	state.Version++
	_, err := LoadPinned(t.Context(), f.table, root, state)
	expect.Error(t, err, "recreated or restored")
}
