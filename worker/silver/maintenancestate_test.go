package silver

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/lakeformat/sortorder"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/compact"
	"sluice.io/sluice/worker/silver/evolve"
)

func TestAnIdleTableIsLoadedAgainOnlyForARewrite(t *testing.T) {
	t.Parallel()

	for name, c := range map[string]struct {
		arise func(*Merger)
		loads bool
	}{
		"nothing":        {func(*Merger) {}, false},
		"a due sort":     {func(m *Merger) { m.sorts.wakeAt = m.now() }, true},
		"a running sort": {func(m *Merger) { m.sorts.job = &sortJob{} }, true},
		"a compaction":   {func(m *Merger) { m.job = &compaction{} }, true},
		"a widening":     {func(m *Merger) { m.widening = &widening{} }, true},
	} {
		refusal := errors.New("access denied")
		m := withoutTable(t, "")
		m.options.Bucket = storetest.Wrap(m.options.Bucket).Fail(^storetest.Op(0), "s/", refusal)
		m.Snap, m.ready = dueToBeSorted(t, 100).Snap, false
		c.arise(m)

		err := m.loadForRewrite(t.Context())
		m.job, m.sorts.job, m.widening = nil, nil, nil
		expect.Equal(t, errors.Is(err, refusal), c.loads, name)
	}
}

func TestIdleLeavesManualMaintenanceToTheCaller(t *testing.T) {
	t.Parallel()

	m := dueToBeSorted(t, 100)
	for range 5 {
		expect.NoError(t, m.Idle(t.Context()))
	}
	expect.Equal(t, m.Stats().Compactions, 0)
}

func TestATableThatDoesNotExistNeedsNoMaintenance(t *testing.T) {
	t.Parallel()

	m := withoutTable(t, "")
	expect.NoError(t, m.Idle(t.Context()))
	expect.Equal(t, expect.Must(m.Maintain(t.Context())), false)
}

func TestFailuresOfASortAreShownOnceTheirPauseReachesAMinute(t *testing.T) {
	t.Parallel()

	m := dueToBeSorted(t, 100)
	m.sorts.failure, m.sorts.pause = errors.New("access denied"), time.Minute-1
	expect.Equal(t, m.sortBlocked().Text, "")

	m.sorts.pause++
	expect.Equal(t, m.sortBlocked().Key, sortorder.BlockedKey("s"))
	expect.Contains(t, m.sortBlocked().Text, "access denied")
}

// dueToBeWidened returns a table whose column n has outgrown its type, and is too large to be rewritten at once.
func dueToBeWidened(t *testing.T) *Merger {
	m := dueToBeSorted(t, 100)
	m.options.Maintenance.RewriteBytes = 1
	expect.NoError(t, m.load(t.Context()))

	batches := thirdBatch()
	batches[0].Changes[0].After.Values[0] = connectors.Float(1.5)
	expect.Must(m.Merge(t.Context(), batches))
	expect.Equal(t, m.widensLater(), true)
	return m
}

func TestAWideningPrecedesSortsAndLoadsAnIdleTable(t *testing.T) {
	t.Parallel()

	m := dueToBeWidened(t)
	m.ready = false
	expect.NoError(t, m.loadForRewrite(t.Context()))
	expect.Equal(t, m.ready, true)

	m.startSort(t.Context(), false)
	expect.Equal(t, m.sorts.job == nil, true)

	job := &sortJob{}
	job.Files = *m.Files()
	expect.Equal(t, m.canCommitSort(job), false)
}

func TestAWideningThatIsNotCommittedKeepsItsCopies(t *testing.T) {
	t.Parallel()

	for name, c := range map[string]struct {
		obstruct func(*Merger)
		want     error
	}{
		"a conflict": {func(m *Merger) { beforeNextCommit(m, setsOwner(m)) }, nil},
		"a new owner": {func(m *Merger) {
			beforeNextCommit(m, func(c *delta.Commit) { c.Progress(m.progress.StateID(), m.StateNumber, m.StateNumber+9) })
		}, ErrFenced},
		"no answer": {func(m *Merger) {
			m.options.Bucket.(*storetest.Bucket).Fail(storetest.Write, "s/_delta_log/", objstore.ErrUnknownOutcome)
		}, objstore.ErrUnknownOutcome},
	} {
		synctest.Test(t, func(t *testing.T) {
			m := dueToBeWidened(t)
			expect.NoError(t, m.Flush(t.Context()))
			c.obstruct(m)

			err := m.completeWidening(t.Context())
			expect.Equal(t, errors.Is(err, c.want), true, name, err)
			expect.Equal(t, m.widening != nil && !m.Loaded, true, name)
		})
	}
}

func TestAMaintainerCompletesOnlyAWideningThatIsStillUnderWayInItsOwnPause(t *testing.T) {
	t.Parallel()

	for name, interrupt := range map[string]func(*Merger){
		"it was dropped":   (*Merger).dropWidening,
		"it is turned off": func(m *Merger) { m.Config.EvolveWiden = evolve.Ignore },
		"another pause":    func(m *Merger) { beforeNextCommit(m, func(c *delta.Commit) { c.Progress(pauseApp, -1, 1) }) },
	} {
		m := dueToBeWidened(t)
		m.options.Role = Maintainer
		m.planWidening()
		interrupt(m)

		expect.NoError(t, m.completeWideningAlone(t.Context()))
		expect.Equal(t, evolve.HasDeferred(m.Delta.Cached().Schema()), true, name)
	}
}

func TestAPausedTableIsNotMaintained(t *testing.T) {
	t.Parallel()

	m := maintainerOfTwoFiles(t)
	expect.NoError(t, m.commitTxn(t.Context(), "HOLD WRITERS", pauseApp, -1, m.now().Add(time.Minute).UnixMilli()).Err)
	expect.Must(m.Refresh(t.Context()))
	expect.Equal(t, expect.Must(m.Maintain(t.Context())), false)
}

func TestExpiryDeletesOnePieceAtATime(t *testing.T) {
	t.Parallel()

	m := dueToBeSorted(t, 100)
	m.Config.SilverRetention = time.Minute
	m.options.Maintenance.PieceBytes = timeBytes
	for _, left := range []int{1, 0} {
		expect.Equal(t, m.expiryDue(), true)
		expect.Must(m.expireRows(t.Context()))
		expect.Equal(t, m.Snap.NumFiles(), left)
	}
}

func TestACompactionRunsInTheBackgroundBesideASort(t *testing.T) {
	t.Parallel()

	for sort, want := range map[*sortJob]bool{nil: false, {}: true} {
		m := dueToBeSorted(t, 100)
		m.options.Maintenance.Manual, m.options.Maintenance.PieceBytes = false, 1
		m.options.Compactions.TryReserve(75)
		m.job = &compaction{Rewrite: compact.New(t.Context(), m.rewriteJob("small", m.IndexedFiles(), m.Snap.Schema()))}
		m.job.cancel = func() {}

		m.sorts.job = sort
		m.copyInBackground(t.Context(), m.job)
		m.sorts.job = nil
		expect.Equal(t, m.job.copying != nil, want)
	}
}
