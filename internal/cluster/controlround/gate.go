package controlround

import (
	"context"
	"runtime"
	"runtime/metrics"
	"time"

	"sluice.io/sluice/internal/sys/delay"
)

const (
	// The first smallBurst jobs of each burstPeriod pass at once.
	smallBurst  = 64
	burstPeriod = time.Second
	// A later job waits for the processors, but at most maxPolls times pollInterval, so that a node which is always busy still starts it.
	maxPolls     = 8
	pollInterval = 2 * time.Millisecond
	// crowdPerProcessor is the number of goroutines that may be waiting for each processor when a job passes.
	crowdPerProcessor = 4
)

// Gate spreads a burst of jobs, such as the starts of a thousand tasks, over the time that the processors need for them. Go has no
// priorities, so heartbeats would otherwise wait behind all of them, and the node would be taken for dead. It is safe for concurrent use.
type Gate struct {
	isBusy func() bool
	turn   chan struct{}

	// These belong to the job that has the turn.
	burst      int
	burstBegan time.Time
}

// NewGate returns a Gate that delays jobs while isBusy reports true.
func NewGate(isBusy func() bool) *Gate {
	return &Gate{isBusy: isBusy, turn: make(chan struct{}, 1)}
}

// Pass waits until a job may begin. It returns false if ctx ends before that.
func (g *Gate) Pass(ctx context.Context) bool {
	select {
	case g.turn <- struct{}{}:
		defer func() { <-g.turn }()
	case <-ctx.Done():
		return false
	}

	if time.Since(g.burstBegan) > burstPeriod {
		g.burst = 0
		g.burstBegan = time.Now()
	}
	g.burst++

	for polls := 0; g.burst > smallBurst && polls < maxPolls && g.isBusy(); polls++ {
		if !delay.Sleep(ctx, pollInterval) {
			return false
		}
	}

	return true
}

// ProcessorsAreBusy reports whether many goroutines are waiting to run.
func ProcessorsAreBusy() bool {
	runnable := []metrics.Sample{{Name: "/sched/goroutines/runnable:goroutines"}}
	metrics.Read(runnable)
	return runnable[0].Value.Uint64() > uint64(crowdPerProcessor*runtime.GOMAXPROCS(0))
}
