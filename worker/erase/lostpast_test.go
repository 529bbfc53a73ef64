package erase

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/privacy/bans"
	"sluice.io/sluice/worker/privacy/renames"
)

func commitKey(path string, version int64) string {
	return fmt.Sprintf("%s/%s%020d.json", path, logFolder, version)
}

func TestATallyKeepsItsRowsIfAnotherErasureHasCutTheLog(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.smallLake()
		w.erase("silver/db", "id=7")

		expect.Equal(t, expect.Must(tally{Rows: 5, Uncounted: 1}.upTo(t.Context(), w.snapshot("silver/db"))), 5)
		expect.Equal(t, erasedBy(delta.CommitEntry{Actions: &delta.Actions{}}), 0, "a commit without information")
	})
}

func TestATallyIsNotGuessedFromALogThatCannotBeRead(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.smallLake()
		w.erase("silver/db", "id=7")
		s := w.snapshot("silver/db")
		first := s.ErasedVersions().Successor // It has a checkpoint, so opening the table has not read its commit.
		w.write(commitKey("silver/db", first), []byte("{damaged\n"))

		_, err := tally{Uncounted: first}.upTo(t.Context(), s)
		expect.Error(t, err, "count the erased rows of")
	})
}

func TestCuttingALogPassesOverFilesWithoutAVersion(t *testing.T) {
	t.Parallel()

	log := &cutLog{lake: mem.New("lake"), path: "a", first: 2}
	for _, key := range []string{"a/" + logFolder + "+note", commitKey("a", 0), commitKey("a", 1), commitKey("a", 2)} {
		expect.NoError(t, log.lake.Put(t.Context(), key, nil))
	}
	expect.Equal(t, expect.Must(log.plan(t.Context())), delta.CleanupPlan{Keep: 2, Delete: []string{commitKey("a", 0), commitKey("a", 1)}})
}

func TestALateCommitIsDeletedOnlyFromTheTableThatWasCut(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.smallLake()
		late := w.read(commitKey("silver/db", 0))
		w.erase("silver/db", "id=7")
		w.copyObjects("silver/db/", "copy/")

		s := w.snapshot("copy")
		first := s.ErasedVersions().Successor
		for id, kept := range map[string]int{"another": 1, s.Metadata.ID: 0} {
			w.write(commitKey("copy", 0), late)
			log := &cutLog{lake: w.lake, path: "copy", first: first, known: newKnownFiles(first, nil)}
			w.must((&recheck{lake: w.lake, path: "copy", tableID: id, clean: log.dropLateWrites}).run(t.Context()))
			expect.Equal(t, len(w.list(commitKey("copy", 0))), kept, id)
		}

		w.write(strings.TrimSuffix(commitKey("dropped", 0), "json")+"crc", nil)
		w.must((&recheck{lake: w.lake, path: "dropped"}).run(t.Context()))
	})
}

func TestAKeyIsNotRefusedIfThePastCannotBeSearched(t *testing.T) {
	t.Parallel()

	for name, lose := range map[string]func(*world){
		"an erasure has cut the log": func(w *world) { w.erase("silver/db", "id=1") },
		"the expired files were deleted": func(w *world) {
			for _, key := range w.list("bronze/db/") {
				if strings.HasSuffix(key, ".parquet") && !strings.Contains(key, logFolder) {
					w.deleteObjects(key)
				}
			}
		},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.sink("a")
				w.send(w.insert(1, "Ann"), w.insert(2, "Bob"))
				w.expire("bronze/db", "db")
				lose(w)
				expect.Equal(t, w.erase("silver/db", "id=7").NotFound, 1)
			})
		})
	}
}

func TestAKeyIsNotRefusedIfOnlyAnExpiredTombstoneHasIt(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.sink("a")
		w.send(w.insert(1, "Ann"), w.delete(7, secret)[1])
		w.expire("bronze/db", "db")
		w.erase("silver/db", "id=7")
	})
}

