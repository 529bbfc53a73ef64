package worker

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/worker/sink/sinktask"
)

func TestALookupDoesNotWaitForASlowOpening(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		n := startIdleNode(t, 1)
		n.awaitClosed()
		defer n.lake.Block(readsRows)()
		began := time.Now()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()

		_, err := n.rt.Find(ctx, n.lake.URL(), ordersTable, []connectors.Value{connectors.Int(schema.Long, 1)})
		if waited := time.Since(began); err == nil || waited > 3*time.Second {
			t.Errorf("the lookup has waited for %v: %v", waited, err)
		}
	})
}

func TestAClosedTableIsVacuumed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		lake := mem.New("lake")
		n := startSimNode(t, lake, sinkEverySecond("silver.vacuum.interval.ms", "60000"))
		n.own(1, tableTask())
		appendToBronze(t, lake, inserts("orders", 1, 3)...)
		awaitRows(t, lake, ordersTable, 3)
		pass(sinktask.CloseAfter + time.Minute)

		const unused = ordersTable + "/part-old.parquet"
		lake.SetClock(func() time.Time { return time.Now().Add(-8 * 24 * time.Hour) })
		if err := lake.Put(t.Context(), unused, []byte("x")); err != nil {
			t.Fatal(err)
		}

		lake.SetClock(time.Now)
		passUntil(t, "the unused file is deleted", func() bool {
			_, err := lake.Stat(t.Context(), unused)
			return errors.Is(err, objstore.ErrNotFound)
		})

		if closed, _ := closedTables(n.rt); len(closed) != 1 {
			t.Error("the table is open")
		}
		appendToBronze(t, lake, inserts("orders", 3, 4)...)
		awaitRows(t, lake, ordersTable, 4)
	})
}
