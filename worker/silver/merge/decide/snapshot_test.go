package decide

import (
	"testing"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver/merge/fold"
	"sluice.io/sluice/worker/silver/merge/gather"
	"sluice.io/sluice/worker/silver/table/mergestate"
)

func TestEachEndOfASnapshotWaitsOnce(t *testing.T) {
	t.Parallel()

	w := workOn("", "")
	w.Table.SnapshotWait = time.Minute
	w.State.Lineages.Parts = map[fold.PartKey]*fold.PartLineage{{Topic: "t"}: {}} // This partition has not reached any of them.

	for _, end := range []struct {
		table string
		at    int
	}{{"orders", 10}, {"orders", 10}, {"items", 10}, {"orders", 20}} {
		c := &connectors.Change{Source: &connectors.Source{Table: end.table}, Record: &connectors.Record{Topic: "t"}}
		w.Ends = append(w.Ends, gather.Truncate{Change: c, Stamp: stampAt(end.at)})
	}

	w.endSnapshots()
	expect.Equal(t, len(w.State.Waits), 3)
	expect.Equal(t, w.StateChanged, true)
}

func TestARowOfALaterSnapshotProtectsItsKeyExceptInAHistory(t *testing.T) {
	t.Parallel()

	for _, c := range []struct {
		readAt          int
		isHistory, want bool
	}{{10, false, false}, {20, false, true}, {30, false, true}, {20, true, true}, {30, true, false}} {
		w := workOn("", "update@40 update@0")
		w.Events[1].Op, w.Events[1].Stamp = connectors.Read, stampAt(c.readAt)
		if c.isHistory {
			w.Table.Config.SilverSCDType = 2
		}
		expect.Equal(t, w.inSnapshot(onlyKey, &mergestate.Truncate{Stamp: stampAt(20).SnapshotEnd(), Snapshot: true}), c.want, c)
	}
}
