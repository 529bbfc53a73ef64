package erase

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/file"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/lifecycle"
)

const namesQuery = "SELECT name, count(*) AS n FROM silver.db GROUP BY name"

// unknownOp makes a record a dead letter whose reason quotes the secret.
const unknownOp = secret

// history creates a second connector for the topic db, with a bronze table of its own and a history.
func (w *world) history(settings ...string) {
	w.sink("h", append(settings, "bronze.path=raw/${topic}", "silver.path=history/${topic}", "silver.scd.type=2")...)
}

// smallLake fills bronze, silver, the dead letters and gold. The row with the key 7 is the one to erase, and its event ids are returned.
func (w *world) smallLake() (ids []string) {
	w.sink("a")
	w.gold("names", namesQuery)
	return w.send(w.insert(7, secret), w.broken(7, secret), w.insert(1, "Ann"), w.insert(3, "Bob"))[:2]
}

// wantSmallLakeErased checks the result of erasing the key 7 from smallLake.
func (w *world) wantSmallLakeErased(ids []string) {
	w.t.Helper()
	w.wantNoSecret()
	w.wantErased("bronze/db", ids...)
	w.wantRows("silver/db", "id,name", "1,Ann", "3,Bob")
	w.wantRows("gold/names", "name", "Ann", "Bob")
}

func TestErasureReachesEveryTableAndKeepsOtherRows(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a", "silver.change.data.feed=true")
		w.history("silver.merge.mode=copy-on-write")
		w.gold("names", namesQuery)
		w.gold("initials", "SELECT name, sum(n) AS n FROM gold.names GROUP BY name") // its path sorts before that of its source
		w.gold("raw", "SELECT after, count(*) AS n FROM bronze.db GROUP BY after")
		w.gold("reasons", "SELECT reason, count(*) AS n FROM bronze._dead_letters GROUP BY reason")
		ids := w.send(w.insert(7, secret+"-1"), w.insert(8, secret+"-2"), w.insert(1, "Ann"), w.insert(2, "Bob"), w.insert(70, "Eve"))[:2]
		ids = append(ids, w.send(w.update(7, secret+"-1", secret+"-3"), w.update(1, "Ann", "Anna"))[0])
		ids = append(ids, w.send(w.delete(8, secret+"-2")...)...)
		letter := w.send(edited(w.update(7, secret, secret), `"op":"u"`, `"op":"`+unknownOp+`"`), w.broken(1, "Ann"))[0]
		ids = append(ids, letter)
		silverTable := w.snapshot("silver/db")
		_, err := silverTable.Table().Checkpoint(t.Context(), silverTable, delta.CheckpointOptions{})
		w.must(err)
		w.wantSecretIn("bronze/db/", "raw/db/", "bronze/_dead_letters/", "silver/db/_delta_log/", "silver/db/_change_data/", "history/db/",
			"gold/names/gold-", "gold/names/_delta_log/", "gold/initials/", "gold/raw/", "gold/reasons/")

		others := map[string][]string{}
		for _, path := range []string{"silver/db", "history/db", "gold/names", "gold/initials"} {
			others[path] = w.othersIn(path)
		}

		records := map[string][]tableRow{}
		for _, path := range []string{"bronze/db", "raw/db", deadletter.Path} {
			records[path] = w.scan(w.snapshot(path))
		}

		r := w.erase("silver/db", "id=7", "id=99", "id=8", "id=7")

		w.wantNoSecret()
		w.wantErased("bronze/db", ids...)
		w.wantErased("raw/db", ids...)
		w.wantErased(deadletter.Path, letter, letter)

		for path, want := range others {
			wantSet(w, "the other rows of "+path, w.othersIn(path), want...)
		}
		for path, before := range records {
			w.wantRecordsKept(path, before, ids)
		}

		w.wantRows("silver/db", "id,name", "1,Anna", "2,Bob", "70,Eve")
		w.wantCleaned(r, "bronze bronze/db 6", "bronze raw/db 6", "silver history/db 3", "silver silver/db 1",
			"dead-letters bronze/_dead_letters 2", "gold gold/raw 0", "gold gold/names 0", "gold gold/reasons 0", "gold gold/initials 0")
		w.wantNotReached(r)
		if r.Keys != 3 || r.NotFound != 1 || !slices.Equal(r.NotFoundAt, []int{2}) || r.Records != 6 || r.Live != 1 {
			t.Errorf("want 3 keys, of which the second is not found, 6 records and 1 live row: %+v", r)
		}
		if r.Table != "silver/db" || r.Connector != "a" || r.By != "ann" || r.Node != "n1" || !r.Updated.After(r.Requested) {
			t.Errorf("the receipt does not describe the request: %+v", r)
		}
		if r.Step != "" || r.Problem != "" || r.Done != 0 || r.Total != 0 {
			t.Errorf("a finished erasure shows progress: %+v", r)
		}
	})
}

