package tabletask

import (
	"testing"
	"time"

	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/silver"
	"sluice.io/sluice/worker/silver/lifecycle"
	"sluice.io/sluice/worker/silver/lifecycle/rebuildlog"
	"sluice.io/sluice/worker/sink/sinktest"
)

// order stores an order in s/a for properties that never arrive, and returns the next step of its request.
func (r *rig) order() (stopWriters func()) {
	order := rebuildlog.Order{Config: "another", StoredMs: time.Now().UnixMilli()}
	r.Edit("s/a", func(p rebuildlog.Properties) { p.SetOrder(order) })
	return func() { r.Edit("s/a", func(p rebuildlog.Properties) { p.StopForOrder(order.StoredMs) }) }
}

func (r *rig) wantStopped(want bool) {
	r.T.Helper()
	expect.Equal(r.T, silver.IsBeingRebuilt(r.Snapshot("s/a")), want, "the writers are stopped")
}

func TestWritersGoOnIfTheRequestThatStoppedThemHasDied(t *testing.T) {
	withBothRouters(t, noBronze, func(t *testing.T, r *rig) {
		r.send("u", 0, "a1 b2")
		r.start("")
		sinktest.Pass(confirmEvery / 2)

		stopWriters := r.order()
		r.send("u", 1, "a3 b4")
		r.settle()
		stopWriters()
		sinktest.Pass(confirmEvery * 3 / 4)
		r.wantStopped(true)

		sinktest.Pass(confirmEvery)
		r.wantStopped(false)
	})
}

func TestARunThatStartsDuringARequestLeavesItsStopUntilThatIsOverdue(t *testing.T) {
	for name, request := range map[string]lifecycle.Request{"idle": lifecycle.None, "copying": lifecycle.Rebuild} {
		simulateCase(t, name, noBronze, func(t *testing.T, r *rig) {
			r.send("u", 0, "a1 a2")
			stopWriters := r.order()
			r.submit("s/a", request)
			stopWriters()

			run := r.open("")
			r.step()
			r.wantStopped(true)

			sinktest.Pass(confirmEvery)
			r.Must(run.runHooks(r.task.Ctx, mergedAll, 0))
			r.wantStopped(false)
		})
	}
}
