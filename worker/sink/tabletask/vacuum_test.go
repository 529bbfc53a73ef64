package tabletask

import (
	"slices"
	"testing"
	"time"

	"sluice.io/sluice/internal/lake/objstore/storetest"
	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/sink/sinktest"
)

func TestEachTableIsSearchedForFilesToVacuum(t *testing.T) {
	simulate(t, manyTables+"silver.vacuum.interval.ms=60000", func(t *testing.T, r *rig) {
		r.send("t", 0, "a1 b1")
		r.open("")
		r.step()
		r.owner.Requests.TakeRequests()
		sinktest.Pass(2 * time.Minute)

		for _, directory := range []string{"s/a/", "s/b/"} {
			lists := func(q storetest.Request) bool { return q.Key == directory }
			expect.Equal(t, slices.ContainsFunc(r.owner.Requests.Requests(storetest.List), lists), true, directory)
		}
	})
}
