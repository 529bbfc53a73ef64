package erase

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/deadletter"
)

// holdUploads returns a function that stores the files with the secret again, as their frozen writer would under its own names.
func (w *world) holdUploads(prefixes ...string) (arrive func()) {
	late := map[string][]byte{}
	for _, prefix := range prefixes {
		key := w.filesWith(prefix, secret)[0]
		const end = "00000000.parquet"
		late[key[:len(key)-len(end)]+end] = w.read(key)
	}

	return func() {
		time.Sleep(5 * time.Second)
		for key, data := range late {
			w.write(key, data)
		}
		time.Sleep(time.Minute)
	}
}

func TestAnUploadThatArrivesAfterTheErasureIsDeleted(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ids := w.smallLake()
		arrive := w.holdUploads("bronze/db/bronze-", "silver/db/part-", "gold/names/gold-")
		r := w.erase("silver/db", "id=7")

		// These files may be about to be committed.
		merged := fmt.Sprintf("silver/db/part-%020d-%032d.parquet", r.firstVersion("silver/db")+1, 0)
		rebuilt := fmt.Sprintf("silver/db/_rebuild-0000000a/part-%020d-%032d.parquet", 1, 0)
		pending := []string{merged, rebuilt, "bronze/db/part-compacted.parquet"}
		for _, key := range pending {
			w.write(key, w.read(w.filesWith("bronze/db/", "Ann")[0]))
		}

		// The versions since the erasure keep their files, even those that a compaction has replaced.
		w.send(w.update(1, "Ann", "Ann"))
		w.compact("bronze/db")
		defer w.freeze(append(pending, w.list("bronze/db/bronze-")...)...)()

		arrive()
		w.wantSmallLakeErased(ids)
		expect.Equal(t, w.receipt(r.ID).State, Done)
	})
}

// A frozen writer may repeat an upload that had succeeded, so the file has the name that the erasure has removed.
func TestAnErasedFileThatArrivesAgainIsDeleted(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		ids := w.smallLake()
		late := map[string][]byte{}
		for _, prefix := range []string{"bronze/db/bronze-", "silver/db/part-"} {
			key := w.filesWith(prefix, secret)[0]
			late[key] = w.read(key)
		}
		w.erase("silver/db", "id=7")

		for key, data := range late {
			w.write(key, data)
		}
		time.Sleep(time.Minute)
		w.wantSmallLakeErased(ids)
	})
}

// A busy table gets thousands of small files a day, which a checkpoint forgets soon after they are compacted.
func TestRechecksReadNoFileThatHasBeenCommittedSinceTheErasure(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		ids := w.smallLake()
		arrive := w.holdUploads("bronze/db/bronze-")
		w.erase("silver/db", "id=7")

		for range 10 {
			w.send(w.update(1, "Ann", "Ann"))
		}
		w.compact("bronze/db")
		s := w.snapshot("bronze/db")
		expect.Must(s.Table().Checkpoint(t.Context(), s, delta.CheckpointOptions{NoTombstones: true}))

		committed := w.list("bronze/db/bronze-")
		var reads atomic.Int64
		w.watched.watch(func(op, key string) error {
			if op == "read" && slices.Contains(committed, key) {
				reads.Add(1)
			}
			return nil
		})

		arrive()
		expect.Equal(t, reads.Load(), 0)
		expect.Equal(t, w.list("bronze/db/bronze-"), committed)
		w.wantSmallLakeErased(ids)
	})
}

func TestALateUploadOfATableWithoutBronzeIsDeleted(t *testing.T) {
	inWorld(t, func(_ *testing.T, w *world) {
		w.directSink("a")
		w.send(plain(`{"n":1,"pin":"` + secret + `"}`))
		arrive := w.holdUploads("a/db/part-")
		w.eraseColumn("a/db", "pin")
		w.send(plain(`{"n":2}`))

		arrive()
		w.wantNoSecret()
		w.wantRows("a/db", "n", "1", "2")
	})
}

func TestALateUploadThatMightBeCommittedMakesTheErasureIncomplete(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.smallLake()
		arrive := w.holdUploads(deadletter.Path + "/dead-")
		id := w.erase("silver/db", "id=7").ID

		arrive()
		r := w.receipt(id)
		expect.Equal(t, r.State, Incomplete)
		expect.Equal(t, strings.Count(r.Problem, w.filesWith(deadletter.Path, secret)[0]), 1, r.Problem)
		expect.Equal(t, len(w.notices.Keys(kindIncomplete)), 1)
	})
}

func TestAFileOfAnExpiredCommitIsNoStrayWhileAVersionHasIt(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.smallLake()
		checkpoint := func() *delta.Snapshot {
			s := w.snapshot("bronze/db")
			expect.Must(s.Table().Checkpoint(t.Context(), s, delta.CheckpointOptions{NoTombstones: true}))
			return s
		}

		w.send(w.update(1, "Ann", "Ann"))
		for version := range checkpoint().Version {
			w.deleteObjects(commitKey("bronze/db", version))
		}
		w.compact("bronze/db")
		table, committed := checkpoint().Table(), w.list("bronze/db/bronze-")

		w.write("bronze/db/bronze-late.parquet", nil)
		always := func(context.Context, *delta.Snapshot, *delta.Add) (bool, error) { return true, nil }
		w.must(dropStrays(t.Context(), table, newKnownFiles(0, nil), always))
		expect.Equal(t, w.list("bronze/db/bronze-"), committed)
	})
}

func TestACommittedChangeFileIsNoStray(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.sink("a", "silver.change.data.feed=true")
		w.send(w.insert(1, "Ann"))
		w.send(w.update(1, "Ann", "Anna"))
		committed := w.list("silver/db/_change_data/")
		expect.Equal(t, len(committed) > 0, true)

		w.write("silver/db/_change_data/late.parquet", nil)
		always := func(context.Context, *delta.Snapshot, *delta.Add) (bool, error) { return true, nil }
		w.must(dropStrays(t.Context(), w.snapshot("silver/db").Table(), newKnownFiles(0, nil), always))
		expect.Equal(t, w.list("silver/db/_change_data/"), committed)
	})
}
