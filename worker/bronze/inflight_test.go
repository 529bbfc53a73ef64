package bronze

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/connectors"
	"sluice.io/sluice/connectors/kafka"
	"sluice.io/sluice/internal/lake/objstore/mem"
)

// slowFollower takes a version only when it is told to.
type slowFollower struct {
	keep
	take chan struct{}
}

func (s slowFollower) Offer(string, int64, [][]connectors.Change, int64, time.Duration) { <-s.take }

// TestTwoChunksAtMost: an Appender that waits for silver does not fill a third chunk, however much memory the node has.
func TestTwoChunksAtMost(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := makeLog(1, 2000)
		silver := slowFollower{true, make(chan struct{})}
		o := options(mem.New("lake"), l)
		o.MaxBytes, o.Memory, o.ChangeCache = 50_000, kafka.NewBudget(1<<40), unpackingCache{silver}
		a := New(o)
		ctx, stop := context.WithCancel(t.Context())
		ended := make(chan error, 2)
		go func() { ended <- a.Run(ctx) }()
		p, err := a.Join(ctx, 0, 1)
		if err != nil {
			t.Fatal(err)
		}

		p.Begin(0)
		go func() { ended <- p.Add(ctx, l.from(0, 0, 2000)) }()
		synctest.Wait()
		if filled, out := a.bufferedBytes.Load(), a.inFlightBytes.Load(); out == 0 || filled != 0 {
			t.Errorf("%d bytes wait for silver, and %d more were read", out, filled)
		}

		close(silver.take)
		if err := <-ended; err != nil {
			t.Error(err)
		}
		if err := p.Leave(ctx); err != nil || p.Committed() != l.end(0) {
			t.Errorf("committed to %d of %d: %v", p.Committed(), l.end(0), err)
		}

		stop()
		if err := <-ended; err != nil || o.Memory.Used() != 0 || a.inFlightBytes.Load() != 0 {
			t.Errorf("%d bytes of the budget and %d of chunks are left: %v", o.Memory.Used(), a.inFlightBytes.Load(), err)
		}
	})
}
