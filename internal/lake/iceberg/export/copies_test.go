package export

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/iceberg/catalog"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/expect"
)

const likeS3Tables = storetest.List | storetest.Delete

func TestHistoriesOfEntries(t *testing.T) {
	t.Parallel()

	for seed := range 16 {
		s := setup{version: 2 + seed%2, appended: seed/2%2 == 1, inLake: seed/4%4 == 0}
		s.denied = []storetest.Op{0, 0, storetest.List, likeS3Tables}[seed/4%4]
		t.Run(fmt.Sprint(seed, s), func(t *testing.T) {
			inWorld(t, s, func(w *world) { w.runHistory(rand.New(rand.NewPCG(uint64(seed), 1))) })
		})
	}
}

func (w *world) runHistory(r *rand.Rand) {
	steps := map[string]func(){
		"insert":  func() { w.insert(1 + r.IntN(3)) },
		"delete":  func() { w.deleteEvery(5 + r.Int64N(20)) },
		"update":  func() { w.insert(2).deleteEvery(5 + r.Int64N(20)) },
		"compact": func() { w.compact(fmt.Sprint(r.IntN(2))) },
		"restart": w.restart,
		"wait":    func() { time.Sleep(time.Duration(r.IntN(900)) * time.Minute) },
		"new column": func() {
			fields := w.table.Cached().Schema().Fields
			w.setColumns(append(slices.Clone(fields), column(fmt.Sprint("c", len(fields)), schema.Of(schema.Long)))...)
		},
		"failed commit": func() {
			w.around = func(apply func()) error {
				if r.IntN(2) == 0 {
					apply()
				}
				return errors.New("no answer")
			}
			expect.Error(w, w.insert(1).try(), "no answer")
			w.around = nil
		},
	}

	if !w.inLake {
		steps["platform compacts"] = func() { w.platformRewrites(opReplace) }
		steps["platform expires"] = w.platformExpires
		steps["erase"] = func() {
			first := w.erase()
			w.publish()
			err := Purge(w.Context(), w.to, w.p, first)
			_, remains := errors.AsType[*RemainsError](err)
			expect.Equal(w.TB, remains, w.denied != 0, err)
			expect.Equal(w.TB, remains || (err == nil && w.erasedInStorage() == 0), true, err)
		}
	}

	w.insert(4).publish()
	for range 40 {
		name := sortedURLs(steps)[r.IntN(len(steps))]
		w.Log(name)
		steps[name]()
		if r.IntN(2) == 0 {
			w.Log("publish")
			w.publish()
			w.checkSnapshots()
		}
	}

	w.settle()
	if !w.inLake && w.denied == 0 {
		expect.Prints(w, slices.DeleteFunc(w.orphans(), func(url string) bool { return !strings.Contains(url, "/sluice-") }), "[]")
	}
}

// checkSnapshots checks that all snapshots can be read, and that each row has an ID of its own, which stays.
func (w *world) checkSnapshots() {
	m, ids, owners := w.metadata(), map[string]int64{}, map[int64]bool{}
	for _, s := range m.Snapshots {
		found := w.reader().scan(s.ManifestList)
		expect.Equal(w.TB, len(found.rowIDs) > 0, s.FirstRowID != nil)

		for row, id := range found.rowIDs {
			earlier, isKnown := ids[row]
			if (isKnown && id != earlier) || (!isKnown && owners[id]) || id >= m.NextRowID {
				w.Fatalf("the row %s has the ID %d, after %d; the next is %d", row, id, earlier, m.NextRowID)
			}
			ids[row] = id
			owners[id] = true
		}
	}
}

func (w *world) operations() string {
	var names []string
	for _, s := range w.metadata().Snapshots {
		names = append(names, s.Summary["operation"])
	}
	return strings.Join(names, " ")
}

