package node

import (
	"os"
	"runtime"
	"runtime/debug"
	"runtime/metrics"
	"sync/atomic"
	"time"

	"sluice.io/sluice/internal/sys/memshare"
	"sluice.io/sluice/internal/sys/resource"
)

// Prepare configures Go's runtime for a node that may use this much memory, unless the environment does (GOMEMLIMIT,
// GOGC, GOMAXPROCS). Near the limit the garbage collector works harder, so that the kernel does not kill the process.
// Threads that wait for the disk do not delay others.
func Prepare(memory int64) {
	resource.AddSpareThreads()
	if memory > 0 {
		memshare.LimitUploads(memory)
	}
	if os.Getenv("GOMEMLIMIT") != "" || memory <= 0 {
		return
	}

	debug.SetMemoryLimit(memshare.Heap.Of(memory))
	if os.Getenv("GOGC") == "" {
		collect()
	}
}

// Between collections a node may have as much garbage as live memory, but at least garbage, since rare collections are cheaper. Changes
// in flight earn no such room, or a backlog would take its memory twice. The result is kept between minPercent and maxPercent of the
// live memory.
const garbage, minPercent, maxPercent = 256 << 20, 50, 300

// flying is the function of Discount.
var flying atomic.Pointer[func() int64]

// Discount subtracts the bytes that inFlight returns from the room for garbage, until end is called.
func Discount(inFlight func() int64) (end func()) {
	flying.Store(&inFlight)
	return func() { flying.CompareAndSwap(&inFlight, nil) }
}

// collect adapts GOGC to the live memory, now and after each collection.
func collect() {
	// Go applies the percentage to the stacks too, which are large with thousands of tasks.
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/gc/scan/stack:bytes"}}
	metrics.Read(live)
	inFlight := int64(0)
	if f := flying.Load(); f != nil {
		inFlight = (*f)()
	}
	debug.SetGCPercent(percent(int64(live[0].Value.Uint64()+live[1].Value.Uint64()), inFlight))
	runtime.AddCleanup(new([64]byte), func(struct{}) { collect() }, struct{}{})
}

func percent(live, inFlight int64) int {
	room := max(live, garbage) - inFlight*3/2 // encoding and merging changes takes half as much again
	return int(min(max(room*100/max(live, 1), minPercent), maxPercent))
}

// Freshness returns quantiles of the time that records took from Kafka to the commit of their silver table, over
// everything merged since ResetFreshness. It is for measurements.
func (n *Node) Freshness(quantiles ...float64) []time.Duration {
	return n.worker.FreshnessOfAll(quantiles...)
}

// ResetFreshness resets the data of Freshness.
func (n *Node) ResetFreshness() { n.worker.ResetFreshness() }
