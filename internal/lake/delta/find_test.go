package delta

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"testing"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
)

// repeating also lists the keys that follow the start in the other order, as the contract of List allows.
type repeating struct{ objstore.Bucket }

func (r repeating) List(ctx context.Context, prefix, after string) iter.Seq2[objstore.Info, error] {
	return func(yield func(objstore.Info, error) bool) {
		for info, err := range r.Bucket.List(ctx, prefix, "") {
			if (err != nil || objstore.MayFollow(info.Key, after)) && !yield(info, err) {
				return
			}
		}
	}
}

func TestFindInBothOrders(t *testing.T) {
	t.Parallel()
	outer := []string{"a", "a-b/orders", "s/orders", "s/orders-eu", "s/orders-eu.v2", "s/orders.v2", "s/orders0", "s/users", "s/users v2"}
	all := append([]string{"s/orders/_delta_log.old/t", "s/orders/_rebuild-12345678"}, outer...)
	slices.Sort(all)
	lake := mem.New("lake")
	put := func(key string) {
		if err := lake.Put(t.Context(), key, nil); err != nil {
			t.Fatal(err)
		}
	}

	for _, path := range all {
		put(path + "/" + logDir + versionName(0) + ".json")
		put(path + "/" + logDir + "_last_checkpoint")
	}

	for i := range longRun + 1 {
		put(fmt.Sprintf("s/orders/part-%05x.parquet", i))
		put(fmt.Sprintf("s/orders-eu/part-%05x.parquet", i))
	}

	for _, order := range []objstore.Order{objstore.ByteOrder, objstore.DirectoryOrder} {
		lake.SetListing(order, 100)
		for _, b := range []objstore.Bucket{lake, repeating{lake}} {
			if found, _, err := Find(t.Context(), b, ""); err != nil || !slices.Equal(found, all) {
				t.Errorf("%T by %s: Find returns %q, %v", b, order, found, err)
			}
			if found, err := FindOutermost(t.Context(), b); err != nil || !slices.Equal(found, outer) {
				t.Errorf("%T by %s: FindOutermost returns %q, %v", b, order, found, err)
			}
		}
	}
}