func TestEachFileIsCopiedOnceAndStorageLevelsOff(t *testing.T) {
	t.Parallel()

	for _, s := range []setup{{appended: true}, {appended: true, version: 3, denied: storetest.List}} {
		inWorld(t, s, func(w *world) {
			w.insert(3).publish()
			w.restart()
			w.p.Copies = false // An entry keeps its kind.
			w.platformRewrites(opReplace)
			w.insert(2).compact("0").deleteEvery(4).publish()
			expect.Equal(t, w.operations(), "append append replace delete")
			expect.Equal(t, []any{w.p.UndidCompaction, w.p.Overwrote, w.p.Recopied, w.p.CopiesAt}, []any{true, false, int64(0), chosenLocation})

			before := len(w.objects())
			time.Sleep(keepAtLeast - time.Second)
			w.publish()
			expect.Equal(t, len(w.objects()), before, "a query may still read the compaction")

			underWay := w.put("data/of-a-running-compaction.parquet", []byte("rows"))
			w.settle()
			expect.Equal(t, w.orphans(), []string{underWay})
			expect.Equal(t, int(w.uploads.Load()), len(w.stored))

			properties := w.metadata().Properties
			expect.Equal(t, properties["sluice.copy-of"], "s3://lake/silver/rows")
			expect.Equal(t, properties[catalog.LocationProperty]+properties[catalog.DataPathProperty]+properties[gcKey], "")
		})
	}
}

func TestStreamsSurviveAKillBetweenTwoSteps(t *testing.T) {
	t.Parallel()

	inWorld(t, setup{appended: true}, func(w *world) {
		w.insert(2).publish()
		w.platformRewrites(opReplace)
		w.around = func(apply func()) error {
			apply()
			return errors.New("killed")
		}
		expect.Error(t, w.insert(2).compact("0").try(), "killed")
		w.check()

		w.around = nil
		w.restart()
		w.insert(1).publish()
		expect.Equal(t, w.operations(), "append append append replace")
		expect.Equal(t, int(w.uploads.Load()), len(w.stored))
	})
}

func TestTheCopiesOfAFailedCommitMayBeRemovedAsOrphans(t *testing.T) {
	t.Parallel()

	inWorld(t, setup{}, func(w *world) {
		w.insert(2).publish()
		w.around = func(func()) error { return errors.New("conflict") }
		expect.Error(t, w.insert(2).try(), "conflict")

		w.around = nil
		w.platformRemovesOrphans()
		w.publish()
	})
}

func TestSweepsSpareCopiesThatAwaitTheirPublication(t *testing.T) {
	t.Parallel()

	inWorld(t, setup{}, func(w *world) {
		for range 3 {
			expect.Equal(t, errors.Is(w.insert(65).try(), ErrCopying), true)
			w.must(w.p.Backlog.Run(w.Context()))
			time.Sleep(keepAtLeast + expirySlack)
		}

		w.publish()
		expect.Equal(t, int(w.uploads.Load()), len(w.stored))
	})
}

func TestSweepsSpareTheFilesOfAllSnapshots(t *testing.T) {
	t.Parallel()

	inWorld(t, setup{version: 3}, func(w *world) {
		for range 6 {
			w.insert(2).compact("0").deleteEvery(4).publish()
			time.Sleep(keepAtLeast + expirySlack)
		}

		expect.Equal(t, len(w.metadata().Snapshots), 6)
		w.checkSnapshots()
	})
}

func TestAFirstCopyResumes(t *testing.T) {
	t.Parallel()

	inWorld(t, setup{denied: likeS3Tables}, func(w *world) {
		expect.Equal(t, errors.Is(w.insert(70).try(), ErrCopying), true)
		backlog := w.p.Backlog
		expect.Equal(t, errors.Is(w.try(), ErrCopying) && w.p.Backlog == backlog && w.uploads.Load() == 0, true)

		// Each upload takes a second, and the node is killed during the sixth round.
		w.storage.Around(storetest.Any, func(ctx context.Context, r storetest.Request, do func() error) error {
			if r.Is(storetest.Create) {
				time.Sleep(time.Second)
			}
			return w.serveAsS3(ctx, r, do)
		})
		ctx, cancel := context.WithTimeout(w.Context(), 5500*time.Millisecond)
		defer cancel()
		expect.Error(t, backlog.Run(ctx), "deadline")

		progress := backlog.Progress()
		expect.Equal(t, []int{progress.Files, progress.TotalFiles}, []int{20, 70})
		expect.Equal(t, 0 < progress.Bytes && progress.Bytes < progress.TotalBytes, true, progress)

		w.restart()
		w.uploads.Store(0)
		w.publish()
		expect.Equal(t, w.uploads.Load(), 50)
	})
}

