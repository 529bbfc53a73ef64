package console

import (
	"maps"
	"sync"
	"time"
)

// rateWindow is the time over which a rate is averaged.
const rateWindow = 10 * time.Second

// A table that commits once a minute would seem idle in most windows. So if two increases are between shortestInterval and longestInterval
// apart, the rate is averaged over that time.
const shortestInterval, longestInterval = 15 * time.Second, 75 * time.Second

// Meter derives rates and waiting times from counters that are read now and then. The zero value is ready, and it is safe for
// concurrent use.
type Meter struct {
	mu       sync.Mutex
	counters map[string]*counter
}

type counter struct {
	samples []sample  // oldest first
	waits   time.Time // since when input has waited while the count stood still, or zero
	// These are the samples that have shown the last two increases.
	previous, latest sample
}

func (c *counter) rate(now sample) float64 {
	interval := c.latest.at.Sub(c.previous.at)
	isOverdue := now.at.Sub(c.latest.at) > interval+rateWindow
	if interval >= shortestInterval && interval <= longestInterval && !isOverdue {
		return float64(c.latest.count-c.previous.count) / interval.Seconds()
	}

	if first := c.samples[0]; now.at.Sub(first.at) >= time.Second {
		return float64(now.count-first.count) / now.at.Sub(first.at).Seconds()
	}
	return 0
}

type sample struct {
	at    time.Time
	count int64
}

// Reading is what a Meter knows about a counter.
type Reading struct {
	// Rate is the increase in a second.
	Rate float64
	// Stuck is how long input has been waiting without an increase.
	Stuck time.Duration
}

// Read notes the value of a counter, and whether input waits for its owner. A lower value than the last starts the counter again.
func (m *Meter) Read(name string, now time.Time, count int64, behind bool) Reading {
	m.mu.Lock()
	defer m.mu.Unlock()

	c := m.counters[name]
	if c == nil || count < c.samples[len(c.samples)-1].count {
		if m.counters == nil {
			m.counters = map[string]*counter{}
		}
		c = &counter{samples: []sample{{now, count}}}
		m.counters[name] = c
	}

	last := c.samples[len(c.samples)-1]
	switch {
	case !behind:
		c.waits = time.Time{}
	case c.waits.IsZero() || count > last.count:
		c.waits = now
	}

	if count > last.count {
		c.previous = c.latest
		c.latest = sample{now, count}
	}

	if count > last.count || now.Sub(last.at) >= time.Second {
		c.samples = append(c.samples, sample{now, count})
	}
	for len(c.samples) > 1 && now.Sub(c.samples[1].at) >= rateWindow*9/10 {
		c.samples = c.samples[1:]
	}

	r := Reading{Rate: c.rate(sample{now, count})}
	if behind {
		r.Stuck = max(0, now.Sub(c.waits))
	}
	return r
}

// Forget drops the counters that have not been read since a time.
func (m *Meter) Forget(before time.Time) {
	m.mu.Lock()
	defer m.mu.Unlock()
	maps.DeleteFunc(m.counters, func(_ string, c *counter) bool { return c.samples[len(c.samples)-1].at.Before(before) })
}
