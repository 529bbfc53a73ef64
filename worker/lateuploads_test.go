package worker

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors/cdc/formats"
	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/bronze"
)

func TestAFrozenNodeDeletesAnUploadThatAnErasureHasOvertaken(t *testing.T) {
	t.Parallel()

	newer := cluster.Fence{Cluster: "ours", Index: 8}
	for name, c := range map[string]struct {
		key       string
		fence     cluster.Fence
		isDeleted bool
	}{
		"a data file":             {"silver/t/late.parquet", newer, true},
		"a change file":           {"silver/t/_change_data/late.parquet", newer, true},
		"the groups of gold":      {"silver/t/groups.checkpoint", newer, true},
		"a committed file":        {"silver/t/committed.parquet", newer, false},
		"a part of a checkpoint":  {"silver/t/_delta_log/_sidecars/a.parquet", newer, false},
		"another table":           {"silver/u/late.parquet", newer, false},
		"a known fence":           {"silver/t/late.parquet", cluster.Fence{Cluster: "ours", Index: 7}, false},
		"another cluster's fence": {"silver/t/late.parquet", cluster.Fence{Cluster: "theirs", Index: 8}, false},
	} {
		for _, streams := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				bucket, node := storetest.Wrap(lakeWithFence(t, c.fence)), &standbyCluster{testCluster: newCluster()}
				open := func(context.Context, string) (objstore.Bucket, error) { return bucket, nil }
				rt := expect.Must(New(Options{Ownership: node, OpenLake: open, Formats: formats.Default()}))
				rt.leaseGuard.settled.Store(7)
				lake := expect.Must(rt.lakes.get(t.Context(), bucket.URL()))

				bucket.Before(storetest.Write, func(context.Context, storetest.Request) error {
					time.Sleep(72 * time.Hour)
					node.lost.Store(true)
					return nil
				})

				var err error
				if streams {
					err = expect.Must(lake.Create(t.Context(), c.key)).Close()
				} else {
					err = lake.Put(t.Context(), c.key, []byte("rows"))
				}
				expect.Equal(t, err != nil, c.isDeleted, name, err)

				_, err = bucket.Stat(t.Context(), c.key)
				expect.Equal(t, errors.Is(err, objstore.ErrNotFound), c.isDeleted, name)
			})
		}
	}
}

// lakeWithFence returns a lake whose table silver/t has a fence and the file committed.parquet.
func lakeWithFence(t *testing.T, fence cluster.Fence) objstore.Bucket {
	lake, options := mem.New("lake"), bronze.TableOptions("t")
	options.Configuration[cluster.FenceProperty] = fence.String()
	table := expect.Must(delta.Create(t.Context(), lake, "silver/t", options))

	c := table.NewCommit(table.Cached())
	written := &delta.Written{Size: 4, Rows: 1}
	c.Append(delta.Add{Path: "committed.parquet", Size: 4, DataChange: true, Stats: `{"numRecords":1}`, Written: written})
	expect.NoError(t, c.Do(t.Context()).Err)
	return lake
}
