package publisher

import (
	"testing"
	"time"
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
		if lags := w.workers()[0].lags(); len(lags) > 0 {
			w.Errorf("these tables are still published: %v", lags)
		}
	})
}
