package silver_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"log/slog"
	"maps"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lakeformat"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/compact"
	"sluice.io/sluice/worker/silver/index/indexcache"
)

const roundTrip = 25 * time.Millisecond

// distantLake is object storage in which each request takes one roundTrip of simulated time. It counts the reads of each object.
type distantLake struct {
	objstore.Bucket
	mu           sync.Mutex
	requests     int
	reads, bytes map[string]int
}

func newDistantLake(b objstore.Bucket) *distantLake {
	return &distantLake{Bucket: b, reads: map[string]int{}, bytes: map[string]int{}}
}

func (b *distantLake) URL() string { return "s3://lake" }

func (b *distantLake) request(key string, read []byte) {
	b.mu.Lock()
	b.requests++
	if read != nil {
		b.reads[key]++
		b.bytes[key] += len(read)
	}
	b.mu.Unlock()
	time.Sleep(roundTrip)
}

func (b *distantLake) Get(ctx context.Context, key string) ([]byte, error) {
	data, err := b.Bucket.Get(ctx, key)
	b.request(key, data)
	return data, err
}

func (b *distantLake) ReadRange(ctx context.Context, key string, offset, length int64) ([]byte, error) {
	data, err := b.Bucket.ReadRange(ctx, key, offset, length)
	b.request(key, data)
	return data, err
}

func (b *distantLake) Stat(ctx context.Context, key string) (objstore.Info, error) {
	b.request(key, nil)
	return b.Bucket.Stat(ctx, key)
}

func (b *distantLake) List(ctx context.Context, prefix, after string) iter.Seq2[objstore.Info, error] {
	b.request(prefix, nil)
	return b.Bucket.List(ctx, prefix, after)
}

func (b *distantLake) Put(ctx context.Context, key string, data []byte) error {
	b.request(key, nil)
	return b.Bucket.Put(ctx, key, data)
}

func (b *distantLake) PutIfAbsent(ctx context.Context, key string, data []byte) error {
	b.request(key, nil)
	return b.Bucket.PutIfAbsent(ctx, key, data)
}

func (b *distantLake) Create(ctx context.Context, key string) (io.WriteCloser, error) {
	b.request(key, nil)
	return b.Bucket.Create(ctx, key)
}

// readsOf returns the requests and bytes with which the objects that accept selects were read.
func (b *distantLake) readsOf(accept func(key string) bool) (requests, bytes int) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for key, n := range b.reads {
		if accept(key) {
			requests += n
			bytes += b.bytes[key]
		}
	}
	return requests, bytes
}

func isRunPart(key string) bool {
	return strings.Contains(key, lakeformat.Index) && !strings.HasSuffix(key, "manifest")
}

// coveredTable returns a table without maintenance, and the parts of the runs that cover all of its rows.
func coveredTable(t *testing.T, shape string, files, fileRows int64) (x *runTable, parts, bytes int) {
	x = newRunTable(t, shape, 16<<10)
	x.maintenance = compact.Options{Manual: true}
	x.takeOver(x.b)
	for file := range files {
		x.changeAll(cOp, file*fileRows, (file+1)*fileRows)
	}

	for _, d := range x.listedRuns().Runs {
		for _, p := range d.Parts {
			parts++
			bytes += int(p.Size())
		}
	}

	return x, parts, bytes
}

func TestATakeoverFetchesEachPartOnceAndFewThingsInTurn(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		x, parts, bytes := coveredTable(t, "current rows", 3, 6000)
		x.memory = 1 << 20 // The small files below are too few for a run.
		x.takeOver(x.b)
		for file := range int64(20) {
			x.changeAll(uOp, file*10, file*10+10)
		}

		lake, began := newDistantLake(x.b), time.Now()
		x.takeOver(lake)
		if requests, _ := lake.readsOf(isRunPart); requests == 0 {
			t.Error("the download has not begun while the table was opened")
		}

		x.changeAll(uOp, 1000, 1040) // So few keys need less than half of the blocks.
		inTurn := int(time.Since(began) / roundTrip)
		x.m.Abandon()
		t.Logf("%d requests, of which %d in turn", lake.requests, inTurn)
		if gotRequests, gotBytes := lake.readsOf(isRunPart); gotRequests != parts || gotBytes != bytes {
			t.Errorf("%d parts of %d bytes took %d requests for %d bytes", parts, bytes, gotRequests, gotBytes)
		}
		if lake.requests > 100 || inTurn > 20 {
			t.Error("that is too many")
		}
	})
}

