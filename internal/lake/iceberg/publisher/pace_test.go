package publisher

import (
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/expect"
)

// isCurrent reports whether the entry shows the newest version.
func (t *source) isCurrent() bool {
	return t.entry().Current().Summary["delta.version"] == strconv.FormatInt(t.Cached().Version, 10)
}

func TestRareCommitsArePublishedAtOnce(t *testing.T) {
	for name, c := range map[string]struct {
		feeds    int
		inStates bool
		gaps     []int // in seconds
	}{
		"a move, jitter and a compaction": {1, false, []int{7, 60, 52, 68, 58, 2, 60, 60, 20, 60, 60}},
		"gold of three topics":            {3, false, []int{5, 15, 40, 5, 15, 40, 5, 15, 40, 5, 15, 40}},
		"states":                          {1, true, []int{7, 58, 58, 64, 58, 58, 58, 58}},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, func(w *world) {
				w.target.Prompt = true
				w.target.Feeds = c.feeds
				w.target.InStates = c.inStates
				w.target.CostLimit = 1
				orders, lines := w.create("silver/orders"), w.create("silver/lines")

				for i, gap := range c.gaps {
					orders.add(1)
					w.pass(time.Second)
					w.writeState(orders, lines.add(2))
					w.pass(time.Second)
					expect.Equal(t, orders.isCurrent() && lines.isCurrent(), true, i)
					w.pass(time.Duration(gap-2) * time.Second)
				}
			})
		})
	}
}

func TestFrequentCommitsArePublishedOnceAMinute(t *testing.T) {
	simulate(t, func(w *world) {
		w.target.Prompt = true
		orders := w.create("silver/orders")
		for second := 0; second < 420; second += 7 {
			orders.add(1)
			w.pass(7 * time.Second)
			if second < 120 {
				w.catalog.Commits()
			}
		}

		// The first unpublished commit has changes that are 7 seconds old.
		expect.Equal(t, w.Delays(), map[string]time.Duration{"shop": 53 * time.Second})
		expect.Equal(t, len(w.catalog.Commits()), 5)
		w.pass(time.Minute)
		expect.Equal(t, orders.isCurrent(), true)
	})
}

func TestOnlyBronzeWaitsBeyondTheLimit(t *testing.T) {
	for limit, want := range map[int64]int{200_000: 25, 100: 3} {
		simulate(t, func(w *world) {
			w.target.Prompt = true
			w.target.CostLimit = limit
			bronze, silver := w.create("bronze/orders"), w.create("silver/orders")
			for range 25 {
				bronze.add(1)
				silver.add(1)
				w.pass(time.Minute)
			}

			silver.wantCurrent(25)
			expect.Equal(t, len(bronze.entry().Snapshots), want, limit)
			expect.Equal(t, w.Delays()["shop"], 0)
			for table, timing := range w.timings() {
				expect.Equal(t, timing.lag <= timing.turn, true, "the alert would count", table)
			}
		})
	}
}

func TestManyTablesStayFreshBesideASlowOneAndAListing(t *testing.T) {
	simulate(t, func(w *world) {
		w.target.Prompt = true
		var tables []*source
		for i := range 120 {
			tables = append(tables, w.create(fmt.Sprint("silver/t", i)))
		}

		slow, lake := w.create("silver/slow"), storetest.Wrap(w.lake)
		w.lake = lake
		w.settle()
		release := lake.Block(func(r storetest.Request) bool { return r.Is(storetest.List) || strings.HasPrefix(r.Key, slow.Path()) })
		w.catalog.Inject(func(rw http.ResponseWriter, r *http.Request, serve http.HandlerFunc) {
			time.Sleep(2 * time.Second)
			serve(rw, r)
		})

		slow.add(1)
		w.Note(Report{Incomplete: true})
		for _, table := range tables {
			table.add(1)
			w.pass(time.Second / 2)
		}

		w.pass(10 * time.Second)
		for _, table := range tables {
			table.wantCurrent(2)
		}
		expect.Equal(t, w.Delays()["shop"], 70*time.Second)

		release()
		w.settle()
		slow.wantCurrent(2)
	})
}

func TestACommitDuringAPublicationIsNotMissed(t *testing.T) {
	simulate(t, func(w *world) {
		orders := w.create("silver/orders").add(1)
		w.catalog.Inject(func(rw http.ResponseWriter, r *http.Request, serve http.HandlerFunc) {
			if isCommit(r) {
				time.Sleep(5 * time.Second)
			}
			serve(rw, r)
		})

		w.pass(time.Second)
		orders.add(1)
		w.Flush(w.Context(), Change{w.lake.URL(), orders.Path()})
		orders.wantCurrent(2)
	})
}

func TestATableThatWasNeverPublishedHasNoDelay(t *testing.T) {
	simulate(t, func(w *world) {
		refuse := func(rw http.ResponseWriter, _ *http.Request, _ http.HandlerFunc) {
			http.Error(rw, "no", http.StatusBadRequest)
		}
		orders := w.create("silver/orders").add(1)
		w.catalog.Inject(refuse)
		w.settle()
		expect.Equal(t, len(w.Delays()), 0)

		w.catalog.Inject(nil)
		w.settle()
		w.catalog.Inject(refuse)
		orders.add(1)
		w.pass(5 * time.Minute)
		expect.Equal(t, w.Delays()["shop"], 5*time.Minute)
	})
}
