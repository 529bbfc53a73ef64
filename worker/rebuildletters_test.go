package worker

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/broker"
	"sluice.io/sluice/internal/testkit/cdctest"
	"sluice.io/sluice/worker/deadletter"
	"sluice.io/sluice/worker/silver/lifecycle"
)

// A rebuild with new properties restarts its task twice, so the first run may be told to end at any moment.
func TestARebuildResolvesDeadLettersWheneverItsTaskRestarts(t *testing.T) {
	t.Parallel()
	t.Run("told to end", func(t *testing.T) { restartRebuildAtEachWrite(t, false) })
	t.Run("killed", func(t *testing.T) { restartRebuildAtEachWrite(t, true) })
}

// restartRebuildAtEachWrite ends the first run after each of its writes in turn. A run that is killed can write nothing more.
func restartRebuildAtEachWrite(t *testing.T, isKilled bool) {
	for write, hasRestarted := int64(1), true; hasRestarted; write++ {
		synctest.Test(t, func(t *testing.T) {
			lake := mem.New("lake")
			n := startSimNode(t, lake, connector("c", "errors.tolerance", "all"))
			n.own(1, tableTask())
			for i, row := range []string{`{"id":1}`, `{"id":"text"}`} {
				appendToBronze(t, lake, broker.Rec(topic, 0, row, cdctest.Event{After: row, LSN: i + 1}.String()))
				awaitRows(t, lake, ordersTable, 1)
			}
			passUntil(t, "the second record is a dead letter", func() bool { return hasOpenLetters(t, lake) })

			n.own(2)
			if err := lifecycle.Submit(t.Context(), lake, ordersTable, lifecycle.Rebuild); err != nil {
				t.Fatal(err)
			}

			var writes, deadUntil atomic.Int64
			n.lake.Around(storetest.Write, func(_ context.Context, _ storetest.Request, do func() error) error {
				if isKilled && time.Now().UnixMilli() < deadUntil.Load() {
					return errors.New("the process is dead")
				}

				err := do()
				if writes.Add(1) == write {
					deadUntil.Store(time.Now().Add(time.Second).UnixMilli())
					n.c.set(func() { n.c.mine = own(4, tableTask()) })
					time.Sleep(time.Millisecond) // The run is told to end before it gets the answer.
				}
				return err
			})

			retyped := connector("c", "errors.tolerance", "all", "silver.columns.types", "id:string")
			retyped.Version++
			n.configure(retyped)
			n.own(3, tableTask())
			awaitRows(t, lake, ordersTable, 2)
			hasRestarted = writes.Load() >= write

			pass(10 * time.Second)
			if hasOpenLetters(t, lake) {
				t.Errorf("after a restart at write %d, the letter stays open although the table has its row", write)
			}
		})
	}
}

func hasOpenLetters(t *testing.T, lake objstore.Bucket) bool {
	t.Helper()
	stored, err := new(deadletter.Indexes).Of(lake).Read(t.Context(), "c", time.Now())
	if err != nil {
		t.Fatal(err)
	}
	return stored.Open.Len() > 0
}
