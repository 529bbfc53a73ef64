package source

import (
	"context"
	"fmt"
	"time"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/worker/task/watchdog"
)

// maxProbes limits the ends of the log that a session waits for. One that is further behind reports its time less precisely.
const maxProbes = 64

// probes find the time as of which a source's topics have every transaction of the database. Before each poll of the catalog, the session
// notes the time and asks for the end of the log. The poll finds the migrations up to that time, which a log may not show. When the session
// has read up to that end, and has stored what it has sent, it reports the time to the observers.
type probes struct {
	watch   *watchdog.Watch // nil if nobody observes the source
	waiting []probe         // the oldest first
	// passed is the time of the last probe that the session has read up to.
	passed time.Time
	// busyReportedAt is when reportBusy was last due.
	busyReportedAt time.Time
}

// probe says that the database had committed no transaction from end on at some time. The zero value says nothing.
type probe struct {
	at  time.Time
	end uint64
	// written is the part of the log up to end that the server could send at that time.
	written uint64
}

// takeProbe returns a probe for the present, or the zero value if none is needed or the database cannot tell.
func (r *session) takeProbe(ctx context.Context) (_ probe, err error) {
	if r.probes.watch == nil || len(r.probes.waiting) >= maxProbes {
		return probe{}, nil
	}

	now := time.Now()
	var delay capture.Delay
	if db, ok := r.db.(capture.Delayed); ok {
		delay, err = db.Delay(ctx)
		if err != nil {
			return probe{}, fmt.Errorf("find the delay of the database's log: %w", err)
		}
	}

	r.probes.watch.Cover(func(c *watchdog.Coverage) { c.ReplicaStopped = delay.IsUnknown })
	if delay.IsUnknown {
		return probe{}, nil
	}

	written, err := r.db.End(ctx)
	if err != nil {
		return probe{}, fmt.Errorf("find the end of the database's log: %w", err)
	}
	return probe{at: now.Add(-delay.Lag), end: max(written, delay.Commit), written: written}, nil
}

// add takes a probe after the session has acted on a poll that followed it.
func (p *probes) add(polled probe) {
	if !polled.at.IsZero() {
		p.waiting = append(p.waiting, polled)
	}
}

// passProbes notes which probes the session has reached.
func (r *session) passProbes(now time.Time) {
	p := &r.probes
	if now.Sub(p.busyReportedAt) >= r.pace.idle {
		p.busyReportedAt = now
		r.reportBusy()
	}

	for len(p.waiting) > 0 && p.waiting[0].end <= r.reached && !r.alteredSincePoll {
		p.passed = p.waiting[0].at
		p.waiting = p.waiting[1:]
		if isStored := !r.unsaved && len(r.dirty)+len(r.deferred) == 0; isStored {
			r.reportSent()
		}
	}

	if len(p.waiting) > 0 { // Expecting more than is written would ask the server without a pause.
		r.log.Expect(p.waiting[0].written)
	}
}

// reportSent reports the time of the last probe that was passed. Everything that the session has sent must be stored.
func (r *session) reportSent() {
	var omitted []string
	for _, t := range r.tables {
		isDropped := t.Gone && t.Absence == absentDropped && r.skipped[t.id] == nil // it has no more transactions
		if t.Inspect || (t.omission().Reason != "" && !isDropped) {                 // an inspection may find a migration that needs a copy
			omitted = append(omitted, t.Topic)
		}
	}

	r.probes.watch.CurrentAt(r.probes.passed, omitted...)
	r.probes.watch.Promise("", r.spacing)
	r.reportBusy()
}

// reportBusy reports whether the source has a reason to let its time stand still.
func (r *session) reportBusy() {
	isLong := r.within && time.Since(r.withinSince) >= r.pace.idle
	r.probes.watch.Cover(func(c *watchdog.Coverage) { c.Excused = isLong || len(r.queue) > 0 || r.head.Finished })
}