func TestAFollowerScrubsOnlyLocalRuns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		x, _, _ := coveredTable(t, "current rows", 3, 2000)
		lake, kept := newDistantLake(x.b), &indexcache.Index{}
		defer kept.Release()

		notADirectory := t.TempDir() + "/\x00"
		err := silver.Warm(t.Context(), silver.Options{
			Bucket:      lake,
			Path:        "silver/t",
			Connector:   "c",
			Config:      x.conf,
			DataDir:     notADirectory,
			IndexMemory: func() int64 { return x.memory },
		}, kept)
		if requests, _ := lake.readsOf(isRunPart); err != nil || requests > 0 {
			t.Errorf("%d requests for blocks (%v)", requests, err)
		}
	})
}

// Merges, compactions and other writers change the table between the start of a load and its end.
func TestTheTableChangesWhileItsIndexIsLoaded(t *testing.T) {
	t.Parallel()
	for i, shape := range runShapes {
		t.Run(shape, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) { tableChangesWhileLoading(t, shape, rand.New(rand.NewPCG(uint64(i), 71))) })
		})
	}
}

func tableChangesWhileLoading(t *testing.T, shape string, rng *rand.Rand) {
	x, model := newRunTable(t, shape, 0), map[int64]int64{}
	x.maintenance = compact.Options{SmallFiles: 2, Manual: true}
	var sent []connectors.Change
	change := func() {
		changes := x.randomChanges(rng, model)
		sent = append(sent, changes...)
		x.merge(append(changes, sent[rng.IntN(len(sent))], sent[rng.IntN(len(sent))])...) // A lost tombstone would revive a row.
	}

	for round := range 8 {
		limit := int64(0)
		x.takeOverWithin(x.b, &limit)
		change()
		change()
		x.listedRuns()
		time.Sleep(time.Minute) // Nothing is loaded just after an eviction.
		limit = 1 << 30
		if err := x.m.Runs.Tend(t.Context()); err != nil {
			t.Fatal(err)
		}

		if s := x.m.Stats(); !x.m.Runs.HasCold() || s.IndexBytes < 32*s.Rows {
			t.Fatalf("Tend has waited for the load, or does not count its memory: %+v", s)
		}
		if round%4 == 1 {
			x.optimize(nil)
		}

		change()
		for did := round%4 == 2; did; {
			var err error
			did, err = x.m.Maintain(t.Context())
			if err != nil {
				t.Fatal(err)
			}
		}

		change()
		x.listedRuns()
		x.scrub()
		if got := x.current(); x.m.Runs.HasCold() || x.m.Stats().Mismatches > 0 || !maps.Equal(got, model) {
			t.Fatalf("cold: %t, %+v; the table has\n%v, want\n%v", x.m.Runs.HasCold(), x.m.Stats(), got, model)
		}
	}
}

// takeOverWithin is like takeOver, with a limit of memory that the caller may change.
func (x *runTable) takeOverWithin(lake objstore.Bucket, limit *int64) {
	x.m.Abandon()
	m, err := silver.Open(x.t.Context(), silver.Options{
		Bucket:      lake,
		Path:        "silver/t",
		Connector:   "c",
		Config:      x.conf,
		Maintenance: x.maintenance,
		DataDir:     x.t.TempDir(),
		IndexMemory: func() int64 { return *limit },
	})
	if err != nil {
		x.t.Fatal(err)
	}
	x.m, x.version = m, m.Progress("bronze/t")+1
}

// optimize replaces each file by a copy, with dataChange=false. edit may change the add actions of the copies, and may be nil. It writes
// the commit itself, since package delta refuses one that is wrong.
func (x *runTable) optimize(edit func(add map[string]any)) {
	ctx, s := x.t.Context(), x.snapshot()
	var commit bytes.Buffer
	actions := json.NewEncoder(&commit)
	for a := range s.Files() {
		name := fmt.Sprintf("optimized-%d-%d.parquet", s.Version, commit.Len())
		data, err := x.b.Get(ctx, "silver/t/"+a.Path)
		remove := map[string]any{"path": a.Path, "dataChange": false}
		add := map[string]any{"path": name, "dataChange": false, "size": a.Size, "stats": a.Stats, "partitionValues": map[string]any{}}

		if v := a.DeletionVector; v != nil {
			vector := map[string]any{
				"storageType":    v.StorageType,
				"pathOrInlineDv": v.PathOrInlineDv,
				"offset":         v.Offset,
				"sizeInBytes":    v.SizeInBytes,
				"cardinality":    v.Cardinality,
			}
			remove["deletionVector"], add["deletionVector"] = vector, vector
		}

		if edit != nil {
			edit(add)
		}
		err = errors.Join(err, x.b.Put(ctx, "silver/t/"+name, data), actions.Encode(map[string]any{"remove": remove}),
			actions.Encode(map[string]any{"add": add}))
		if err != nil {
			x.t.Fatal(err)
		}
	}

	if err := x.b.PutIfAbsent(ctx, fmt.Sprintf("silver/t/_delta_log/%020d.json", s.Version+1), commit.Bytes()); err != nil {
		x.t.Fatal(err)
	}
}

