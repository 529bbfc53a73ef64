package silver

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/expect"
)

func maintainerOfTwoFiles(t *testing.T) *Merger {
	m := dueToBeSorted(t, 100)
	m.options.Role = Maintainer
	return m
}

func TestAPauseIsExtendedOnlyIfTwoMoreAttemptsMayOutlastIt(t *testing.T) {
	t.Parallel()

	m := maintainerOfTwoFiles(t)
	for _, step := range []struct{ took, pause time.Duration }{
		{time.Second, 8 * time.Second}, {3 * time.Second, 8 * time.Second}, {4 * time.Second, 17 * time.Second},
	} {
		expect.NoError(t, m.pauseOthersIfLosing(t.Context(), &mergeCall{lost: 1}, step.took))
		expect.Equal(t, m.Delta.Cached().TxnVersion(pauseApp), m.now().Add(step.pause).UnixMilli(), step)
	}
}

func TestNobodyIsPausedWithoutASharedTable(t *testing.T) {
	t.Parallel()

	early := withoutTable(t, "")
	early.options.Role = Maintainer
	for _, m := range []*Merger{early, dueToBeSorted(t, 100)} {
		expect.NoError(t, m.pauseOthersIfLosing(t.Context(), &mergeCall{lost: lostAttempts}, time.Second))
		expect.Equal(t, m.pausesUntil, 0)
	}
}

func TestAShortPauseCountsAfterALongOneWasReleased(t *testing.T) {
	t.Parallel()

	m := maintainerOfTwoFiles(t)
	other := &Merger{options: m.options, now: m.now}
	for _, span := range []time.Duration{time.Minute, time.Second} {
		expect.NoError(t, m.pauseOthers(t.Context(), span))
		other.Snap = m.Delta.Cached()
		expect.Equal(t, other.isPausedByOther(), true, span)

		m.releaseOthers(t.Context())
		other.Snap = m.Delta.Cached()
		expect.Equal(t, other.isPausedByOther(), false, span)
		expect.Equal(t, m.pausesUntil, 0)
	}
}

func TestAWriterWaitsForAPauseUntilItIsStoppedOrTenMinutesHavePassed(t *testing.T) {
	t.Parallel()

	m := maintainerOfTwoFiles(t)
	expect.NoError(t, m.pauseOthers(t.Context(), 24*time.Hour))
	other := expect.Must(Open(t.Context(), m.options))
	defer other.Discard()

	stopped, stop := context.WithCancel(t.Context())
	stop()

	for _, step := range []struct {
		waited time.Duration
		want   error
	}{{0, context.Canceled}, {10*time.Minute - 1, context.Canceled}, {10 * time.Minute, nil}} {
		other.now = func() time.Time { return m.now().Add(step.waited) }
		expect.Must(other.Refresh(t.Context()))
		synctest.Test(t, func(t *testing.T) {
			expect.Equal(t, other.admit(stopped, &mergeCall{}), step.want, step)
		})
	}
}

func TestAPauseThatTheStoreRefusesIsAnError(t *testing.T) {
	t.Parallel()

	synctest.Test(t, func(t *testing.T) {
		m := maintainerOfTwoFiles(t)
		m.options.Bucket.(*storetest.Bucket).Fail(storetest.Write, "s/_delta_log/", errors.New("access denied"))
		expect.Error(t, m.pauseOthers(t.Context(), time.Second), "access denied")
	})
}
