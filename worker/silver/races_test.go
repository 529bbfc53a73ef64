package silver

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/schema"
	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/expect"
)

// beforeNextCommit lets another writer commit just before the Merger does.
func beforeNextCommit(m *Merger, describe func(*delta.Commit)) {
	lake := m.options.Bucket.(*storetest.Bucket)
	lake.Before(storetest.PutIfAbsent, func(ctx context.Context, r storetest.Request) error {
		if !strings.Contains(r.Key, "/_delta_log/") {
			return nil
		}
		lake.Unhook()

		other := expect.Must(delta.Open(ctx, lake, "s"))
		c := other.NewCommit(other.Cached())
		describe(c)
		return c.Do(ctx).Err
	})
}

func setsTxn(c *delta.Commit) { c.Progress("other", -1, 1) }

func setsOwner(m *Merger) func(*delta.Commit) {
	metadata := m.Snap.Metadata.Clone()
	metadata.Configuration["owner"] = "ann"
	return func(c *delta.Commit) { c.SetMetadata(metadata) }
}

// withFinishedSort returns a table whose sort waits for its commit.
func withFinishedSort(t *testing.T) *Merger {
	m := dueToBeSorted(t, 100)
	expect.Must(m.advanceSort(t.Context(), false))
	<-m.sorts.job.done
	return m
}

func thirdBatch() []Batch {
	c := connectors.Change{Kind: connectors.RowChange, Op: connectors.Insert}
	c.Record = &connectors.Record{Topic: "t", Offset: 2, TimestampMs: 1}
	c.After = connectors.Row{Shape: &connectors.Shape{Names: []string{"n"}}, Values: []connectors.Value{connectors.Int(schema.Long, 7)}}
	return []Batch{{ProgressKey: "b", Version: 2, Changes: []connectors.Change{c}}}
}

func TestOnlyASharedTableKeepsItsIndexIfAnotherCommitPrecedesItsOwn(t *testing.T) {
	t.Parallel()

	for name, commit := range map[string]func(*Merger){
		"a sort":  func(m *Merger) { expect.NoError(t, m.finishSort(t.Context())) },
		"a merge": func(m *Merger) { expect.Must(m.Merge(t.Context(), thirdBatch())) },
	} {
		for _, role := range []Role{SoleWriter, Maintainer} {
			m := withFinishedSort(t)
			m.options.Role = role
			before := m.Snap.Version
			beforeNextCommit(m, setsTxn)
			commit(m)

			expect.Equal(t, []bool{m.ready, m.Loaded}, []bool{false, role == Maintainer}, name, role)
			expect.Equal(t, expect.Must(m.Refresh(t.Context())).Version, before+2, name, role)
		}
	}
}

func TestASortThatLosesARaceDeletesItsFilesUnlessAnEarlierCommitMayHaveThem(t *testing.T) {
	t.Parallel()

	for mayBeCommitted, deletes := range map[bool]int{false: 1, true: 0} {
		m := withFinishedSort(t)
		m.sorts.job.mayBeCommitted = mayBeCommitted
		beforeNextCommit(m, setsOwner(m))
		expect.NoError(t, m.finishSort(t.Context()))
		expect.Equal(t, []bool{m.ready, m.Loaded}, []bool{false, true})

		lake := m.options.Bucket.(*storetest.Bucket)
		lake.TakeRequests()
		m.Discard()
		expect.Equal(t, lake.Count(storetest.Delete), deletes)
	}
}

func TestARewriteOfUnknownOutcomeDiscardsTheIndex(t *testing.T) {
	t.Parallel()

	synctest.Test(t, func(t *testing.T) {
		m := withFinishedSort(t)
		m.options.Bucket.(*storetest.Bucket).Fail(storetest.Write, "s/_delta_log/", objstore.ErrUnknownOutcome)
		expect.Error(t, m.finishSort(t.Context()), objstore.ErrUnknownOutcome.Error())
		expect.Equal(t, m.ready || m.Loaded, false)
	})
}

func TestAChangeOfColumnsThatIsNotTheNextVersionNeedsALoad(t *testing.T) {
	t.Parallel()

	for name, c := range map[string]struct {
		obstruct func(*Merger)
		want     string
	}{
		"a harmless commit": {func(m *Merger) { beforeNextCommit(m, setsTxn) }, ""},
		"a conflict":        {func(m *Merger) { beforeNextCommit(m, setsOwner(m)) }, ""},
		"a refusal": {func(m *Merger) {
			m.options.Bucket.(*storetest.Bucket).Fail(storetest.Write, "s/_delta_log/", errors.New("access denied"))
		}, "access denied"},
	} {
		synctest.Test(t, func(t *testing.T) {
			m := dueToBeSorted(t, 100)
			c.obstruct(m)
			expect.Error(t, m.alter(t.Context(), m.Snap.Metadata.Clone(), "ADD COLUMNS"), c.want, name)
			expect.Equal(t, m.ready, false, name)
		})
	}
}

