package barriercoordinator

import (
	"fmt"
	"time"

	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/worker/barrier"
)

// behindAfter is how long states may be missing before there is a notice.
const behindAfter = 30 * time.Second

// missingTable is a table that is not in the newest state, and whose absence matters to readers.
type missingTable struct {
	since  time.Time
	reason string
}

// noteMissing records the tables that are not in the state which has just been published. A table that no state has had yet keeps no reader
// at an old one, so it counts only if nothing else explains its absence.
func (c *Coordinator) noteMissing(missing map[string]barrier.Omission) {
	before := c.missing
	c.missing = map[string]missingTable{}
	for path, why := range missing {
		if c.newest.Choose([]string{path}) == nil && why.Reason != reasonLate {
			continue
		}
		m, known := before[path]
		if !known {
			m.since = time.Now()
		}
		m.reason = why.Reason
		c.missing[path] = m
	}
}

// report keeps the notices of the sink in line with its states.
func (c *Coordinator) report(now time.Time) {
	c.mu.Lock()
	confirmed := c.confirmed
	c.mu.Unlock()

	var open []notice.Notice
	if now.Sub(confirmed) > behindAfter {
		open = append(open, c.noStates())
	}

	for path, m := range c.missing {
		if now.Sub(m.since) > behindAfter {
			open = append(open, notice.Notice{
				Kind:  barrier.KindBehind,
				Table: path,
				Text: fmt.Sprintf("Table %s has been missing from the consistent states of the lake for more than %v, because %s. Queries and "+
					"gold tables that use it read the last state that contains it, or parts of transactions once that state has expired or been "+
					"erased.", path, behindAfter, m.reason),
				Repair: notice.Command("sluice", "connector", "status", c.Sink.Name),
			})
		}
	}

	// The notice of an earlier run holds until this one has published a state that contains its table.
	caughtUp := notice.Where(barrier.KindBehind, func(k notice.Key) bool {
		_, missing := c.missing[k.Table]
		return c.missing != nil && k.Subject == "" && !missing
	})
	notice.Sync(c.Notices, caughtUp, open...)
}

// noStates returns the notice for a sink that gets no new states at all.
func (c *Coordinator) noStates() notice.Notice {
	source := c.Sink.TransactionsSource
	cause := "source " + source + " is disconnected, is catching up after a restart, or is reading a very large transaction"
	status := source
	if c.failure != "" {
		cause = "of this error: " + c.failure
		status = c.Sink.Name
	}

	return notice.Notice{
		Kind: barrier.KindBehind,
		Text: fmt.Sprintf("The lake has had no new consistent state for more than %v, because %s. Queries and gold tables keep reading the "+
			"last state.", behindAfter, cause),
		Repair: notice.Command("sluice", "connector", "status", status),
	}
}