func TestTheFilesOfAForeignOptimizeAreReadOnce(t *testing.T) {
	t.Parallel()
	for _, away := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			x, _, _ := coveredTable(t, "current rows", 2, 1000)
			lake := newDistantLake(x.b)
			x.takeOver(lake)
			x.optimize(nil)
			x.optimize(nil)

			if away {
				x.takeOver(lake)
			} else if _, err := x.m.Refresh(t.Context()); err != nil {
				t.Fatal(err)
			}

			requests, bytes := lake.readsOf(func(key string) bool { return strings.Contains(key, "optimized-") })
			// A new owner also reads the time of the newest row.
			if s := x.snapshot(); requests > s.NumFiles()+1 || int64(bytes) >= 2*s.SizeBytes() {
				t.Errorf("away: %t; %d files of %d bytes took %d requests for %d bytes", away, s.NumFiles(), s.SizeBytes(), requests, bytes)
			}
			x.scrub()
		})
	}
}

func TestDuplicatesAreFoundBehindDataChangeFalse(t *testing.T) {
	t.Parallel()
	insert := func(x *runTable) { x.copies(func(*delta.Commit, *delta.Add, *delta.Add) {}) }
	for name, write := range map[string]func(x *runTable){
		"an insert and a checkpoint": func(x *runTable) {
			insert(x)
			s := x.snapshot()
			if _, err := s.Table().Checkpoint(x.t.Context(), s, delta.CheckpointOptions{}); err != nil {
				x.t.Fatal(err)
			}
		},
		"an insert and an OPTIMIZE": func(x *runTable) {
			insert(x)
			x.optimize(nil)
		},
		"an insert that a killed owner has seen, and an OPTIMIZE": func(x *runTable) {
			insert(x)
			x.takeOver(x.b)
			x.optimize(nil)
		},
		"an OPTIMIZE that ignores deletion vectors": func(x *runTable) {
			x.optimize(func(add map[string]any) { delete(add, "deletionVector") })
		},
	} {
		for _, away := range []bool{false, true} {
			t.Run(fmt.Sprint(name, ", away: ", away), func(t *testing.T) {
				x := newRunTable(t, "current rows", 0)
				x.changeAll(cOp, 0, 10)
				x.changeAll(uOp, 0, 5)
				write(x)
				if away {
					x.takeOver(x.b)
				}

				x.changeAll(cOp, 10, 11)
				x.changeAll(cOp, 11, 12)
				if got := x.m.Stats().Rows; got != 12 || len(x.current()) != 12 {
					t.Errorf("the table has %d rows", got)
				}
			})
		}
	}
}

func TestFiltersCountAsMemoryAndYieldToTheLimit(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const rows = 12_000
		x, _, _ := coveredTable(t, "current rows", 3, rows/3)
		var limit int64
		x.takeOverWithin(x.b, &limit)

		for _, c := range []struct{ limit, least, most int64 }{{200_000, 2 * rows, 3 * rows}, {40_000, 1, 10_000}, {0, 0, 0}} {
			limit = c.limit
			x.listedRuns()
			if got := x.m.Stats().IndexBytes; got < c.least || got > c.most {
				t.Errorf("with a limit of %d bytes, the index takes %d", limit, got)
			}
		}
	})
}

func TestARebuildKeepsItsRuns(t *testing.T) {
	t.Parallel()
	for _, shape := range runShapes {
		synctest.Test(t, func(t *testing.T) { rebuildKeepsItsRuns(t, shape) })
	}
}