// The erased row is the last one of a file that has a deletion vector, so the commit that deletes it writes it to a change file.
func TestErasureDeletesItsOwnChangeFiles(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a", "silver.change.data.feed=true")
		others := []int{1, 3, 5, 9, 11, 13, 15, 17, 19, 21}
		for _, id := range others { // so many rows that the deleted one causes no compaction
			w.send(w.insert(id, "Ann"), w.insert(id+100, "Ann"), w.insert(id+200, "Ann"))
		}

		w.send(w.insert(7, secret), w.insert(23, "Bob"))
		w.send(w.update(23, "Bob", "Rob"))
		if w.snapshot("silver/db").NumDeletionVectors() != 1 {
			t.Fatal("the file of the row has no deletion vector")
		}
		w.erase("silver/db", "id=7")
		w.wantNoSecret()
	})
}

// wantRecordsKept checks that an append-only table still has a row for each record, and that only the erased ones differ.
func (w *world) wantRecordsKept(path string, before []tableRow, erased []string) {
	w.t.Helper()
	describe := func(rows []tableRow) (texts []string) {
		for _, row := range rows {
			id := row["topic"] + "-" + row["partition"] + "-" + row["offset"]
			if slices.Contains(erased, id) {
				texts = append(texts, fmt.Sprint(id, row["connector"], row["kafka_timestamp"], row["source_table"], row["stage"]))
			} else {
				texts = append(texts, fmt.Sprint(row))
			}
		}
		return texts
	}
	wantSet(w, "the rows of "+path, describe(w.scan(w.snapshot(path))), describe(before)...)
}

func TestErasureInEachKindOfSilverTable(t *testing.T) {
	for _, c := range []struct {
		settings   string
		rows, live int
		want       []string
	}{
		{"silver.merge.mode=copy-on-write", 1, 1, []string{"1,Ann"}},
		{"silver.delete.mode=soft", 2, 1, []string{"1,Ann", "3,Bob"}},
		{"silver.scd.type=2", 3, 1, []string{"1,Ann", "3,Bob"}},
		{"silver.partition.by=name", 1, 1, []string{"1,Ann"}},
	} {
		t.Run(c.settings, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.sink("a", c.settings)
				w.send(w.insert(7, secret+"1"), w.insert(9, secret+"2"), w.insert(1, "Ann"), w.insert(3, "Bob"))
				w.send(slices.Concat(w.delete(9, secret+"2"), w.delete(3, "Bob"))...)
				w.send(w.update(7, secret+"1", secret+"3"))
				r := w.erase("silver/db", "id=7", "id=9")
				w.wantNoSecret()
				w.wantRows("silver/db", "id,name", c.want...)
				w.wantCleaned(r, "bronze bronze/db 5", fmt.Sprint("silver silver/db ", c.rows))
				if r.Live != c.live {
					t.Errorf("%d live rows, want %d", r.Live, c.live)
				}
			})
		})
	}
}

