package dbcheck

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"sluice.io/sluice/connectors/capture"
	"sluice.io/sluice/internal/notice"
	"sluice.io/sluice/internal/sys/delay"
	"sluice.io/sluice/worker/class"
	"sluice.io/sluice/worker/source/reverify"
)

const (
	// maxPrecautionRows is the size of the largest table whose rows are read without a reason to doubt them.
	maxPrecautionRows = 1_000_000
	// restCredit is how much of the pause may be put off, so that the small tables of a migration are compared at once.
	restCredit = 10 * time.Minute
	// maxSpacing is the longest wait before a table that differs is compared again after a change, and maxRetry that after a failure.
	maxSpacing = time.Hour
	maxRetry   = 24 * time.Hour
)

var errPreempted = errors.New("a user's comparison takes precedence")

// compareInBackground compares the tables that are due, one at a time, until ctx ends.
func (c *Checker) compareInBackground(ctx context.Context) error {
	tick := min(time.Second, c.interval/2)
	yield := func(ctx context.Context) error {
		for delay.Sleep(ctx, tick) {
			if c.requests.Pending() {
				return errPreempted
			}
		}
		return nil
	}

	for delay.Sleep(ctx, tick) {
		if _, isDue := c.next(); !isDue || c.requests.Pending() {
			c.update(func() { c.blocker = failure{} })
			continue
		}

		err := class.Beside(ctx, c.compareDue, yield)
		if err == nil || errors.Is(err, errPreempted) || ctx.Err() != nil {
			continue
		}

		c.Log.Debug("comparisons with the database have to wait", "error", c.public(err))
		if !errors.Is(err, errLagging) { // That is normal during a snapshot.
			c.update(func() { c.blocker.add(c.public(err)) })
		}
		delay.Sleep(ctx, c.interval)
	}

	return nil
}

// compareDue compares tables until none is due.
func (c *Checker) compareDue(ctx context.Context) error {
	db, err := c.connect(ctx)
	if err != nil {
		return err
	}
	defer db.Close()

	// During Debezium's first snapshot, every table would be read in vain.
	start := time.Now()
	if _, err := c.stream.await(ctx, db, start, c.pace.Timeout); err != nil {
		return err
	}
	c.update(func() { c.blocker = failure{} })

	for t, isDue := c.next(); isDue; t, isDue = c.next() {
		if _, err := db.Now(ctx); err != nil { // A lost session is no fault of the table.
			return err
		}

		var isQuick bool
		c.update(func() { isQuick = c.isQuick(t) })
		job := &comparison{Checker: c, table: t, db: db, start: start, readLimit: c.pace.Timeout}
		err := job.inBackground(ctx)
		c.update(func() { c.charge(job.busy, isQuick) })
		if ctx.Err() != nil {
			return ctx.Err()
		}

		if err != nil {
			c.Log.Warn("a table could not be compared with the database", "table", t.name(), "error", c.public(err))
			c.update(func() { t.record.fail(c.public(err)) })
		}
	}

	return nil
}

// next returns the table that has been due for longest, unless the database has to rest.
func (c *Checker) next() (next table, isDue bool) {
	c.mu.Lock()
	defer c.mu.Unlock()

	earliest := time.Now()
	for _, t := range c.tables {
		at, _ := t.record.dueAt(c.interval, c.pace.Interval)
		if t.obstacle() == nil && !at.IsZero() && at.Before(earliest) && !c.mustRest(t) {
			next = t
			earliest = at
			isDue = true
		}
	}

	return next, isDue
}

// dueAt returns when a table is compared next, or the zero time. It is urgent unless only verify.interval.ms asks for it. Attempts become
// rarer the longer a failure or a difference lasts, until a snapshot arrives.
func (r *record) dueAt(pollInterval, verifyInterval time.Duration) (at time.Time, isUrgent bool) {
	after := func(pause time.Duration) time.Time { return r.triedAt.Add(max(pollInterval, pause)) }
	age := func(since time.Time) time.Duration { return min(r.triedAt.Sub(since), r.triedAt.Sub(r.snapshotAt)) }
	switch {
	case r.failure.count > 0 && r.hasMoved():
		return after(min(age(r.failure.since)/4, maxRetry)), true
	case r.failure.count > 0:
		return after(min(4*r.triedAt.Sub(r.failure.since), maxRetry)), true
	case r.Doubt.FirstMs != 0:
		return time.UnixMilli(r.Doubt.FirstMs), true
	case r.Difference.Tentative, r.Difference.Unconfirmed && r.hasMoved():
		return after(0), true
	case r.Difference.Detail != "" && r.hasMoved():
		spacing := min(age(time.UnixMilli(r.Difference.SinceMs))/4, maxSpacing)
		return after(min(spacing, cmp.Or(verifyInterval, maxSpacing))), true
	case verifyInterval > 0:
		return time.UnixMilli(r.ComparedMs).Add(verifyInterval), false
	}

	return time.Time{}, false
}

// isQuick reports whether the next comparison of a table is urgent and short. The pause after a large table lasts for hours, which must not
// delay the tables of a migration. So these have a pause of their own, which limits them to half of the share. The caller holds c.mu.
func (c *Checker) isQuick(t table) bool {
	r := t.record
	_, isUrgent := r.dueAt(c.interval, c.pace.Interval)
	return isUrgent && (t.Rows <= maxPrecautionRows || !c.needsRows(t, r))
}

