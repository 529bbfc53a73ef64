package publisher

import (
	"context"
	"fmt"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestANewLeaderPublishesWhileItListsALargeLake(t *testing.T) {
	for _, inStates := range []bool{false, true} {
		simulate(t, func(w *world) {
			w.target.InStates = inStates
			orders := w.create("silver/orders").add(1)
			written := []string{orders.Path(), "silver/a_b"}
			for i := range minResumed {
				written = append(written, w.create(fmt.Sprint("silver/t", i)).Path())
			}

			older := w.create("silver/a-b").add(1)
			w.settle()
			w.Close()
			w.catalog.Drop("silver.a_b")
			rival := w.create("silver/a_b")

			lake := storetest.Wrap(w.lake)
			lake.Before(storetest.List, func(ctx context.Context, _ storetest.Request) error {
				if ctx.Value(meterKey{}) == nil { // It is not part of a publication.
					time.Sleep(time.Second)
				}
				return nil
			})
			w.lake = lake
			w.o.Written = func(string) []string { return written }

			orders.add(1)
			w.pass(5 * time.Second)
			expect.Equal(t, orders.isCurrent(), !inStates)

			rival.add(1).add(1)
			passed := w.create("gold/passed").add(1)
			w.pass(5 * time.Second)
			_, complete := w.Problems()
			expect.Equal(t, complete, false)

			w.pass(2 * time.Minute)
			orders.wantCurrent(2)
			older.wantCurrent(1)
			passed.wantCurrent(1)
			w.wantProblem("")
		})
	}
}
