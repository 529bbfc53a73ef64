package publisher

import (
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestLastCommitsOfARemovedTopicArePublished(t *testing.T) {
	simulate(t, func(w *world) {
		w.target.OfSink = true
		w.target.Connector = "sink"
		w.target.Interval = time.Hour
		removed := w.create("silver/removed").add(1)
		w.pass(time.Second)
		removed.wantCurrent(1)

		w.routesNothing = true
		w.Reroute()
		w.pass(time.Minute)
		removed.add(1)
		w.pass(2 * lastCommitsEvery)
		removed.wantCurrent(2)

		w.pass(lastCommitsWait + 2*routeEvery)
		if lags := w.timings(); len(lags) > 0 {
			w.Errorf("these tables are still published: %v", lags)
		}
	})
}

func TestOnlyATableThatHasLeftItsSinksCatalogKeepsAQuickTarget(t *testing.T) {
	t.Parallel()

	of := Target{OfSink: true, Connector: "c", InStates: true, CostLimit: 5, Interval: time.Second}
	left := &table{target: of}
	expect.Equal(t, left.due(time.Now()), true)
	expect.Equal(t, left.nextTarget(Target{}), Target{OfSink: true, Interval: time.Second})

	left.target.Connector = ""
	expect.Equal(t, left.due(time.Now()), false, "another writer may have the entry")
	expect.Equal(t, left.nextTarget(of), of)
	expect.Equal(t, left.leftAt.IsZero(), true)

	left.target.OfSink = false
	expect.Equal(t, left.nextTarget(Target{}), Target{})
	expect.Equal(t, left.due(time.Now()), true)
}