func rebuildKeepsItsRuns(t *testing.T, shape string) {
	ctx, x := t.Context(), newRunTable(t, shape, 0)
	var inserts, deletes []connectors.Change
	for key := range int64(100) {
		inserts = append(inserts, x.change(cOp, key, key))
	}
	for key := range int64(10) {
		deletes = append(deletes, x.change(dOp, key, key))
	}

	x.follow("b1", 0)
	x.merge(inserts...)
	oldRuns := x.listedRuns().Runs
	x.close()
	folder, err := admin.BeginRebuild(ctx, x.b, "silver/t", nil)
	if err != nil {
		t.Fatal(err)
	}

	x.m, err = silver.Open(ctx, silver.Options{
		Bucket:      x.b,
		Path:        "silver/t/" + folder,
		Connector:   "c",
		Config:      x.conf,
		DataDir:     t.TempDir(),
		IndexMemory: func() int64 { return 0 },
	})
	if err != nil {
		t.Fatal(err)
	}

	x.follow("b1", 1)
	x.version = 0
	x.merge(inserts...)
	x.merge(deletes...)
	x.close()
	expect.Equal(t, expect.Must(admin.TakePlace(ctx, x.b, "silver/t", folder, "c", slog.New(slog.DiscardHandler))), true)
	if _, stays := indexObjects(t, x.b)[indexFolder+oldRuns[0].ID+"-0"]; stays {
		t.Errorf("%s: the run of the replaced rows stays", shape)
	}

	var log strings.Builder
	next, err := silver.Open(ctx, silver.Options{
		Bucket:      &followerLake{Bucket: x.b, t: t},
		Path:        "silver/t",
		Connector:   "c",
		Config:      x.conf,
		DataDir:     t.TempDir(),
		IndexMemory: func() int64 { return 8000 },
		Logger:      slog.New(slog.NewTextHandler(&log, nil)),
	})
	if err != nil {
		t.Fatal(err)
	}

	x.m = next
	if !next.Runs.HasCold() || !strings.Contains(log.String(), `"keys read"=0`) {
		t.Errorf("%s: %s", shape, &log)
	}

	x.scrub()
	x.merge(append(inserts[:20:20], x.change(dOp, 50, 50))...) // Repeated inserts revive no row.
	if got := len(x.current()); got != 89 {
		t.Errorf("%s: %d rows", shape, got)
	}
	x.close()

	x.commit(func(c *delta.Commit, s *delta.Snapshot) {
		for a := range s.Files() {
			c.Remove(a)
		}
	})

	if err := admin.PurgeIndex(ctx, x.snapshot().Table(), t.TempDir()); err != nil {
		t.Fatal(err)
	}
	if manifest := indexObjects(t, x.b)[indexFolder+"manifest"]; strings.Contains(string(manifest), folder) {
		t.Errorf("%s: an erasure leaves entries of the rebuild: %s", shape, manifest)
	}
}

func TestALoadTakesTombstonesFromTheRuns(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		const rows = 6000 // The tombstones of so many get a segment.
		x := newRunTable(t, "current rows", 16<<10)
		var inserts []connectors.Change
		for key := range int64(rows) {
			inserts = append(inserts, x.change(cOp, key, key))
		}

		x.merge(inserts...)
		x.changeAll(dOp, 0, rows-100)
		x.changeAll(cOp, 0, 10) // These rows hide tombstones.
		x.listedRuns()
		lake, limit := newDistantLake(x.b), int64(16<<10)
		x.takeOverWithin(lake, &limit)
		x.listedRuns()
		time.Sleep(time.Minute)
		limit = 1 << 30
		if err := x.m.Runs.Tend(t.Context()); err != nil || !x.m.Runs.HasCold() {
			t.Fatal("no load is under way", err)
		}

		x.listedRuns()
		if requests, _ := lake.readsOf(func(key string) bool { return strings.Contains(key, "tomb") }); requests > 0 || x.m.Runs.HasCold() {
			t.Errorf("%d segments were read; cold: %t", requests, x.m.Runs.HasCold())
		}
		if got := x.m.KeyIndex().Tombstones(); got != rows-110 {
			t.Errorf("%d tombstones", got)
		}

		x.merge(inserts...)
		if got := len(x.current()); got != 110 {
			t.Errorf("repeated inserts leave %d rows", got)
		}
	})
}

func TestADamagedOldCommitOnlyCostsASearchForDuplicates(t *testing.T) {
	t.Parallel()
	x := newRunTable(t, "current rows", 0)
	for key := range int64(10) {
		x.changeAll(cOp, key, key+1)
	}

	x.m.Abandon()
	x.optimize(nil)
	s := x.snapshot()
	if _, err := s.Table().Checkpoint(t.Context(), s, delta.CheckpointOptions{}); err != nil {
		t.Fatal(err)
	}
	if err := x.b.Put(t.Context(), fmt.Sprintf("silver/t/_delta_log/%020d.json", 2), []byte("{")); err != nil {
		t.Fatal(err)
	}

	x.takeOver(x.b)
	x.changeAll(uOp, 0, 11)
	if got := len(x.current()); got != 11 {
		t.Errorf("%d rows", got)
	}
}
