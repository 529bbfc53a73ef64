package worker

import (
	"bytes"
	"context"
	"errors"
	"sync/atomic"
	"testing"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/worker/silver/lifecycle"
)

// TestCancelledRebuildLosesNoChange cancels a rebuild that has merged changes which the old table lacks.
func TestCancelledRebuildLosesNoChange(t *testing.T) {
	for _, silverPath := range []string{"silver/" + topic, "silver/${table}"} {
		ctx := t.Context()
		var refused atomic.Bool
		lake := storetest.Wrap(mem.New("lake")).Before(storetest.PutIfAbsent, func(_ context.Context, r storetest.Request) error {
			if bytes.Contains(r.Data, []byte(`"REBUILD"`)) { // the commit by which the rebuilt table replaces the old one
				refused.Store(true)
				return errors.New("the store is busy")
			}
			return nil
		})

		w := newWorld(t, lake)
		w.b.Topic(topic, 1)
		table := tableTask()
		table.ID.Table = silverPath
		run := func(epoch uint64, tasks ...cluster.Task) {
			w.c.set(func() {
				w.c.conns = []cluster.Connector{connector("c", "silver.path", silverPath)}
				w.c.mine = own(epoch, tasks...)
			})
		}

		stop := func() {
			run(0)
			until(t, "no task", func() bool { return len(w.rt.Stats().Tasks) == 0 })
		}

		w.start()
		run(5, partitionTask(0, 0), table)
		w.produce(0, 0, 10)
		var path string
		until(t, "rows", func() bool {
			found, _, err := delta.Find(ctx, w.lake, "silver/")
			if err != nil || len(found) != 1 {
				return false
			}
			path = found[0]
			return w.tableRows(path) == 10
		})

		stop()
		run(6, partitionTask(0, 0))
		for total := 15; total <= 25; total += 5 {
			w.produce(0, total-5, 5)
			until(t, "more in bronze", func() bool { return int(w.rows()) == total })
		}

		if err := lifecycle.Submit(ctx, w.lake, path, lifecycle.Rebuild); err != nil {
			t.Fatal(err)
		}
		run(7, table)
		until(t, "the new table is about to replace the old one", refused.Load)

		// A task with many tables stores its progress when its run ends.
		refused.Store(false)
		run(8, table)
		until(t, "the next run gets as far", refused.Load)
		if err := lifecycle.Submit(ctx, w.lake, path, lifecycle.Cancel); err != nil {
			t.Fatal(err)
		}
		if err := lifecycle.Repeat(ctx, w.lake, path); err != nil { // as an erasure does
			t.Fatal(err)
		}

		run(9, table)
		until(t, "the old table catches up", func() bool { return w.tableRows(path) == 25 })
		for _, prefix := range []string{"/_rebuild-", "/_sluice/a"} {
			until(t, "nothing is left behind", func() bool {
				left, err := anyObject(ctx, w.lake, path+prefix)
				return err == nil && !left
			})
		}
	}
}

func anyObject(ctx context.Context, b objstore.Bucket, prefix string) (bool, error) {
	for _, err := range b.List(ctx, prefix, "") {
		return err == nil, err
	}
	return false, nil
}