// needsRows reports whether the next comparison must read the rows. The layout is enough if the table is large and nothing speaks against
// its rows, or if they are known to be right and only wait for a replacement.
func (c *Checker) needsRows(t table, r *record) bool {
	isScheduled := c.pace.Interval > 0 && time.Since(time.UnixMilli(r.ComparedMs)) >= c.pace.Interval
	isDoubted := r.Doubt.Reason != "" || (r.Doubt.FirstMs != 0 && t.Rows <= maxPrecautionRows)
	isWrong := r.Difference.Detail != "" && !r.Difference.OnlyLayout
	return isDoubted || isWrong || (isScheduled && r.Doubt.FirstMs == 0)
}

// mustRest reports whether a pause delays the comparison of a table. The caller holds c.mu.
func (c *Checker) mustRest(t table) bool {
	if c.isQuick(t) {
		return time.Now().Add(restCredit).UnixMilli() < c.quickRestUntilMs
	}
	return time.Now().UnixMilli() < c.state.RestUntilMs
}

// charge starts or extends the pauses, after the database has been busy for some time. The caller holds c.mu.
func (c *Checker) charge(busy time.Duration, wasQuick bool) {
	if busy == 0 {
		return
	}

	c.state.RestUntilMs = reverify.RestUntil(c.state.RestUntilMs, busy, c.pace.Percent)
	if wasQuick {
		c.quickRestUntilMs = reverify.RestUntil(c.quickRestUntilMs, 2*busy, c.pace.Percent)
	}
}

func (r *record) fail(text string) {
	r.failure.add(text)
	r.triedAt = time.Now()
	r.triedProgress = r.progress
}

// inBackground compares the table. If it compares only the layout and finds a change, it requests a comparison of the rows.
func (c *comparison) inBackground(ctx context.Context) error {
	r := c.table.record
	var before record
	c.update(func() { before = *r })
	if c.needsRows(c.table, &before) {
		_, err := c.runAndRecord(ctx)
		return err
	}

	c.ignoresNulls = before.Nulls.IsFutile
	verdict, err := c.compareLayout(ctx)
	if err != nil {
		return err
	}

	c.update(func() {
		r.finish(before)
		switch {
		case isFlawless(verdict):
			r.Difference = difference{}
		case before.Doubt.FirstMs == 0 && describe(withNullColumns(verdict)) == before.Difference.Detail: // Only a migration can fill them.
		case describe(verdict) != before.Difference.Detail:
			r.suspect("its columns or its key differ from those in silver")
		}
	})
	return nil
}

// finish notes that a comparison has ended. before is the record at its start.
func (r *record) finish(before record) {
	r.resolve(before.Doubt)
	r.failure = failure{}
	r.triedAt = time.Now()
	r.triedProgress = before.progress
}

// runAndRecord compares the rows of the table, and puts the outcome into its record and its notices.
func (c *comparison) runAndRecord(ctx context.Context) (capture.Verdict, error) {
	r := c.table.record
	var before record
	c.update(func() { before = *r })

	opaque, err := c.reviewOpaque(ctx, before.Opaque)
	if err != nil {
		return capture.Verdict{}, err
	}
	c.doubtsOpaque = opaque.AlteredMs != 0

	trial := before.Nulls
	verdict, err := c.runTrial(ctx, &trial)
	if err != nil {
		return verdict, err
	}
	if verdict.Equal() {
		opaque = opaqueDoubt{}
	}

	var found difference
	if !isFlawless(verdict) {
		found = difference{
			SinceMs:     time.Now().UnixMilli(),
			Detail:      describe(verdict),
			Obstacle:    c.whyNoSnapshot(verdict),
			OnlyLayout:  verdict.Equal(),
			HasAllRows:  verdict.Missing == 0 && !verdict.Partial,
			Unconfirmed: verdict.Unconfirmed,
			Tentative:   verdict.Unconfirmed && before.Difference.Detail == "" && before.Doubt.Reason == "" && before.Doubt.AlteredMs == 0,
		}
		if isKnown := before.Difference.Detail != "" && before.Difference.OnlyLayout == found.OnlyLayout; isKnown {
			found.SinceMs = before.Difference.SinceMs
		}
		found.SinceMs = cmp.Or(before.Doubt.LastMs, found.SinceMs)
	}

	c.update(func() {
		r.finish(before)
		r.ComparedMs = time.Now().UnixMilli()
		r.Difference = found
		r.comparedEnds = c.ends
		if r.Opaque.AlteredMs == before.Opaque.AlteredMs {
			r.Opaque = opaque
			r.Nulls = trial
		}

		scope := notice.OfTable(c.table.silver.Topic, kindUnchecked, kindSkipped, kindStale, reverify.KindDiffers)
		notice.Sync(c.Notices, scope, c.noticesOf(c.table)...)
	})

	// The next run derives the notices from the stored state, so a new outcome cannot wait for the next poll.
	if found != before.Difference {
		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		if err := c.save(ctx); err != nil {
			c.Log.Warn("cannot store the outcome of a comparison; retrying", "table", c.table.name(), "error", err)
		}
	}
	return verdict, nil
}

// describe returns what differs, without values of rows.
func describe(v capture.Verdict) string {
	if v.Equal() {
		return strings.Join(v.Outdated, "; ")
	}
	return strings.Join(slices.Concat([]string{reverify.Describe(v)}, v.Outdated), "; ")
}
