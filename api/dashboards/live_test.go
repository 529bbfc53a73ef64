package dashboards

import (
	"context"
	"slices"
	"testing"

	"sluice.io/sluice/internal/lake/objstore"
	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/sql"
)

// counter is a dashboard with one tile.
const counter = `{title: N, tiles: [{chart: number, sql: "SELECT count(*) AS n FROM silver.n"}]}`

func TestOnceEndsAfterCurrentRows(t *testing.T) {
	t.Parallel()
	s := newSite(t, open)
	if status, text := s.ask(t, "PUT", "/n", counter); status != 200 {
		t.Fatal(text)
	}

	for want := range 2 { // The second viewer finds the answer that was kept from the first.
		next, end := s.openStream(t, "n?once=true")
		var tile, last event
		for e := next(); e.name != ""; e = next() {
			last = e
			if e.name == "tile" {
				tile = e
			}
		}

		end()
		if last.name != "stale" || len(tile.Rows) != 1 || tile.Rows[0]["n"] != float64(want) {
			t.Fatalf("the last tile is %+v and the last event %+v; want %d rows counted, and then the stale tiles", tile, last, want)
		}
		s.add(t, int64(want))
	}
}

func TestTilesAreMarkedWhileTheLakeDoesNotAnswer(t *testing.T) {
	t.Parallel()
	s := newSite(t, open)
	lake := storetest.Wrap(s.table.Bucket())
	s.catalog.Catalog = sql.NewTables(func(context.Context) (objstore.Bucket, error) { return lake, nil })
	if status, text := s.ask(t, "PUT", "/n", counter); status != 200 {
		t.Fatal(text)
	}
	next, end := s.openStream(t, "n")
	defer end()

	for range 2 { // the board and its tile
		next()
	}
	release := lake.Block(func(r storetest.Request) bool { return r.Is(storetest.Get | storetest.Stat | storetest.List) })
	if e := next(); e.name != "stale" || !slices.Equal(e.Stale, []int{0}) {
		t.Fatalf("while the lake hangs: %+v", e)
	}

	release()
	if e := next(); e.name != "stale" || len(e.Stale) > 0 {
		t.Fatalf("when it answers again: %+v", e)
	}
}
