package delta

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
)

const roundTrip = 25 * time.Millisecond

// writerAndReader returns a new table, and the same one as a remote reader sees it.
func writerAndReader(t *testing.T) (writer, reader *Table, b *storetest.Bucket) {
	t.Helper()
	b = storetest.Wrap(mem.New("lake")).WithURL("s3://lake").Before(storetest.Get, func(context.Context, storetest.Request) error {
		time.Sleep(roundTrip)
		return nil
	})

	writer = newTestTable(t, b.Bucket, nil)
	reader, err := Open(t.Context(), b, writer.Path())
	if err != nil {
		t.Fatal(err)
	}
	return writer, reader, b
}

func TestRequestsOfASnapshot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		writer, reader, b := writerAndReader(t)
		for _, c := range []struct{ commits, gets, trips int }{{0, 2, 2}, {1, 3, 2}, {10, 17, 2}, {400, 110, 9}} {
			for range c.commits {
				time.Sleep(time.Second)
				add(t, writer, fmt.Sprint("f", writer.Cached().Version))
				if writer.Cached().Version == 400 {
					if _, err := writer.Checkpoint(t.Context(), writer.Cached(), CheckpointOptions{}); err != nil {
						t.Fatal(err)
					}
				}
			}

			time.Sleep(DropDelay)
			b.TakeRequests()
			began := time.Now()
			reader.Doubt()
			s, err := reader.Snapshot(t.Context())
			if err != nil || s.Version != writer.Cached().Version || s.Table() != reader {
				t.Fatalf("after %d commits: %v, %v", c.commits, s, err)
			}
			if gets, trips := b.Count(storetest.Get), int(time.Since(began)/roundTrip); gets > c.gets || trips > c.trips {
				t.Errorf("after %d commits: %d requests in %d round trips, want at most %d in %d", c.commits, gets, trips, c.gets, c.trips)
			}
		}

		remove(t, b.Bucket, func(string) bool { return true })
		other := newTestTable(t, b.Bucket, nil)
		for i := range 2 + reader.Cached().Version {
			add(t, other, fmt.Sprint("other", i))
		}
		if _, err := reader.Snapshot(t.Context()); !errors.Is(err, ErrReplaced) {
			t.Errorf("another table with more commits: %v", err)
		}
	})
}

// Callers share a request, but only one that was sent after they asked.
func TestWaitingSnapshotsShareARequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		writer, reader, b := writerAndReader(t)
		b.TakeRequests()
		var wg sync.WaitGroup
		for i := range 20 {
			if i == 10 {
				add(t, writer, "f")
			}

			least := writer.Cached().Version
			wg.Go(func() {
				if s, err := reader.Snapshot(t.Context()); err != nil || s.Version < least {
					t.Errorf("caller %d: %v, %v", i, s, err)
				}
			})
			time.Sleep(time.Millisecond)
		}

		wg.Wait()
		if b.Count(storetest.Get) > 4 {
			t.Errorf("%d requests, want at most 4", b.Count(storetest.Get))
		}
	})
}
