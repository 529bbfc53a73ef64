package erase

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/deadletter"
)

func TestErasureFencesFormerOwnersInEveryTable(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ids := w.smallLake()
		fence := cluster.Fence{Cluster: "ours", Index: 7}
		w.eraser.FormerOwners = func(context.Context) (cluster.Fence, error) { return fence, nil }
		wantFenced := func(paths ...string) {
			for _, path := range paths {
				table, err := delta.Open(t.Context(), w.lake, path)
				w.check(err)
				if got := table.Cached().Metadata.Configuration[cluster.FenceProperty]; cluster.ParseFence(got) != fence {
					t.Errorf("%s has the fence %q, want %s", path, got, fence)
				}
			}
		}

		// What a former owner appends before the fence must still be searched.
		w.at("erase-found", func() { wantFenced("bronze/db", deadletter.Path) })
		w.erase("silver/db", "id=7")
		w.wantSmallLakeErased(ids)
		w.send(w.insert(4, "Eve"))
		wantFenced("bronze/db", deadletter.Path, "silver/db", "gold/names")
	})
}

func TestErasureWaitsForANodeThatIsCutOff(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		ids := w.smallLake()
		var stopped atomic.Bool
		w.eraser.FormerOwners = func(ctx context.Context) (cluster.Fence, error) {
			for !stopped.Load() && ctx.Err() == nil {
				delay.Sleep(ctx, time.Second)
			}
			return cluster.Fence{Cluster: "ours", Index: 7}, ctx.Err()
		}

		id := w.request("silver/db", "id=7")
		w.await(id, Waiting)
		stopped.Store(true)
		w.await(id, Done)
		w.wantSmallLakeErased(ids)
	})
}

// The request of a commit can arrive after its writer has given up on it, or has died.
func TestACommitThatArrivesAfterTheErasureIsDeleted(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		ids := w.smallLake()
		late := map[string][]byte{}
		for _, log := range []string{"silver/db/" + logFolder, "gold/names/" + logFolder} {
			key := w.filesWith(log, secret)[0]
			late[key] = w.read(key)
		}

		w.erase("silver/db", "id=7")
		time.Sleep(5 * time.Second)
		for key, commit := range late {
			w.write(key, commit)
		}

		time.Sleep(20 * time.Second)
		w.wantSmallLakeErased(ids)
	})
}

func TestANewTableInThePlaceOfAnErasedOneKeepsItsLog(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.smallLake()
		w.erase("silver/db", "id=7")
		w.remove("names")
		w.deleteObjects("gold/names/")
		w.copyObjects("bronze/db/", "gold/names/")

		defer w.freeze("gold/names/")()
		time.Sleep(20 * time.Second)
	})
}

func TestABackupThatIsRestoredAfterAnErasureKeepsItsLog(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.sink("a")
		w.send(w.insert(7, secret), w.insert(1, "Ann"))
		backup := map[string][]byte{}
		for _, key := range w.list("silver/db/") {
			backup[key] = w.read(key)
		}

		w.erase("silver/db", "id=7")
		w.remove("a")
		w.deleteObjects("silver/db/")
		for key, data := range backup {
			w.write(key, data)
		}

		defer w.freeze("silver/db/")()
		time.Sleep(20 * time.Second)
	})
}

func TestACleanedTableIsCheckedWithGrowingPausesForADay(t *testing.T) {
	t.Parallel()

	synctest.Test(t, func(t *testing.T) {
		e, began := New(Options{}), time.Now()
		table := expect.Must(delta.Create(t.Context(), mem.New("lake"), "t", delta.CreateOptions{Schema: deadletter.Schema()}))
		var checks []time.Duration
		e.scheduleRechecks("t", table, func(context.Context, *delta.Table) error {
			checks = append(checks, time.Since(began))
			return nil
		})

		for range 30 {
			time.Sleep(e.runRechecks(t.Context()))
		}
		expect.Prints(t, checks[:3], "[2s 4s 8s]")
		expect.Prints(t, checks[len(checks)-1], "18h12m16s")
	})
}
