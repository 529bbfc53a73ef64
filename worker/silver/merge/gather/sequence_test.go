package gather

import (
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/merge/fold"
)

func TestASequenceRecognizesResentChangesButNoSnapshotAsOne(t *testing.T) {
	t.Parallel()

	for name, c := range map[string]struct {
		change         connectors.Change
		epoch          uint32
		isExact, warns bool
	}{
		"a new change":           {insert("id=1", "n=1", atSecond(6)), fold.FirstEpoch, false, false},
		"a resent change":        {insert("id=1", "n=1", atSecond(4)), fold.FirstEpoch, true, false},
		"a snapshot":             {insert("id=1", "n=1", atSecond(4), endsSnapshot), fold.FirstEpoch, false, false},
		"no value":               {insert("id=1", "", atSecond(6)), fold.FirstEpoch, false, true},
		"resent without a value": {insert("id=1", "", atSecond(4)), fold.FirstEpoch - 1, false, true},
		"a delete":               {deletion("id=1", atSecond(6)), fold.FirstEpoch, false, false},
	} {
		m := mergesWith("silver.sequence.by=n")
		m.next(insert("id=1", "n=1", atSecond(5)), c.change)
		got := m.Events[1].Stamp
		expect.Equal(t, []any{got.Epoch, got.Exact, m.Table.WarnedOrder}, []any{c.epoch, c.isExact, c.warns}, name)
	}
}

func TestAChangeThatWasMergedBeforeGetsItsOriginalStamp(t *testing.T) {
	t.Parallel()

	for _, settings := range []string{"", "silver.sequence.by=n"} {
		m := mergesWith(settings)
		m.next(insert("id=1", "n=1", atSecond(4)), insert("id=1", "n=2", atSecond(5)))
		first := m.Events[0]
		m.again(*first.Change)
		expect.Equal(t, m.Events[0].Stamp, first.Stamp, settings)
		expect.Equal(t, len(m.Sightings()), 0, settings)
	}
}

func TestARestartedLogIsReportedUnlessASequenceOrdersTheTable(t *testing.T) {
	t.Parallel()

	restarted := func(c *connectors.Change) { c.SourceTsNs = 1000e9 }
	for settings, want := range map[string]string{"": "[epoch 2 from t-0-2 on]", "silver.sequence.by=id": "[]"} {
		m := mergesWith(settings)
		m.next(insert("id=1", "", atSecond(5)), insert("id=1", "", atSecond(1), restarted))
		expect.Prints(t, m.NewEpochs, want, settings)
	}
}
