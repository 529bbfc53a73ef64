package export

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/testkit/expect"
)

// readerView is a metadata file as a reader of Iceberg parses it.
type readerView struct {
	LastUpdatedMs int64 `json:"last-updated-ms"`
	SchemaID      int   `json:"current-schema-id"`
	Schemas       []struct {
		ID     int `json:"schema-id"`
		Fields []field
	}
	Snapshots []snapshot
	Log       []struct {
		ID          int64 `json:"snapshot-id"`
		TimestampMs int64 `json:"timestamp-ms"`
	} `json:"snapshot-log"`
}

// view loads the table, and checks the rules of Iceberg: the log is sorted and names snapshots, and each snapshot has its schema.
func (f *fixture) view() (v readerView) {
	f.Helper()
	r, err := Load(f.Context(), f.table, root, 0, nil)
	f.must(err)
	f.must(json.Unmarshal(r.Metadata, &v))
	for i, e := range v.Log {
		if (i > 0 && e.TimestampMs < v.Log[i-1].TimestampMs) || e.TimestampMs > v.LastUpdatedMs || v.versionOf(e.ID) < 0 {
			f.Errorf("entry %d of the log is invalid: %s", i, r.Metadata)
		}
	}

	for _, s := range v.Snapshots {
		if v.columns(s) == "" {
			f.Errorf("snapshot %d has no schema: %s", s.ID, r.Metadata)
		}
	}
	return v
}

func (v readerView) versionOf(id int64) int64 {
	for _, s := range v.Snapshots {
		if s.ID == id {
			return s.version()
		}
	}
	return -1
}

// asOf returns the Delta version that time travel reads, which is that of the last entry of the log up to a time, or -1 if it fails.
func (v readerView) asOf(at time.Time) int64 {
	version := int64(-1)
	for _, e := range v.Log {
		if e.TimestampMs <= at.UnixMilli() {
			version = v.versionOf(e.ID)
		}
	}
	return version
}

func (v readerView) columns(s snapshot) string {
	var names []string
	for _, sc := range v.Schemas {
		for _, f := range sc.Fields {
			if sc.ID == s.SchemaID {
				names = append(names, f.Name)
			}
		}
	}
	return strings.Join(names, ",")
}

// Time travel either fails, or reads a version that was current at that time or at most 10 seconds before.
func TestTimeTravelShowsNoLaterRows(t *testing.T) {
	for _, secondsBetweenLoads := range []int{1, 3, 14, 45} {
		synctest.Test(t, func(t *testing.T) {
			f := newFixture(t)
			created := time.Now() // Version n is committed n seconds later.
			for n := 1; n <= 45; n++ {
				time.Sleep(time.Second)
				f.add(1)
				if n%secondsBetweenLoads != 0 {
					continue
				}

				v := f.view()
				for then := range int64(n + 1) {
					got := v.asOf(created.Add(time.Duration(then)*time.Second + time.Second/2))
					if got > then || (got >= 0 && got < then-10) || (secondsBetweenLoads == 1 && then > 0 && got != then) {
						t.Fatalf("with a load every %d s, the time of version %d reads version %d", secondsBetweenLoads, then, got)
					}
				}

				// DuckDB reads as of the start of its transaction, which may be before the newest commits.
				if n > 10 && v.asOf(time.Now().Add(-9*time.Second)) < 0 {
					t.Fatalf("with a load every %d s, a transaction that began before version %d finds no snapshot", secondsBetweenLoads, n)
				}
			}
		})
	}
}

func TestNoVersionFromBeforeAnErasureIsExported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFixture(t)
		f.add(1)
		time.Sleep(time.Minute)
		f.commit(func(c *delta.Commit) { c.Info(delta.CommitInfo{Operation: "ERASE"}) })
		f.add(1)
		if v := f.view(); len(v.Snapshots) != 1 {
			t.Errorf("%+v", v.Snapshots)
		}
	})
}

func TestSnapshotsSurviveAddedColumns(t *testing.T) {
	t.Parallel()
	f := newFixture(t)
	f.add(1)
	f.view()
	f.setColumns(idColumn, column("s", schema.StructOf(idColumn)))
	f.view()
	f.setColumns(idColumn, column("s", schema.StructOf(idColumn, column("inner", idColumn.Type))), column("last", idColumn.Type))
	v := f.view()
	var got []string
	for _, s := range v.Snapshots {
		got = append(got, v.columns(s))
	}

	if strings.Join(got, " ") != "id id,s id,s,last" {
		t.Errorf("the snapshots have the columns %q", got)
	}
	if v.Schemas[0].ID != v.SchemaID {
		t.Error("nodes of 43d0d747 take the first schema for the current one")
	}

	f.setColumns(column("id", schema.Of(schema.String)))
	if v := f.view(); len(v.Snapshots) != 1 || len(v.Schemas) != 1 {
		t.Errorf("snapshots outlast a change that Iceberg does not allow: %+v", v)
	}
}

func TestStoredExportsAreContinued(t *testing.T) {
	checkContinued(t, "testdata/43d0d747.metadata.json", time.Minute)
	checkContinued(t, "testdata/version-2.metadata.json", 0)
}

