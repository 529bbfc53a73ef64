package worker

import (
	"context"
	"fmt"
	"runtime/debug"
	"slices"
	"time"

	"sluice.io/sluice/internal/cluster"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/task/usage"
)

const kindMemoryExceeded = "memory-exceeded"

const (
	// memoryCheckEvery is how often the memory of the process is measured.
	memoryCheckEvery = 2 * time.Second
	// The notice opens when exceededChecks measurements in a row are above the limit. They are counted, since a process that was frozen
	// has measured nothing in the meantime.
	exceededChecks = 5
	// It clears when the limit has been kept for keptAfter.
	keptAfter = time.Minute
)

// memoryWatch gives each connector with tasks on this node a notice while the process has more memory than its limit. Each part of the
// node keeps within its share, but every table and partition also needs some memory that nothing can free.
type memoryWatch struct {
	o    *Options
	held func() int64

	exceededAt time.Time // when the process was last seen above the limit
	exceeded   int       // how many of the last measurements were above it
	open       bool
}

// heldMemory returns the memory of the process. It returns 0 unless the garbage collector works towards the limit, since the process may
// otherwise hold any amount of garbage, or be a program that only embeds a Runtime.
func heldMemory(limit int64) int64 {
	if debug.SetMemoryLimit(-1) > limit {
		return 0
	}
	held, _ := usage.Memory()
	return held
}

func (w *memoryWatch) run(ctx context.Context) {
	tick := time.NewTicker(memoryCheckEvery)
	defer tick.Stop()

	var reportedAt time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
		// Connectors come and go, and an earlier process may have left notices.
		if changed := w.measure(); changed || time.Since(reportedAt) >= keptAfter {
			reportedAt = time.Now()
			w.report()
		}
	}
}

// measure reports whether the notice opens or clears.
func (w *memoryWatch) measure() (changed bool) {
	was := w.open
	if w.held() > w.o.MemoryLimit {
		w.exceededAt = time.Now()
		w.exceeded++
		w.open = was || w.exceeded >= exceededChecks
	} else {
		w.exceeded = 0
		w.open = was && time.Since(w.exceededAt) < keptAfter
	}

	return w.open != was
}

// report raises or clears this node's notices. They contain no amounts, since the whole cluster agrees on each change of a text.
func (w *memoryWatch) report() {
	exceeded := notice.Notice{
		Kind:    kindMemoryExceeded,
		Subject: "memory.limit of " + w.o.Node,
		Text: fmt.Sprintf("Node %s needs more memory than its memory.limit of %d MiB, so it is slow and may be killed. It has too many "+
			"tables or partitions for that limit, or its records are too large.", w.o.Node, w.o.MemoryLimit>>20),
		Repair: "# Raise memory.limit and restart the node, or add nodes.",
	}
	own := notice.Where(kindMemoryExceeded, func(k notice.Key) bool { return k == exceeded.Key })

	connectors, mine, _ := w.o.Ownership.Owned()
	for _, c := range connectors {
		var open []notice.Notice
		runsHere := func(a cluster.Assignment) bool { return a.Task.ID.Connector == c.Name }
		if w.open && slices.ContainsFunc(mine, runsHere) {
			open = append(open, exceeded)
		}
		notice.Sync(w.o.Notices(c.Name, c.Version), own, open...)
	}
}
