package tabletask

import (
	"context"
	"testing"

	"sluice.io/sluice/internal/testkit/expect"
	"sluice.io/sluice/worker/sink/sinktest"
)

func TestASlowViewHoldsBackTheAggregatesButNoOtherView(t *testing.T) {
	simulate(t, manyTables, func(t *testing.T, r *rig) {
		r.send("t", 0, "a1 b2 c3")
		r.open("").cfg.Views = map[string]string{"s/b": "", "s/c": ""}
		r.step()

		slow, release := context.WithCancel(r.ctx)
		defer release()
		r.onFiles("s/b/", func() error {
			<-slow.Done()
			return nil
		})

		r.send("t", 1, "a4 b5 c6")
		interval := r.run.pollInterval
		done := make(chan error, 1)
		go func() {
			_, err := r.tryStep()
			done <- err
		}()

		sinktest.Pass(2 * interval)
		r.WantRows("s/c", "3 6")
		r.WantRows("s/a", "1")

		release()
		expect.NoError(t, <-done)
		r.WantRows("s/a", "1 4")
		r.WantRows("s/b", "2 5")
		r.WantRows("s/c", "3 6")
	})
}
