package eventtable

import (
	"context"
	"testing"

	"sluice.io/sluice/internal/lake/columnar"
	"sluice.io/sluice/internal/lake/delta/rows"
	"sluice.io/sluice/worker/gold"
)

// A gold table can be another view of the same events, with other keys, counts, sums, and first and last times. It
// follows the event table even when that is compacted.
func TestViewsOfEvents(t *testing.T) {
	t.Parallel()
	ctx := context.Background()
	w := newWorld(t, 2)
	k := w.maintainer(0)

	view, err := gold.New(gold.Options{
		Connector: "views",
		Lake:      w.lake,
		Path:      "gold/views",
		Memory:    func() int64 { return 64 << 20 },
		MaxRows:   1000,
		Query: `SELECT aggregate_type, event_type, count(*) AS events, sum(event_version) AS total,
			min(created_at) AS first_at, max(created_at) AS last_at
			FROM events.crm GROUP BY aggregate_type, event_type`,
	})
	if err != nil {
		t.Fatal(err)
	}

	for round := range 12 {
		w.l.grow(t, 20, 10)
		w.toBronze()
		w.step(k)
		if _, err := Compact(ctx, w.table()); err != nil {
			t.Fatal(err)
		}

		res, err := view.Step(ctx)
		if err != nil {
			t.Fatal(err)
		}
		if round > 0 && res.Anew {
			t.Errorf("round %d: the view was computed from all events: %s", round, res.Why)
		}
	}

	table, err := w.tables.Open(ctx, w.lake, "gold/views")
	if err != nil {
		t.Fatal(err)
	}

	var events, total int64
	for b, err := range rows.Scan(ctx, table.Cached(), rows.Options{Columns: []string{"events", "total"}}) {
		if err != nil {
			t.Fatal(err)
		}
		for i := range int(b.Record.NumRows()) {
			events += columnar.ValueAt(b.Record.Column(0), table.Cached().Schema().Fields[2].Type, i).Int
			total += columnar.ValueAt(b.Record.Column(1), table.Cached().Schema().Fields[3].Type, i).Int
		}
	}

	want := int64(0)
	for _, n := range w.l.versions {
		want += n * (n + 1) / 2
	}
	if events != int64(len(w.l.want)) || total != want {
		t.Errorf("the view has %d events with a sum of %d, want %d and %d", events, total, len(w.l.want), want)
	}
}
