package rows

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"github.com/apache/arrow/go/v17/arrow/array"

	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/delta/dv"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/cache"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
)

// remoteTable returns a table with a cache, whose files have these numbers of rows, and lack their first row.
func remoteTable(t *testing.T, sizes ...int64) (*storetest.Bucket, *delta.Snapshot, []*delta.Add) {
	t.Helper()
	b := storetest.Wrap(mem.New("lake")).WithURL("s3://lake").Before(storetest.Read, func(context.Context, storetest.Request) error {
		time.Sleep(time.Second) // on the clock of a synctest
		return nil
	})

	tab, err := delta.Create(t.Context(), cache.New(64<<20).Wrap(b), "t",
		delta.CreateOptions{Schema: testSchema, PartitionColumns: []string{"p"}, Configuration: map[string]string{delta.PropEnableDVs: "true"}})
	if err != nil {
		t.Fatal(err)
	}

	s := tab.Cached()
	c := tab.NewCommit(s)
	var vectors []*roaring64.Bitmap
	for i, n := range sizes {
		rows := columnar.NewBuilder(dataSchema(t, s))
		for id := range n {
			testRow(rows, id)
		}

		a, err := WriteFile(t.Context(), s, fmt.Sprintf("f%d.parquet", i), dataSchema(t, s), one(rows.NewRecord()),
			WriteOptions{Partition: delta.NewPartition(delta.PartitionValue{Name: "p", Null: true})})
		if err != nil {
			t.Fatal(err)
		}
		c.Append(a)
		vectors = append(vectors, roaring64.BitmapOf(0))
	}

	s = commit(t, c)
	places, _, err := dv.Write(t.Context(), b, "t", vectors)
	if err != nil {
		t.Fatal(err)
	}

	c = tab.NewCommit(s)
	for i, a := range slices.Collect(s.Files()) {
		c.SetDV(a, places[i])
	}
	s = commit(t, c)
	return b, s, slices.Collect(s.Files())
}

func TestRoundTripsOfOneRow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, s, files := remoteTable(t, 70_000)
		// First the footer together with the vector, then the pages.
		for _, c := range []struct{ row, trips int64 }{{45_001, 2}, {45_002, 0}, {0, 1}} {
			began := time.Now()
			rec, err := ReadLive(t.Context(), s, files[0], c.row, nil)
			if err != nil || (rec == nil) != (c.row == 0) || (rec != nil && rec.Column(0).(*array.Int64).Value(0) != c.row) {
				t.Fatalf("row %d: %v, %v", c.row, rec, err)
			}
			if trips := int64(time.Since(began) / time.Second); trips > c.trips {
				t.Errorf("row %d: %d round trips, want at most %d", c.row, trips, c.trips)
			}
		}
	})
}

func TestRoundTripsOfAScan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lake, s, _ := remoteTable(t, slices.Repeat([]int64{10}, 20)...)
		lake.TakeRequests()

		for _, want := range []time.Duration{time.Second, 0} {
			began, n := time.Now(), int64(0)
			for b, err := range Scan(t.Context(), s, Options{Parallel: 1}) {
				if err != nil {
					t.Fatal(err)
				}
				n += b.Record.NumRows()
			}

			if n != 20*9 || time.Since(began) != want || lake.Count(storetest.Read) != 21 {
				t.Errorf("%d rows in %s and %d requests, want 180 in %s and 21", n, time.Since(began), lake.Count(storetest.Read), want)
			}
		}
	})
}

func TestVectorsOfOneFileTakeOneRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, s, files := remoteTable(t, 5, 5, 5)
		key, _ := vectorAt(s.Table(), files[0])
		whole, err := b.Get(t.Context(), key)
		if err != nil {
			t.Fatal(err)
		}
		flipped := slices.Clone(whole)
		flipped[len(flipped)-1]++

		for _, data := range [][]byte{whole[:len(whole)-1], flipped, whole} { // what is damaged does not stay in the cache
			if err := b.Put(t.Context(), key, data); err != nil {
				t.Fatal(err)
			}

			b.TakeRequests()
			got, err := DeletedRowsOf(t.Context(), s.Table(), append(files, &delta.Add{}))
			switch {
			case !slices.Equal(data, whole):
				if !errors.Is(err, dv.ErrCorrupt) {
					t.Errorf("a damaged file: %v", err)
				}
			case err != nil || b.Count(storetest.Read) != 1 || !got[2].Contains(0) || got[3] != nil:
				t.Errorf("%v, %v after %d requests", got, err, b.Count(storetest.Read))
			}
		}
	})
}

// An erasure removes a file from the table and then deletes it. Older versions must not be answered from the cache.
func TestRemovedFileIsNotCached(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, s, files := remoteTable(t, 10)
		if _, err := ReadLive(t.Context(), s, files[0], 5, nil); err != nil {
			t.Fatal(err)
		}

		c := s.Table().NewCommit(s)
		c.Remove(files[0])
		commit(t, c)
		if err := b.Delete(t.Context(), "t/"+files[0].Path); err != nil {
			t.Fatal(err)
		}
		if _, err := ReadLive(t.Context(), s, files[0], 5, nil); !errors.Is(err, objstore.ErrNotFound) {
			t.Errorf("a row of a deleted file: %v", err)
		}
	})
}

func TestACancelledScanSkipsNoRowBeforeItsError(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, s, files := remoteTable(t, 20, 20, 20)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()

		var last error
		for batch, err := range Scan(ctx, s, Options{Files: files, Parallel: 3, BatchRows: 2}) {
			if err == nil && batch.File != files[0] {
				t.Fatalf("the scan continues with %s, although it has left the first file early", batch.File.Path)
			}
			last = err

			time.Sleep(time.Minute) // The other files have their first batches ready.
			cancel()
			synctest.Wait()
		}

		if !errors.Is(last, context.Canceled) {
			t.Errorf("the scan ends with %v", last)
		}
	})
}