func TestReceiptCountsFilesAndNamesTheFirstVersion(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.smallLake()
		w.send(w.insert(2, "Eve"))
		bronzeLog := w.list("bronze/db/_delta_log/")
		var deleted logBuffer
		w.watched.watch(func(op, key string) error {
			if op == "delete" && !strings.Contains(key, "/_delta_log/") && !strings.Contains(key, "_sluice/") {
				fmt.Fprintln(&deleted, key)
			}
			return nil
		})

		r := w.erase("silver/db", "id=7")
		for _, c := range r.Tables {
			if n := strings.Count(deleted.String(), c.Path+"/"); c.FilesDeleted != n || n == 0 {
				t.Errorf("%s: the receipt counts %d deleted files, and %d were deleted", c.Path, c.FilesDeleted, n)
			}

			table := w.snapshot(c.Path).Table()
			first, err := table.SnapshotAt(t.Context(), c.FirstVersion)
			w.must(err)
			if text := fmt.Sprint(w.scan(first)); c.FirstVersion == 0 || strings.Contains(text, secret) {
				t.Errorf("version %d of %s: %s", c.FirstVersion, c.Path, text)
			}
			if c.Kind == "silver" || c.Kind == "gold" {
				if oldest := w.list(c.Path + "/_delta_log/")[0]; !strings.Contains(oldest, fmt.Sprintf("%020d", c.FirstVersion)) {
					t.Errorf("the log begins with %s, want version %d", oldest, c.FirstVersion)
				}
			}
		}

		if now := w.list("bronze/db/_delta_log/"); !slices.Equal(now[:len(bronzeLog)], bronzeLog) {
			t.Errorf("bronze has lost a part of its log: %q", now)
		}
	})
}

// Streaming readers of bronze skip commits that change no data, and must not get the rows again.
func TestErasureInBronzeIsNoChangeOfData(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.smallLake()
		before := w.snapshot("bronze/db")
		w.erase("silver/db", "id=7")
		added := 0
		for e, err := range w.snapshot("bronze/db").Table().Commits(t.Context(), before.Version+1, -1) {
			w.must(err)
			for _, f := range e.Adds {
				added++
				if f.DataChange || f.ModificationTime != slices.Collect(before.Files())[0].ModificationTime {
					t.Errorf("version %d adds new data, or changes the order of files: %+v", e.Version, f)
				}
			}
		}

		if added != 1 {
			t.Errorf("%d files were added, want the replacement of one", added)
		}
	})
}

func TestOrderAndReceiptContainNoKey(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a")
		w.send(w.change("c", `{"mail":"`+secret+`"}`, "null", `{"mail":"`+secret+`"}`))
		w.at("erase-found", func() {
			if found := w.filesWith("_sluice/", secret); len(found) > 0 {
				t.Errorf("the key is in %q", found)
			}
		})

		w.erase("silver/db", "mail="+secret)
		w.wantNoSecret()
		w.wantRows("silver/db", "mail")
	})
}

func TestErasureReachesPendingEvents(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a", "silver.scd.type=2")
		w.send(w.insert(1, "Ann"), w.person("d", 7, secret, ""), w.person("d", 9, "Unmatched", ""))
		w.send(w.person("d", 11, "Later", ""))
		w.wantSecretIn("silver/db/_sluice/state/")
		w.erase("silver/db", "id=7")
		w.wantNoSecret()
		if len(w.filesWith("silver/db/_sluice/state/", "Unmatched")) == 0 {
			t.Error("the pending event of another row is gone")
		}
	})
}

func TestErasureReachesTablesWhoseNamesArePrefixesOfEachOther(t *testing.T) {
	t.Parallel()
	storetest.InBothOrders(t, func(t *testing.T, order objstore.Order) {
		synctest.Test(t, func(t *testing.T) {
			lake := mem.New("lake")
			lake.SetListing(order, 2)
			w := newWorld(t, lake)
			w.sink("b", "bronze.path=bronze/db-2", "silver.path=silver/db.v2")
			w.gold("names-2", namesQuery)
			w.gold("names.v2", namesQuery)
			ids := w.smallLake()
			w.erase("silver/db.v2", "id=7")
			w.wantSmallLakeErased(ids)
		})
	})
}