func TestFilesMayLeaveTheLakeBeforeTheyAreCopied(t *testing.T) {
	t.Parallel()

	inWorld(t, setup{appended: true}, func(w *world) {
		w.insert(2).publish()
		expect.Equal(t, errors.Is(w.insert(70).try(), ErrCopying), true)
		for path := range w.stored {
			w.must(w.bucket.Delete(w.Context(), "silver/rows/"+path))
		}

		w.must(w.p.Backlog.Run(w.Context()))
		expect.Error(t, w.try(), "no longer in the lake")
		w.compact("0").compact("1").publish()
		expect.Equal(t, w.operations(), "append", "streams must not miss rows silently")
	})
}

func TestALargeFileIsCopiedUnchangedInPieces(t *testing.T) {
	t.Parallel()

	inWorld(t, setup{}, func(w *world) {
		content := bytes.Repeat([]byte("abcdefg"), 3<<20)
		f := logged("p=0/a%20b", delta.PartitionValue{Name: "p", Value: "0"})
		f.Size = int64(len(content))
		f.Written.Size = f.Size
		w.must(w.bucket.Put(w.Context(), "silver/rows/p=0/a b", content))
		w.commit(func(c *delta.Commit) { c.Append(f) })

		lake := storetest.Wrap(w.bucket)
		w.to.Lake = lake
		expect.Equal(t, errors.Is(w.try(), ErrCopying), true)
		w.must(w.p.Backlog.Run(w.Context()))
		expect.Equal(t, bytes.Equal(w.reader().get(w.objects()[0]), content), true)
		expect.Equal(t, lake.Count(storetest.Read), 6)
	})
}

func TestACompactionStaysUntilTheTableChanges(t *testing.T) {
	t.Parallel()

	inWorld(t, setup{denied: likeS3Tables}, func(w *world) {
		w.insert(4).publish()
		before := w.commits
		for range 2 {
			w.platformRewrites(opReplace)
			w.settle()
			w.platformExpires()
			w.restart()
			w.settle()
		}

		expect.Equal(t, w.commits, before)

		w.insert(1).publish()
		expect.Equal(t, w.uploads.Load(), 4+3+1, "the file that the platform has kept is not copied again")
		expect.Equal(t, w.p.Recopied > 0, true)

		w.platformRewrites(opOverwrite)
		w.platformRewrites(opReplace)
		w.publish()
		expect.Equal(t, w.p.Overwrote, true)
		expect.Equal(t, w.operations(), "append append")
	})
}

func TestFilesThatExpireDuringACommitAreCopiedAgain(t *testing.T) {
	t.Parallel()

	for _, denied := range []storetest.Op{0, likeS3Tables} {
		inWorld(t, setup{denied: denied}, func(w *world) {
			w.insert(4).settle()
			w.platformRewrites(opReplace)
			doomed := w.check().removed
			w.insert(1).publish()
			w.lose(doomed[0])

			time.Sleep(recheckAfter)
			expect.Equal(t, w.publish().used[doomed[0]], false, "a name that the platform deletes is not used again")
			expect.Equal(t, w.uploads.Load(), 6)
		})
	}
}

func TestDeniedReadsAreNotTakenForLostFiles(t *testing.T) {
	t.Parallel()

	inWorld(t, setup{denied: likeS3Tables}, func(w *world) {
		w.insert(3).publish()
		w.denied |= storetest.Read | storetest.Stat
		expect.Equal(t, errors.Is(w.insert(1).try(), objstore.ErrPermission), true)

		w.denied = likeS3Tables
		w.publish()
		expect.Equal(t, w.operations(), "append append")
	})
}

