package delta

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestTheRequestsOfACommit(t *testing.T) {
	const put, stat, get = storetest.PutIfAbsent, storetest.Stat, storetest.Get
	for name, c := range map[string]struct {
		url    string
		writes time.Duration
		want   []storetest.Op // from the write on
	}{
		"usually only the write":          {"s3://lake", slowCommit - 1, []storetest.Op{put}},
		"a disk confirms the base":        {"file:///lake", 0, []storetest.Op{put, stat}},
		"a slow one reads the hint":       {"s3://lake", slowCommit, []storetest.Op{put, get}},
		"an old base has to be confirmed": {"s3://lake", staleAfter, []storetest.Op{put, stat, get}},
	} {
		synctest.Test(t, func(t *testing.T) {
			lake := storetest.Wrap(mem.New("lake")).WithURL(c.url)
			table := newTestTable(t, lake, nil)
			expect.Must(table.Checkpoint(t.Context(), appendOne(t, table, "a"), CheckpointOptions{}))

			lake.Before(put, func(context.Context, storetest.Request) error {
				time.Sleep(c.writes)
				return nil
			})
			lake.TakeRequests()
			appendOne(t, table, "b")

			var got []storetest.Op
			for _, request := range lake.TakeRequests() {
				got = append(got, request.Op)
			}
			expect.Equal(t, got[slices.Index(got, put):], c.want, name)
		})
	}
}

func TestAFailedCommitNamesTheErrorOfTheStore(t *testing.T) {
	broken := errors.New("the store is broken")
	for name, c := range map[string]struct {
		write, afterwards error
		want              Kind
	}{
		"the write is refused":         {broken, nil, Conflict},
		"it may have arrived":          {errors.Join(objstore.ErrUnknownOutcome, broken), nil, Unknown},
		"the winner cannot be read":    {objstore.ErrExists, broken, Unknown},
		"the base cannot be confirmed": {nil, broken, Unknown},
	} {
		synctest.Test(t, func(t *testing.T) {
			lake := storetest.Wrap(mem.New("lake")).WithURL("file:///lake")
			table := newTestTable(t, lake, nil)

			var readError error
			lake.Before(storetest.Any, func(_ context.Context, r storetest.Request) error {
				if r.Changes() {
					readError = c.afterwards
					return c.write
				}
				return readError
			})

			outcome := table.NewCommit(table.Cached()).Do(t.Context())
			expect.Equal(t, outcome.Kind, c.want, name)
			expect.Error(t, outcome.Err, broken.Error(), name)
		})
	}
}

func TestALateAnswerDoesNotReplaceANewerSnapshot(t *testing.T) {
	table, _, now := clocked(t, nil)
	older, newer := appendOne(t, table, "a"), appendOne(t, table, "b")

	table.publish(newer, now.Add(2*time.Second))
	table.publish(newer, now.Add(time.Second))
	table.publish(older, now.Add(time.Hour))
	expect.Equal(t, table.Cached().Version, 2)
	expect.Equal(t, table.newestAt(2), now.Add(2*time.Second))
}
