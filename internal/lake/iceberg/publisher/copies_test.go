package publisher

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/iceberg/copied"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/stores"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/lakeformat/sinkcatalog"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/internal/testkit/icebergrest"
)

// useCopies sets catalog.storage=catalog, and returns the lake as a publisher that starts later sees it.
func (w *world) useCopies() *storetest.Bucket {
	w.catalog.Warehouse = fmt.Sprint("mem://managed", network.count.Add(1))
	w.target.Entries.Storage = sinkcatalog.InCatalog
	lake := storetest.Wrap(w.lake)
	w.lake = lake
	return lake
}

// createLarge creates a table of 100 files, which are too many for one attempt.
func (w *world) createLarge(path string) *source {
	t := w.create(path)
	for range 100 {
		t.add(1)
	}
	return t
}

func (t *source) storage() objstore.Bucket {
	return expect.Must(stores.Open(t.w.Context(), t.entry().Location))
}

func (t *source) copies() (keys []string) {
	for info, err := range t.storage().List(t.w.Context(), "data/", "") {
		t.w.must(err)
		keys = append(keys, info.Key)
	}
	return keys
}

// slowDown makes each read of a data file below a prefix take ten seconds, and counts those that complete.
func slowDown(lake *storetest.Bucket, prefix string) *atomic.Int64 {
	var reads atomic.Int64
	lake.Before(storetest.ReadRange, func(ctx context.Context, r storetest.Request) error {
		if !strings.HasPrefix(r.Key, prefix) {
			return nil
		}

		select {
		case <-time.After(10 * time.Second):
			reads.Add(1)
		case <-ctx.Done():
		}
		return ctx.Err()
	})
	return &reads
}

// eraseFirstFile removes a file as an erasure does, and returns the outcome of the purge after some seconds.
func (t *source) eraseFirstFile() (outcome copied.Outcome) {
	if f, ok := t.Cached().File("part-0.parquet"); ok {
		t.commit(func(c *delta.Commit) { c.Remove(f) })
		t.alter(func(m *delta.Metadata) { m.Configuration[delta.PropHistoryDropped] = "now" })
	}

	for range 30 {
		outcome = t.w.Purge(copied.Purge{Erasure: "e", Lake: t.w.lake.URL(), Table: t.Path(), First: t.Cached().Version})
		t.w.pass(time.Second)
	}
	return outcome
}

func TestAFirstCopyDelaysNobodyShowsProgressAndResumes(t *testing.T) {
	for _, inStates := range []bool{false, true} {
		simulate(t, func(w *world) {
			w.target.InStates = inStates
			w.target.Prompt = true
			large, small := w.createLarge("silver/large"), w.create("silver/small").add(1)
			reads := slowDown(w.useCopies(), large.Path())
			w.writeState(large, small)
			w.pass(200 * time.Second)

			w.writeState(large, small.add(1))
			w.pass(time.Second)
			small.wantCurrent(2)
			w.wantProblem("")
			expect.Contains(t, fmt.Sprint(w.observations().remarks), "silver/large, and has done 20% of 100 files") // The memory allows one at once.

			w.Close()
			w.pass(801 * time.Second)
			large.wantCurrent(1)
			expect.Equal(t, reads.Load(), 100)
			expect.Equal(t, w.observations().remarks, nil)
		})
	}
}

func TestAFailingCopyIsReportedAndRetriedAtIntervals(t *testing.T) {
	simulate(t, func(w *world) {
		large := w.createLarge("silver/large")
		lake := w.useCopies().Fail(storetest.ReadRange, large.Path(), objstore.ErrPermission)
		w.pass(150 * time.Second)
		w.wantProblem("copy silver/large/")
		expect.Equal(t, lake.Count(storetest.ReadRange) <= 20, true, lake.Count(storetest.ReadRange))

		lake.Unhook()
		w.settle()
		large.wantCurrent(1)
		w.wantProblem("")
	})
}

func TestAPurgeWaitsForTheCatalogButNotForAFirstCopy(t *testing.T) {
	simulate(t, func(w *world) {
		large, small := w.createLarge("silver/large"), w.create("silver/small").add(1).add(2)
		slowDown(w.useCopies(), large.Path())
		w.settle()
		expect.Equal(t, large.eraseFirstFile(), copied.Outcome{State: copied.Ended, Location: large.entry().Location})

		w.catalog.Inject(func(rw http.ResponseWriter, _ *http.Request, _ http.HandlerFunc) {
			icebergrest.Refuse(rw, http.StatusServiceUnavailable, "Failure", "not today")
		})
		expect.Equal(t, small.eraseFirstFile().State, copied.Failing)
		expect.Equal(t, len(small.copies()), 2)

		w.catalog.Inject(nil)
		expect.Equal(t, small.eraseFirstFile(), copied.Outcome{State: copied.Ended, Location: small.entry().Location})
		expect.Equal(t, len(small.copies()), 1)

		w.remove("silver/small/")
		w.pass(20 * time.Minute)
		large.wantCurrent(1)
		expect.Equal(t, len(large.copies()), 99)

		records := expect.Must(copied.All(w.Context(), w.lake))
		expect.Prints(t, records, "[{1 silver/large silver.large "+large.entry().Location+" "+records[0].Publication+"}]")
		expect.Equal(t, records[0].Publication != "", true)
	})
}