// checkContinued loads a table whose stored export shows the versions 1 and 2, and is dated that much before their commits.
func checkContinued(t *testing.T, file string, early time.Duration) {
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	var stored metadata
	if err := json.Unmarshal(text, &stored); err != nil {
		t.Fatal(err)
	}

	for _, laterCommits := range []int{0, 1} {
		synctest.Test(t, func(t *testing.T) {
			committed := time.UnixMilli(stored.LastUpdatedMs).Add(early)
			time.Sleep(time.Until(committed))
			f := newFixture(t)
			f.add(10)
			f.add(5)
			own := strings.Replace(string(text), stored.UUID, f.table.Cached().Metadata.ID, 1)
			f.must(f.bucket.Put(t.Context(), "silver/t/_iceberg/metadata/v3.metadata.json", []byte(own)))
			time.Sleep(time.Second)

			for range laterCommits {
				f.add(1)
			}
			v := f.view()
			if v.versionOf(stored.Snapshots[0].ID) != 1 || v.asOf(committed) != 2 || v.asOf(committed.Add(-time.Second)) >= 0 {
				t.Errorf("%s after %d commits: %+v", file, laterCommits, v)
			}

			files := len(f.keys("_iceberg/"))
			if again := f.view(); len(f.keys("_iceberg/")) != files {
				t.Errorf("the unchanged table was exported again: %+v", again)
			}
		})
	}
}

func TestAnExportDeletesAFewOldMetadataFilesAndForgetsOldSnapshots(t *testing.T) {
	t.Parallel()

	publishing(t, delta.CreateOptions{}, func(p *published) {
		load := func(name string) (files, snapshots int) {
			var m remote
			p.must(json.Unmarshal(expect.Must(Load(p.Context(), p.change("+"+name).table, "s3://lake", 0, nil)).Metadata, &m))
			return len(expect.Must(p.attempt().exporter.readNumbered(p.Context())).files), len(m.Snapshots)
		}
		for i := 1; i <= 6; i++ {
			expect.Equal(t, fmt.Sprint(load(fmt.Sprint(i))), fmt.Sprint(i, i))
		}

		time.Sleep(keepTime + time.Second)
		expect.Equal(t, fmt.Sprint(load("late")), "3 2")
	})
}

func TestTheLogReachesBackTenSecondsUnlessThatWouldUndoAnErasure(t *testing.T) {
	t.Parallel()

	// Each add and each erase makes a version, beginning with 1.
	for history, want := range map[string]string{
		"add wait add add":                   "[1 3]",
		"add wait add add wait":              "[3]",
		"add wait add erase add":             "[4]",
		"add wait add erase":                 "[3]",
		"add erase wait add add":             "[2 4]",
		"add load wait add wait":             "[1 2]",
		"add load add add wait":              "[1 3]",
		"add load wait add add":              "[1 3]",
		"add load wait add add wait":         "[3]",
		"add load add wait add add":          "[1 2 4]",
		"add load wait add add wait add add": "[3 5]",
	} {
		synctest.Test(t, func(t *testing.T) {
			f := newFixture(t)
			for word := range strings.FieldsSeq(history) {
				time.Sleep(time.Second)
				switch word {
				case "add":
					f.add(1)
				case "erase":
					f.commit(func(c *delta.Commit) { c.Info(delta.CommitInfo{Operation: "ERASE"}) })
				case "load":
					f.view()
				case "wait":
					time.Sleep(time.Minute)
				}
			}

			var versions []int64
			v := f.view()
			for _, e := range v.Log {
				versions = append(versions, v.versionOf(e.ID))
			}
			expect.Prints(t, versions, want, history)
		})
	}
}

// snapshotChain returns copies of a snapshot with the IDs 1 to n, each of which is the parent of the next.
func snapshotChain(n int64, s snapshot) (chain []snapshot) {
	for id := int64(1); id <= n; id++ {
		s.ID, s.ParentID = id, id-1
		chain = append(chain, s)
	}
	return chain
}

func TestAnExportKeepsTheLastHundredReplacedSnapshots(t *testing.T) {
	t.Parallel()

	publishing(t, delta.CreateOptions{}, func(p *published) {
		text := expect.Must(Load(p.Context(), p.table, "s3://lake", 0, nil)).Metadata
		earlier, next := p.attempt().exporter.parse(text), p.attempt().exporter.parse(text)
		earlier.Snapshots = snapshotChain(102, *earlier.current())
		next.Snapshots = nil
		next.LastSequence++

		next.follow(earlier, time.Now())
		expect.Equal(t, next.Snapshots, earlier.Snapshots[2:])
	})
}

func TestAnExportOfAnOlderFormatOrFromAFastClockIsNotRecent(t *testing.T) {
	t.Parallel()

	ex := &exporter{readAt: time.UnixMilli(2000)}
	for _, c := range []struct {
		format, readAt string
		want           bool
	}{{format, "2000", true}, {format, "2001", false}, {"", "2000", false}} {
		s := &snapshot{Sequence: 4, Summary: map[string]string{formatKey: c.format, readAtKey: c.readAt, versionKey: "3"}}
		expect.Equal(t, ex.isRecent(s, 3, time.UnixMilli(1000)), c.want, c)
	}
}
