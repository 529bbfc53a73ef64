package erase

import (
	"cmp"
	"context"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/iceberg/copied"
	"sluice.io/sluice/internal/lake/objstore"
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
		"when the table is published": {State: copied.Failing, Problem: "down"},
		"refuses to remove":           {State: copied.Ended, Location: "s3://managed/bronze/db", KeepsSnapshots: true},
		"have the platform":           {State: copied.Ended, Location: "s3://managed/bronze/db", Problem: "denied"},
	} {
		t.Run(want, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.eraser.Purge = func(_ context.Context, q copied.Purge) copied.Outcome {
					if q.Table != "bronze/db" {
						return copied.Outcome{}
					}
					return outcome
				}

				w.sink("a")
				w.send(w.insert(7, secret), w.insert(1, "Ann"))
				w.recordCopies("bronze/db")

				for range 2 { // The repetition has nothing to change in the lake's bronze.
					r := w.await(w.request("silver/db", "id=7"), Incomplete)
					expect.Contains(t, r.Problem, "may remain in s3://managed/bronze/db")
					expect.Contains(t, r.Problem, want)
					expect.Contains(t, strings.Join(r.NotReached, " "), cmp.Or(outcome.Problem, want))
				}
				w.wantNoSecret()
			})
		})
	}
}

func TestAnErasureIsIncompleteWhileSnapshotsRemain(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		allowedAt := time.Now().Add(time.Hour)
		w.eraser.Purge = func(_ context.Context, q copied.Purge) copied.Outcome {
			return copied.Outcome{State: copied.Ended, KeepsSnapshots: q.Table == "silver/db" && time.Now().Before(allowedAt)}
		}

		w.sink("a")
		w.send(w.insert(7, secret), w.insert(1, "Ann"))
		expect.Contains(t, w.await(w.request("silver/db", "id=7"), Incomplete).Problem, "snapshots of silver/db")
		w.wantNoSecret()

		time.Sleep(time.Until(allowedAt))
		w.await(w.request("silver/db", "id=7"), Done)
	})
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
		w.recordCopies("bronze/db", "silver/db")
		w.erase("silver/db", "id=7")
		expect.Equal(t, time.Now().Before(end), false)
	})
}

func TestTheCopiesOfADroppedTableKeepAnErasureIncomplete(t *testing.T) {
	t.Parallel()

	for state, deleted := range map[string]string{Incomplete: "s3://another", Done: "s3://managed/gold/dropped"} {
		t.Run(state, func(t *testing.T) {
			inWorld(t, func(t *testing.T, w *world) {
				w.eraser.Publish = func(ctx context.Context, lake objstore.Bucket, path string) {
					expect.NoError(t, lake.Delete(ctx, copied.Record{Table: path, Location: deleted}.Key()))
				}
				w.sink("a")
				w.send(w.insert(7, secret), w.insert(1, "Ann"))
				w.recordCopies("gold/dropped")

				r := w.await(w.request("silver/db", "id=7"), state)
				expect.Equal(t, strings.Contains(r.Problem, "s3://managed/gold/dropped"), state == Incomplete, r.Problem)
			})
		})
	}
}

func TestCopiesCountAlthoughTheLakeNoLongerHasTheRecords(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a")
		w.send(w.insert(7, secret), w.insert(1, "Ann"))
		w.erase("silver/db", "id=7")
		w.recordCopies("bronze/db", "silver/db", "gold/dropped")

		r := w.await(w.request("silver/db", "id=7"), Incomplete)
		expect.Contains(t, strings.Join(r.NotReached, " "), "s3://managed/bronze/db")
		expect.Contains(t, r.Problem, "may remain in s3://managed/silver/db")
		expect.Equal(t, strings.Count(r.Problem, "s3://"), 1, r.Problem)
	})
}
