package silver_test

import (
	"context"
	"errors"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/admin"
	"sluice.io/sluice/worker/silver/compact"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/silver/table"
)

// keep opens the table as the node that maintains it.
func (s *sink) keep() *silver.Merger {
	options := silver.Options{Bucket: s.b, Path: "silver/t", Connector: "c", Config: s.conf, Role: silver.Maintainer}
	m := expect.Must(silver.Open(s.t.Context(), options))
	m.Notify(&s.reporter)
	return m
}

// commitsAfter returns the descriptions of the commits that follow a version.
func (b *bench) commitsAfter(version int64) (infos []*delta.CommitInfo) {
	s := b.snapshot()
	for e, err := range s.Table().Commits(b.t.Context(), version+1, s.Version) {
		expect.NoError(b.t, err)
		infos = append(infos, e.CommitInfo)
	}
	return infos
}

func (b *bench) operationsAfter(version int64) (operations []string) {
	for _, info := range b.commitsAfter(version) {
		operations = append(operations, info.Operation)
	}
	return operations
}

// putTxn commits the first value of a txn, as another node would.
func (b *bench) putTxn(name string, value int64) {
	b.commit(func(c *delta.Commit, _ *delta.Snapshot) {
		c.Progress(name, -1, value)
		c.Info(delta.CommitInfo{Operation: "SET TXN"})
	})
}

func TestAMaintainerCountsEachContributionOnce(t *testing.T) {
	t.Parallel()

	x := newSink(t, appendFormat, "schema.evolution.type=reject", retainedForAYear, "silver.retention.column=at")
	const fresh, expired, refused = `{"n":1,"at":"2999-01-01"}`, `{"n":1,"at":"2001-01-01"}`, `{"n":"x"}`
	early, a, b := x.keep(), x.contribute(x.b, 0), x.contribute(x.b, 1)
	a.append(fresh, expired)
	late := x.keep()

	for _, values := range [][]string{{fresh, fresh, fresh, refused}, {expired}} {
		b.append(values...)
		expect.Must(early.Refresh(t.Context()))
	}
	expect.Must(late.Refresh(t.Context()))

	stats := early.Stats()
	expect.Equal(t, stats.Contributed, silver.Contributions{Events: 7, Expired: 2, DeadLetters: 1})
	expect.Equal(t, []int64{stats.Merges, stats.Upserted, stats.DeadLetters}, []int64{3, 4, 1})
	expect.Equal(t, late.Stats().Contributed, silver.Contributions{Events: 5, Expired: 1, DeadLetters: 1})
	expect.Equal(t, b.merger.Stats().Contributed, silver.Contributions{})
	expect.Equal(t, silver.AppendedOffsets(x.newest()), map[string]map[int32]int64{"t": {0: 2, 1: 5}})
}

func TestOnlyTheMaintainerRaisesNoticesAndRecordsRetentionAndOrder(t *testing.T) {
	t.Parallel()

	a, _, _ := twoContributors(t)
	before := a.newest().Metadata.Configuration
	a.configure(appendFormat, "silver.retention.ms=3000000000000", "silver.sort.by=n")
	c := a.contribute(a.b, 2)
	c.merger.Notify(&a.reporter)
	c.append(`{"n":"text"}`)
	expect.Equal(t, a.newest().Metadata.Configuration, before)
	expect.Equal(t, len(a.reporter.All()), 0)

	maintainer := a.keep()
	defer maintainer.Discard()
	a.must(maintainer.Idle(t.Context()))
	expect.Equal(t, len(a.newest().Metadata.Configuration), len(before)+2)
	expect.Equal(t, len(a.reporter.Keys("value-rescued")), 1)
}

func TestARebuildStopsContributorsButNotTheMaintainer(t *testing.T) {
	t.Parallel()

	a, _, _ := twoContributors(t)
	a.setTableProperty(admin.PropRebuilding, "folder")
	maintainer := a.keep()
	expect.Must(maintainer.Merge(t.Context(), nil))

	a.putTxn(rebuildlog.ReplacedApp+"folder", 1)
	expect.Must(maintainer.Refresh(t.Context()))
	_, err := a.merger.Refresh(t.Context())
	expect.Equal(t, errors.Is(err, table.ErrReplaced), true, err)
}