func TestAFollowedRenameIsIncompleteOnlyIfTheEventsOfItsRowsHaveExpired(t *testing.T) {
	t.Parallel()

	for expired, state := range map[string]string{"old": Incomplete, "new": Done} {
		t.Run(expired, func(t *testing.T) {
			inWorld(t, func(_ *testing.T, w *world) {
				w.copyUnderNewName()
				w.write("_sluice/renames/new.json", []byte(`{"version":1,"former":[{"topic":"old","certain":true}]}`))
				w.expire("bronze/"+expired, expired)
				w.await(w.request("silver/new", "id=7"), state)
			})
		})
	}
}

func TestAFormerNameThatHasLostTheColumnHidesNoOther(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a", "topics=db,first,second")
		w.send(w.insert(7, secret), ofTable(w.insert(1, "Ann"), "first", "f"), ofTable(w.insert(2, "Bob"), "second", "s"))
		w.eraseColumn("silver/first", "name")
		w.must(renames.Save(t.Context(), w.lake, "db", []renames.Former{{Topic: "first"}, {Topic: "second"}}))

		w.wantProblem(w.requestColumn("silver/db", "name"), Incomplete, "silver/second --column name")
		expect.Equal(t, slices.Contains(w.notices.Keys(kindIncomplete), bans.RemainderKey("silver/second", "name")), true)
	})
}

func TestAfterAnExpiryTheRemainingEventsStillDecideTheLayout(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a", "silver.columns.exclude=note")
		w.send(w.insert(2, secret))
		w.expire("bronze/db", "db")
		w.send(w.change("c", `{"id":1}`, "null", `{"id":1,"name":"Ann","note":1}`))
		w.eraseColumn("silver/db", "name")

		expect.Prints(t, expect.Must(bans.Load(t.Context(), w.lake, "db")).Columns()[0].Layouts, "map[d//t:[id name note]]")
	})
}

func TestAValueMayBeInOldVersionsIfBronzeHasExpiredBesideATableWithoutIt(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a", "cdc.format=append")
		w.directSink("b")
		w.send(plain(click(1, 7)))
		w.await(w.requestWhere("silver/db", "n", "9"), Refused)

		w.expire("bronze/db", "db")
		expect.Equal(t, w.await(w.requestWhere("silver/db", "n", "9"), Done).NotFound, 1)
	})
}

func TestAnErasureByValueCanBeRepeatedIfAnyTopicHasItsBan(t *testing.T) {
	t.Parallel()

	for _, added := range []string{"db", "more"} {
		t.Run(added, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.sink("a", "cdc.format=append", "topics=db,more", "silver.path=silver/all")
				w.send(plain(click(1, 7)), ofTable(plain(click(2, 8)), "more", ""))
				w.await(w.requestWhere("silver/all", "n", "1"), Done)

				w.deleteObjects("_sluice/erased/" + added + "/") // as if the topic had been added after the erasure
				expect.Equal(t, w.await(w.requestWhere("silver/all", "n", "1"), Done).NotFound, 1)
			})
		})
	}
}

func TestAColumnOfADeletedConnectorIsErasedOnlyFromItsOwnSourceTable(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a", "silver.path=silver/${table}")
		w.send(w.row("c", 7, "", user("Ann")), ofTable(w.row("c", 8, "", `"pin":"kept"`), "db", "orders"))
		w.remove("a")

		s := w.snapshot("bronze/db")
		c := s.Table().NewCommit(s)
		c.Progress("sluice/a/silver/silver/${table}#table/silver/t", -1, 0) // as the task of such a path does
		w.must(c.Do(t.Context()).Err)
		w.configure("a")

		expect.Contains(t, strings.Join(w.eraseColumn("silver/t", "pin").NotReached, "\n"), "the events of other source tables")
		w.wantNoSecret()
		expect.Prints(t, expect.Must(bans.Load(t.Context(), w.lake, "db")).Columns()[0].Tables, "[d//t]")
	})
}
