package bronze

import (
	"errors"
	"testing"

	"sluice.io/sluice/connectors/store"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/internal/privacy/bans"
)

// A change of the bans in the lake ends a hold without restarting the task.
func TestAPartitionThatPassesAHeldRecordNoLongerReportsAWait(t *testing.T) {
	simulate(t, func(t *testing.T, lake store.Bucket) {
		n := startNode(t, lake)
		p := n.join(0)
		held := notice.Notice{Key: notice.Key{Kind: "column-held", Table: "db", Subject: "pin"}}
		if err := p.beginHold(&bans.Undecided{Notices: []notice.Notice{held}}, 0); !errors.Is(err, ErrHeld) {
			t.Fatal(err)
		}
		if n.Trouble() == "" {
			t.Error("the held partition reports no wait")
		}

		pass(holdRecheck)
		n.add(p, records(0, 0, 1)...)
		if got := n.Trouble(); got != "" {
			t.Errorf("the partition still reports that %s", got)
		}
	})
}
