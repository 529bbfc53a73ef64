package tabletask

import (
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/expect"
)

func TestRecordsWithoutARouteAreCountedOnceAMinute(t *testing.T) {
	simulate(t, routedUpserts, func(t *testing.T, r *rig) {
		r.send("t", 2, "a1")
		r.open("")
		r.step()
		r.send("t", 2, "z2 a3 z4 a5")
		r.step()
		n := r.Notice(kindUnrouted, "t")
		expect.Equal(t, []any{n.Count, n.Information, n.EndsWithConfig}, []any{int64(2), true, true})
		expect.Contains(t, n.Text, "last seen in the event t-2-3")

		r.send("t", 0, "z6")
		r.stepAfter(0)
		expect.Equal(t, r.Notice(kindUnrouted, "t").Count, 2)
		r.stepAfter(unroutedInterval - 5*time.Second)
		time.Sleep(5 * time.Second)
		r.step()
		expect.Equal(t, r.Notice(kindUnrouted, "t").Count, 3)
	})
}