func TestAnotherWritersStateFencesOnlyASoleWriter(t *testing.T) {
	t.Parallel()

	for name, commit := range map[string]func(*Merger) error{
		"a flush": func(m *Merger) error { return m.Flush(t.Context()) },
		"a merge": func(m *Merger) error {
			_, err := m.newAttempt().commit(t.Context())
			return err
		},
	} {
		for role, want := range map[Role]string{SoleWriter: ErrFenced.Error(), Maintainer: ""} {
			m := dueToBeSorted(t, 100)
			m.options.Role, m.Unsaved = role, true
			beforeNextCommit(m, func(c *delta.Commit) { c.Progress(m.progress.StateID(), m.StateNumber, m.StateNumber+9) })

			expect.Error(t, commit(m), want, name, role)
			expect.Equal(t, m.ready || m.Loaded, false, name, role)
		}
	}
}

func TestARequestForAPauseMayLoseARace(t *testing.T) {
	t.Parallel()

	for name, rival := range map[string]func(*Merger) func(*delta.Commit){
		"a property":    setsOwner,
		"another pause": func(*Merger) func(*delta.Commit) { return func(c *delta.Commit) { c.Progress(pauseApp, -1, 1) } },
	} {
		m := maintainerOfTwoFiles(t)
		beforeNextCommit(m, rival(m))
		expect.Error(t, m.pauseOthers(t.Context(), time.Second), "", name)
		expect.Equal(t, m.pausesUntil, 0, name)
	}
}

func TestAPauseIsNotReleasedTwice(t *testing.T) {
	t.Parallel()

	m := maintainerOfTwoFiles(t)
	expect.NoError(t, m.pauseOthers(t.Context(), time.Second))
	released := m.commitTxn(t.Context(), "RELEASE WRITERS", releaseApp, -1, m.pausesUntil)
	expect.NoError(t, released.Err)

	m.releaseOthers(t.Context())
	expect.Equal(t, m.Delta.Cached().Version, released.Version)
}

func TestAnOutdatedTableIsNotMaintained(t *testing.T) {
	t.Parallel()

	m := dueToBeSorted(t, 100)
	m.ready = false
	expect.Equal(t, expect.Must(m.maintain(t.Context(), false, 0)), false)
	expect.Equal(t, m.Stats().Compactions, 0)
}

func TestAMaintainerFindsTheTableThatAnotherNodeHasCreated(t *testing.T) {
	t.Parallel()

	existing := dueToBeSorted(t, 100)
	for role, finds := range map[Role]bool{SoleWriter: false, Maintainer: true} {
		o := existing.options
		o.Bucket, o.Role = mem.New("lake"), role
		early, creator := expect.Must(Open(t.Context(), o)), expect.Must(Open(t.Context(), o))
		t.Cleanup(early.Discard)
		t.Cleanup(creator.Discard)

		expect.Must(creator.Merge(t.Context(), thirdBatch()))
		expect.Equal(t, expect.Must(early.Refresh(t.Context())) != nil, finds, role)
	}
}

func TestExpiredCommitsAreSkippedButUnreadableOnesAreNot(t *testing.T) {
	t.Parallel()

	for cause, want := range map[error]string{objstore.ErrNotFound: "", errors.New("access denied"): "access denied"} {
		synctest.Test(t, func(t *testing.T) {
			m := maintainerOfTwoFiles(t)
			expect.Must(m.Delta.Checkpoint(t.Context(), m.Snap, delta.CheckpointOptions{}))
			newest := expect.Must(delta.Open(t.Context(), m.options.Bucket, "s")).Cached()
			m.options.Bucket.(*storetest.Bucket).Fail(storetest.Get|storetest.ReadRange, "s/_delta_log/0", cause)

			early := &Merger{options: m.options}
			early.sawNoTable = true
			expect.Error(t, early.countContributions(t.Context(), newest), want)

			losses, err := countLosses(t.Context(), newest, -1)
			expect.Error(t, err, want)
			expect.Equal(t, len(losses), 0)
		})
	}
}
