package export

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/iceberg/catalog"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/lakeformat/sinkcatalog"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestEachStepHasItsFilesItsNumbersAndItsTime(t *testing.T) {
	t.Parallel()

	publishing(t, delta.CreateOptions{}, func(p *published) {
		start := time.Now().UnixMilli()
		p.change("+a +b").publish()
		time.Sleep(time.Second)
		p.setProperty("note", "no files")
		time.Sleep(time.Second)
		p.change("+c +d").change("-a -c +e +f").change("-d").change("+g")

		expect.Equal(t, p.history(), "|append a b, append a b c d g, replace b d e f g, delete b e f g")
		p.setProperty("note", "only this")

		var got []string
		entry := p.publish()
		for _, s := range entry.Snapshots {
			got = append(got, fmt.Sprintf("#%d at %d since %d: v%s of %d, +%s -%s = %s bytes", s.Sequence, s.TimestampMs-start,
				s.firstCommit().UnixMilli()-start, s.Summary[versionKey], s.oldestVersion(), s.Summary["added-data-files"],
				s.Summary["deleted-data-files"], s.Summary["total-files-size"]))
		}

		expect.Equal(t, got, []string{
			"#1 at 0 since 0: v1 of 1, +2 -0 = 200 bytes",
			"#2 at 2000 since 1000: v of 1, +3 -0 = 500 bytes",
			"#3 at 2001 since 1000: v of 1, +2 -2 = 500 bytes",
			"#4 at 2002 since 1000: v6 of 6, +0 -1 = 400 bytes",
			"#5 at 2003 since 2000: v7 of 7, +0 -0 = 400 bytes",
		})

		expect.Equal(t, len(p.manifestsOf(&entry.Snapshots[1])) > 1, true, "a manifest is reused")
		expect.Contains(t, jsonText(entry.Schemas), "_event_id")
		expect.Equal(t, []any{entry.current().whole(), p.Overwrote, entry.LastColumnID}, []any{false, false, 3})
		p.wantSettled()

		// The second step may reuse the manifest of the first.
		expect.Contains(t, p.change("+h").change("-b").history(), "append b e f g h, delete e f g h")
	})
}

func TestTheSmallestManifestsAreMergedOnceThereAreTooMany(t *testing.T) {
	t.Parallel()

	for want, sizes := range map[string][]int{
		"[0 1 2 3 4 5 6 7]": {1, 1, 1, 1, 1, 1, 1, 1},
		"[]":                {1, 1, 1, 1, 1, 1, 1, 1, 1},
		"[0 3 6 7 8]":       {37, 1, 12, 40, 4, 1, 40, 40, 40},
	} {
		for _, kind := range []content{data, deletes} {
			w := &stepWriter{reuses: true, inventory: newInventory()}
			for m, size := range sizes {
				for i := range size {
					w.inventory.entries[fmt.Sprint(m, i)] = earlierEntry{content: kind, manifest: fmt.Sprint(m)}
				}
			}
			expect.Prints(t, sortedURLs(w.reusable(setOf(w.inventory.entries))), want, sizes)
		}
	}
}

func TestWhatAnEntryKeepsAfterOthersHaveInterfered(t *testing.T) {
	t.Parallel()

	const again = "|append a b c d"
	remove := func(p *published, url string) { p.must(p.bucket.Delete(p.Context(), p.attempt().keyOf(url))) }
	for name, c := range map[string]struct {
		change func(*published, []snapshot)
		want   string
	}{
		"a rollback": {func(p *published, all []snapshot) {
			p.edit(object{"action": "set-snapshot-ref", "snapshot-id": all[0].ID})
		}, "|append a, append a b c d"},
		"the oldest list is gone": {
			func(p *published, all []snapshot) { remove(p, all[0].ManifestList) }, "append a b, append a b c, append a b c d",
		},
		"a version has expired": {func(p *published, _ []snapshot) {
			expect.Must(p.table.Checkpoint(p.Context(), p.table.Cached(), delta.CheckpointOptions{}))
			remove(p, p.Path+"/_delta_log/00000000000000000002.json")
		}, "append a b, append a b c, append a b c d"},
		"the newest list is gone": {func(p *published, all []snapshot) { remove(p, all[2].ManifestList) }, again},
		"a row is updated": {func(p *published, _ []snapshot) {
			p.change("+x").commit(func(c *delta.Commit) { c.Remove(new(logged("x"))) })
		}, again},
	} {
		publishing(t, delta.CreateOptions{}, func(p *published) {
			p.change("+a").publish()
			p.change("+b").publish()
			c.change(p, p.change("+c").publish().Snapshots)
			expect.Equal(t, p.change("+d").history(), c.want, name)
		})
	}
}

