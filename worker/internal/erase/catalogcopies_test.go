package erase

import (
	"context"
	"testing"
	"time"

	"sluice.io/sluice/internal/iceberg/copied"
	"sluice.io/sluice/internal/testkit/expect"
)

// recordCopies records that a catalog stores some tables below s3://managed.
func (w *world) recordCopies(tables ...string) {
	for _, table := range tables {
		w.must(copied.Record{Table: table, Entry: "entry", Location: "s3://managed/" + table}.Save(w.t.Context(), w.lake))
	}
}

func TestAnErasureIsIncompleteWhileCopiesRemain(t *testing.T) {
	t.Parallel()

	for want, outcome := range map[string]copied.Outcome{
		"no node publishes":           {},
		"the object _sluice/copies/":  {State: copied.Ended, Location: "s3://another"},
		"(down): repeat the erasure":  {State: copied.Failing, Problem: "down"},
		"(denied): have the platform": {State: copied.Ended, Location: "s3://managed/bronze/db", Problem: "denied"},
	} {
		t.Run(want, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.eraser.Purge = func(context.Context, copied.Purge) copied.Outcome { return outcome }
				w.sink("a")
				w.send(w.insert(7, secret), w.insert(1, "Ann"))
				w.recordCopies("bronze/db")

				for range 2 { // The repetition has nothing to change in the lake's bronze.
					r := w.await(w.request("silver/db", "id=7"), Incomplete)
					expect.Contains(t, r.Problem, "may remain in s3://managed/bronze/db")
					expect.Contains(t, r.Problem, want)
				}
				w.wantNoSecret()
			})
		})
	}
}

func TestAnErasureWaitsWhileCopiesAreBeingPurged(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		end := time.Now().Add(2 * purgeTimeout)
		w.eraser.Purge = func(_ context.Context, q copied.Purge) copied.Outcome {
			if q.Table == "silver/db" && time.Now().Before(end) {
				return copied.Outcome{State: copied.Working}
			}
			return copied.Outcome{State: copied.Ended, Location: "s3://managed/" + q.Table}
		}

		w.sink("a")
		w.send(w.insert(7, secret), w.insert(1, "Ann"))
		w.recordCopies("bronze/db", "silver/db", "gold/dropped")
		w.wantNotReached(w.erase("silver/db", "id=7"), "s3://managed/gold/dropped")
		expect.Equal(t, time.Now().Before(end), false)
	})
}
