package bronze

import (
	"maps"
	"slices"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/delta"
	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/file"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/tableio"
)

func tableForGaps(t *testing.T) *delta.Table {
	t.Helper()
	lake, err := file.Open(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() { _ = lake.Close() })
	table, err := delta.Create(t.Context(), lake, "bronze/orders", TableOptions("orders"))
	if err != nil {
		t.Fatal(err)
	}
	return table
}

func recordGapAt(t *testing.T, table *delta.Table, g Gap, ms int64) {
	t.Helper()
	stepsOf := func(s *delta.Snapshot) []tableio.Step { return g.Steps(s, time.UnixMilli(ms)) }
	if err := commitGaps(t.Context(), table, opRecordGap, stepsOf); err != nil {
		t.Fatal(err)
	}
}

// Tables store these names, so every later release must read them.
func TestGoldenGaps(t *testing.T) {
	table := tableForGaps(t)
	missed := Gap{Topic: "orders", Partition: 2, End: 30, FoundMs: 1000}
	expired := Gap{Topic: "orders", Table: "silver/orders", End: 7, FoundMs: 2000}
	recordGapAt(t, table, missed, 1000)
	recordGapAt(t, table, expired, 2000)
	if err := MarkRequested(t.Context(), table, []Gap{missed}); err != nil {
		t.Fatal(err)
	}

	missed.Requested = true
	if got := OpenGaps(table.Cached(), "orders"); !slices.Equal(got, []Gap{missed, expired}) {
		t.Errorf("the open gaps are %+v", got)
	}
	if err := AcceptGaps(t.Context(), table, []Gap{expired}); err != nil {
		t.Fatal(err)
	}

	got := map[string]int64{}
	for x := range table.Cached().Txns() {
		got[x.AppID] = x.Version
	}

	want := map[string]int64{
		"sluice-begin/orders/2/gap1-end":                  30,
		"sluice-begin/orders/2/gap1-found":                1000,
		"sluice-begin/orders/2/gap1-snapshot-requested":   1000,
		"sluice-begin/orders/0/gap1-end/silver/orders":    7,
		"sluice-begin/orders/0/gap1-found/silver/orders":  2000,
		"sluice-begin/orders/0/gap1-closed/silver/orders": 2000,
	}
	if !maps.Equal(got, want) {
		t.Errorf("the txns are %v, want %v", got, want)
	}
	if s := table.Cached(); len(Begins(s, "orders"))+len(Offsets(s, "shop", "orders"))+len(Topics(s)) > 0 {
		t.Error("a gap is taken for retention or for progress")
	}
}

func TestClosingAGapLeavesALaterOneOpen(t *testing.T) {
	table := tableForGaps(t)
	recordGapAt(t, table, Gap{Topic: "orders", End: 10}, 5000)
	first := OpenGaps(table.Cached(), "orders")
	recordGapAt(t, table, Gap{Topic: "orders", End: 20}, 4000) // on a node whose clock is behind
	if err := CoverGaps(t.Context(), table, first); err != nil {
		t.Fatal(err)
	}

	second := OpenGaps(table.Cached(), "orders")
	if len(second) != 1 || second[0].End != 20 {
		t.Fatalf("the open gaps are %+v, want the one before offset 20", second)
	}
	if err := AcceptGaps(t.Context(), table, second); err != nil {
		t.Fatal(err)
	}
	if open := OpenGaps(table.Cached(), "orders"); len(open) > 0 {
		t.Errorf("an accepted gap is open: %+v", open)
	}
}

func TestOnlyAGapAtTheEndOfItsPartitionIsExtended(t *testing.T) {
	simulate(t, func(t *testing.T, lake objstore.Bucket) {
		n := startNode(t, lake)
		n.commit(record(0, 4, "v"))
		complete, late := n.join(0), n.join(1)
		must(t, late.BeginAfterGap(t.Context(), 5))

		expect.Equal(t, expect.Must(complete.ExtendGap(t.Context(), 5, 7)), false)
		expect.Equal(t, expect.Must(late.ExtendGap(t.Context(), 5, 7)), true)

		must(t, late.Reseek(t.Context()))
		n.add(late, record(1, 7, "v"))
		pass(testInterval)
		expect.Equal(t, expect.Must(late.ExtendGap(t.Context(), 7, 9)), false)

		wantTable(t, lake, "0@4 1@7", "map[0:5 1:8]")
		gaps := OpenGaps(snapshotOf(t, lake), testTopic)
		expect.Equal(t, gaps, []Gap{{Topic: testTopic, Partition: 1, End: 7, FoundMs: gaps[0].FoundMs}})
	})
}
