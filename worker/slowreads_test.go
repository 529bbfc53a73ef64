package worker

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
)

func TestATableAdvancesWhileItReadsManySmallFilesFromASlowLake(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := startObservedNode(t, mem.New("lake"))
		n.catchUp()
		n.set(func() { n.mine = own(1, n.tasks[0]) })

		const versions = 20
		for range versions {
			pass(2 * time.Second)
			n.insert(1)
		}
		pass(2 * time.Second)

		n.lake.Before(storetest.Read, func(_ context.Context, r storetest.Request) error {
			if strings.HasPrefix(r.Key, "bronze/") && strings.HasSuffix(r.Key, ".parquet") {
				time.Sleep(2 * time.Second)
			}
			return nil
		})
		n.set(func() { n.mine = own(2, n.tasks[1]) })

		w := world{t: t, lake: n.lake.Bucket}
		passUntil(t, "silver advances", func() bool { return w.tableRows(ordersTable) > 1 })
		if w.tableRows(ordersTable) > versions {
			t.Error("silver has committed nothing until it had read all files")
		}
		passUntil(t, "silver catches up", func() bool { return w.tableRows(ordersTable) == 1+versions })
	})
}