func TestAnIdleEntryAsksToBeTidiedUntilOnlyWhatItUsesRemains(t *testing.T) {
	t.Parallel()

	publishing(t, delta.CreateOptions{}, func(p *published) {
		start := time.Now()
		p.change("+a").publish()
		p.edit(settingOf(object{maxAgeKey: "3600000"}))
		for _, words := range []string{"+b", "-b +c"} {
			time.Sleep(10 * time.Minute)
			p.change(words).publish()
		}

		var got []string
		for !p.TidyAt.IsZero() && len(got) < 9 {
			time.Sleep(time.Until(p.TidyAt))
			history, files := p.history(), 0
			for _, err := range p.bucket.List(t.Context(), p.Path+"/"+lakeformat.PublishedFolder, "") {
				expect.NoError(t, err)
				files++
			}
			got = append(got, fmt.Sprintf("%.0f: %s in %d files", time.Since(start).Minutes(), history, files))
		}

		expect.Equal(t, got, []string{
			"25: |append a, append a b, replace a c in 6 files",
			"75: append a b, replace a c in 6 files",
			"85: replace a c in 6 files",
			"100: replace a c in 3 files",
		})
	})
}

func TestASnapshotGoesBeforeTheNextCommitsWouldExpireIt(t *testing.T) {
	t.Parallel()

	for limit, want := range map[string]int{"5": 2, "6": 3} {
		publishing(t, delta.CreateOptions{Configuration: map[string]string{delta.PropVersionsMax: limit}}, func(p *published) {
			p.change("+a").publish()
			p.change("+b").publish()
			time.Sleep(keepAtLeast)
			expect.Equal(t, len(p.change("+c").change("+d").publish().Snapshots), want, limit)
			expect.Equal(t, []any{p.Reach.Limit, p.Reach.Wanted}, []any{ByVersions, keepPublished}, limit)
		})
	}
}

func TestAnEntryMovesOnlyFromALocationThatSluiceHasChosen(t *testing.T) {
	t.Parallel()

	for _, c := range []struct {
		location, lake string
		moves          bool
	}{{"", "lake", true}, {"s3://old/_catalog/t", "old", true}, {"s3://lake/_catalog/t", "lake", false}, {"s3://theirs/t", "old", false}} {
		publishing(t, delta.CreateOptions{}, func(p *published) {
			own := p.change("+a").publish().Location
			p.edit(object{"action": "set-location", "location": c.location},
				settingOf(object{gcKey: "true", catalog.LocationProperty: "s3://" + c.lake + "/" + p.Path}))

			entry := p.publish()
			expect.Equal(t, entry.Location == own, c.moves, c)
			expect.Equal(t, entry.Properties[gcKey], "false", c)
			expect.Equal(t, p.publish().Properties[catalog.DataPathProperty] == "", c.moves, c, "erasures search only Sluice's location")
		})
	}
}

func TestARefusedDataPathIsTriedAgainOnlyAfterAWhile(t *testing.T) {
	t.Parallel()

	for _, stillVends := range []bool{true, false} {
		publishing(t, delta.CreateOptions{}, func(p *published) {
			p.vends, p.refusal = true, catalog.ErrTaken
			p.change("+a").publish()
			p.vends, p.refusal = stillVends, nil

			time.Sleep(retryDataPath - time.Second)
			p.wantSettled()
			expect.Equal(t, p.DataPathErr, catalog.ErrTaken)

			time.Sleep(time.Second)
			expect.Equal(t, p.publish().Properties[catalog.DataPathProperty] != "", stillVends)
			expect.Equal(t, p.DataPathErr, nil)
		})
	}
}

