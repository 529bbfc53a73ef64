package bronze

import "time"

// This file decides when a commit may be delayed.

// Nobody waits for a single row of a backlog or a snapshot, and small commits would only have to be compacted. So once the first rows are
// visible, such a chunk may fill for several intervals, within maxFillTime.
const (
	firstVisibleRows = 1000
	fillIntervals    = 8
	maxFillTime      = 8 * time.Second
)

// farBehind is the number of records in Kafka from which a partition has a backlog.
const farBehind = 10_000

// fillsUntil returns how long the chunk whose first row arrived at the given time may fill, even if it is due before.
func (a *Appender) fillsUntil(first time.Time) time.Time {
	if a.stats.rows.Load() < firstVisibleRows {
		return first
	}

	limit := first.Add(min(fillIntervals*a.opts.Interval, maxFillTime))
	if a.inSnapshot.Load() {
		return limit
	}

	// Without bronze, rows count with their compressed size, so a full chunk has millions. It would take memory, and save no merge.
	if a.opts.Output != nil && a.bufferedBytes.Load() >= a.opts.MaxBytes/16 {
		return first
	}

	// A partition that is behind but adds nothing, as when its broker is down, must not delay the others.
	stalled := a.lastBehind().Add(a.opts.Interval / 2)
	if stalled.Before(limit) {
		return stalled
	}
	return limit
}

// lastBehind returns the last time at which a partition that still has a backlog added records.
func (a *Appender) lastBehind() time.Time {
	a.mu.Lock()
	defer a.mu.Unlock()

	var last int64
	for _, p := range a.joined {
		last = max(last, p.behindAt.Load())
	}
	return time.Unix(0, last)
}

// noteLag takes the number of records that follow those which the partition is adding. A direct source, which sends its records to bronze
// without Kafka, has no backlog in this sense: it waits for commits before it sends more.
func (p *Partition) noteLag(records int64) {
	a := p.appender
	if records >= farBehind && !a.isDirect() {
		p.behindAt.Store(a.opts.Now().UnixNano())
		return
	}

	wasBehind := p.behindAt.Swap(0) != 0
	if wasBehind {
		a.wakeFlusher()
	}
}
