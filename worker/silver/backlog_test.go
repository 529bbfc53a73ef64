package silver

import (
	"slices"
	"testing"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/internal/lake/objstore/mem"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/packed"
)

func TestABacklogLastsWhileAnotherMergeIsWaiting(t *testing.T) {
	t.Parallel()

	// Each merge has 150,000 changes.
	pack := packed.Of(slices.Repeat([]connectors.Change{{Record: &connectors.Record{}}}, 1000))[0]
	batches := slices.Repeat([]Batch{{Pack: pack}}, 150)

	var m Merger
	var got []bool
	for _, lag := range []int64{599_000, 600_000, 150_000, 149_000, 599_000} {
		batches[0].Lag = lag
		m.followsBacklog = m.catchingUp(batches)
		got = append(got, m.followsBacklog)
	}
	expect.Equal(t, got, []bool{false, true, true, false, false})
}

func TestATableRemembersWhetherItsLastMergeWasPartOfABacklog(t *testing.T) {
	t.Parallel()

	m := expect.Must(Open(t.Context(), Options{Bucket: mem.New("lake"), Path: "s", Connector: "c", Config: sinkWith("")}))
	for _, lag := range []int64{minLag, minLag, minLag - 1} {
		expect.Must(m.Merge(t.Context(), []Batch{{ProgressKey: "b", Lag: lag}}))
		expect.Equal(t, m.followsBacklog, lag == minLag)
	}
}
