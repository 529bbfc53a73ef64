package silver

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/merge/fold"
)

func TestUnfinishedWorkPreventsASuspension(t *testing.T) {
	t.Parallel()

	idle := dueToBeSorted(t, 100)
	expect.NoError(t, idle.Flush(t.Context()))
	expect.Equal(t, idle.maySuspend(), true)

	for name, begin := range map[string]func(*Merger){
		"a changed state":    func(m *Merger) { m.Unsaved = true },
		"a compaction":       func(m *Merger) { m.job = &compaction{} },
		"a sort":             func(m *Merger) { m.sorts.job = &sortJob{} },
		"a widening":         func(m *Merger) { m.widening = &widening{} },
		"a search in bronze": func(m *Merger) { m.recalls.search = &search{} },
		"a duplicate key":    func(m *Merger) { m.Twice = []fold.Hash{{}} },
		"a damaged index":    func(m *Merger) { m.Broken = errors.New("damaged") },
	} {
		m := &Merger{Table: idle.Table, progress: idle.progress, ready: true}
		expect.Equal(t, m.maySuspend(), true, name)
		begin(m)
		expect.Equal(t, m.maySuspend(), false, name)
	}
}

// suspendedAtRest returns a suspended table for which no maintenance is due.
func suspendedAtRest(t *testing.T) *Merger {
	m := dueToBeSorted(t, 100)
	expect.NoError(t, m.Flush(t.Context()))
	m.rested = m.Snap.Version + 1
	expect.Equal(t, m.Suspend(), true)
	return m
}

func TestASuspendedTableIsOpenedOnlyForWork(t *testing.T) {
	t.Parallel()

	for name, c := range map[string]struct {
		arise func(*Merger)
		opens bool
	}{
		"a refresh without news": {func(m *Merger) { expect.Must(m.Refresh(t.Context())) }, false},
		"a later sort":           {func(m *Merger) { m.sorts.wakeAt = m.now().Add(1) }, false},
		"a sort":                 {func(m *Merger) { m.sorts.wakeAt = m.now() }, true},
		"a changed state":        {func(m *Merger) { m.Unsaved = true }, true},
		"maintenance":            {func(m *Merger) { m.rested-- }, true},
	} {
		m := suspendedAtRest(t)
		c.arise(m)
		expect.NoError(t, m.reopenIfDue(t.Context()))
		expect.Equal(t, !m.Suspended(), c.opens, name)
	}
}

func TestATableThatFailsToOpenHasNoFinalVersionUntilARefresh(t *testing.T) {
	t.Parallel()

	synctest.Test(t, func(t *testing.T) {
		m := suspendedAtRest(t)
		lake := m.options.Bucket.(*storetest.Bucket).Fail(^storetest.Op(0), "s/", errors.New("access denied"))
		expect.Error(t, m.Reopen(t.Context()), "access denied")
		_, isFinal := m.Final()
		expect.Equal(t, isFinal, false)

		lake.Unhook()
		expect.Must(m.Refresh(t.Context()))
		_, isFinal = m.Final()
		expect.Equal(t, isFinal, true)
	})
}

func TestAnOpenTableDoesNotWaitForItsTurn(t *testing.T) {
	t.Parallel()

	m := dueToBeSorted(t, 100)
	m.options.AwaitOpening = func(context.Context) (func(), error) { return nil, errors.New("it is another table's turn") }
	expect.NoError(t, m.reopenIfDue(t.Context()))
}
