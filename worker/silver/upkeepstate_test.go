package silver

import (
	"errors"
	"testing"
	"time"

	"sluice.io/sluice/connectors/store/storetest"
	"sluice.io/sluice/internal/sortorder"
	"sluice.io/sluice/internal/testkit/expect"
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

func TestIdleLeavesManualUpkeepToTheCaller(t *testing.T) {
	t.Parallel()

	m := dueToBeSorted(t, 100)
	for range 5 {
		expect.NoError(t, m.Idle(t.Context()))
	}
	expect.Equal(t, m.Stats().Compactions, 0)
}

func TestATableThatDoesNotExistNeedsNoUpkeep(t *testing.T) {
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