func TestPurge(t *testing.T) {
	t.Parallel()

	for want, prepare := range map[string]func(*world){
		"":                         func(*world) {},
		"does not allow deleting":  func(w *world) { w.denied = storetest.Delete },
		"does not allow listing":   func(w *world) { w.denied = storetest.List },
		"remain in s3://elsewhere": func(w *world) { w.edit(settingOf(object{catalog.DataPathProperty: "s3://elsewhere"})) },
		"belong to another table":  func(w *world) { w.put("below/data/1.parquet", nil) },
		"dropped or replaced":      func(w *world) { w.entry = nil },
	} {
		inWorld(t, setup{appended: true}, func(w *world) {
			w.insert(4).publish()
			w.platformRewrites(opReplace)
			own := w.put("metadata/1.metadata.json", []byte(`{"table-uuid":"u"}`))
			first := w.deleteEvery(3).erase()
			expect.Error(t, Purge(w.Context(), w.to, w.p, first), "does not show version")

			w.publish()
			w.restart() // The platform's files are now known only from a listing.
			w.publish()
			prepare(w)
			expect.Error(t, Purge(w.Context(), w.to, w.p, first), want)

			if want == "" {
				expect.Equal(t, w.erasedInStorage(), 0)
				expect.Equal(t, w.orphans(), []string{own})
				w.check()
			}
		})
	}
}

func TestPurgeReachesAnUnpublishedCopyAndADroppedTable(t *testing.T) {
	t.Parallel()

	inWorld(t, setup{}, func(w *world) {
		expect.Equal(t, errors.Is(w.insert(70).try(), ErrCopying), true)
		w.must(w.p.Backlog.Run(w.Context()))
		w.compact("0").restart()
		w.must(Purge(w.Context(), w.to, w.p, w.table.Cached().Version))
		expect.Equal(t, len(w.objects()), 35)

		w.publish()
		for info, err := range w.bucket.List(w.Context(), "", "") {
			w.must(errors.Join(err, w.bucket.Delete(w.Context(), info.Key)))
		}
		w.restart()
		w.must(w.try())
		expect.Prints(t, w.objects(), "[]")
	})
}

func TestPurgeSparesARenamedTableInTheSameLocation(t *testing.T) {
	t.Parallel()

	inWorld(t, setup{}, func(w *world) {
		spared := []string{
			w.put("data/theirs.parquet", []byte("rows")),
			w.put("metadata/00007.metadata.json", []byte(`{"table-uuid":"renamed"}`)),
			w.put("metadata/snap-1.avro", []byte("list")),
		}
		time.Sleep(time.Minute)
		spared = append(spared, w.put("metadata/00000.metadata.json", []byte(`{"table-uuid":"u"}`)))
		slices.Sort(spared)

		w.insert(4).publish()
		w.platformRewrites(opReplace)
		first := w.deleteEvery(3).erase()
		w.publish()
		expect.Error(t, Purge(w.Context(), w.to, w.p, first), "belong to another table")
		expect.Equal(t, w.orphans(), spared)
		w.check()
	})
}

func TestABusyTableCopiesNothingAgainAfterCompactions(t *testing.T) {
	t.Parallel()

	inWorld(t, setup{denied: likeS3Tables}, func(w *world) {
		w.insert(4).publish()
		for range 5 {
			w.platformRewrites(opReplace)
			w.platformRemovesOrphans()
			w.insert(2).deleteEvery(4).publish()
			time.Sleep(time.Hour)
			w.platformExpires()
		}

		w.settle()
		expect.Equal(t, int(w.uploads.Load()), len(w.stored))
	})
}