func TestAWriterAsksForAPauseAfterThreeLostAttemptsOrALongOne(t *testing.T) {
	t.Parallel()

	const rows, hold, columns, release = "STREAMING UPDATE", "HOLD WRITERS", "ADD COLUMNS", "RELEASE WRITERS"
	for name, c := range map[string]struct {
		losses int
		takes  time.Duration
		want   []string
	}{
		"no rival":     {0, time.Second, []string{rows}},
		"one loss":     {1, 0, []string{rows, columns, rows}},
		"two losses":   {2, 0, []string{rows, rows, rows}},
		"three losses": {3, 0, []string{rows, rows, rows, hold, columns, rows, release}},
		"a long one":   {1, time.Second, []string{rows, hold, columns, rows, release}},
	} {
		synctest.Test(t, func(t *testing.T) {
			a, b, hooks := twoContributors(t)
			before := a.newest().Version
			hooks.Before(storetest.Write, func(_ context.Context, r storetest.Request) error {
				if !isCommit(r) {
					return nil
				}

				time.Sleep(c.takes)
				if int(b.next) <= c.losses {
					b.append(`{"n":1}`)
				}
				return nil
			})

			a.append(`{"n":1,"new":1}`)
			expect.Equal(t, a.operationsAfter(before), c.want, name)
		})
	}
}

func TestAPauseAlsoHoldsBackRowsThatWereEncodedBeforeIt(t *testing.T) {
	t.Parallel()

	synctest.Test(t, func(t *testing.T) {
		a, _, _ := twoContributors(t)
		waiting, began := a.encode(a.decode(`{"n":1}`)), time.Now()
		until := began.Add(time.Minute).UnixMilli()
		a.putTxn("sluice-hold1/until", until)
		time.AfterFunc(10*time.Second+time.Millisecond, func() {
			a.putTxn("sluice-hold1/released", until)
		})

		a.must(a.commit(waiting))
		expect.Equal(t, time.Since(began).Truncate(time.Second), 10*time.Second)
	})
}

func TestAMaintainerWidensALargeTableInAPauseOfItsOwn(t *testing.T) {
	t.Parallel()

	synctest.Test(t, func(t *testing.T) {
		x := newSink(t, appendFormat)
		x.m = expect.Must(silver.Open(t.Context(), silver.Options{
			Bucket:      x.b,
			Path:        "silver/t",
			Connector:   "c",
			Config:      x.conf,
			Role:        silver.Maintainer,
			Maintenance: compact.Options{RewriteBytes: 1},
		}))
		defer x.m.Discard()

		x.merge(x.values(`{"v":1}`)...)
		x.merge(x.values(`{"v":1.5}`)...)
		x.putTxn("sluice-hold1/until", time.Now().Add(time.Minute).UnixMilli())
		before := expect.Must(x.m.Refresh(t.Context())).Version

		for _, want := range []string{"[]", "[HOLD WRITERS CHANGE COLUMN RELEASE WRITERS]"} {
			for range 5 {
				synctest.Wait()
				x.must(x.m.Idle(t.Context()))
			}
			expect.Prints(t, x.operationsAfter(before), want)
			time.Sleep(time.Minute)
		}
		x.want(`{"v":1.5}`, `{"v":1}`)
	})
}

func TestAWriterWaitsIfAnotherHasAskedForAPauseFirst(t *testing.T) {
	t.Parallel()

	for _, lostCommit := range []string{"STREAMING UPDATE", "HOLD WRITERS"} {
		synctest.Test(t, func(t *testing.T) {
			a, b, hooks := twoContributors(t)
			until := time.Now().Add(time.Minute)
			pause := sync.OnceFunc(func() {
				a.putTxn("sluice-hold1/until", until.UnixMilli())
			})
			hooks.Before(storetest.Write, func(_ context.Context, r storetest.Request) error {
				if isCommit(r) && b.next == 1 {
					time.Sleep(time.Second)
					b.append(`{"n":1}`)
				}
				if strings.Contains(string(r.Data), lostCommit) {
					pause()
				}
				return nil
			})

			a.append(`{"n":1,"new":1}`)
			expect.Equal(t, time.Now().Before(until), false, lostCommit)
			expect.Equal(t, a.has(`"new":1`), true, lostCommit)
		})
	}
}
