package bronze

import (
	"slices"
	"testing"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/tableio"
)

// Tables store this name, so every later release must read it.
func TestGoldenStart(t *testing.T) {
	table := tableForGaps(t)
	golden := []tableio.Step{{App: "sluice-start1/orders/2", From: -1, To: 30}}
	if got := StartSteps(table.Cached(), "orders", 2, 30); !slices.Equal(got, golden) {
		t.Errorf("the steps are %+v", got)
	}

	if err := commitGaps(t.Context(), table, opRecordGap, func(*delta.Snapshot) []tableio.Step { return golden }); err != nil {
		t.Fatal(err)
	}
	if offset, found := Start(table.Cached(), "orders", 2); !found || offset != 30 {
		t.Errorf("the start is %d (%t), want 30", offset, found)
	}
}

func TestTheStartOfAPartitionIsStoredOnce(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		startNode(t, lake).commit(record(0, 9, "v"))
		commitTo(t, lake, func(s *delta.Snapshot) []tableio.Step { return StartSteps(s, testTopic, 0, 9) })
		expect.Equal(t, StartSteps(snapshotOf(t, lake), testTopic, 0, 12), nil)
	})
}