func TestErasureDeletesFilesThatNoVersionNeeds(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.smallLake()
		w.copyObjects("silver/db/", "copy/")
		w.copyObjects("copy/", "silver/db/preview-1/")
		w.copyObjects("copy/", "silver/db/anew-abandoned/")
		w.copyObjects("copy/", "silver/db/_rebuild-abandoned/")
		w.deleteObjects("copy/")

		for _, key := range w.filesWith("", secret) {
			if dir, name := filepath.Split(key); strings.HasSuffix(name, ".parquet") {
				w.write(dir+"uncommitted-"+name, w.read(key))
			}
		}

		for _, key := range []string{"bronze/db/_iceberg/metadata/v1.metadata.json", "silver/db/_iceberg/metadata/v1.metadata.json",
			"gold/names/_iceberg/metadata/v1.metadata.json", "silver/db/_delta_log/_sidecars/stats"} {
			w.write(key, []byte(secret))
		}
		kept := []string{"silver/db/inner/_delta_log/x", "silver/db/inner/rows", "silver/db/_sluice/note",
			"silver/db2/rows", "bronze/db/README"}

		for _, key := range kept {
			w.write(key, []byte("of somebody else"))
		}
		r := w.erase("silver/db", "id=7")
		w.wantNoSecret()
		wantSet(w, "the files of others", w.filesWith("", "of somebody else"), kept...)
		w.wantCleaned(r, "bronze bronze/db 2", "silver silver/db 1", "dead-letters bronze/_dead_letters 1", "gold gold/names 0")
	})
}

// The catalog exports the versions that states name, which may be older than an erasure that has already listed the table's files.
func TestErasureDeletesLateExportsOfEarlierVersions(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a")
		w.send(w.insert(7, secret), w.insert(1, "Ann"), w.insert(2, "Bob"), w.insert(3, "Cy"), w.insert(4, "Di"), w.insert(5, "Ed"))
		exportOf := func(version int64) []string {
			return []string{lakeformat.MetadataFile(version + 1), lakeformat.ManifestFile(1, version, "data"),
				lakeformat.PinnedMetadataFile(2, version), lakeformat.PinnedManifestFile(2, version, "data")}
		}

		var kept []string
		w.at("erase-fenced", func() {
			first := w.snapshot("silver/db").Version
			for _, name := range append(exportOf(first-1), lakeformat.DeleteFile("name="+secret, "vector", "url")) {
				w.write("silver/db/"+name, []byte(secret))
			}

			w.send(w.person("d", 1, "Ann", ""))
			later := exportOf(first)
			for f := range w.snapshot("silver/db").Files() {
				if f.DeletionVector != nil {
					later = append(later, lakeformat.DeleteFile(f.Path, f.DVID(), "url"))
				}
			}

			if len(later) == len(exportOf(first)) {
				t.Error("the table has no deletion vector")
			}
			harmless := w.read(w.filesWith("bronze/db/", "Bob")[0]) // The search for the secret must be able to read a .parquet file.
			for _, name := range later {
				w.write("silver/db/"+name, harmless)
				kept = append(kept, "silver/db/"+name)
			}
		})

		w.erase("silver/db", "id=7")
		w.wantNoSecret()
		wantSet(w, "the exports of the erased table", w.list("silver/db/_iceberg/"), kept...)
	})
}

