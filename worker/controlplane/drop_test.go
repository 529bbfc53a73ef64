package controlplane

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
)

var (
	own = []string{"silver/t/_delta_log/0.json", "silver/t/_delta_log/1.json", "silver/t/_rebuild-1/_delta_log/0.json",
		"silver/t/_rebuild-1/a.parquet", "silver/t/_sluice/index/run", "silver/t/day=1/a.parquet", "silver/t/inner.parquet",
		"silver/t/preview-0123abcd-4567/_delta_log/0.json"}
	others = []string{"silver/t.v2/_delta_log/0.json", "silver/t/inner/_delta_log/0.json", "silver/t/inner/_rebuild-2/_delta_log/0.json",
		"silver/t/inner/A.parquet", "silver/t/new/a.parquet", "silver/t/x/deep/_delta_log/0.json", "silver/t2/a.parquet",
		"silver/t/preview-users/_delta_log/0.json", "silver/t-eu/_delta_log/0.json"}
)

// failing is a lake that deletes only a number of objects.
type failing struct {
	objstore.Bucket
	left atomic.Int64
}

func (f *failing) Delete(ctx context.Context, key string) error {
	if f.left.Add(-1) < 0 {
		return errors.New("the store is down")
	}
	return f.Bucket.Delete(context.WithoutCancel(ctx), key) // The failure of a parallel request must not cancel one that was counted.
}

func TestInterruptedDropIsRepeatedAndKeepsOtherTables(t *testing.T) {
	ctx := t.Context()
	for deletes := range len(own) {
		lake := &failing{Bucket: mem.New("lake")}
		for _, key := range slices.Concat(own, others) {
			if err := lake.Put(ctx, key, []byte("x")); err != nil {
				t.Fatal(err)
			}
		}

		drop := func(allowed, wantObjects int) error {
			lake.left.Store(int64(allowed))
			table := tableDirectory{Lake: lake, Path: "silver/t", Kept: []string{"silver/t/new"}}
			if objects, _, err := table.Survey(ctx); objects != wantObjects || err != nil {
				t.Fatalf("the table has %d objects, want %d: %v", objects, wantObjects, err)
			}
			return table.Delete(ctx)
		}

		if owner, err := dropOwner(ctx, lake, "silver/t/_rebuild-1"); owner != "silver/t" {
			t.Fatalf("the owner of a rebuild is %q: %v", owner, err)
		}
		if drop(deletes, len(own)) == nil {
			t.Fatal("the error of the store is not reported")
		}
		if exists, err := HasLog(ctx, lake, "silver/t"); !exists {
			t.Fatalf("the table cannot be found after %d deletes: %v", deletes, err)
		}
		if err := drop(len(own), len(own)-deletes); err != nil {
			t.Fatal(err)
		}

		var left []string
		for o := range lake.List(ctx, "", "") {
			left = append(left, o.Key)
		}
		if !slices.Equal(left, slices.Sorted(slices.Values(others))) {
			t.Errorf("the lake has %q, want %q", left, others)
		}
	}
}
