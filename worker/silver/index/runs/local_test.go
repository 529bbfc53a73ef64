package runs

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/internal/sys/memshare"
	"sluice.io/sluice/worker/silver/merge/fold"
)

// slowBucket makes each ranged read take a second.
func slowBucket(b objstore.Bucket) *storetest.Bucket {
	return storetest.Wrap(b).Before(storetest.ReadRange, func(ctx context.Context, _ storetest.Request) error {
		delay.Sleep(ctx, time.Second)
		return ctx.Err()
	})
}

func TestConcurrentDownloadsShareTheirParts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const parts, parallel = 16, 8
		f, entries := newFolder(t), randomEntries(rand.New(rand.NewPCG(9, 1)), parts*18, 1)
		d, lake := upload(t, f, "run", nil, entries), slowBucket(f.Bucket)
		f.Bucket = lake
		r, began := open(t, f, d), time.Now()
		var downloads sync.WaitGroup
		for range 3 {
			downloads.Go(func() {
				if err := Download(t.Context(), []*Run{r}, parallel*PartBytes, func() bool { return true }); err != nil {
					t.Error(err)
				}
			})
		}

		downloads.Wait()
		inTurn := time.Since(began) / time.Second
		got, err := walk(t, r, Key{}, false)
		reads := int64(lake.Count(storetest.ReadRange))
		if err != nil || !slices.Equal(got, entries) || !r.Local() || reads != parts || inTurn != parts/parallel {
			t.Errorf("%d entries took %d requests, %d in turn (%v)", len(got), reads, inTurn, err)
		}
	})
}

func TestADownloadOutlivesAnotherThatIsCancelled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFolder(t)
		d := upload(t, f, "run", nil, randomEntries(rand.New(rand.NewPCG(9, 2)), 5, 1))
		f.Bucket = slowBucket(f.Bucket)
		r := open(t, f, d)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second/2)
		defer cancel()

		go func() { _ = r.Download(ctx, func() {}) }()
		synctest.Wait()
		if err := r.Download(t.Context(), func() {}); err != nil || !r.Local() {
			t.Errorf("local: %t (%v)", r.Local(), err)
		}
	})
}

func TestADownloadWithoutMemoryFetchesPieces(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f, entries := newFolder(t), randomEntries(rand.New(rand.NewPCG(9, 3)), 40_000, 1)
		d, lake := uploadAs(t, f, usual, "run", nil, entries), slowBucket(f.Bucket)
		f.Bucket = lake
		r := open(t, f, d)
		size := r.MissingBytes()
		must(t, Download(t.Context(), []*Run{r}, 0, func() bool { return true }))
		got, err := walk(t, r, Key{}, false)
		if err != nil || !slices.Equal(got, entries) {
			t.Fatalf("%d of %d entries were read (%v)", len(got), len(entries), err)
		}
		if pieces := int64(lake.Count(storetest.ReadRange)); len(d.Parts) != 1 || pieces < 2 || pieces*leastPieceBytes < size {
			t.Errorf("%d parts of %d bytes took %d requests", len(d.Parts), size, pieces)
		}
	})
}

func TestInheritKeepsToTheShareOfUploads(t *testing.T) {
	others, ok := memshare.UploadPool().TryReserve(memshare.UploadPool().Size() - 2*PartBytes)
	if !ok {
		t.Fatal("the share of uploads is in use")
	}
	defer others.Release()

	synctest.Test(t, func(t *testing.T) {
		const parts = 16
		f := newFolder(t)
		d := upload(t, f, "run", nil, randomEntries(rand.New(rand.NewPCG(9, 4)), parts*18, 1))
		f.Bucket = slowBucket(f.Bucket)
		began := time.Now()
		must(t, Folder{Bucket: f.Bucket, Table: "heir"}.copyParts(t.Context(), open(t, f, d)))
		if inTurn := time.Since(began) / time.Second; inTurn != parts/2 {
			t.Errorf("%d parts took %d requests in turn, with memory for two", parts, inTurn)
		}
	})
}

func randomHashes(rng *rand.Rand, n int) []fold.Hash {
	hashes := make([]fold.Hash, n)
	for i := range hashes {
		hashes[i] = fold.Hash{Lo: rng.Uint64(), Hi: rng.Uint32()}
	}
	slices.SortFunc(hashes, fold.ByHash)
	return hashes
}

func TestFiltersPassEveryHashOfTheRunAndFewOthers(t *testing.T) {
	f, rng := newFolder(t), rand.New(rand.NewPCG(10, 1))
	present, absent := randomHashes(rng, 10_000), randomHashes(rng, 10_000)
	w, err := f.newWriter("run", nil, shape{leaf: 10, branch: 10, root: 10})
	must(t, err)
	for i, h := range present {
		for row := range uint32(1 + i%5) { // so that some hashes span parts
			must(t, w.Add(&Entry{Hash: h, Row: row}))
		}
	}

	written, err := w.Finish()
	must(t, err)
	defer written.Close()

	must(t, written.Upload(t.Context()))
	expect := func(r *Run, when string, mostAbsent int) {
		t.Helper()
		if got, passed := r.Candidates(present), len(r.Candidates(absent)); !slices.Equal(got, present) || passed > mostAbsent {
			t.Errorf("%s: %d hashes of the run pass, and %d others", when, len(got), passed)
		}
	}
	expect(written, "on the disk", 50)

	downloaded := open(t, f, written.Descriptor)
	expect(downloaded, "without filters", len(absent))
	must(t, downloaded.Download(t.Context(), func() {}))
	must(t, downloaded.BuildFilters(t.Context()))
	if held := downloaded.HoldFilters(10_000); held > 10_000 || held < 9000 {
		t.Errorf("%d bytes are in memory", held)
	}
	expect(downloaded, "partly in memory", 50)

	must(t, written.file.Truncate(written.parts[3].base+written.parts[3].size+1))
	_, err = written.file.WriteAt(make([]byte, 64), written.parts[0].size)
	must(t, err)
	expect(written, "damaged", len(absent))
	must(t, written.BuildFilters(t.Context()))
	expect(written, "repaired", 50)
}