func TestOnlyFilesInTheLocationHaveKeys(t *testing.T) {
	t.Parallel()

	for url, want := range map[string]bool{"s3a://b/t/x": true, "s3://b/t2/x": false, "s3://c/t/x": false, "s3://b/t/../u/x": false} {
		_, isInside := target{root: "s3://b/t"}.keyOf(url)
		expect.Equal(t, isInside, want, url)
	}
}

func TestNothingIsCopiedWhereItCannotWork(t *testing.T) {
	t.Parallel()

	for want, prepare := range map[string]func(*world){
		"overlaps the Delta table": func(w *world) { w.location = "s3://lake/silver/rows" },
		"an old node": func(w *world) {
			w.to.Admit = func(context.Context, *Publication) error { return errors.New("an old node") }
		},
		"has not kept the field ID": func(w *world) {
			w.around = func(apply func()) error {
				apply()
				w.entry = bytes.ReplaceAll(w.entry, []byte(`"id":`), []byte(`"id":7`))
				return nil
			}
		},
	} {
		inWorld(t, setup{}, func(w *world) {
			prepare(w)
			expect.Error(t, w.insert(2).try(), want)
			expect.Equal(t, w.storage.Count(storetest.Any), 0)
		})
	}
}

func (s scan) count(suffix string) int {
	return len(slices.DeleteFunc(slices.Collect(maps.Keys(s.used)), func(url string) bool { return !strings.HasSuffix(url, suffix) }))
}

func TestAnUpgradedEntryGetsVectorsAndRowIDs(t *testing.T) {
	t.Parallel()

	for _, inLake := range []bool{true, false} {
		inWorld(t, setup{inLake: inLake}, func(w *world) {
			expect.Equal(t, w.insert(6).deleteEvery(3).publish().count(".parquet"), 6+2, "each partition has one delete file")
			w.edit(object{"action": "upgrade-format-version", "format-version": 3})
			w.to.Admit = func(context.Context, *Publication) error { return errors.New("an old node") }
			expect.Error(t, w.try(), "an old node")

			w.to.Admit = nil
			s := w.publish()
			expect.Equal(t, []int{s.count(".parquet"), s.count(".puffin"), len(s.rowIDs)}, []int{6, 1, 36})

			w.restart()
			expect.Equal(t, w.deleteEvery(35).publish().count(".puffin"), 2, "unchanged vectors stay where they are")
			w.insert(1).publish()
			w.checkSnapshots()
			if !inLake {
				w.platformExpires()
			}
			w.settle()
		})
	}
}

func TestARestoredVectorLeavesNoLargerOneInAPuffinFile(t *testing.T) {
	t.Parallel()

	inWorld(t, setup{inLake: true, version: 3}, func(w *world) {
		w.insert(2).deleteEvery(4).publish()
		w.must(w.bucket.Delete(w.Context(), "silver/rows/_delta_log/00000000000000000002.json"))
		w.table = expect.Must(delta.Open(w.Context(), w.bucket, "silver/rows"))
		w.want[4], w.want[8] = true, true

		w.deleteEvery(5).restart()
		w.publish()
		expect.Equal(t, w.operations(), "append")
	})
}

func TestAPathThatIsUsedAgainAfterARestoreIsCopiedAgain(t *testing.T) {
	t.Parallel()

	inWorld(t, setup{}, func(w *world) {
		w.insert(2).publish()
		w.must(w.bucket.Delete(w.Context(), "silver/rows/_delta_log/00000000000000000001.json"))
		w.table = expect.Must(delta.Open(w.Context(), w.bucket, "silver/rows"))
		clear(w.stored)
		clear(w.want)
		time.Sleep(time.Minute)

		w.insert(3).restart()
		w.publish()
	})
}

// Entries have files with these names, which later releases must recognize.
func TestStoredNamesOfCopies(t *testing.T) {
	t.Parallel()

	expect.Equal(t, copyName(&delta.Add{Path: "p=1/a%20b.parquet", Size: 1, ModificationTime: 2}), "c140685532f1761f-f71998fe-a_20b.parquet")
	expect.Equal(t, (&remote{UUID: "entry"}).copyPrefix(), "sluice-923fe539-")
}