func TestBronzeIsCopiedOnlyOnRequest(t *testing.T) {
	simulate(t, func(w *world) {
		old := w.create("bronze/old").add(1)
		w.create("silver/old")
		w.settle()
		w.Close()

		w.useCopies()
		old.add(1)
		bronze := w.create("bronze/new").add(1)
		w.settle()
		old.wantCurrent(2)
		w.wantProblem("")
		expect.Contains(t, fmt.Sprint(w.observations().remarks), "1 of this connector's entries still list the lake's files")
		expect.Equal(t, len(w.timings()), 2)

		w.Close()
		w.target.Connector = ""
		letters := w.create("raw/letters").add(1).alter(func(m *delta.Metadata) { m.Configuration[delta.PropAppendOnly] = "true" })
		w.settle()
		expect.Equal(t, bronze.entry().UUID+letters.entry().UUID, "")

		w.Close()
		w.o.CopiesBronze = true
		w.settle()
		expect.Equal(t, len(bronze.copies())+len(letters.copies()), 2)
	})
}

func TestASinkThatHidesColumnsKeepsItsBronzeEntriesAndGetsNoNewOnes(t *testing.T) {
	simulate(t, func(w *world) {
		old := w.create("bronze/old").add(1)
		w.settle()

		w.Close()
		w.target.HidesColumns = true
		old.add(1)
		bronze, silver := w.create("bronze/new").add(1), w.create("silver/new").add(1)
		w.settle()
		old.wantCurrent(2)
		silver.wantCurrent(1)
		w.wantProblem("")
		expect.Equal(t, bronze.entry().UUID, "")

		w.Close()
		w.o.CopiesBronze = true
		w.settle()
		bronze.wantCurrent(1)
	})
}

func TestARepeatedCopyIsReported(t *testing.T) {
	simulate(t, func(w *world) {
		w.useS3Tables()
		orders := w.create("silver/orders").add(1)
		w.settle()
		expect.Equal(t, w.raised.Load(), nil)

		w.must(orders.storage().Delete(w.Context(), orders.copies()[0]))
		w.pass(time.Hour)
		expect.Equal(t, len(orders.copies()), 1)
		expect.Contains(t, fmt.Sprint(w.raised.Load()), tableBucket+" --namespace silver --name orders --type icebergCompaction")
		expect.Equal(t, w.raised.Load().NeedsAttention(), false)

		orders.add(1)
		w.settle()
		w.must(orders.storage().Delete(w.Context(), orders.copies()[0]))
		w.pass(time.Hour)
		expect.Equal(t, w.raised.Load().Effect(), notice.Connector)
	})
}

func TestVendedCredentialsAreTriedAfterTheFirstPublication(t *testing.T) {
	simulate(t, func(w *world) {
		storage := &icebergrest.Fake{}
		network.byHost.Store("storage.invalid", storage)
		answer := func(status int) {
			storage.Inject(func(rw http.ResponseWriter, _ *http.Request, _ http.HandlerFunc) { http.Error(rw, "answer", status) })
		}
		answer(http.StatusForbidden)
		w.vend(http.StatusOK, `{"metadata":{"snapshots":[{"manifest-list":"s3://lake/list"}]},
			"config":{"s3.access-key-id":"a","s3.secret-access-key":"b","s3.endpoint":"http://storage.invalid"}}`)

		w.create("silver/orders").add(1)
		w.pass(time.Second)
		text := describeUnvended(w.observations().unvended)["shop"]
		expect.Contains(t, text, "denies access. Set catalog.storage=catalog")
		expect.Contains(t, text, "can delete the lake's files")

		answer(http.StatusOK)
		w.pass(recheckVending)
		expect.Equal(t, w.observations().unvended, nil)
	})
}

func TestEntriesThatKeepVersion2AreReported(t *testing.T) {
	simulate(t, func(w *world) {
		old := w.create("silver/old").add(1)
		w.settle()
		w.Close()

		w.target.Entries.FormatVersion = 3
		w.create("silver/new").add(1)
		w.settle()
		expect.Contains(t, fmt.Sprint(w.observations().remarks), "1 of this connector's entries still have version 2, such as silver.old")

		w.must(w.catalog.Update("silver.old", object{"action": "upgrade-format-version", "format-version": 3}))
		old.add(1)
		w.settle()
		expect.Equal(t, w.observations().remarks, nil)
	})
}
