package stored

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/sys/memshare"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/table"
	"sluice.io/sluice/worker/silver/table/record"
)

// slowLake takes a second for each read of a data file, and counts those reads.
type slowLake struct {
	objstore.Bucket
	reads atomic.Int64
}

func (l *slowLake) await(key string) {
	if strings.HasSuffix(key, ".parquet") {
		l.reads.Add(1)
		time.Sleep(time.Second)
	}
}

func (l *slowLake) Get(ctx context.Context, key string) ([]byte, error) {
	l.await(key)
	return l.Bucket.Get(ctx, key)
}

func (l *slowLake) ReadRange(ctx context.Context, key string, offset, length int64) ([]byte, error) {
	l.await(key)
	return l.Bucket.ReadRange(ctx, key, offset, length)
}

// addFile commits a file with some rows.
func addFile(t testing.TB, files *table.Files, name string, part delta.Partition, rows [][]connectors.Value) {
	builder := columnar.NewBuilder(files.Snap.Schema())
	for _, row := range rows {
		for column, v := range row {
			expect.NoError(t, builder.Append(column, v))
		}
	}

	w := expect.Must(files.Create(t.Context(), name, files.Snap.Schema(), part, 0))
	expect.NoError(t, w.Append(builder.NewRecord()))
	add, put, err := w.Finish()
	expect.NoError(t, err)
	expect.NoError(t, put(t.Context()))

	commit := files.Snap.Table().NewCommit(files.Snap)
	commit.Append(add)
	outcome := commit.Do(t.Context())
	expect.NoError(t, outcome.Err)
	files.Snap = outcome.Snapshot
}

var numbered = schema.Schema{Fields: []schema.Field{{Name: "id", Type: schema.Of(schema.Long), Nullable: true}}}

// numberedTable returns a table with files of some sizes, in which row r of file f has the id f*1e6+r. It wants all rows.
func numberedTable(t *testing.T, sizes ...int) (*slowLake, *table.Files, []Wanted) {
	lake := &slowLake{Bucket: mem.New("lake")}
	files := &table.Files{Spares: columnar.NewSpares(0), StreamFrom: 1 << 30}
	files.Snap = expect.Must(delta.Create(t.Context(), lake, "t", delta.CreateOptions{Schema: numbered})).Cached()

	var wanted []Wanted
	for f, size := range sizes {
		var rows [][]connectors.Value
		var positions []int64
		for r := range int64(size) {
			rows = append(rows, []connectors.Value{connectors.Int(schema.Long, int64(f)*1e6+r)})
			positions = append(positions, r)
		}

		name := fmt.Sprintf("%d.parquet", f)
		addFile(t, files, name, delta.Partition{}, rows)
		wanted = append(wanted, Wanted{Path: name, Rows: slices.Values(positions)})
	}

	lake.reads.Store(0)
	return lake, files, wanted
}

func isFree(pool *memshare.Pool) bool {
	all, free := pool.TryReserve(pool.Size())
	all.Release()
	return free
}

func TestPiecesArriveInOrderWithAnyMemory(t *testing.T) {
	sizes := []int{3 * record.MaxRows, 1, 10, record.MaxRows + 1, 5, 6, 7, 8, 9, 2 * record.MaxRows, 3}
	for _, c := range []struct {
		name        string
		free        int64
		isReadAhead bool
	}{
		{"plenty", 1 << 30, true},
		{"none", 0, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			lake, files, wanted := numberedTable(t, sizes...)
			pool := memshare.NewPool(1 << 30)
			others, _ := pool.TryReserve(pool.Size() - c.free)

			counts := make([]int, len(sizes))
			last := int64(-1)
			reader := Reader{Files: files, Schema: numbered, Memory: pool}
			expect.NoError(t, reader.Read(t.Context(), wanted, func(piece Piece) error {
				if last < 0 {
					time.Sleep(time.Minute)
					expect.Equal(t, lake.reads.Load() >= int64(len(sizes)), c.isReadAhead, c.name)
				}

				expect.Equal(t, len(piece.Rows) <= record.MaxRows, true, c.name)
				for i, row := range piece.Rows {
					id := columnar.ValueAt(piece.Record.Column(0), schema.Of(schema.Long), i).Int
					if id != int64(piece.File)*1e6+row || id <= last {
						t.Fatalf("%s: row %d of file %d has the id %d, after %d", c.name, row, piece.File, id, last)
					}
					last = id
				}

				counts[piece.File] += len(piece.Rows)
				return nil
			}))

			expect.Equal(t, counts, sizes, c.name)
			others.Release()
			expect.Equal(t, isFree(pool), true, c.name)
		})
	}
}

func TestASlowUserKeepsNoBuffersFromLaterFiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sizes := slices.Repeat([]int{record.MaxRows}, 3*concurrentFiles)
		lake, files, wanted := numberedTable(t, sizes...)
		for i := range wanted {
			wanted[i].Rows = slices.Values([]int64{7})
		}

		// The pool has room for all rows, but for the buffers of only a few files.
		add, _ := files.Snap.File(wanted[0].Path)
		reader := Reader{Files: files, Schema: numbered, Memory: memshare.NewPool(add.Size)}
		expect.NoError(t, reader.Read(t.Context(), wanted, func(piece Piece) error {
			if piece.File == 0 {
				time.Sleep(time.Minute)
				expect.Equal(t, lake.reads.Load(), int64(len(sizes)))
			}
			return nil
		}))
		expect.Equal(t, isFree(reader.Memory), true)
	})
}

func TestAnErrorEndsAllReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lake, files, wanted := numberedTable(t, 3*record.MaxRows, 1, 3*record.MaxRows, 4)
		pool := memshare.NewPool(1 << 30)
		reader := Reader{Files: files, Schema: numbered, Memory: pool}

		refusal := errors.New("refused")
		expect.ErrorIs(t, reader.Read(t.Context(), wanted, func(Piece) error { return refusal }), refusal)
		expect.Equal(t, isFree(pool), true)

		expect.NoError(t, lake.Delete(t.Context(), "t/3.parquet"))
		expect.ErrorIs(t, reader.Read(t.Context(), wanted, func(Piece) error { return nil }), objstore.ErrNotFound)
		expect.Equal(t, isFree(pool), true)
	})
}
