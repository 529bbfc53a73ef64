package health

import (
	"slices"
	"time"
)

// arrivals dates the waiting records of one input by when its end was seen to pass them. The timestamps of records would not do, since
// producers choose them, and nobody has read those that are still in Kafka.
//
// Suppose that a partition ended at 100 at noon, and at 150 five seconds later. A run that has reached 120 is then as old as 12:00:05.
type arrivals struct {
	end     int64     // as last seen
	waiting []arrival // the oldest first
}

// arrival says that the positions below end existed at some time.
type arrival struct {
	end int64
	at  time.Time
}

// agePrecision is the part of the oldest arrival's age that lies between new arrivals. A week of waiting then takes fewer than 100.
const agePrecision = 8

// add notes that the positions below end existed at some time.
func (a *arrivals) add(end int64, at time.Time) {
	if len(a.waiting) > 0 {
		last := a.waiting[len(a.waiting)-1]
		if end <= last.end || at.Sub(last.at) <= last.at.Sub(a.waiting[0].at)/agePrecision {
			return
		}
	}
	a.waiting = append(a.waiting, arrival{end, at})
}

// reach removes the arrivals up to a position, and those beyond the end of an input that has shrunk.
func (a *arrivals) reach(position int64) {
	a.waiting = slices.DeleteFunc(a.waiting, func(other arrival) bool { return other.end <= position || other.end > a.end })
}

// backlog has the arrivals of all inputs of a task.
type backlog map[string]*arrivals

// note takes the ends of the inputs, and the positions that a run has reported. New records count as having arrived at the given time.
func (b backlog) note(ends, reached map[string]int64, at time.Time) {
	for input := range b {
		if _, exists := ends[input]; !exists {
			delete(b, input)
		}
	}

	for input, end := range ends {
		a := b[input]
		if a == nil {
			a = &arrivals{end: end}
			b[input] = a
		}

		// A task that is starting has no position yet, so only growth shows that something waits for it.
		position, known := reached[input]
		position = max(position, 0)
		hasGrown := end > a.end
		a.end = end
		a.reach(position)
		if position < end && (known || hasGrown) {
			a.add(end, at)
		}
	}
}

// settle notes that nothing waits.
func (b backlog) settle() {
	for _, a := range b {
		a.waiting = nil
	}
}

// oldest returns when the oldest waiting record has arrived, or the zero time.
func (b backlog) oldest() (at time.Time) {
	for _, a := range b {
		if len(a.waiting) > 0 {
			at = earlier(at, a.waiting[0].at)
		}
	}
	return at
}

// earlier returns the earlier of two times, without counting the zero time.
func earlier(a, b time.Time) time.Time {
	if a.IsZero() || (!b.IsZero() && b.Before(a)) {
		return b
	}
	return a
}