// In bronze, a young file that no version has may be an append in progress.
func TestErasureKeepsAppendsInProgress(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a")
		w.send(w.insert(1, "Ann"))
		w.send(w.insert(3, "Bob"))
		harmless := w.read(w.filesWith("bronze/db/", "Ann")[0])
		w.write("bronze/db/old.parquet", harmless)
		w.setTarget("a", cluster.TargetPaused)
		time.Sleep(10 * time.Minute)
		w.write("bronze/db/young.parquet", harmless)
		time.Sleep(21 * time.Minute)
		w.setTarget("a", cluster.TargetRunning)
		w.send(w.insert(5, "Eve"))
		w.compact("bronze/db")
		w.send(w.insert(7, secret))
		w.erase("silver/db", "id=7")

		want := []string{"bronze/db/young.parquet"}
		for f := range w.snapshot("bronze/db").Files() {
			want = append(want, "bronze/db/"+f.Path)
		}

		got := slices.DeleteFunc(w.list("bronze/db/"), func(key string) bool { return !strings.HasSuffix(key, ".parquet") })
		wantSet(w, "the files of bronze", got, want...)
	})
}

func TestErasureKeepsTheCheckpointsOfBronze(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.smallLake()
		s := w.snapshot("bronze/db")
		_, err := s.Table().Checkpoint(t.Context(), s, delta.CheckpointOptions{})
		w.must(err)
		w.write("bronze/db/_delta_log/_sidecars/1.parquet", w.read(w.filesWith("silver/db/", "Ann")[0]))
		defer w.freeze(fmt.Sprintf("bronze/db/_delta_log/%020d", s.Version), "bronze/db/_delta_log/_sidecars/")()
		w.erase("silver/db", "id=7")
	})
}

func TestErasureDiscardsAnUnfinishedRebuild(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a")
		w.send(w.insert(7, secret), w.insert(1, "Ann"))
		w.setTarget("a", cluster.TargetPaused)
		w.copyObjects("silver/db/", "copy/")
		folder, err := admin.BeginRebuild(t.Context(), w.lake, "silver/db", nil)
		w.must(err)
		w.copyObjects("copy/", "silver/db/"+folder+"/")
		w.deleteObjects("copy/")
		w.erase("silver/db", "id=7")
		w.wantNoSecret()
		if s, err := lifecycle.Read(t.Context(), w.lake, "silver/db"); s.Pending != lifecycle.Rebuild || err != nil {
			t.Errorf("the rebuild does not start again: %v", err)
		}
		w.wantRows("silver/db", "id,name", "1,Ann")
	})
}

func TestErasureKeepsARebuildThatBeganAfterBronzeWasCleaned(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a")
		w.send(w.insert(7, secret), w.insert(1, "Ann"))
		w.withTask("a/t/silver/db", func(task *task) {
			runs := 0
			task.ending = func(run) {
				runs++
				if runs == 2 {
					folder, err := admin.BeginRebuild(t.Context(), w.lake, "silver/db", nil)
					w.check(err)
					w.write("silver/db/"+folder+"/rows", []byte("rebuilt"))
				}
			}
		})

		w.erase("silver/db", "id=7")
		if len(w.filesWith("silver/db/_rebuild-", "rebuilt")) != 1 {
			t.Error("the rebuild has lost its file")
		}
		if s, err := lifecycle.Read(t.Context(), w.lake, "silver/db"); s.Pending == lifecycle.Rebuild || err != nil {
			t.Errorf("the erasure has requested a rebuild of its own: %v", err)
		}
	})
}

// The owner may finish its rebuild while it restarts. The files in the rebuild's directory then belong to the table.
func TestErasureKeepsARebuildThatHasJustFinished(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a", "silver.partition.by=name")
		w.send(w.insert(7, secret), w.insert(1, "Ann"))
		w.copyObjects("silver/db/", "copy/")
		folder, err := admin.BeginRebuild(t.Context(), w.lake, "silver/db", nil)
		w.must(err)
		w.copyObjects("copy/", "silver/db/"+folder+"/")
		w.deleteObjects("copy/")
		w.withTask("a/t/silver/db", func(task *task) {
			task.ending = once(func(run) {
				if done, err := admin.TakePlace(t.Context(), w.lake, "silver/db", folder, "a", w.eraser.Log); !done {
					t.Errorf("the rebuilt table has not replaced the old one: %v", err)
				}
			})
		})

		w.erase("silver/db", "id=7")
		w.wantNoSecret()
		w.wantRows("silver/db", "id,name", "1,Ann")
	})
}

