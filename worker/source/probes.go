package source

import (
	"context"
	"fmt"
	"time"

	"sluice.io/sluice/worker/task/watchdog"
)

// maxProbes limits the ends of the log that a session waits for. One that is further behind reports its time less precisely.
const maxProbes = 64

// probes find the time as of which a source's topics have every transaction of the database. The session notes the time, and then asks for
// the end of the log. When it has read that far, and has stored what it has sent, it reports that time to the observers.
type probes struct {
	watch   *watchdog.Watch // nil if nobody observes the source
	waiting []probe         // the oldest first
	askedAt time.Time
	// passed is the time of the last probe that the session has read up to.
	passed time.Time
}

// probe says that the database had committed no transaction from end on at some time.
type probe struct {
	at  time.Time
	end uint64
}

// probeLog asks for the end of the log if that is due, and notes which of the earlier ends the session has reached.
func (r *session) probeLog(ctx context.Context, now time.Time) error {
	p := &r.probes
	if p.watch == nil {
		return nil
	}

	if now.Sub(p.askedAt) >= r.pace.idle {
		p.askedAt = now
		r.reportBusy()

		if len(p.waiting) < maxProbes {
			end, err := timed(ctx, r.db.End)
			if err != nil {
				return fmt.Errorf("find the end of the database's log: %w", err)
			}
			r.log.Expect(end)
			p.waiting = append(p.waiting, probe{now, end})
		}
	}

	for len(p.waiting) > 0 && p.waiting[0].end <= r.reached && !r.alteredSincePoll {
		p.passed = p.waiting[0].at
		p.waiting = p.waiting[1:]
		if isStored := !r.unsaved && len(r.dirty)+len(r.deferred)+len(r.queue) == 0; isStored {
			r.reportSent()
		}
	}
	return nil
}

// reportSent reports the time of the last probe that was passed. Everything that the session has sent must be stored.
func (r *session) reportSent() {
	var omitted []string
	for _, t := range r.tables {
		isDropped := t.Gone && t.Absence == absentDropped && r.skipped[t.id] == nil // it has no more transactions
		if t.omission().Reason != "" && !isDropped {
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
