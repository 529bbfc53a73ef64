package bronze

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/delta/optimize"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/packed"
)

const plentyAhead = 1 << 30

// commitFiles appends four files that have some rows of the partitions 0, 1, 0 and 1, and returns their paths.
func commitFiles(t *testing.T, lake objstore.Bucket, rows int64) (paths []string) {
	n := startNode(t, lake)
	for file := range int64(4) {
		var records []connectors.Record
		for i := range rows {
			records = append(records, record(int32(file%2), file/2*rows+i, "v"))
		}
		n.commit(records...)
	}

	for _, f := range slices.SortedFunc(snapshotOf(t, lake).Files(), optimize.Age) {
		paths = append(paths, f.Path)
	}
	return paths
}

func nextPlaces(t *testing.T, b *Backlog) string {
	t.Helper()
	changes, _, _, err := b.Next()
	expect.NoError(t, err)
	return placesOf(changes)
}

func TestABacklogReadsAheadOnlyWithEnoughMemory(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		commitFiles(t, lake, 1)
		for name, c := range map[string]struct {
			first, later int64
			laterReads   int
		}{
			"none":       {0, 0, 3},
			"too little": {1, 1, 3},
			"plenty":     {plentyAhead, plentyAhead, 0},
			"taken away": {plentyAhead, 0, 3},
		} {
			counted, cursor := storetest.Wrap(lake), NewCursor("c", []string{testTopic})
			b := openBacklog(t, counted, BacklogOptions{After: -1, Cursor: cursor})
			b.ReadAhead(c.first)
			expect.Equal(t, nextPlaces(t, b), "0@0", name)
			synctest.Wait()
			expect.Equal(t, cursor.Counted, 1, name)

			b.ReadAhead(c.later)
			counted.TakeRequests()
			expect.Equal(t, remainingPieces(t, b), "[1@0][0@1][1@1]", name)
			expect.Equal(t, counted.Count(storetest.Read), c.laterReads, name)
		}
	})
}

func TestABacklogReturnsTheRowsBeforeAFileThatFails(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		files := commitFiles(t, lake, 1)
		for _, cause := range []error{objstore.ErrNotFound, errors.New("the lake is away")} {
			for successes := range 2 { // The first request is for the footer.
				failing := storetest.Wrap(lake).Before(storetest.Read, func(_ context.Context, r storetest.Request) error {
					if !strings.HasSuffix(r.Key, files[2]) {
						return nil
					}
					successes--
					if successes < 0 {
						return cause
					}
					return nil
				})

				o := BacklogOptions{After: -1, Cursor: NewCursor("c", []string{testTopic})}
				b := openBacklog(t, failing, o)
				b.ReadAhead(plentyAhead)
				expect.Equal(t, nextPlaces(t, b)+" "+nextPlaces(t, b), "0@0 1@0")

				_, _, _, err := b.Next()
				expect.ErrorIs(t, err, cause)
				if errors.Is(cause, objstore.ErrNotFound) {
					expect.Equal(t, b.File(), files[2])
				}
				expect.Equal(t, remainingPieces(t, openBacklog(t, lake, o)), "[0@1][1@1]")
			}
		}
	})
}

func TestACancelledBacklogSkipsNoRows(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		commitFiles(t, lake, 20*int64(backlogRows))
		s := snapshotOf(t, lake)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()

		b := expect.Must(OpenBacklog(ctx, s.Table(), &textDecoder{}, BacklogOptions{After: -1, Upto: s.Version}))
		defer b.Close()
		b.ReadAhead(plentyAhead)

		for returned := 0; ; returned += backlogRows {
			changes, _, _, err := b.Next()
			if err != nil {
				expect.ErrorIs(t, err, context.Canceled)
				return
			}
			expect.Equal(t, placesOf(changes[:1]), fmt.Sprint("0@", returned))

			synctest.Wait()
			cancel()
			synctest.Wait()
		}
	})
}

func TestReadingAheadKeepsToTheSpansAndSkipsFinishedFiles(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		files := commitFiles(t, lake, 2)
		b := openBacklog(t, lake, BacklogOptions{After: -1})
		divided := b.spans[0].file // as by a reset, which has fetched the second file
		b.spans = []span{{file: divided, rows: 1}, b.spans[1], {file: divided, first: 1, rows: 1}, b.spans[2]}
		expect.Equal(t, remainingPieces(t, b), "[0@0][1@0 1@1][0@1][0@2 0@3]")

		cursor := NewCursor("c", []string{testTopic})
		cursor.finished[files[1]] = true
		b = openBacklog(t, lake, BacklogOptions{After: -1, Cursor: cursor})
		expect.Equal(t, remainingPieces(t, b), "[0@0 0@1][0@2 0@3][1@2 1@3]")
	})
}

func TestABacklogDoesNotReadALargeRowAhead(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		n := startNode(t, lake)
		n.commit(record(0, 0, "v"))
		n.commit(record(0, 1, strings.Repeat("v", 200<<10)))

		remote := storetest.Wrap(lake).WithURL("s3://bucket")
		b := openBacklog(t, remote, BacklogOptions{After: -1})
		b.ReadAhead(100 << 10)
		expect.Equal(t, nextPlaces(t, b), "0@0")
		synctest.Wait()

		remote.TakeRequests()
		expect.Equal(t, nextPlaces(t, b), "0@1")
		expect.Equal(t, remote.Count(storetest.Read) > 0, true)
	})
}

type stoppedDecoder struct{ textDecoder }

func (*stoppedDecoder) Decode([]connectors.Change, *connectors.Record) ([]connectors.Change, error) {
	return nil, context.Canceled
}

func TestAPieceOfABacklogHasOnlyNewRowsAndOutlastsIt(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		commitFiles(t, lake, 1)
		expect.Must(optimize.Run(t.Context(), snapshotOf(t, lake).Table(), optimize.Options{}))
		b := openBacklog(t, lake, BacklogOptions{After: 1, Cursor: NewCursor("c", []string{testTopic})})
		piece, _, err := b.NextPiece()
		expect.NoError(t, err)
		expect.Equal(t, remainingPieces(t, b), "[1@1]")

		var packer packed.Packer
		_, _, err = NewPieceDecoder(&textDecoder{}).Pack(piece, &packer)
		expect.NoError(t, err)
		expect.Equal(t, packer.Take()[0].Len(), 2)

		_, _, err = NewPieceDecoder(&stoppedDecoder{}).Pack(piece, &packer)
		expect.ErrorIs(t, err, context.Canceled)
	})
}