func TestAnAbandonedTableOfAnotherCatalogGetsNoNewEntry(t *testing.T) {
	t.Parallel()

	for _, own := range []string{"true", "false"} {
		publishing(t, delta.CreateOptions{Configuration: map[string]string{sinkcatalog.TableProperty: own}}, func(p *published) {
			p.Abandoned = true
			expect.Equal(t, p.publish() == nil, own == "true")

			p.Abandoned = false
			p.publish()
			p.Abandoned = true
			expect.Equal(t, p.change("+a").history(), "|append, append a")
		})
	}
}

func TestAnUnreadableListHidesNoManifestOfALaterSnapshot(t *testing.T) {
	t.Parallel()

	publishing(t, delta.CreateOptions{}, func(p *published) {
		a := p.attempt()
		for _, words := range []string{"+a", "+b", "+c"} {
			a.base = *p.change(words).publish()
		}
		p.must(p.bucket.Delete(p.Context(), a.keyOf(a.base.Snapshots[0].ManifestList)))
		p.must(p.bucket.Put(p.Context(), a.keyOf(a.base.Snapshots[1].ManifestList), nil))
		a.base.Snapshots = slices.Insert(a.base.Snapshots, 0, snapshot{ManifestList: "s3://theirs/list"})

		used := expect.Must(a.usedManifests(p.Context()))
		for _, m := range p.manifestsOf(a.base.current()) {
			expect.Equal(t, used[a.keyOf(m.url)], true, m.url)
		}
	})
}

func TestANewSchemaNeedsNewManifests(t *testing.T) {
	t.Parallel()

	publishing(t, delta.CreateOptions{}, func(p *published) {
		p.change("+a").publish()
		m := p.table.Cached().Metadata.Clone()
		m.SchemaString = schema.Schema{Fields: append(slices.Clone(eventColumns), column("more", schema.Of(schema.Long)))}.String()
		p.commit(func(c *delta.Commit) { c.SetMetadata(m) })

		expect.Equal(t, p.change("+b").history(), "|append a, append a b")
		expect.Equal(t, len(p.manifestsOf(p.publish().current())), 1)
	})
}

func TestANewPublisherDeletesWhatAnEarlierOneHasLeft(t *testing.T) {
	t.Parallel()

	publishing(t, delta.CreateOptions{}, func(p *published) {
		left := filepath.Dir(p.attempt().keyOf(p.change("+a").publish().current().ManifestList)) + "/left.avro"
		p.must(p.bucket.Put(p.Context(), left, nil))
		p.Publication = Publication{Path: p.Path, Name: p.Publication.Name}
		p.publish()

		time.Sleep(time.Until(p.TidyAt))
		expect.Equal(t, p.history(), "|append a")
		expect.Equal(t, expect.Must(p.attempt().exists(p.Context(), left)), false)

		p.wantSettled()
		expect.Equal(t, p.TidyAt.IsZero(), true)
	})
}

func TestADroppedTableLosesAllCopiesThatOtherEnginesHaveWritten(t *testing.T) {
	t.Parallel()

	publishing(t, delta.CreateOptions{}, func(p *published) {
		own := p.attempt().keyOf(p.change("+a").publish().Location)
		stays := map[string]bool{own + "/data/1": false, own + "/data/2": false, lakeformat.CatalogFolder + "another/data/1": true}
		for key := range stays {
			p.must(p.bucket.Put(p.Context(), key, nil))
		}
		for o, err := range p.bucket.List(p.Context(), p.Path+"/", "") {
			p.must(errors.Join(err, p.bucket.Delete(p.Context(), o.Key)))
		}

		expect.Equal(t, p.history(), "")
		for key, want := range stays {
			expect.Equal(t, expect.Must(p.attempt().exists(p.Context(), key)), want, key)
		}
	})
}

