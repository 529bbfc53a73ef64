package dashboards

import (
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/lake/consistent/statetest"
	"sluice.io/sluice/internal/sql"
)

// A tile runs its query again for a new state, and not for a commit that no state lists.
func TestTileFollowsStates(t *testing.T) {
	t.Parallel()
	s := newSite(t, open)
	sink := statetest.New(t, s.table.Bucket(), "shop")
	sink.Publish(sink.Capture("silver/n"))
	s.add(t, 1)
	next := sink.Capture("silver/n")
	s.add(t, 2)
	synctest.Test(t, func(t *testing.T) {
		hub := New(Options{Catalog: sql.Lake{Bucket: s.table.Bucket()}, States: sql.NewStates(sink.Stores)}).hub
		const text = "SELECT count(*) AS n FROM silver.n"
		first, _ := hub.poll(t.Context(), text, nil)
		if same, _ := hub.poll(t.Context(), text, first); same != first || string(first.rows) != `[{"n":0}]` {
			t.Fatalf("at the first state: %s, then %s", first.rows, same.rows)
		}

		sink.Publish(next)
		time.Sleep(pollInterval)
		if second, _ := hub.poll(t.Context(), text, first); string(second.rows) != `[{"n":1}]` {
			t.Errorf("at the second state: %s %s", second.rows, second.fault)
		}
	})
}