// once returns a function that calls f only the first time.
func once(f func(run)) func(run) {
	called := false
	return func(r run) {
		if !called {
			called = true
			f(r)
		}
	}
}

func TestErasureOnDiskRemovesTemporaryFilesAndDirectories(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		lake, err := file.Open(dir)
		if err != nil {
			t.Fatal(err)
		}

		w := newWorld(t, lake)
		w.lakes = []objstore.Bucket{lake}
		w.sink("a")
		w.send(w.insert(7, secret), w.insert(1, "Ann"))
		w.write("silver/db/name="+secret+"/uncommitted", nil)
		old, young := filepath.Join(dir, "bronze/db/.sluice-tmp-1"), filepath.Join(dir, "bronze/db/.sluice-tmp-2")
		for path, written := range map[string]time.Time{old: time.Now(), young: time.Now().Add(time.Second + tickEvery)} {
			w.must(os.WriteFile(path, nil, 0o600))
			w.must(os.Chtimes(path, written, written))
		}

		w.erase("silver/db", "id=7")
		w.wantNoSecret()
		for path, stays := range map[string]bool{old: false, young: true, filepath.Join(dir, "silver/db/name="+secret): false} {
			if _, err := os.Stat(path); (err == nil) != stays {
				t.Errorf("%s: %v, want it to exist: %v", path, err, stays)
			}
		}
	})
}

func TestInvalidRequestsStoreNothing(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a", "topics=db,loose")
		w.send(w.insert(7, "Ann"), unkeyed(ofTable(w.insert(7, "Ann"), "loose", "loose")))

		for _, c := range []struct{ table, keys, want string }{
			{"silver/loose", "id=7", "silver/loose has no key"},
			{"silver/db", "name=Ann", "not a key column"},
			{"silver/db", "id=7,name=Ann", "not a key column"},
			{"silver/db", "id=7 id=seven", "key 2 of 2"},
		} {
			_, err := w.eraser.Request(t.Context(), w.snapshot(c.table), keys(strings.Fields(c.keys)...), "")
			if !errors.Is(err, cluster.ErrInvalid) || !strings.Contains(err.Error(), c.want) {
				t.Errorf("%+v: %v", c, err)
			}
		}

		wantSet(w, "the stored erasures", w.list("_sluice/erasures/"))
	})
}

func TestReceiptsAreListedOldestFirst(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a")
		w.send(w.insert(7, secret))
		ids := []string{w.request("silver/db", "id=7"), w.request("silver/db", "id=8", "id=9"), w.request("silver/db", "id=9")}
		w.write(receiptFolder+"README", nil)
		all, err := Receipts(t.Context(), w.lake)
		w.must(err)
		if len(all) != len(ids) {
			t.Fatalf("%d receipts, want %d", len(all), len(ids))
		}

		for i, r := range all {
			text, _ := json.Marshal(r)
			if r.ID != ids[i] || r.State != Running || !strings.Contains(string(text), `"tables":[],"not_reached":[]`) {
				t.Errorf("receipt %d: %s", i, text)
			}
		}

		w.write(receiptFolder+"a/b.json", w.read(receiptFolder+ids[0]+".json"))
		w.write(receiptFolder+"A.json", w.read(receiptFolder+ids[0]+".json"))
		for _, id := range []string{"none", "a/b", "A", "../due/" + ids[0]} {
			if _, err := ReadReceipt(t.Context(), w.lake, id); !errors.Is(err, objstore.ErrNotFound) {
				t.Errorf("the receipt %q: %v", id, err)
			}
		}

		w.write(receiptFolder+ids[1]+".json", []byte(`{"version":1,"keys":"two"}`))
		if _, err := Receipts(t.Context(), w.lake); err == nil || !strings.Contains(err.Error(), ids[1]+".json is damaged") {
			t.Errorf("a damaged receipt: %v", err)
		}
	})
}