func TestAnEntryKeepsThreeThousandSnapshotsAndReportsThatLimit(t *testing.T) {
	t.Parallel()

	publishing(t, delta.CreateOptions{}, func(p *published) {
		current := *p.change("+a").publish().current()
		time.Sleep(time.Minute)

		limited := Reach{Kept: time.Minute, Wanted: 24 * time.Hour, Limit: BySnapshots}
		for _, c := range []struct {
			snapshots int64
			removed   string
			reach     Reach
		}{{2999, "[]", Reach{}}, {3000, "[]", limited}, {3002, "[[1] [2]]", limited}} {
			a := p.attempt()
			p.must(a.expire(p.Context(), snapshotChain(c.snapshots, current), 1))

			var removed []any
			for _, update := range a.updates {
				if update["action"] == "remove-snapshots" {
					removed = append(removed, update["snapshot-ids"])
				}
			}
			expect.Prints(t, removed, c.removed, c.snapshots)
			expect.Equal(t, a.Reach, c.reach, c.snapshots)
		}
	})
}

func TestAHistoryBeginsAgainAfterDamageButNotAfterAnOutage(t *testing.T) {
	t.Parallel()

	publishing(t, delta.CreateOptions{}, func(p *published) {
		entry := p.change("+a").publish()
		a := p.change("+b").attempt()
		a.base = *entry
		list := a.keyOf(entry.current().ManifestList)
		a.to.Lake = storetest.Wrap(p.bucket).Fail(storetest.Read, list, objstore.ErrPermission)
		expect.Error(t, a.advance(p.Context()), objstore.ErrPermission.Error())

		p.must(p.bucket.Put(p.Context(), list, []byte("damaged")))
		expect.Equal(t, p.history(), "|append a b")
	})
}

func TestARemovedTagIsReportedOnceWhateverBecameOfTheFirstCommit(t *testing.T) {
	t.Parallel()

	publishing(t, delta.CreateOptions{}, func(p *published) {
		p.change("+a").publish()
		p.entry = []byte(strings.Replace(string(p.entry), `"refs":{`, `"refs":{"remains":{"snapshot-id":1},`, 1))
		p.doomedTags = []string{"remains", "gone"} // The answer to the commit that removes them was lost.
		for _, want := range []string{"[gone]", "[]"} {
			p.publish()
			expect.Prints(t, p.RemovedTags, want)
		}
	})
}

func TestAnIdleTableNoticesThatItsEntryHasAnotherSchema(t *testing.T) {
	t.Parallel()

	publishing(t, delta.CreateOptions{}, func(p *published) {
		entry := p.change("+a").publish()
		a := p.attempt()
		a.Publication, a.base = &p.Publication, *entry
		expect.Equal(t, expect.Must(a.isUnchanged(p.Context())), true)

		a.base.SchemaID++
		expect.Equal(t, expect.Must(a.isUnchanged(p.Context())), false)
	})
}

func TestAnEntryPassesToANewTableOnlyAtTheSamePath(t *testing.T) {
	t.Parallel()

	for location, want := range map[string]string{"s3://lake/silver/t": "", "s3://lake/silver/gone": "shows the table"} {
		a := newFixture(t).attempt()
		a.to.IsGone = func(context.Context, string) bool { return true }
		a.base.Properties = map[string]string{catalog.LocationProperty: location, catalog.TableProperty: "a former table"}
		expect.Error(t, a.checkOurs(t.Context()), want, location)
	}
}

func TestAnEntryThatWasDroppedIsCreatedAgain(t *testing.T) {
	t.Parallel()

	publishing(t, delta.CreateOptions{}, func(p *published) {
		p.change("+a").publish()
		p.entry = nil
		expect.Equal(t, p.history(), "|append a")
	})
}

func TestOnlySluicesOwnSnapshotShowsThatALakeHasMoved(t *testing.T) {
	t.Parallel()

	publishing(t, delta.CreateOptions{}, func(p *published) {
		a := p.attempt()
		a.base = *p.change("+a").publish()
		a.base.current().ManifestList = "s3://elsewhere/list"
		expect.Equal(t, a.hasMoved(), true)

		a.base.current().Summary = nil
		expect.Equal(t, a.hasMoved(), false)
	})
}

func TestTheNewestVersionIsPublishedIfThatOfTheStateHasLostItsFiles(t *testing.T) {
	t.Parallel()

	publishing(t, delta.CreateOptions{}, func(p *published) {
		p.State = new(p.change("+a").now())
		p.change("-a +b")
		time.Sleep(delta.MinVersionAge)

		expect.Equal(t, p.history(), "|append b")
		expect.Equal(t, p.publish().current().whole(), false)
	})
}
