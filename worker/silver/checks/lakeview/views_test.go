package lakeview

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/expect"
)

func simulate(t *testing.T, test func(ctx context.Context, t *testing.T, views *Views, lake *storetest.Bucket)) {
	synctest.Test(t, func(t *testing.T) {
		views, lake := &Views{}, mem.New("lake")
		for _, key := range []string{"a", "b", "c"} {
			expect.NoError(t, lake.Put(t.Context(), key, []byte("old")))
		}
		test(With(t.Context(), views), t, views, storetest.Wrap(lake))
	})
}

func TestAReaderNeverGetsAnswersFromBeforeItsQuestion(t *testing.T) {
	simulate(t, func(ctx context.Context, t *testing.T, _ *Views, lake *storetest.Bucket) {
		read := func(subject string, since time.Time) string {
			view, release := Take(ctx, lake, subject, since)
			if view == nil {
				return "later"
			}
			defer release()
			return string(expect.Must(view.Get(ctx, "a")))
		}

		began := time.Now()
		_, release := Take(ctx, lake, "s", began)
		expect.Equal(t, read("s", began), "later")
		release()
		expect.Equal(t, read("s", began), "old")

		time.Sleep(requestSpacing / 2)
		changed := time.Now()
		expect.NoError(t, lake.Put(ctx, "a", []byte("new")))
		expect.Equal(t, []string{read("s", began), read("s", changed), read("other", changed)}, []string{"old", "later", "new"})

		time.Sleep(requestSpacing / 2)
		expect.Equal(t, read("s", changed), "new")
	})
}

func TestAViewSendsEachRequestOnceUnlessItFails(t *testing.T) {
	simulate(t, func(ctx context.Context, t *testing.T, _ *Views, lake *storetest.Bucket) {
		view, release := Take(ctx, lake.Fail(storetest.Get, "", objstore.ErrPermission), "s", time.Now())
		defer release()
		for _, err := range view.List(ctx, "", "") {
			expect.NoError(t, err)
			break
		}

		for range 3 {
			keys := ""
			for info, err := range view.List(ctx, "", "") {
				expect.NoError(t, err)
				keys += info.Key
			}
			expect.Equal(t, keys, "abc")

			data := expect.Must(view.ReadRange(ctx, "a", 1, 2))
			expect.Equal(t, string(data), "ld")
			clear(data)

			_, missing := view.Stat(ctx, "d")
			_, denied := view.Get(ctx, "a")
			expect.Equal(t, errors.Is(missing, objstore.ErrNotFound) && errors.Is(denied, objstore.ErrPermission), true)
		}

		expect.Equal(t, []int{lake.Count(storetest.List), lake.Count(storetest.Get), lake.Count(storetest.Any)}, []int{2, 3, 7})
	})
}

func TestViewsShareTheirMemoryUntilTheyExpire(t *testing.T) {
	simulate(t, func(ctx context.Context, t *testing.T, views *Views, lake *storetest.Bucket) {
		expect.NoError(t, lake.Bucket.Put(ctx, "large", make([]byte, maxBytes/2)))
		requestsOfTwoReads := func(subject string) int {
			view, release := Take(ctx, lake, subject, time.Now())
			defer release()
			expect.Must(view.Get(ctx, "large"))
			expect.Must(view.Get(ctx, "large"))
			return len(lake.TakeRequests())
		}

		expect.Equal(t, []int{requestsOfTwoReads("first"), requestsOfTwoReads("second")}, []int{1, 2})
		time.Sleep(lifetime)
		views.Expire()
		expect.Equal(t, requestsOfTwoReads("third"), 1)
	})
}
