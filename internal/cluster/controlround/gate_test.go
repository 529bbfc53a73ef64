package controlround_test

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"sluice.io/sluice/internal/cluster/controlround"
	"sluice.io/sluice/internal/testkit/expect"
)

func TestAGateDelaysOnlyLargeBurstsOnBusyProcessors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var isBusy atomic.Bool
		gate := controlround.NewGate(isBusy.Load)

		// burst returns how many of some jobs pass at once, and how many in the end.
		burst := func(jobs int, patience time.Duration) [2]int64 {
			time.Sleep(time.Minute)
			ctx, cancel := context.WithTimeout(t.Context(), patience)
			defer cancel()

			var passed atomic.Int64
			var all sync.WaitGroup
			for range jobs {
				all.Go(func() {
					if gate.Pass(ctx) {
						passed.Add(1)
					}
				})
			}

			synctest.Wait()
			atOnce := passed.Load()
			all.Wait()
			return [2]int64{atOnce, passed.Load()}
		}

		expect.Equal(t, burst(500, time.Minute), [2]int64{500, 500}, "idle processors")

		isBusy.Store(true)
		expect.Equal(t, burst(500, time.Minute), [2]int64{64, 500}, "a large burst")
		expect.Equal(t, burst(500, time.Millisecond), [2]int64{64, 64}, "cancelled jobs")
		expect.Equal(t, burst(50, time.Minute), [2]int64{50, 50}, "a small burst")
	})
}

func TestManyComputingGoroutinesMakeTheProcessorsBusy(t *testing.T) {
	var stop atomic.Bool
	var all sync.WaitGroup
	for range 50 * runtime.GOMAXPROCS(0) {
		all.Go(func() {
			for !stop.Load() {
				runtime.Gosched()
			}
		})
	}

	// The count of goroutines is approximate.
	becomes := func(want bool) bool {
		for deadline := time.Now().Add(time.Minute); time.Now().Before(deadline); runtime.Gosched() {
			if controlround.ProcessorsAreBusy() == want {
				return true
			}
		}
		return false
	}

	expect.Equal(t, becomes(true), true, "while they compute")
	stop.Store(true)
	all.Wait()
	expect.Equal(t, becomes(false), true, "after they have ended")
}
